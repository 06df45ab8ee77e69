"""The manual's bar charts. As a program, it draws reads.svg from the tables of docs/performance.md, or of the given copy."""

from __future__ import annotations

import math
import re
import sys
from collections.abc import Iterator
from pathlib import Path

# The rows of the table `workloads` that the chart has.
FROM_PYTHON = [
    "point read",
    "50 reads in a transaction",
    "an order of 26 statements",
    "INSERT with its commit",
    "a loop over 100,000 rows",
    "GROUP BY of 35,000 rows",
    "full-text search",
    "reading a blob of 1 MB",
    "a Python function on 20,000 rows",
    "`executemany` of 20,000 rows from a generator",
    "connect, query, close",
    "a new `:memory:` database with 8 tables",
    "first open, small",
    "first open, 100 MB",
]
# The highest ratio of each group, its heading, and its colour.
GROUPS = [(1.2, "About as fast as SQLite, or faster", 1), (3, "Up to 3 times as long", 3), (math.inf, "Slower than that", 0)]
# In pixels: where the bars may be, and the height of a line.
LEFT, RIGHT, LINE = 385, 705, 18


def picture(title: str, parts: list[str], height: int) -> str:
    """Return an SVG file with these elements, for light and dark pages. The classes bar0 to bar3 are the colours of bars."""
    body = "\n  ".join(parts)
    return f"""<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 760 {height}" width="760" height="{height}" role="img">
  <title>{title}</title>
  <style>
    .page {{ fill: #ffffff }} .bar0 {{ fill: #818b98 }} .bar1, .bar2 {{ fill: #0969da }} .bar3 {{ fill: #54aeff }}
    text {{ font: 13px system-ui, sans-serif; fill: #59636e }} .strong {{ fill: #1f2328 }}
    @media (prefers-color-scheme: dark) {{ .page {{ fill: #0d1117 }} text {{ fill: #9198a1 }} .strong {{ fill: #f0f6fc }} }}
  </style>
  <rect class="page" width="760" height="{height}" rx="6"/>
  <text class="strong" x="16" y="26" style="font-weight: 600; font-size: 15px">{title}</text>
  {body}
</svg>
"""


def ratios(page: Path, part: str, column: str) -> dict[str, float]:
    """Return a column of a measured table, by the work."""
    found = re.search(rf"(?s)<!-- measured: {part} -->(.*?)<!-- end -->", page.read_text("utf-8"))
    rows = [[cell.strip() for cell in line.split("|")] for line in re.findall(r"(?m)^\|(.*)\|$", found[1] if found else "")]
    if not rows or column not in rows[0]:
        sys.exit(f"{page} has no ratios for the chart: make bench-docs PARTS={part}")
    return {row[0].partition(", vs. ")[0]: float(row[rows[0].index(column)]) for row in rows[2:]}


def bars(page: Path) -> Iterator[tuple[float, str, str]]:
    """Give the ratio, the work and the language of each bar."""
    embedded, workloads = ratios(page, "embedded", "ratio"), ratios(page, "workloads", "`quorate.sqlite3`")
    for work, ratio in embedded.items():
        if found := re.match(r"(.*) from (C|Rust|Go)\b", work):
            yield ratio, found[1], found[2]
    yield embedded["Django page of 50 queries"], "Django page of 50 queries", "Python"
    yield from ((workloads[work], work, "Python") for work in FROM_PYTHON)


def draw(page: Path) -> None:
    """Write reads.svg beside the page. Each bar reaches from SQLite's time to quorate's."""
    found = sorted(bars(page))
    least, most = min(found[0][0], 1), max(found[-1][0], 2)

    def place(ratio: float) -> int:
        return round(LEFT + (RIGHT - LEFT) * math.log(ratio / least) / math.log(most / least))

    parts, y, last = [], 32, None
    for ratio, work, language in found:
        shown = f"{ratio:.1f}" if ratio < 10 else f"{ratio:.0f}"
        _, heading, colour = next(group for group in GROUPS if float(shown) <= group[0])
        if heading != last:
            y, last = y + LINE + 8, heading
            parts.append(f'<text class="strong" x="16" y="{y}" style="font-weight: 600">{heading}</text>')
        y += LINE
        start, end = sorted([place(1), place(ratio)])
        parts.append(f'<text class="strong" x="16" y="{y}">{language}</text>')
        parts.append(f'<text x="72" y="{y}">{work.replace("`", "")}</text>')
        parts.append(f'<rect class="bar{colour}" x="{start}" y="{y - 11}" width="{max(end - start, 2)}" height="13"/>')
        parts.append(f'<text class="strong" x="{end + 6}" y="{y}">{shown}</text>')
    parts.append(f'<rect class="strong" x="{place(1)}" y="60" width="1" height="{y - 54}"/>')
    parts.append(f'<text x="{place(1)}" y="54" text-anchor="middle">SQLite = 1</text>')
    parts.append('<text x="744" y="54" text-anchor="end">logarithmic scale</text>')
    title = "Time on an embedded database, divided by the time on an SQLite file"
    page.with_name("reads.svg").write_text(picture(title, parts, y + LINE), "utf-8")


if __name__ == "__main__":
    draw(Path(sys.argv[1]) if sys.argv[1:] else Path(__file__).resolve().parents[2] / "docs/performance.md")
