"""Measure the tables of docs/performance.md, and write each between its marks, with the command and the machine.

It builds the library into target/prefix. All parts but `instructions` need a machine that does nothing else.
"""

from __future__ import annotations

import argparse
import functools
import json
import os
import platform
import re
import sqlite3
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import callers
import chart
import scaling
import writers
from build import ENVIRONMENT, HERE, LANGUAGES, PREFIX, build_library
from run import Clock, machine
from servers import ROOT, running
from table import compare

import embedded

WORKS = ["point SELECT", "INSERT", "transaction of two UPDATEs", "COPY FROM, a row"]
GO_WORKS = [*WORKS, "bulk INSERT, a row", "scan, a row of 3 columns"]
PYTHON_WORKS = [*WORKS, "bulk executemany, a row", "fetchall, a row of 3 columns"]
DATABASES = {"dqlite": "dqlite", "postgres": "PostgreSQL", "picodata": "PostgreSQL"}
# What ffi-tests/bench.sh calls each count.
CALLS = {
    "INSERT on a pool with exactly_once=off": "INSERT",
    "INSERT on a pool with exactly_once=on": "the same with `exactly_once=on`",
    "pool": "point SELECT",
    'pool with the hook "log"': "the same with `log_slow`",
    'pool with the hook "span"': "the same with a hook that asks for the span",
}
# The title of each timed line of benches/workloads.py.
WORKLOADS = {
    "point-read": "point read",
    "point-read-beside-a-function": "the same on a connection that has a function",
    "order-entry-26-statements": "an order of 26 statements",
    "50-reads-in-a-transaction": "50 reads in a transaction",
    "autocommit-insert": "INSERT with its commit",
    "scan-100-rows": "`fetchall` of 100 rows",
    "scan-100000-rows-fetchall": "`fetchall` of 100,000 rows",
    "scan-100000-rows-for-loop": "a loop over 100,000 rows",
    "first-row-without-limit": "the first row of 100,000, without LIMIT",
    "aggregate-group-by": "GROUP BY of 35,000 rows",
    "aggregate-no-sort": "an aggregate of 100,000 rows",
    "full-text-search": "full-text search",
    "blob-1-mb-read": "reading a blob of 1 MB",
    "blob-1-mb-write": "writing a blob of 1 MB",
    "python-function-20000-rows": "a Python function on 20,000 rows",
    "executemany-20000-from-a-generator": "`executemany` of 20,000 rows from a generator",
    "migration-100-ddl": "a migration of 100 statements",
    "connect-query-close": "connect, query, close",
    "memory-database-per-test": "a new `:memory:` database with 8 tables",
    "cold-open-small": "first open, small",
    "cold-open-100-mb": "first open, 100 MB",
    "geometric-mean": "**geometric mean**",
    "executemany-20000-from-a-list": "`executemany` of 20,000 rows from a list",
    "point-read-under-gevent-cpu": "point read under gevent, processor time",
}


def output(*command: object) -> str:
    environment = {**os.environ, **ENVIRONMENT, "QUORATE_PREFIX": str(PREFIX)}
    return subprocess.check_output([str(part) for part in command], text=True, env=environment, cwd=ROOT)


@functools.cache
def program(language: str) -> list[Path]:
    return LANGUAGES[language](lambda: None)


