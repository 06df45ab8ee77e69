"""Measure when a dqlite cluster accepts a write again after the loss of its leader, and how long the election takes.

There are three nodes. A thread writes one row after the other through an open pool with the default options, and the leader
is lost. The first write that begins afterwards and is acknowledged counts. Every 5 ms, the survivors are asked which node
they consider the leader. The program prints one JSON object per round, in milliseconds since the loss. The package
`quorate` is the one that Python imports, and QUORATE_LIBRARY names its library.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import subprocess
import sys
import threading
import time
from functools import partial

import quorate
from servers import KINDS, running_servers

# isort: split
# `servers` has made these importable.
from dqlite_testing import DqliteNodes
from processes import wait_for

PERIOD = 0.005
LIMIT = 30.0
# The group of the first node, by which the firewall knows the connections that a node has opened.
FIRST_GROUP = 61000
IN_OWN_NETWORK = "QUORATE_BENCH_IN_OWN_NETWORK"


class Machines(DqliteNodes):
    """Nodes whose packets can be dropped. It takes root, and a network of this process's own."""

    def prefix(self, index: int) -> list[str]:
        return ["setpriv", "--regid", str(FIRST_GROUP + index), "--clear-groups"]

    def unplug(self, index: int) -> None:
        rules = f"meta skgid {FIRST_GROUP + index} drop; tcp dport {self.port(index)} drop; tcp sport {self.port(index)} drop;"
        table = f"table inet lost {{ chain out {{ type filter hook output priority 0; {rules} }}; }}"
        subprocess.run(["nft", "-f", "-"], input=table, text=True, check=True)

    def plug_in(self, _: int) -> None:
        subprocess.run(["nft", "delete", "table", "inet", "lost"], check=True)


# The methods that lose a node, and bring it back.
WAYS = {"kill": ("kill", "restart"), "stop": ("freeze", "thaw"), "packets": ("unplug", "plug_in")}


class Writer(threading.Thread):
    """A thread that writes until it is stopped, and records when each acknowledged write began and ended."""

    def __init__(self, url: str) -> None:
        super().__init__()
        self.pool = quorate.Pool(url)
        self.acknowledged: list[tuple[float, float]] = []
        self.stopped = False

    def run(self) -> None:
        while not self.stopped:
            begun = time.monotonic()
            try:
                self.pool.exec("INSERT INTO beat VALUES (?)", (begun,))
            except quorate.Error:
                continue
            self.acknowledged.append((begun, time.monotonic()))
            time.sleep(PERIOD)

    def first_after(self, moment: float) -> float | None:
        """Return when the first write that began after `moment` was acknowledged, or None if there is none yet."""
        return next((ended for begun, ended in list(self.acknowledged) if begun > moment), None)


def elected(nodes: DqliteNodes, survivors: list[int]) -> float:
    """Wait until a survivor reports itself as the leader, and return the time."""
    end = time.monotonic() + LIMIT
    while time.monotonic() < end:
        for index in survivors:
            if nodes.named_leader(index) == nodes.address(index):
                return time.monotonic()
        time.sleep(PERIOD)
    raise TimeoutError("no node was elected")


def lose_leader(nodes: DqliteNodes, writer: Writer, way: str) -> dict[str, float]:
    """Lose the leader, wait for the next one and for a write, and bring the node back."""
    lose, bring_back = (getattr(nodes, name) for name in WAYS[way])
    dead = nodes.leader()
    survivors = [index for index in range(nodes.count) if index != dead]
    writer.acknowledged.clear()
    began = time.monotonic()
    lose(dead)
    lost = time.monotonic()
    election = elected(nodes, survivors)
    while (write := writer.first_after(lost)) is None:
        if time.monotonic() > lost + LIMIT:
            raise TimeoutError("no write was acknowledged")
        time.sleep(PERIOD)
    bring_back(dead)
    followed = {nodes.address(index) for index in survivors}
    wait_for("the node to follow", lambda: nodes.named_leader(dead) in followed or None)
    return {"election_ms": (election - began) * 1e3, "write_ms": (write - began) * 1e3}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rounds", type=int, nargs="?", default=5)
    parser.add_argument("--defaults", action="store_true", help="give the nodes no short network latency")
    parser.add_argument("--by", choices=WAYS, default="kill", help="SIGKILL, SIGSTOP, or dropped packets, which needs root")
    asked = parser.parse_args()
    if asked.by == "packets":
        if IN_OWN_NETWORK not in os.environ:
            os.execvpe("unshare", ["unshare", "--net", sys.executable, *sys.argv], {**os.environ, IN_OWN_NETWORK: "1"})
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        KINDS["dqlite"] = Machines
    if asked.defaults:
        KINDS["dqlite"] = partial(KINDS["dqlite"], arguments=[])
    with running_servers("dqlite", 3) as nodes:
        writer = Writer(nodes.url())
        writer.pool.exec("CREATE TABLE beat (moment REAL)")
        writer.start()
        try:
            for _ in range(asked.rounds):
                # The node that has come back catches up, and the loss falls at any moment between two heartbeats.
                time.sleep(random.uniform(1.0, 1.5))
                print(json.dumps(lose_leader(nodes, writer, asked.by)), flush=True)
        finally:
            writer.stopped = True
            writer.join()
            writer.pool.close()


if __name__ == "__main__":
    main()
