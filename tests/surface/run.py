"""Sends edge cases of SQL and of the protocol to nodes of its own, while a second client works. See README.md."""

from __future__ import annotations

import argparse
import os
import random
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from itertools import count
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "bindings/testing"))

from cases import SCHEMA, Case, Generator
from client import Client
from dqlite_testing import ROOT, Node, wire
from dqlite_testing.wire import Failure, text, word
from not_run import not_run

PROGRAM = Path(os.environ.get("QUORATE_PROGRAM", ROOT / "target/debug/quorate"))
# The seconds after which a request is abandoned, and after which the node counts as hanging.
PATIENCE, DEADLINE = 0.5, 60
# The seconds of CPU time that a node may use for a request after its client has gone.
AFTERMATH = 10
MEMORY_CAP = 6 << 30


class Fault(Exception):
    """What no client may cause."""


class Cluster(ExitStack):
    """Nodes, of which the first leads, and the second client."""

    def start(self, size: int) -> None:
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.outside, self.log = self.folder / "outside", self.folder / "log"
        self.outside.mkdir()
        self.nodes: list[Node] = []
        self.address = self.add()
        self.addresses = [self.address, *(self.add(self.address) for _ in range(1, size))]
        self.control = self.enter_context(closing(Client(self.address, DEADLINE)))
        self.is_engine = self.control.is_engine()
        self.subject, self.fault, self.peak = "start", "", 0
        self.waits: list[tuple[float, str]] = []

    def add(self, *join: str) -> str:
        with socket.socket() as probe:
            probe.bind((f"127.56.{random.randint(2, 250)}.{random.randint(1, 250)}", 0))
            address = "{}:{}".format(*probe.getsockname())
        number, environment = len(self.nodes) + 1, os.environ | {"SQLITE_TMPDIR": str(self.outside)}
        folder = self.folder / str(number)
        node = Node(
            address, folder, self.log, node_id=number, join=join, program=PROGRAM, environment=environment, cwd=self.outside
        )
        self.nodes.append(self.enter_context(node))
        node.wait_until_ready()
        return address

    def note_start(self) -> None:
        """Note what `check` compares with."""
        self.first_term, self.untouched = self.control.progress().term, self.outside.stat().st_mtime_ns
        self.ended = threading.Event()
        self.callback(self.ended.set)

    def watch(self) -> None:
        other = self.enter_context(closing(Client(self.address, DEADLINE))).open("other")
        other.exec("CREATE TABLE t AS SELECT 0 AS a")
        self.note_start()
        threading.Thread(target=self.work, args=[other], daemon=True).start()
        threading.Thread(target=self.cap_memory, daemon=True).start()

    def work(self, client: Client) -> None:
        try:
            while not self.ended.wait(0.02):
                for ask, sql in ((client.query, "SELECT 1"), (client.exec, "UPDATE t SET a = a + 1")):
                    began, subject = time.monotonic(), self.subject
                    ask(sql)
                    self.waits.append((time.monotonic() - began, subject))
        except (Failure, OSError) as error:
            self.fault = self.fault or f"the second client has failed: {error}"

    def cap_memory(self) -> None:
        """AddressSanitizer does not start under a limit of the address space."""
        with suppress(OSError):
            while not self.ended.wait(0.05):
                self.peak = max(self.peak, int(self.status()[21]) * os.sysconf("SC_PAGE_SIZE"))
                if self.peak > MEMORY_CAP:
                    self.fault = "the node is above the cap on memory"
                    self.nodes[0].kill()

    def status(self, thread: str = "") -> list[str]:
        return Path(f"/proc/{self.nodes[0].pid}/{thread}/stat").read_text().rsplit(")", 1)[1].split()

    def cpu_time(self) -> float:
        return sum(map(int, self.status()[11:13])) / os.sysconf("SC_CLK_TCK")

    def is_idle(self) -> bool:
        with suppress(FileNotFoundError, ProcessLookupError):
            return all(self.status(f"task/{one}")[0] != "R" for one in os.listdir(f"/proc/{self.nodes[0].pid}/task"))
        return self.nodes[0].poll() is not None

    def wait_until_idle(self) -> None:
        before = self.cpu_time()
        while not self.is_idle():
            if self.cpu_time() > before + AFTERMATH:
                raise Fault("the node works on after its client has gone")
            time.sleep(0.01)

    def check(self) -> None:
        # The time also tells of a file that was removed again.
        if self.outside.stat().st_mtime_ns != self.untouched:
            raise Fault(f"a file was made outside of the node's directory: {os.listdir(self.outside)}")
        if self.control.progress().term != self.first_term:
            raise Fault("there was an election")
        if self.fault or any(node.poll() is not None for node in self.nodes):
            raise Fault(self.fault or "a follower has ended")
        if b"panicked" in self.log.read_bytes():
            raise Fault("there is a report")

    def send(self, case: Case, database: str, counts: Counter[str]) -> None:
        with closing(Client(self.address, DEADLINE)) as client:
            if case.opens:
                extra = 0 if case.native is None else wire.OPENS_NATIVE
                client.ask(wire.OPEN, text(database) + word(0) + text(""), extra=extra)
            client.patience = PATIENCE
            try:
                for request, form in zip(case.requests, case.native or [(0, False)] * len(case.requests)):
                    counts["requests"] += 1
                    counts["native"] += client.is_native
                    counts["interrupted"] += client.is_native and form[1]
                    with suppress(Failure):
                        client.ask(*request, *form)
                        counts["succeeded"] += 1
                        if case.must_fail:
                            raise Fault("a function that is refused has run")
                counts["parked"] += client.parked
                client.socket.sendall(case.rest)
            except ConnectionError:
                counts["disconnected"] += 1
            except OSError:
                counts["abandoned"] += 1
                client.close()
                self.wait_until_idle()

    def run(self, cases: Iterator[Case], counts: Counter[str]) -> bool:
        """Run cases up to the first fault, and report whether there was none."""
        database = ""
        for number, case in enumerate(cases):
            self.subject = case.subject
            try:
                if not database:
                    database = f"cases{number}"
                    with closing(Client(self.address, DEADLINE)) as client:
                        client.open(database).exec(SCHEMA)
                self.send(case, database, counts)
                self.check()
            except (Fault, Failure, OSError) as error:
                with suppress(subprocess.TimeoutExpired):
                    self.nodes[0].wait(1)
                print(f"FAULT in {case.subject}: {error}; {self.fault}; exit status {[node.poll() for node in self.nodes]}")
                print(*(f"    {kind} {schema} {body[:150]!r}" for kind, body, schema in case.requests[:20]), sep="\n")
                print(self.log.read_text(errors="replace")[-6000:], flush=True)
                return False
            database = "" if case.damages else database
        return True


