"""Measures three nodes: time and memory at a size, or the gaps after kills of the leader. It needs root."""

from __future__ import annotations

import argparse
import contextlib
import random
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from contents import Contents
from nodes import PROGRAM, Nodes, running


def size(nodes: Nodes, megabytes: int) -> None:
    @contextlib.contextmanager
    def measured(what: str) -> Iterator[None]:
        for index in nodes.processes:
            nodes.peak_memory(index)
        began, before = time.monotonic(), nodes.received(2)
        yield
        seconds, received = time.monotonic() - began, (nodes.received(2) - before) / 1e6
        peaks = ", ".join(f"{nodes.peak_memory(index) / megabytes / 1e6:.2f}" for index in nodes.all)
        print(f"{what}: {seconds:.1f} s; peak memory over data {peaks}; {received:.0f} MB to the third node", flush=True)

    def come_back(what: str) -> None:
        with measured(what):
            nodes.start(2)
            nodes.await_ready(2)

    nodes.write_limit = nodes.catch_up_limit = 600
    with measured(f"insert {megabytes} MB"):
        Contents(nodes).grow(megabytes)
    nodes.stop(2)
    shutil.rmtree(nodes.folder / "2")
    come_back("join")
    for part in (megabytes // 10, megabytes):
        nodes.stop(2)
        rewrite = "UPDATE t SET a = randomblob(250) WHERE rowid BETWEEN {0} * 980 AND {0} * 980 + 979;"
        Contents(nodes).run("bulk", "".join(map(rewrite.format, range(part))))
        come_back(f"start and catch up with {part} MB")
    nodes.stop(*nodes.all)
    with measured("restart all"):
        for index in nodes.all:
            nodes.start(index)
        nodes.await_write()
    subprocess.run([PROGRAM, "dump", nodes.url("bulk"), nodes.folder / "dump"], check=True)
    nodes.stop(*nodes.all)
    for index in nodes.all:
        shutil.rmtree(nodes.folder / str(index))
    nodes.found()
    with measured("restore"):
        subprocess.run([PROGRAM, "restore", nodes.folder / "dump/bulk", nodes.url("bulk")], check=True)
    nodes.await_replicas()
    with nodes.pool("bulk") as pool:
        print("integrity_check:", pool.query_row("PRAGMA integrity_check"))


def kills(nodes: Nodes, count: int) -> None:
    gaps = []
    for _ in range(count):
        leader = nodes.leader()
        follower = random.choice([index for index in nodes.all if index != leader])
        nodes.stop(follower)
        nodes.await_write()
        nodes.start(follower)
        time.sleep(random.uniform(0, 1.5))
        nodes.stop(leader)
        gaps.append(nodes.await_write())
        nodes.start(leader)
        nodes.await_ready(leader)
        # The follower that is left has seen the new leader.
        time.sleep(0.3)
    longest = ", ".join(f"{gap:.2f}" for gap in sorted(gaps)[-3:])
    print(f"{count} kills, seconds until a write: median {statistics.median(gaps):.2f}, longest {longest}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measure", choices=["megabytes", "kills"])
    parser.add_argument("count", type=int)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, running(3, Path(folder)) as nodes:
        # The peaks are shown beside the size of the data, which means something only in memory.
        for options in nodes.options if arguments.measure == "megabytes" else []:
            options += ["--storage", "memory"]
        nodes.found()
        (kills if arguments.measure == "kills" else size)(nodes, arguments.count)


if __name__ == "__main__":
    main()
