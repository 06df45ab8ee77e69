"""Backs up three databases of a cluster under writes, restores them to another one, and compares all rows.

    python3 benches/backup.py PROGRAM [--megabytes 500] [--nodes 3]

Prints the time of each command, its peak memory, and the memory of the first node before and during it.
"""

from __future__ import annotations

import argparse
import contextlib
import hashlib
import os
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "bindings/testing"))

from dqlite_testing import DqliteNodes

NAMES = ["orders", "stock", "users"]
ROW = 1000
TRANSFER = "BEGIN IMMEDIATE; UPDATE debit SET n = n - 1; UPDATE credit SET n = n + 1; COMMIT; SELECT n FROM credit;\n"


def make(path: Path, megabytes: float) -> None:
    with contextlib.closing(sqlite3.connect(path)) as database:
        # Four rows fill a page.
        database.executescript(f"""
            CREATE TABLE debit AS SELECT 0 n; CREATE TABLE credit AS SELECT 0 n;
            CREATE TABLE item (id INTEGER PRIMARY KEY, body BLOB);
            WITH n (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < {megabytes * 1e6 / 1024})
            INSERT INTO item SELECT n, randomblob({ROW}) FROM n""")


def content(path: Path) -> tuple[str, int, int]:
    """Return a digest of the items, and both sides of the transfers."""
    with contextlib.closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as database:
        digest = hashlib.sha256()
        for number, body in database.execute("SELECT id, body FROM item ORDER BY id"):
            digest.update(b"%d %s" % (number, body))
        debit, credit = database.execute("SELECT -debit.n, credit.n FROM debit, credit").fetchone()
        return digest.hexdigest(), debit, credit


@contextlib.contextmanager
def cluster(program: str, top: Path, first_port: int, count: int) -> Iterator[tuple[str, int]]:
    """Yield the connection string, and the process of the first node, which leads."""
    nodes = DqliteNodes(top / str(first_port), f"127.39.{os.getpid() % 256}.1", count, arguments=[], program=program)
    nodes.first_port = first_port
    with nodes:
        yield "dqlite://" + ",".join(nodes.addresses()), nodes.running(0).pid


class Writer(threading.Thread):
    """Commits transfers in one database, and remembers the last one that was acknowledged."""

    def __init__(self, program: str, url: str) -> None:
        super().__init__(daemon=True)
        self.command = [program, "sql", "--no-header", url]
        self.last, self.longest, self.ends = 0, 0.0, threading.Event()

    def run(self) -> None:
        with subprocess.Popen(self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1) as shell:
            assert shell.stdin and shell.stdout
            while not self.ends.wait(0.02):
                start = time.monotonic()
                shell.stdin.write(TRANSFER)
                self.last = int(shell.stdout.readline())
                self.longest = max(self.longest, time.monotonic() - start)


def memory(process: int, field: str) -> float:
    status = Path(f"/proc/{process}/status").read_text()
    return int(status.split(field + ":")[1].split()[0]) * 1024 / 1e6


def measure(what: str, node: int | None, *command: object) -> str:
    if node:
        # Resets the peak.
        Path(f"/proc/{node}/clear_refs").write_text("5")
    before = memory(node, "VmRSS") if node else 0
    timed = ["/usr/bin/time", "-f", "%e %U %S %M", *map(str, command)]
    done = subprocess.run(timed, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done
    seconds, user, system, peak = map(float, done.stderr.splitlines()[-1].split())
    of_node = f"{before:.0f} to {memory(node, 'VmHWM'):.0f} MB" if node else "none"
    print(f"| {what} | {seconds:.1f} s | {user + system:.1f} s | {peak * 1024 / 1e6:.0f} MB | {of_node} |", flush=True)
    return done.stdout.strip()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--megabytes", type=int, default=500)
    parser.add_argument("--nodes", type=int, default=3)
    options = parser.parse_args()
    program = options.program
    with tempfile.TemporaryDirectory() as name:
        top = Path(name)
        print("| command | time | its CPU time | its peak memory | memory of the leader |\n|" + " --- |" * 5)
        with cluster(program, top, 9001, options.nodes) as (url, node):
            for name in NAMES:
                make(top / name, options.megabytes / len(NAMES))
                subprocess.run([program, "restore", top / name, f"{url}/{name}"], check=True, stdout=subprocess.DEVNULL)
            writers = [Writer(program, f"{url}/{name}") for name in NAMES]
            for writer in writers:
                writer.start()
            while not all(writer.last >= 50 for writer in writers):
                assert all(writer.is_alive() for writer in writers)
                time.sleep(0.05)
            before = [writer.last for writer in writers]
            for writer in writers:
                writer.longest = 0
            backup = Path(measure("`backup` under writes", node, program, "backup", url, top / "backups"))
            during, longest = sum(writer.last for writer in writers) - sum(before), max(writer.longest for writer in writers)
            report = measure("`check` under writes", node, program, "check", "--timeout", "10s", f"{url}/orders")
            assert report.count("copies of 3 databases equal") == options.nodes - 1, report
            assert all(writer.is_alive() for writer in writers)
            for writer in writers:
                writer.ends.set()
                writer.join()
        closed = Path(measure("`backup` of the closed directory", None, program, "backup", top / "9001/0", top / "closed"))
        with cluster(program, top, 9101, options.nodes) as (url, node):
            measure("`restore`", node, program, "restore", backup, url)
            again = Path(measure("`backup` of what was restored", node, program, "backup", url, top / "again"))
        for name, acknowledged, writer in zip(NAMES, before, writers):
            file, items = f"{name}.sqlite", content(top / name)[0]
            saved = content(backup / file)
            assert saved[0] == items and saved[1] == saved[2] >= acknowledged, (name, saved)
            assert content(again / file) == saved, name
            assert content(closed / file) == (items, writer.last, writer.last), name
        size = sum(file.stat().st_size for file in backup.iterdir())
        print(f"\n{size / 1e6:.0f} MB on {options.nodes} nodes; all rows are equal.")
        print(f"{during} transactions were committed during the backup, and the slowest took {longest:.2f} s.")


if __name__ == "__main__":
    main()
