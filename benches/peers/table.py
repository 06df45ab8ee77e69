"""Ratios of this driver to each peer that has done the same work, with their spread, as rows and as a table."""

import statistics

from goals import goal


def spread(ratios):
    """Return the median, and the range that contains the true median with a probability of 95 %.

    The number of ratios below the true median is binomial.
    """
    ordered = sorted(ratios)
    reach = -int(-0.98 * len(ordered) ** 0.5 // 1)
    middle = len(ordered) // 2
    low, high = ordered[max(middle - reach, 0)], ordered[min(middle + reach, len(ordered) - 1)]
    return {"median": statistics.median(ordered), "low": low, "high": high}


def compare(results):
    """Return the rows of the table: this driver compared with each peer that has done the same work."""
    works = {}
    for result in results:
        key = tuple(result[name] for name in ("language", "database", "work", "callers"))
        drivers = works.setdefault(key, {})
        drivers.setdefault((result["ours"], result["driver"]), []).append(result)
    rows = []
    for (language, database, work, callers), drivers in works.items():
        ours = next((rounds for (is_ours, _), rounds in drivers.items() if is_ours), None)
        if ours is None:
            continue
        for (is_ours, peer), theirs in drivers.items():
            if is_ours:
                continue
            row = {"language": language, "database": database, "work": work, "callers": callers, "peer": peer}
            wanted = goal(language, database, work, peer)
            for figure in ("wall", "cpu"):
                pairs = [(a[f"{figure}_ns"], b[f"{figure}_ns"]) for a, b in zip(ours, theirs)]
                row[figure] = spread(a / max(b, 1) for a, b in pairs)
                row[figure]["ours_ns"] = statistics.median(a for a, _ in pairs)
                row[figure]["goal"] = wanted[figure]
            rows.append(row)
    return rows


def figure_text(figure):
    text = f"{figure['median']:5.2f} ({figure['low']:.2f}–{figure['high']:.2f})"
    if figure["goal"] is None:
        return f"{text:<19} {'':<10}"
    verdict = "≤" if figure["median"] <= figure["goal"] else ">"
    return f"{text:<19} {verdict} {figure['goal']:<8}"


def show(rows):
    width = max((len(row["work"]) for row in rows), default=0) + 2
    title = None
    for row in rows:
        if title != (title := f"{row['language']}, {row['database']}"):
            print(f"\n{title:<{width + 8}}{'wall':<30}{'CPU':<30}peer")
        callers = row["callers"]
        print(f"{row['work']:<{width}}{callers:>4}    {figure_text(row['wall'])}{figure_text(row['cpu'])}{row['peer']}")
