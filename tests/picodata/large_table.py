"""Reads a large table of a real Picodata by pages, with the server's default limits, while a master is killed.

QUORATE_PICODATA=PATH python3 tests/picodata/large_table.py [--rows 1000000]
"""

from __future__ import annotations

import argparse
import os
import resource
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "bindings/testing"), str(ROOT / "bindings/python/src")]
os.environ["QUORATE_LIBRARY"] = str(ROOT / "target/debug/libquorate.so")

import quorate  # noqa: E402
from cluster import loopback  # noqa: E402
from real_picodata import RealPicodata  # noqa: E402

UNLIMITED = "sql_motion_row_max = 0, sql_vdbe_opcode_max = 0"


def memory() -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024


def fill(cluster: RealPicodata, count: int) -> None:
    with quorate.Pool(cluster.url(), timeout="300s") as pool:
        pool.exec("CREATE TABLE large (id INT PRIMARY KEY, name TEXT)")
        pool.exec("INSERT INTO large VALUES (0, 'a name')")
        done = 1
        while done < count:
            step = min(done, count - done, 20_000)
            done += pool.exec(
                f"INSERT INTO large SELECT id + {done}, name FROM large WHERE id < {step} OPTION ({UNLIMITED})"
            ).rows_affected


def read(cluster: RealPicodata, count: int) -> bool:
    victim, following, wrong, longest = cluster.masters()[-1], 0, 0, 0.0
    with quorate.Pool(cluster.url()) as pool:
        pool.ping()
        before, start = memory(), time.monotonic()
        last = start
        with pool.scan("SELECT id, name FROM large") as rows:
            for key, _ in rows:
                wrong, following = wrong + (key != following), key + 1
                longest, last = max(longest, time.monotonic() - last), time.monotonic()
                # By then the replicas have long had all rows.
                if key == count // 2:
                    cluster.kill(victim)
    seconds = last - start
    print(f"{following} of {count} rows, {wrong} out of turn, in {seconds:.0f} s with a pause of {longest:.0f} s:", end=" ")
    print(f"{following / (seconds - longest):.0f} a second without it; memory from {before:.0f} to {memory():.0f} MiB")
    return (following, wrong) == (count, 0)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=1_000_000)
    count = parser.parse_args().rows
    with tempfile.TemporaryDirectory(prefix="quorate-large-") as directory:
        cluster = RealPicodata(Path(directory), loopback(), "2x2")
        try:
            cluster.start()
            fill(cluster, count)
            return int(not read(cluster, count))
        finally:
            cluster.end()


if __name__ == "__main__":
    sys.exit(main())
