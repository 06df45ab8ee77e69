"""Real nodes in a network of their own, and the property that they have to keep."""

from __future__ import annotations

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "bindings/testing"))

import causes
import quorate
from dqlite_testing import Node, NotReady, default_program
from network import Network

PROGRAM = default_program()


class Violation(Exception):
    pass


def until(what: str, limit: float, obstacle: Callable[[], object], pause: float = 0.02) -> float:
    """Wait until `obstacle` returns nothing and raises no error of the driver. Return the seconds."""
    began = time.monotonic()
    while True:
        try:
            found = obstacle()
        except quorate.Error as error:
            causes.note(error)
            found = error
        if not found:
            return time.monotonic() - began
        if time.monotonic() - began > limit:
            raise Violation(f"{what} after {limit:.0f} s: {str(found)[:300]}")
        time.sleep(pause)


class Nodes:
    def __init__(self, count: int, folder: Path) -> None:
        self.network, self.folder, self.all = Network(count), folder, range(count)
        # `quorate check` also reads the directories of other runs if their nodes have the same addresses.
        self.port = 10000 + os.getpid() % 20000
        self.addresses = [f"{self.network.host(index)}:{self.port}" for index in self.all]
        self.options: list[list[str]] = [[] for _ in self.all]
        self.prefix: list[str] = []
        self.processes: dict[int, Node] = {}
        # Seconds until a write, and until all have caught up.
        self.write_limit, self.catch_up_limit = 15.0, 25.0
        self.written = 0

    def url(self, database: str = "") -> str:
        return f"dqlite://{','.join(self.addresses)}" + f"/{database}" * bool(database)

    def pool(self, database: str) -> quorate.Pool:
        return quorate.Pool(self.url(database), timeout=self.catch_up_limit, acquire_timeout=self.catch_up_limit)

    def start(self, index: int, joins: bool = True) -> None:
        self.processes[index] = Node(
            self.addresses[index],
            self.folder / str(index),
            self.folder / f"{index}.log",
            join=self.addresses * joins,
            arguments=self.options[index],
            prefix=self.network.prefix(index) + self.prefix,
        )

    def await_ready(self, index: int) -> None:
        try:
            self.processes[index].wait_until_ready(self.catch_up_limit)
        except NotReady:
            raise Violation(f"a node is not ready: {self.processes[index].last_words()}") from None

    def found(self) -> None:
        for index in self.all:
            self.start(index, joins=index > 0)
            self.await_ready(index)

    def stop(self, *indices: int, how: int = signal.SIGKILL) -> None:
        for index in indices:
            self.processes[index].send_signal(how)
        for index in indices:
            self.processes.pop(index).wait()

    def leader(self) -> int:
        with quorate.Cluster(self.url("probe"), timeout=self.write_limit) as cluster:
            return self.addresses.index(cluster.leader())

    def peak_memory(self, index: int) -> int:
        """Return the most resident bytes of a node since its start, or since this was last asked."""
        process = Path("/proc", str(self.processes[index].pid))
        [kilobytes] = re.findall(r"VmHWM:\s+(\d+)", (process / "status").read_text())
        (process / "clear_refs").write_text("5")
        return int(kilobytes) * 1024

    def received(self, index: int) -> int:
        shown = subprocess.check_output(["ip", "-json", "-statistics", "link", "show", f"server{index}"])
        return int(json.loads(shown)[0]["stats64"]["tx"]["bytes"])

    def assert_running(self) -> None:
        for process in self.processes.values():
            if process.poll() is not None:
                raise Violation(f"a node has ended with status {process.returncode}: {process.last_words()}")

    def await_write(self) -> float:
        """Return the seconds until a new client has written, and has found all earlier writes."""

        def write() -> None:
            self.assert_running()
            with quorate.Pool(self.url("probe"), timeout=self.write_limit / 4) as pool:
                pool.exec("CREATE TABLE IF NOT EXISTS t (n PRIMARY KEY)")
                pool.exec("REPLACE INTO t VALUES (?)", (self.written,))
                if pool.query_row("SELECT count(*) FROM t") != (self.written + 1,):
                    raise Violation("an acknowledged write is lost")

        seconds = until("no write", self.write_limit, write)
        self.written += 1
        return seconds

    def await_replicas(self) -> None:
        """Wait until `quorate check` has compared all replicas, and finds no problem."""

        def problems() -> list[str]:
            self.assert_running()
            checked = subprocess.run([PROGRAM, "check", "--json", self.url("probe")], capture_output=True)
            findings = json.loads(checked.stdout)["findings"]
            return [one["message"] for one in findings if one["level"] == "problem" or one["code"] == "not-compared"]

        until("not healthy", self.catch_up_limit, problems, pause=1)


@contextlib.contextmanager
def running(count: int, folder: Path) -> Iterator[Nodes]:
    nodes = Nodes(count, folder)
    try:
        yield nodes
    finally:
        nodes.stop(*nodes.processes)
