#!/usr/bin/env python3
"""Measure commits and remote reads of the VFS, beside the driver and a WAL file with synchronous=FULL.

It needs `make install PREFIX=$PWD/target/prefix`. The sides take turns, and each figure is the median of three rounds.
The databases are under TMPDIR, which should be on a disk.
"""

from __future__ import annotations

import multiprocessing
import os
import random
import sqlite3
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import median
from time import monotonic, perf_counter, sleep
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
PREFIX = Path(os.environ.get("PREFIX", ROOT / "target/prefix"))
os.environ["QUORATE_LIBRARY"] = f"{PREFIX}/lib/libquorate.so"
sys.path[:0] = [str(ROOT / "bindings/python/src"), str(ROOT / "bindings/testing")]
import quorate  # noqa: E402
import vfs_testing  # noqa: E402
from dqlite_testing import Node  # noqa: E402

ADDRESS, ROWS, SECONDS, ROUNDS, READS = "127.77.8.3:9600", 10_000, 2, 3, 5_000


def connect(name: str) -> Any:
    if name.startswith("dqlite:"):
        return quorate.connect(name, autocommit=True, busy_timeout="60s")
    vfs_testing.load()
    db = sqlite3.connect(name, timeout=60, uri=True, isolation_level=None)
    db.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")
    return db


def create(name: str) -> Any:
    db = connect(name)
    db.execute("CREATE TABLE item (id INTEGER PRIMARY KEY, n, name)")
    numbers = f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {ROWS})"
    db.execute(f"{numbers} INSERT INTO item SELECT i, 0, hex(randomblob(40)) FROM n")
    return db


def save(db: Any) -> None:
    key = random.randint(1, ROWS)
    db.execute("BEGIN IMMEDIATE")
    [(n,)] = db.execute("SELECT n FROM item WHERE id = ?", (key,)).fetchall()
    db.execute("UPDATE item SET n = ? WHERE id = ?", (n + 1, key))
    db.execute("COMMIT")


def insert(db: Any) -> None:
    db.execute("INSERT INTO item (n) VALUES (1)")


def repeat(name: str, work: Callable[[Any], None], start: float) -> int:
    with closing(connect(name)) as db:
        sleep(max(start - monotonic(), 0))
        count = 0
        while monotonic() < start + SECONDS:
            work(db)
            count += 1
    return count


def rate(workers: ProcessPoolExecutor, db: Any, name: str, work: Callable[[Any], None], processes: int) -> float:
    def total() -> int:
        return int(db.execute("SELECT sum(n) FROM item").fetchall()[0][0])

    before, start = total(), monotonic() + 0.5
    count = sum(one.result() for one in [workers.submit(repeat, name, work, start) for _ in range(processes)])
    if total() != before + count:
        sys.exit(f"{name} has lost or repeated a commit")
    return count / SECONDS


def commits(workers: ProcessPoolExecutor, folder: Path) -> None:
    names = {
        "vfs": f"file:{folder}/vfs?vfs=quorate&node_linger=0",
        "vfs, early": f"file:{folder}/early?vfs=quorate&node_linger=0&early_answers=on",
        "driver": f"dqlite://{folder}/driver/main?node_linger=0",
        "file": f"file:{folder}/file",
    }
    print(f"{'commits a second':<24}", *(f"{side:>12}" for side in names))
    with ExitStack() as stack:
        sides = [(stack.enter_context(closing(create(name))), name) for name in names.values()]
        for work in save, insert:
            for processes in 1, 8:
                rounds = [[rate(workers, *side, work, processes) for side in sides] for _ in range(ROUNDS)]
                print(
                    f"{f'{work.__name__}, {processes}':<24}", *(f"{median(side):>12.0f}" for side in zip(*rounds)), flush=True
                )


def read_time(db: Any) -> float:
    began = perf_counter()
    for _ in range(READS):
        db.execute("SELECT name FROM item WHERE id = ?", (random.randint(1, ROWS),)).fetchall()
    return (perf_counter() - began) / READS * 1e6


def remote_reads(workers: ProcessPoolExecutor, folder: Path) -> None:
    """The driver's read is one round trip."""
    url = f"dqlite://{ADDRESS}/app"
    with Node(ADDRESS, folder / "node", folder / "log", program=PREFIX / "bin/quorate") as node:
        node.wait_until_ready(60)
        with closing(create(url)) as driver, closing(connect(vfs_testing.uri_of(url))) as vfs:
            read_time(vfs)
            for label, writers in ("alone", 0), ("beside a writer", 1):
                rounds = []
                for _ in range(ROUNDS):
                    running = [workers.submit(repeat, url, save, monotonic()) for _ in range(writers)]
                    rounds.append((read_time(vfs), read_time(driver)))
                    for one in running:
                        one.result()
                ours, other = map(median, zip(*rounds))
                print(f"remote point read, {label}: {ours:.0f} µs, and {other:.0f} µs with the driver")


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, ProcessPoolExecutor(8, multiprocessing.get_context("spawn")) as workers:
        # This starts the processes.
        list(workers.map(sleep, [1] * 8))
        commits(workers, Path(folder))
        remote_reads(workers, Path(folder))


if __name__ == "__main__":
    main()
