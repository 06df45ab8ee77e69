"""Python's part of `make bench-peers`: compares quorate with psycopg 3 on PostgreSQL, and with sqlite3 on dqlite.

    python measure.py [--postgres URL] [--dqlite URL] [--quick] [--seconds N] [--only WORK] [--works NAMES] [--shapes]

The servers must be running. sqlite3 is not a peer of dqlite but a lower bound: it has a local file and no network.

Each workload is run by one driver and then by the other, round after round in one process, so that anything else on
the machine affects both. Each line of standard output is a JSON object about one round of one driver. `wall_ns` and
`cpu_ns` are nanoseconds per operation, or per row where rows are counted. The CPU time is that of the process, user
and system. The package `quorate` is the one that Python imports, and QUORATE_LIBRARY names its library.
"""

from __future__ import annotations

import argparse
import gc
import json
import os
import sqlite3
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import quorate
import shapes
from workloads import BLOB, Driver, Workload, workloads


class Plan(NamedTuple):
    """How much to measure. Rounds begin until this many seconds have passed and there are this many rounds."""

    seconds: float
    rounds: int
    rows: int
    """Those of the table that is read."""
    written: int
    """Those that are written at once."""


QUICK = Plan(0.2, 3, 100_000, 10_000)
FULL = Plan(6.0, 5, 1_000_000, 100_000)


def fill(driver: Driver, blob_type: str, rows: int) -> None:
    """Create the tables that the workloads use, and fill them with a few statements."""
    connection = driver.connection
    for table in ("item", "entry", "document"):
        connection.execute(f"DROP TABLE IF EXISTS {table}")
    for table in ("item", "entry"):
        connection.execute(f"CREATE TABLE {table} (id BIGINT PRIMARY KEY, name TEXT NOT NULL, price DOUBLE PRECISION NOT NULL)")
    connection.execute(f"CREATE TABLE document (id BIGINT PRIMARY KEY, data {blob_type} NOT NULL)")
    connection.commit()
    for start in range(0, rows, 20_000):
        connection.execute(
            f"WITH RECURSIVE n(i) AS (SELECT {start} UNION ALL SELECT i + 1 FROM n WHERE i < {start + 19_999}) "
            "INSERT INTO item SELECT i, 'item number ' || i, i / 4.0 FROM n"
        )
        connection.commit()
    connection.execute(driver.sql("INSERT INTO document VALUES (1, ?)"), (BLOB,))
    connection.commit()


def compare(database: str, drivers: list[Driver], works: list[Workload], plan: Plan, only: str, names: str) -> None:
    for workload in works:
        if only not in workload.name or (database != "postgres" and workload.name.startswith("COPY")):
            continue
        if names and workload.name not in names.split("|"):
            continue
        size = workload.size
        for driver in drivers:
            workload.work(driver, min(size, 100))()
        begun, number = time.monotonic(), 0
        while number < plan.rounds or time.monotonic() - begun < plan.seconds:
            # Neither driver always goes first.
            for driver in drivers if number % 2 else reversed(drivers):
                run = workload.work(driver, size)
                gc.collect()
                wall, cpu = time.perf_counter_ns(), time.process_time_ns()
                run()
                cpu, wall = time.process_time_ns() - cpu, time.perf_counter_ns() - wall
                found = {
                    "language": "python",
                    "database": database,
                    "work": workload.name,
                    "callers": workload.callers,
                    "driver": driver.name,
                    "ours": driver.ours,
                    "wall_ns": wall / size,
                    "cpu_ns": cpu / size,
                }
                print(json.dumps(found), flush=True)
            number += 1


def ours(url: str) -> Driver:
    def first_row() -> Any:
        # `connect` would use a connection that was returned to its pool.
        with quorate.Pool(url) as pool:
            return pool.query_row("SELECT 1")

    return Driver("quorate", True, "?", lambda autocommit: quorate.connect(url, autocommit=autocommit), first_row)


def psycopg_beside(url: str) -> Driver:
    # Only this driver needs it.
    import psycopg

    # The options after the question mark are quorate's own.
    plain = url.partition("?")[0]
    if psycopg.pq.__impl__ == "python":
        sys.exit("psycopg has no C extension here: install benches/peers/python/requirements.txt")
    name = f"psycopg {psycopg.__version__} (C)"
    return Driver(name, False, "%s", lambda autocommit: psycopg.connect(plain, autocommit=autocommit))


@contextmanager
def sqlite_beside() -> Iterator[Driver]:
    with tempfile.TemporaryDirectory() as directory:
        path = os.fspath(Path(directory) / "floor.db")
        # As in the Rust program: a write then waits for the disk less often.
        sqlite3.connect(path).execute("PRAGMA journal_mode=WAL")

        def connect(autocommit: bool) -> Any:
            # Threads have connections of their own, which another thread has made.
            return sqlite3.connect(path, isolation_level=None if autocommit else "DEFERRED", check_same_thread=False)

        yield Driver(f"sqlite3 {sqlite3.sqlite_version} (file)", False, "?", connect)


def main() -> int:
    parser = argparse.ArgumentParser(description="Measures quorate beside its peers in Python.")
    parser.add_argument("--postgres", metavar="URL")
    parser.add_argument("--dqlite", metavar="URL")
    parser.add_argument("--quick", action="store_true", help="a rough look, with a tenth of the rows")
    parser.add_argument("--only", metavar="WORK", default="", help="the workloads whose names have this in them")
    parser.add_argument("--works", metavar="NAMES", default="", help="the workloads with these names, separated by |")
    parser.add_argument("--seconds", type=float, help="how long each workload is measured")
    parser.add_argument("--shapes", action="store_true", help="on PostgreSQL, only the workloads of shapes.py")
    asked = parser.parse_args()
    plan = QUICK if asked.quick else FULL
    plan = plan._replace(seconds=asked.seconds or plan.seconds)
    works = workloads(plan.rows, plan.written)
    if asked.postgres:
        drivers = [ours(asked.postgres), psycopg_beside(asked.postgres)]
        if not asked.shapes:
            fill(drivers[0], "BYTEA", plan.rows)
            compare("postgres", drivers, works, plan, asked.only, asked.works)
        shapes.fill(drivers[0])
        compare("postgres", drivers, shapes.SHAPES, plan, asked.only, asked.works)
    if asked.dqlite:
        with sqlite_beside() as floor:
            drivers = [ours(asked.dqlite), floor]
            for driver in drivers:
                fill(driver, "BLOB", plan.rows)
            compare("dqlite", drivers, works, plan, asked.only, asked.works)
    return 0


if __name__ == "__main__":
    sys.exit(main())
