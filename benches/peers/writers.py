"""Measure INSERTs from 1, 8 and 64 writers on three dqlite nodes, beside go-dqlite with a loop that retries.

    python3 benches/peers/writers.py [--rounds 7] [--chart FILE.svg]

It needs the Go program that run.py builds. QUORATE_LIBDQLITE selects the engine of the nodes.
"""

from __future__ import annotations

import argparse
import json
import os
import statistics
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from build import ENVIRONMENT, TARGET
from chart import picture
from servers import running_servers

# What the chart calls each configuration. database/sql holds its connections, so with the defaults they share no commit.
NAMES = {
    "defaults": "quorate",
    "group_commit=on": "with group_commit=on",
    "group_commit=on&exactly_once=on": "and exactly_once=on",
}


class Figure(NamedTuple):
    """The medians of the rounds of one driver, and the sums of its errors."""

    driver: str
    writers: int
    rate: float
    # The rate divided by the peer's in the same round.
    ratio: float
    p99_ms: float
    errors: int
    locked: int

    def __str__(self) -> str:
        return (
            f"{self.rate:6,.0f} a second, {self.ratio:5.2f} times the peer's, 99 % within {self.p99_ms:6.1f} ms, "
            f"{self.errors} errors, {self.locked} times locked"
        )


def measure(program: Path, rounds: int) -> Iterator[Figure]:
    with running_servers("dqlite", 3) as nodes:
        command = [str(program), "--dqlite", nodes.url(), "--writers", str(rounds)]
        output = subprocess.check_output(command, text=True, env={**os.environ, **ENVIRONMENT})
    found: dict[int, dict[str, list[dict[str, Any]]]] = {}
    for one in map(json.loads, output.splitlines()):
        found.setdefault(one["writers"], {}).setdefault(one["driver"], []).append(one)
    for writers, drivers in found.items():
        peer = next(iter(drivers.values()))
        for driver, own in drivers.items():
            yield Figure(
                driver,
                writers,
                statistics.median(one["rate"] for one in own),
                statistics.median(one["rate"] / max(other["rate"], 1) for one, other in zip(own, peer)),
                statistics.median(one["p99_ms"] for one in own),
                sum(one["errors"] for one in own),
                sum(one["locked"] for one in own),
            )


def chart(figures: list[Figure]) -> str:
    """Return a bar for each driver and number of writers, as SVG."""
    names = {figures[0].driver: f"{figures[0].driver}, with retries", **NAMES}
    shown = [one for one in figures if one.driver in names]
    scale = 400 / max(one.rate for one in shown)
    parts = []
    for index, one in enumerate(shown):
        kind, top = index % len(names), 44 + index * 18 + index // len(names) * 10
        if kind == 1:
            parts.append(f'<text class="strong" x="16" y="{top + 12}">{one.writers} writer{"s" * (one.writers > 1)}</text>')
        parts.append(f'<text x="276" y="{top + 12}" text-anchor="end">{names[one.driver]}</text>')
        parts.append(f'<rect class="bar{kind}" x="284" y="{top}" width="{one.rate * scale:.0f}" height="15"/>')
        parts.append(f'<text class="strong" x="{290 + one.rate * scale:.0f}" y="{top + 12}">{one.rate:,.0f}</text>')
    return picture("INSERTs a second on three dqlite nodes, through Go's database/sql", parts, 294)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--chart", type=Path)
    asked = parser.parse_args()
    figures = list(measure(TARGET / "peers/go", asked.rounds))
    for one in figures:
        print(f"{one.writers:2} {one.driver:32} {one}")
    if asked.chart:
        asked.chart.write_text(chart(figures))


if __name__ == "__main__":
    main()
