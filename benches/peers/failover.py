"""Measure when a dqlite cluster accepts a write again after the death of its leader, and how long the election takes.

    python failover.py [ROUNDS [--defaults]]

There are three nodes, with a short network latency unless --defaults is given.
A thread writes one row after the other, and the leader is killed. The first write that
begins afterwards and is acknowledged counts. Every 5 ms, the survivors are asked which node they consider the leader.
The program prints one JSON object per round, in milliseconds since the death. The package `quorate` is the one that
Python imports, and QUORATE_LIBRARY names its library.
"""

import json
import sys
import threading
import time

import quorate
from servers import running_servers

# isort: split
# `servers` has made this one importable.
import dqlite_nodes

PERIOD = 0.005
LIMIT = 30.0


class Writer(threading.Thread):
    """A thread that writes until it is stopped, and records when each acknowledged write began and ended."""

    def __init__(self, url):
        super().__init__()
        self.pool = quorate.Pool(url)
        self.acknowledged = []
        self.stopped = False

    def run(self):
        while not self.stopped:
            begun = time.monotonic()
            try:
                self.pool.exec("INSERT INTO beat VALUES (?)", (begun,))
            except quorate.Error:
                continue
            self.acknowledged.append((begun, time.monotonic()))

    def first_after(self, moment):
        """Return when the first write that began after `moment` was acknowledged, or None if there is none yet."""
        return next((ended for begun, ended in list(self.acknowledged) if begun > moment), None)


def elected(nodes, survivors):
    """Wait until a survivor reports itself as the leader, and return the time."""
    end = time.monotonic() + LIMIT
    while time.monotonic() < end:
        for index in survivors:
            if nodes.named_leader(index) == nodes.address(index):
                return time.monotonic()
        time.sleep(PERIOD)
    raise TimeoutError("no node was elected")


def lose_leader(nodes, writer):
    """Kill the leader, wait for the next one and for a write, and restart the dead node."""
    dead = nodes.leader()
    survivors = [index for index in range(nodes.count) if index != dead]
    killed = time.monotonic()
    nodes.kill(dead)
    election = elected(nodes, survivors)
    while (write := writer.first_after(killed)) is None:
        if time.monotonic() > killed + LIMIT:
            raise TimeoutError("no write was acknowledged")
        time.sleep(PERIOD)
    nodes.restart(dead)
    return {"election_ms": (election - killed) * 1e3, "write_ms": (write - killed) * 1e3}


def main():
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else 5
    if sys.argv[2:] == ["--defaults"]:
        dqlite_nodes.LATENCY_MS = None
    with running_servers("dqlite", 3) as nodes:
        writer = Writer(nodes.url())
        writer.pool.exec("CREATE TABLE beat (moment REAL)")
        writer.start()
        try:
            for _ in range(rounds):
                # The nodes become idle, and the restarted one catches up.
                time.sleep(1.0)
                print(json.dumps(lose_leader(nodes, writer)), flush=True)
        finally:
            writer.stopped = True
            writer.join()
            writer.pool.close()


if __name__ == "__main__":
    main()
