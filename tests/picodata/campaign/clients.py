"""The processes that make the calls, and their common schedule."""

from __future__ import annotations

import itertools
import random
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

from judge import COUNTERS, DIGITS, Call

# The size of a client's range of keys.
KEYS = 1_000_000
# How long after its deadline a call may take to answer, in seconds.
GRACE = 5


class Client:
    """A process of client/main.go. One that has crashed is started again, as a supervisor would do."""

    def __init__(self, command: list[str], log: Path, number: int) -> None:
        self.command, self.log = command, log
        self.counters = range(number * KEYS, number * KEYS + COUNTERS)
        self.keys = itertools.count(number * KEYS)
        self.updates = itertools.count()
        self.calls: list[Call] = []
        self.crashes = 0
        self.process = self.launch()

    def launch(self) -> subprocess.Popen[bytes]:
        with open(self.log, "ab") as log:
            process = subprocess.Popen(self.command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)
        threading.Thread(target=self.listen, args=[process], daemon=True).start()
        return process

    def listen(self, process: subprocess.Popen[bytes]) -> None:
        assert process.stdout
        with open(process.stdout.fileno(), errors="replace", closefd=False) as lines:
            for line in lines:
                number, _, error = line.strip().partition(" ")
                self.calls[int(number)].error = error

    def begin(self, event: str, kind: str, timeout: float) -> Call:
        if self.process.poll() is not None:
            self.crashes += 1
            self.process = self.launch()
        call = Call(event, kind, random.choice(self.counters), began=time.time())
        if kind == "insert":
            call.key = next(self.keys)
        elif kind == "update":
            digit, counter = divmod(next(self.updates), COUNTERS)
            if digit >= DIGITS:
                raise RuntimeError("the counters are full; choose a lower rate")
            call.key, call.amount = self.counters[counter], 10**digit
        self.calls.append(call)
        assert self.process.stdin
        with suppress(BrokenPipeError):
            self.process.stdin.write(f"{len(self.calls) - 1} {kind} {timeout} {call.key} {call.amount}\n".encode())
        return call

    def run(self, kind: str, timeout: float) -> str | None:
        """Make a call that belongs to no event, and return its error."""
        call = self.begin("", kind, timeout)
        finish([call], timeout)
        return call.error

    def end(self) -> None:
        self.process.kill()
        self.process.wait()


def finish(calls: list[Call], timeout: float) -> None:
    end = time.monotonic() + timeout + GRACE
    for call in calls:
        while call.error is None and time.monotonic() < end:
            time.sleep(0.02)
        if call.error is None:
            call.error = "no answer"


class Load:
    """In each round every client begins one call of the same kind, so all make the same number, however long calls take."""

    def __init__(self, clients: list[Client], rate: float, timeout: float) -> None:
        self.clients, self.rate, self.timeout = clients, rate, timeout
        self.calls: list[Call] = []
        self.may_write = True
        self.random = random.Random(1)

    def rounds(self, event: str, stop: threading.Event) -> None:
        due, step = time.monotonic(), 1 / self.rate / len(self.clients)
        while not stop.is_set():
            # By chance, since a cycle of kinds could fall in step with a driver's cycle of instances.
            kind = self.random.choice(["insert", "update", "select"])
            if kind != "select" and not self.may_write:
                due += 1 / self.rate
                stop.wait(due - time.monotonic())
                continue
            for client in self.random.sample(self.clients, len(self.clients)):
                due += step
                time.sleep(max(0, due - time.monotonic()))
                self.calls.append(client.begin(event, kind, self.timeout))

    @contextmanager
    def running(self, event: str) -> Iterator[None]:
        stop = threading.Event()
        self.calls = []
        with ThreadPoolExecutor(1) as thread:
            rounds = thread.submit(self.rounds, event, stop)
            try:
                yield
            finally:
                stop.set()
        rounds.result()
        finish(self.calls, self.timeout)

    @contextmanager
    def without_writes(self) -> Iterator[None]:
        self.may_write = False
        # The round that has begun is completed.
        time.sleep(2 / self.rate)
        finish(self.calls.copy(), self.timeout)
        try:
            yield
        finally:
            self.may_write = True
