"""The campaign's tables and its verdict."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator

from judge import COLUMNS, Cell

ORIGINAL = "picodata-go"
Cells = dict[Cell, Counter[str]]


def figures(counts: Counter[str]) -> str:
    return " / ".join(str(counts[column]) for column in COLUMNS[1:])


def lines(cells: Cells) -> Iterator[str]:
    for cell, counts in cells.items():
        yield "{:14}{:9}{:9}{:16}{:13}".format(*cell) + "  ".join(f"{column} {counts[column]:3}" for column in COLUMNS)


def table(cells: Cells, by: str) -> Iterator[str]:
    """Sum the cells by one of their fields, as a table in Markdown."""
    sums: dict[str, dict[str, Counter[str]]] = defaultdict(lambda: defaultdict(Counter))
    for cell, counts in cells.items():
        sums[getattr(cell, by)][cell.driver].update(counts)
    drivers = list(dict.fromkeys(cell.driver for cell in cells))
    yield f"| {by} | calls of each | {' | '.join(drivers)} |"
    yield "| --- " * (len(drivers) + 2) + "|"
    for name, row in sums.items():
        yield f"| {name} | {row[ORIGINAL]['calls']} | {' | '.join(figures(row[driver]) for driver in drivers)} |"


def worse(cells: Cells) -> Iterator[str]:
    for cell, ours in cells.items():
        theirs = cells[cell._replace(driver=ORIGINAL)]
        if any(ours[column] > theirs[column] for column in COLUMNS):
            yield f"{' '.join(cell)}: {figures(ours)} against {figures(theirs)} in {ours['calls']} calls"


def faults(cells: Cells, with_replicas: set[str]) -> Iterator[str]:
    """Name what quorate must not do. `with_replicas` are the layouts that replicate asynchronously."""
    for cell, counts in cells.items():
        # The server does this to every driver.
        excused = {"lost"} if cell.event == "kill" and cell.layout in with_replicas else set()
        for column in COLUMNS[2:]:
            if cell.driver != ORIGINAL and counts[column] and column not in excused:
                yield f"{' '.join(cell)}: {counts[column]} {column}"
