#!/usr/bin/env python3
"""Measure what a small commit and a random read cost as the data grows: small_commits.py MEGABYTES... [-- OPTIONS OF THE NODE]

It needs `make install PREFIX=$PWD/target/prefix`. "Written" is the bytes that one node writes for the update of one row,
from the end of one snapshot to the end of the next. "Join" is its processor time for a row that a join finds by a random key.
"""

from __future__ import annotations

import os
import random
import re
import sys
import tempfile
from contextlib import closing
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PREFIX = Path(os.environ.get("PREFIX", ROOT / "target/prefix"))
os.environ["QUORATE_LIBRARY"] = f"{PREFIX}/lib/libquorate.so"
sys.path[:0] = [str(ROOT / "bindings/python/src"), str(ROOT / "bindings/testing")]
import quorate  # noqa: E402
from dqlite_testing import Node  # noqa: E402

ADDRESS, JOINED = "127.77.8.2:9600", 1_000_000
NUMBERS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {})"


def written(node: Node) -> int:
    return int(re.findall(r"(?m)^write_bytes: (\d+)", Path(f"/proc/{node.pid}/io").read_text())[0])


def seconds(node: Node) -> float:
    return sum(map(int, Path(f"/proc/{node.pid}/stat").read_text().split()[13:15])) / os.sysconf("SC_CLK_TCK")


def update_until_snapshot(db: quorate.Connection, node: Node, rows: int, width: int) -> int:
    """Update `width` rows in each commit, and return the number of commits."""
    known, commits = set(node.directory.glob("snapshot-*[0-9]")), 0
    while commits % 10 or known.issuperset(node.directory.glob("snapshot-*[0-9]")):
        db.execute("UPDATE item SET n = n + 1 WHERE id BETWEEN ?1 AND ?1 + ?2", (random.randrange(1, rows), width - 1))
        commits += 1
    return commits


def measure(folder: Path, megabytes: int, options: list[str]) -> str:
    rows = megabytes * 1000
    with Node(ADDRESS, folder / "node", folder / "log", arguments=options, program=PREFIX / "bin/quorate") as node:
        node.wait_until_ready(60)
        with closing(quorate.connect(f"dqlite://{ADDRESS}/app", autocommit=True, timeout=600)) as db:
            db.execute("CREATE TABLE item (id INTEGER PRIMARY KEY, n, body)")
            for _ in range(megabytes // 10):
                db.execute(f"{NUMBERS.format(10000)} INSERT INTO item (n, body) SELECT 2, randomblob(990) FROM n")
            # Commits that are made while a snapshot is written count towards the next, so they must be small too.
            for width in 1000, 1:
                update_until_snapshot(db, node, rows, width)
            before = written(node)
            commits = update_until_snapshot(db, node, rows, 1)
            size, began = (written(node) - before) / commits, seconds(node)
            db.execute(f"{NUMBERS.format(JOINED)} SELECT sum(n) FROM n JOIN item ON id = i * 7919 % {rows} + 1").fetchall()
            return f"{commits:8} {size:8.0f} {(seconds(node) - began) / JOINED * 1e6:9.2f}"


if __name__ == "__main__":
    cut = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    print("    MB  commits  written  join, µs")
    for size in map(int, sys.argv[1:cut]):
        with tempfile.TemporaryDirectory() as top:
            print(f"{size:6} {measure(Path(top), size, sys.argv[cut + 1 :])}", flush=True)
