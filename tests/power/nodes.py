"""The processes of the machines, and the rows that are written to them."""

from __future__ import annotations

import random
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, TypeVar

import causes
import quorate
from dqlite_testing import Node, default_program

PROGRAM = default_program()
# How long anything may take, in seconds.
DEADLINE = 60
# Writes to several databases share a write to the log.
DATABASES = ("main", "second", "third")
TABLE = "CREATE TABLE IF NOT EXISTS power (id INTEGER PRIMARY KEY, content BLOB)"
T = TypeVar("T")


class Failure(Exception):
    """The product has not done what it must."""


def content(number: int, size: int) -> bytes:
    return random.Random(number).randbytes(size)


def command(words: Sequence[str]) -> None:
    done = subprocess.run([PROGRAM, *words], capture_output=True, text=True, timeout=DEADLINE, stdin=subprocess.DEVNULL)
    if done.returncode:
        raise Failure(f"quorate {' '.join(words)}: {done.stderr}")


class Nodes:
    """Nodes by the numbers of their disks. They are killed at the end of the block."""

    def __init__(self) -> None:
        self.processes: dict[int, Node] = {}
        self.addresses: dict[int, str] = {}

    def __enter__(self) -> Nodes:
        return self

    def __exit__(self, *_: object) -> None:
        for number in list(self.processes):
            self.end(number, signal.SIGKILL)

    def launch(self, number: int, options: Sequence[str]) -> None:
        """Start a node, whose options begin with `--address` and `--dir`."""
        _, address, _, directory, *arguments = options
        # Other processes reach a node without a port through its directory.
        self.addresses[number] = f"./{directory}" if address.startswith("@") else address
        self.processes[number] = Node(address, Path(directory), Path(f"output{number}"), arguments=arguments)

    def end(self, number: int, how: signal.Signals) -> None:
        process = self.processes.pop(number)
        with causes.injected():
            process.send_signal(how)
            process.wait(DEADLINE)

    def output(self, number: int) -> str:
        return self.processes[number].output()

    def wait_for(self, what: str, condition: Callable[[], T | None]) -> T:
        """Return the first result that is not None. An error of the driver counts as None."""
        end, last = time.monotonic() + DEADLINE, None
        while time.monotonic() < end and all(process.poll() is None for process in self.processes.values()):
            try:
                if (found := condition()) is not None:
                    return found
            except quorate.Error as error:
                causes.note(error)
                last = error
            time.sleep(0.02)
        said = "".join(f"\nnode {n}, status {one.poll()}: {self.output(n)}" for n, one in self.processes.items())
        raise Failure(f"waited in vain for {what}: {last}{said}")

    def wait_until_ready(self) -> None:
        self.wait_for("ready nodes", lambda: all(node.has_started() for node in self.processes.values()) or None)

    def pool(self, database: str) -> quorate.Pool:
        addresses = ",".join(self.addresses[number] for number in self.processes)
        return quorate.Pool(f"dqlite://{addresses}/{database}", timeout=10)

    def execute(self, pool: quorate.Pool, sql: str, *values: Any) -> None:
        """Run a statement that may be repeated."""
        self.wait_for(sql, lambda: pool.exec(sql, values))

    def select(self, pool: quorate.Pool, sql: str) -> list[tuple[Any, ...]]:
        return self.wait_for(sql, lambda: [tuple(row) for row in pool.query(sql)])