def generated(seed: int, seconds: float) -> Iterator[Case]:
    generator, end = Generator(seed, is_heavy=seconds > 0), time.monotonic() + seconds
    for _ in count() if seconds else range(2):
        for case in generator.round():
            if seconds and time.monotonic() > end:
                return
            yield case


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=0, help="run for so long, on three nodes and with the heavy cases")
    options = parser.parse_args()
    cases, counts = generated(options.seed, options.seconds), Counter(faults=0)
    waits, peak, is_done = [(0.0, "")], 0, False
    while not is_done:
        with Cluster() as cluster:
            cluster.start(3 if options.seconds else 1)
            if not cluster.is_engine:
                not_run("tests/surface", "it needs the engine")
                return 0
            cluster.watch()
            is_done = cluster.run(cases, counts)
            counts["faults"] += not is_done
            waits, peak = sorted(waits + cluster.waits), max(peak, cluster.peak)
    print(f"seed {options.seed}:", *(f"{number} {name}," for name, number in counts.items()), f"at most {peak >> 20} MiB")
    print(f"the second client: {len(waits) - 1} calls, 99% within {waits[len(waits) * 99 // 100][0] * 1000:.0f} ms; longest:")
    print(*(f"    {seconds * 1000:.0f} ms in {subject}" for seconds, subject in waits[:-6:-1]), sep="\n")
    return int(counts["faults"] > 0)


if __name__ == "__main__":
    sys.exit(main())