def table(corner: str, cells: Iterable[tuple[str, str, str]]) -> str:
    """Return a table of (row, column, text), with rows and columns in the order of their first cell."""
    texts = {(row, column): text for row, column, text in cells}
    if not texts:
        sys.exit(f"nothing was measured for the table of {corner}")
    rows, columns = (list(dict.fromkeys(names)) for names in zip(*texts))
    lines = [[corner, *columns], ["---"] * (1 + len(columns))]
    lines += [[row, *(texts.get((row, column), "") for column in columns)] for row in rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def many_writers(page: Path, quick: bool) -> str:
    rows = [load.name for load in writers.BESIDE_RQLITE]
    figures = writers.measure(1, 0.1, rows) if quick else writers.measure(only=rows)
    if failures := figures.failures():
        sys.exit(f"calls have failed, so their rate says nothing: {failures}")
    page.with_name("writers.svg").write_text(figures.chart())
    return figures.tables()


def beside_sqlite(_: Path, quick: bool) -> str:
    cells = []
    for one in embedded.measure(list(embedded.PARTS), quick):
        row = f"{one.work}, vs. {one.peer}"
        cells += [(row, "quorate", embedded.duration(one.ours)), (row, "the other", embedded.duration(one.theirs))]
        cells.append((row, "ratio", f"{one.ratio:.2f}"))
    return table("work", cells)


def whole_programs(_: Path, __: bool) -> str:
    cells = []
    for line in output(program("python")[0], "benches/workloads.py").splitlines():
        print(line, flush=True)
        name, *_times, ratio = line.split()
        if name.endswith("/native"):
            cells.append((WORKLOADS[name.removesuffix("/native")], "`quorate.connect`", ratio))
        elif not name.endswith("-kib"):
            cells.append((WORKLOADS[name], "`quorate.sqlite3`", ratio))
    return table("work", cells)


def beside_peers(language: str, works: list[str], databases: list[str], quick: bool) -> str:
    results: list[dict[str, Any]] = []
    for database in databases:
        with running(database) as url:
            choice = ["--quick", "--seconds", 0.1 if quick else 3, "--works", "|".join(works)]
            results += map(json.loads, output(*program(language), f"--{database}", url, *choice).splitlines())
    rows = compare(results)
    if missing := set(works) - {row["work"] for row in rows}:
        sys.exit(f"the program for {language} has not measured {missing}")
    cells = []
    for row in rows:
        work = row["work"] + f", {row['callers']} callers" * (row["callers"] > 1)
        column = f"{DATABASES[row['database']]}, vs. {row['peer']}"
        cells.append((work, column, f"{row['wall']['median']:.2f} ({row['cpu']['median']:.2f})"))
    return table("work", cells)


def many_callers(_: Path, quick: bool) -> str:
    cells = []
    for row in callers.measure(list(LANGUAGES), 0.05 if quick else 0.25):
        print(row, flush=True)
        on, off, column = row.drivers["on"], row.drivers["off"], row.language.title()
        if (row.callers == 64 or row.name == "point SELECT, loopback") and not row.name.startswith("1 in 100"):
            rate = row.drivers[row.peer].rate
            if row.peer != "off":
                text = f"{on.rate / rate:.2f} ({off.rate / rate:.2f})"
                cells.append((f"{row.callers}: {row.name}", f"{column}, vs. {row.peer}", text))
    return table("callers: work", cells)


def more_callers(_: Path, quick: bool) -> str:
    cells = []
    for one in scaling.measure(0.1 if quick else 1):
        row = f"{one.milliseconds} ms" + ", after timeouts" * one.after_timeouts
        cells.append((row, f"{one.callers} caller" + "s" * (one.callers > 1), f"{one.on:,.0f} ({one.off:,.0f})"))
    return table("round trip", cells)


def instructions(_: Path, __: bool) -> str:
    counts = re.findall(r"(?m)^(\w+), (.*): (\d+) instructions$", output("sh", "ffi-tests/bench.sh", "pool"))
    return table("call", ((CALLS[call], DATABASES[database], f"{int(count):,}") for database, call, count in counts))


def certainty(_: Path, __: bool) -> str:
    pairs = re.findall(r"(?m)^(.*?) +([\d.]+) \(", output("benches/proofs/run.sh"))
    return table("calls", ((calls, "ratio of their times", ratio) for calls, ratio in pairs))


def failover(_: Path, quick: bool) -> str:
    cells = []
    for way, row in (("kill", "`kill -9`"), ("stop", "SIGSTOP"), ("packets", "dropped packets")):
        rounds = output(sys.executable, HERE / "failover.py", 1 if quick else 50, "--defaults", "--by", way)
        found = [json.loads(line) for line in rounds.splitlines()]
        for name, event in (("election_ms", "a new leader"), ("write_ms", "the next write")):
            times = [one[name] / 1e3 for one in found]
            cells.append((row, f"{event}: median", f"{statistics.median(times):.2f} s"))
            cells.append((row, f"{event}: longest", f"{max(times):.2f} s"))
    return table("lost by", cells)


PARTS: dict[str, Callable[[Path, bool], str]] = {
    "embedded": beside_sqlite,
    "workloads": whole_programs,
    "writers": many_writers,
    "callers": many_callers,
    "scaling": more_callers,
    "go": lambda _, quick: beside_peers("go", GO_WORKS, ["dqlite", "postgres"], quick),
    "python": lambda _, quick: beside_peers("python", PYTHON_WORKS, ["postgres"], quick),
    "instructions": instructions,
    "certainty": certainty,
    "failover": failover,
}
# The page has no tables for these. They are printed, and measured only if they are named.
PRINTED = {"scaling", "instructions", "certainty"}


def around(page: Path, part: str) -> tuple[str, str]:
    """Return the page up to the first mark of a part, and from its second one."""
    found = re.fullmatch(rf"(?s)(.*<!-- measured: {part} -->\n).*?(<!-- end -->.*)", page.read_text("utf-8"))
    if not found:
        sys.exit(f"{page} has no marks for {part}")
    return found[1], found[2]


def source(part: str) -> str:
    """Return the line under a table: its command, the versions and the machine."""
    option, facts = "", [output(PREFIX / "bin/quorate", "--version").strip()]
    for setting, variable in (("opt-level", "OPT_LEVEL"), ("lto", "LTO")):
        if value := os.environ.get(f"CARGO_PROFILE_RELEASE_{variable}"):
            facts.append(f"`{setting}={value}`")
    if part == "writers":
        option = " RQLITED=PATH"
        facts.append(writers.rqlite_version())
    elif part == "workloads":
        facts.append(f"Python {platform.python_version()} with SQLite {sqlite3.sqlite_version}")
    return f"`make bench-docs PARTS={part}{option}`: {', '.join(facts)}, {machine()}."


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)}; those of the page without one")
    parser.add_argument("--build", action="store_true", help="build the programs, and measure nothing")
    parser.add_argument("--built", action="store_true", help="take target/prefix and the program in Rust as they are")
    parser.add_argument("--trial", metavar="COPY", type=Path, help="take a rough look, and write it into this copy of the page")
    asked = parser.parse_args()
    parts = asked.parts or [part for part in PARTS if part not in PRINTED]
    page = asked.trial or ROOT / "docs/performance.md"
    if not asked.parts and not os.environ.get("RQLITED"):
        print("the part writers is left out: it needs RQLITED", file=sys.stderr)
        parts.remove("writers")
    for part in parts:
        if part not in PARTS:
            parser.error(f"unknown part {part}")
        if part not in PRINTED:
            around(page, part)
    os.environ["QUORATE_PROGRAM"] = str(PREFIX / "bin/quorate")
    # Everything is built before anything is measured.
    if not asked.built:
        build_library()
    needs = {"embedded": list(LANGUAGES), "callers": list(LANGUAGES)}
    for language in {one for part in parts for one in needs.get(part, [part])} & set(LANGUAGES):
        program(language)
    if "writers" in parts:
        writers.build()
    clock = Clock()
    for part in [] if asked.build else parts:
        measured = PARTS[part](page, asked.trial is not None)
        if part in PRINTED:
            print(f"{measured}\n\n{source(part)}")
        else:
            before, after = around(page, part)
            page.write_text(f"{before}\n{measured}\n\n{source(part)}\n\n{after}", "utf-8")
        clock.done(part)
    if not asked.build and {"embedded", "workloads"} & set(parts):
        chart.draw(page)


if __name__ == "__main__":
    main()
