"""Prints what a large result takes beside a conflicting statement, and fails unless that is little and is given back."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
os.environ.setdefault("QUORATE_LIBRARY", str(ROOT / "target/debug/libquorate.so"))
sys.path[:0] = [str(ROOT / "bindings/python/src"), str(ROOT / "bindings/testing")]

import quorate  # noqa: E402
from cluster import loopback  # noqa: E402
from dqlite_testing import DqliteNodes  # noqa: E402

MOST_MEGABYTES = 60
ROW = 50_000


def usage(process: int) -> tuple[int, int]:
    """Return the MB of a process in memory, and in files on disk that have no name."""
    memory = int(Path(f"/proc/{process}/status").read_text().split("RssAnon:")[1].split()[0])
    files = 0
    for link in Path(f"/proc/{process}/fd").iterdir():
        with suppress(FileNotFoundError):
            if link.stat().st_nlink == 0 and "memfd" not in os.readlink(link):
                files += link.stat().st_size
    return memory // 1000, files // 10**6


def measure(url: str, wide: str, megabytes: int, processes: dict[str, int]) -> None:
    def report(moment: str) -> None:
        for name, process in processes.items():
            memory, files = usage(process)
            print(
                f"{url.split(':')[0]}, {megabytes} MB, {moment}: {name} {memory - before[name]:+} MB, {files} MB in files",
                flush=True,
            )
            assert memory - before[name] < MOST_MEGABYTES

    count = megabytes * 10**6 // ROW
    with quorate.connect(url, autocommit=True, timeout=600) as db:
        numbers = f"SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < {count}"
        db.execute(f"CREATE TABLE t AS WITH RECURSIVE c (n) AS ({numbers}) SELECT n FROM c")
        before = {name: usage(process)[0] for name, process in processes.items()}
        rows, began = db.execute(f"SELECT n, {wide} FROM t"), time.monotonic()
        db.execute("DROP TABLE t")
        report(f"kept in {time.monotonic() - began:.1f} s")
        assert all(number == row[0] for number, row in zip(range(1, count // 2), rows))
        report("half read")
        rows.close()
        deadline = time.monotonic() + 60
        while any(usage(process)[1] for process in processes.values()):
            assert time.monotonic() < deadline, "a file has outlived its result"
            time.sleep(0.05)
        report("closed")


def main() -> None:
    sizes = [int(size) for size in sys.argv[1:]]
    with tempfile.TemporaryDirectory() as folder, DqliteNodes(Path(folder), loopback(), 1) as nodes:
        node = nodes.processes[0]
        assert node is not None
        for size in sizes:
            measure(f"dqlite://{nodes.address(0)}/test", f"zeroblob({ROW})", size, {"client": os.getpid(), "node": node.pid})
    command = [sys.executable, str(ROOT / "bindings/testing/cluster.py"), "picodata", "1"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout is not None
        address = server.stdout.readline().partition("@")[2].partition("/")[0]
        for size in sizes:
            measure(
                f"postgres://postgres@{address}/postgres?topology=off", f"repeat('x', {ROW})", size, {"client": os.getpid()}
            )


if __name__ == "__main__":
    main()
