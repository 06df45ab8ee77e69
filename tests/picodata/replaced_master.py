"""Reads from a master of a real Picodata that was replaced while it was paused, and cannot learn of that.

    QUORATE_PICODATA=PATH python3 tests/picodata/replaced_master.py

A plain pool has to get stale rows there, or the test shows nothing. One with consistency=linearizable must get none.
"""

from __future__ import annotations

import os
import sys
import tempfile
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "bindings/python/src"), str(ROOT / "bindings/testing")]
os.environ["QUORATE_LIBRARY"] = str(ROOT / "target/debug/libquorate.so")

import quorate  # noqa: E402
from cluster import loopback  # noqa: E402
from real_picodata import PASSWORD, RealPicodata  # noqa: E402

TABLES = {"sharded": "", "everywhere": " DISTRIBUTED GLOBALLY"}
READS = 3


def verdict(pool: quorate.Pool, table: str, current: int) -> str:
    try:
        (number,) = pool.query_row(f"SELECT n FROM {table} WHERE id = ?", (1,), timeout=2)
    except quorate.Error:
        return "failed"
    return "current" if number == current else "stale"


def compare(cluster: RealPicodata) -> bool:
    def pool(index: int, consistency: str) -> quorate.Pool:
        url = f"picodata://admin:{PASSWORD}@{cluster.address(index)}"
        return quorate.Pool(url, topology="off", timeout="120s", consistency=consistency)

    def read_all(pools: dict[str, quorate.Pool], current: int) -> Counter[tuple[str, str, str]]:
        cells = [(way, table) for way in pools for table in TABLES] * READS
        found = Counter((way, table, verdict(pools[way], table, current)) for way, table in cells)
        print(", ".join(f"{' '.join(cell)} {count}" for cell, count in sorted(found.items())), flush=True)
        return found

    old = {way: pool(0, way) for way in ("leader", "linearizable")}
    for table, distribution in TABLES.items():
        old["linearizable"].exec(f"CREATE TABLE {table} (id INT PRIMARY KEY, n INT){distribution}")
        old["linearizable"].exec(f"INSERT INTO {table} VALUES (1, 1)")
    before = read_all(old, 1)
    cluster.freeze(0)
    query = "SELECT current_master_name FROM _pico_replicaset"
    cluster.wait_for("another master", lambda: [row for row in cluster.ask(1, query) if row[0] != cluster.name(0)] or None)
    new = {"linearizable": pool(1, "linearizable")}
    for table in TABLES:
        new["linearizable"].exec(f"UPDATE {table} SET n = 2 WHERE id = 1")
    after = read_all(new, 2)
    for index in (1, 2):
        cluster.freeze(index)
    cluster.thaw(0)
    alone = read_all(old, 2)
    for index in (1, 2):
        cluster.thaw(index)
    is_shown = all(alone["leader", table, "stale"] for table in TABLES)
    is_kept = not any(alone["linearizable", table, "stale"] for table in TABLES)
    return is_shown and is_kept and all(cell[2] == "current" for cell in before + after)


def main() -> int:
    with tempfile.TemporaryDirectory(prefix="quorate-picodata-") as directory:
        cluster = RealPicodata(Path(directory), loopback(), "1x3s")
        try:
            cluster.start()
            return int(not compare(cluster))
        finally:
            cluster.end()


if __name__ == "__main__":
    sys.exit(main())
