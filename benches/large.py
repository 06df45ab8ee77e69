#!/usr/bin/env python3
"""Measure one node as its data grows: large.py MEGABYTES... [-- OPTIONS OF THE NODE]

It needs `make install PREFIX=$PWD/target/prefix`. "Memory" is the peak of anonymous and shared memory, which Linux cannot
take back. "Written" is the bytes that the node writes for each byte that is loaded. A start ends with the first answer.
"""

from __future__ import annotations

import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PREFIX, ADDRESS, BATCH = ROOT / "target/prefix", "127.77.8.1:9600", 500
os.environ["QUORATE_LIBRARY"] = f"{PREFIX}/lib/libquorate.so"
sys.path[:0] = [str(ROOT / "bindings/python/src"), str(ROOT / "bindings/testing")]
import dqlite_testing  # noqa: E402
import quorate  # noqa: E402


class Node:
    def __init__(self, top: Path, options: list[str]) -> None:
        self.top, self.options, self.peak = top, options, 0

    def watch(self, process: subprocess.Popen[bytes]) -> None:
        # The file goes with its process.
        with suppress(OSError):
            while process.returncode is None:
                status = Path(f"/proc/{process.pid}/status").read_text("utf-8")
                self.peak = max(self.peak, sum(map(int, re.findall(r"Rss(?:Anon|Shmem):\s*(\d+)", status))) >> 10)
                time.sleep(0.02)

    def start(self) -> float:
        """Return the seconds until the first answer."""
        began = time.monotonic()
        data, log = self.top / "data", self.top / "log"
        self.process = dqlite_testing.Node(ADDRESS, data, log, arguments=self.options, program=PREFIX / "bin/quorate")
        threading.Thread(target=self.watch, args=(self.process,), daemon=True).start()
        self.process.wait_until_ready()
        self.db = quorate.connect(f"dqlite://{ADDRESS}/app", autocommit=True, timeout=300)
        self.run("SELECT count(*) FROM sqlite_schema")
        return time.monotonic() - began

    def stop(self, how: signal.Signals) -> None:
        self.db.close()
        self.process.send_signal(how)
        self.process.wait()

    def run(self, sql: str, *values: object) -> list[tuple[object, ...]]:
        cursor = self.db.execute(sql, values)
        return cursor.fetchall() if cursor.description else []

    def written(self) -> int:
        lines = Path(f"/proc/{self.process.pid}/io").read_text("utf-8").splitlines()
        return int(dict(line.split(": ") for line in lines)["write_bytes"])


def body(key: int) -> str:
    return random.Random(key).randbytes(250).hex() + "x" * 490


def measure(node: Node, megabytes: int) -> str:
    rows = megabytes * 1000
    node.run("CREATE TABLE item (id INTEGER PRIMARY KEY, n, body)")
    began, insert = time.monotonic(), "INSERT INTO item VALUES " + ",".join(["(?, 0, ?)"] * BATCH)
    for first in range(0, rows, BATCH):
        node.run(insert, *(value for key in range(first, first + BATCH) for value in (key, body(key))))
    rate, written = megabytes / (time.monotonic() - began), node.written() / 1e6 / megabytes
    keys = random.Random(1).sample(range(rows), 2000)
    for key in keys:
        node.run("UPDATE item SET n = n + 1 WHERE id = ?", key)
    starts = []
    for how in signal.SIGKILL, signal.SIGTERM:
        node.stop(how)
        starts.append(node.start())
        assert all(node.run("SELECT n, body FROM item WHERE id = ?", key) == [(1, body(key))] for key in keys)
    assert node.run("SELECT count(*), sum(n) FROM item") == [(rows, len(keys))]
    memory = node.peak
    assert node.run("SELECT count(*) FROM (SELECT body FROM item GROUP BY body)") == [(rows,)]
    return f"{megabytes:6} {memory:7} {node.peak:10} {rate:10.1f} {written:8.1f} {starts[0]:13.2f} {starts[1]:13.2f}"


def main() -> None:
    cut = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    print("    MB  memory  with sort  load MB/s  written  after a kill  after a stop")
    for size in map(int, sys.argv[1:cut]):
        with tempfile.TemporaryDirectory() as top:
            node = Node(Path(top), sys.argv[cut + 1 :])
            node.start()
            try:
                print(measure(node, size), flush=True)
            finally:
                node.stop(signal.SIGKILL)


if __name__ == "__main__":
    main()
