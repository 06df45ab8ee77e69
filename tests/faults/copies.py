"""Compares the copies of dqlite's nodes after a campaign, without the driver."""

from __future__ import annotations

import sqlite3
import tempfile
import time
from contextlib import closing
from pathlib import Path

from servers import Dqlite

# isort: split
from dqlite_testing.wire import ask_once

# In seconds: for all nodes to catch up, and for one to answer.
CATCHING_UP, SILENCE = 60.0, 10.0


def rows_of(address: str, name: str) -> list[str] | None:
    """Return the content of a node's own copy, or None if it sends none."""
    files = ask_once(address, SILENCE, lambda client: client.dump(name))
    if not files:
        return None
    with tempfile.TemporaryDirectory() as folder:
        for file, content in files.items():
            Path(folder, Path(file).name).write_bytes(content)
        with closing(sqlite3.connect(Path(folder, name))) as database:
            return list(database.iterdump())


def await_equal(servers: Dqlite, name: str) -> tuple[bool, str]:
    """Wait until all voters and stand-bys have the same rows; a spare gets none. Return whether they have, and their sizes."""
    began = time.monotonic()
    while True:
        roles, running = servers.members(), (index for index in range(servers.count) if servers.processes[index] is not None)
        replicas = [index for index in running if roles.get(servers.node_id(index)) in ("voter", "stand-by")]
        copies = {servers.node_id(index): rows_of(servers.address(index), name) for index in replicas}
        first = next(iter(copies.values()), None)
        are_equal = len(copies) > 1 and first is not None and all(copy == first for copy in copies.values())
        seconds = time.monotonic() - began
        if are_equal or seconds > CATCHING_UP:
            sizes = ", ".join(f"node {node}: {'none' if copy is None else len(copy)}" for node, copy in copies.items())
            return are_equal, f"rows of the replicas after {seconds:.1f} s: {sizes}"
        time.sleep(0.5)
