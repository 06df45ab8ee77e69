"""The clients of tests/faults/operations on disks that lose power, and the verdict on their calls."""

from __future__ import annotations

import itertools
import random
import threading
import time
from collections import Counter
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import history
import probe
import work
from journal import Journal
from ledger import Call, Ledger
from nodes import Failure, Nodes

WRITERS = 12
# In place of the outcome of a write that has not ended.
OPEN = "open"
# The pauses after a read, and after a write without an answer, in seconds.
AFTER_READ, AFTER_FAILURE = 0.005, 0.2


class Crowd:
    """Writers and a reader, each with a connection of its own, which work until the end of the block."""

    def __init__(self, journal: Journal, nodes: Nodes) -> None:
        self.journal, self.nodes = journal, nodes
        self.numbers, self.ended = itertools.count(), threading.Event()
        self.answered = 0
        self.threads = ThreadPoolExecutor(WRITERS + 1)

    def __enter__(self) -> Crowd:
        self.clients = [self.threads.submit(self.write, number) for number in range(WRITERS)] + [self.threads.submit(self.read)]
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        self.threads.shutdown()
        for client in self.clients:
            client.result()

    def note_open(self, call: Call) -> None:
        self.journal.note(call=call._replace(outcome=OPEN))

    def write(self, number: int) -> None:
        chance = random.Random(number)
        with self.nodes.pool(probe.DATABASE) as pool:
            while not self.ended.is_set():
                call = work.next_write(f"w{number}", self.numbers, chance)
                self.note_open(call)
                call = work.write(pool, call, self.note_open)
                self.journal.note(call=call)
                self.answered += call.is_answered()
                if not call.is_answered():
                    self.ended.wait(AFTER_FAILURE)

    def read(self) -> None:
        chance = random.Random("reader")
        with self.nodes.pool(probe.DATABASE) as pool:
            while not self.ended.wait(AFTER_READ):
                self.journal.note(call=work.read(pool, "reader", "default", chance))


def latest(notes: Iterable[Any]) -> list[Call]:
    """Return each call as it was at a cut. A write has a note before it is sent, and further ones after its answers."""
    return list({(call.client, call.begin): call for call in itertools.starmap(Call, notes)}.values())


def open_writes(notes: Iterable[Any]) -> set[str]:
    return {call.values[0] for call in latest(notes) if call.outcome == OPEN}


def check(notes: list[Any], nodes: Nodes) -> Counter[str]:
    """Fail unless the nodes have what each answer before the cut has shown. Return the counts of the cut."""
    calls = [call._replace(outcome="unknown") if call.outcome == OPEN else call for call in latest(notes)]
    begin = time.monotonic_ns()
    with nodes.pool(probe.DATABASE) as pool:
        tables = [nodes.select(pool, f"SELECT value FROM {name}") for name in ("debit", "credit")]
        debits, credits = (tuple(value for (value,) in rows) for rows in tables)
        if (verdict := nodes.select(pool, "PRAGMA integrity_check")) != [("ok",)]:
            raise Failure(f"{probe.DATABASE} is corrupt: {verdict}")
    reads = history.final_reads(calls, debits, begin, time.monotonic_ns())
    failures = Ledger().audit(calls, probe.Copy(debits, credits))
    failures += [failure for _, failure in history.judge(calls + reads, [], Path())]
    if failures:
        raise Failure("; ".join(f"{failure.kind}: {failure.text}" for failure in failures))
    was_open = open_writes(notes)
    kept = was_open.intersection(debits)
    return Counter({"amid several writes": 1, "writes open at those": len(was_open), "of them kept": len(kept)})
