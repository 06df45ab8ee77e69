"""Compares the outcomes that the clients got with the content of the database."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

# Either all values of one of these calls are stored, or none.
ATOMIC = {"insert", "transaction", "many"}
READS = {"read", "sum"}
# How long calls may go on failing after the last fault, and how long a client pauses after each call, in seconds.
RECOVERY, PAUSE = 6.0, 0.002


class Call(NamedTuple):
    kind: str
    values: list[int]
    # `ok`, `ok=NUMBER`, `ok=settled` (by its token), `refused` or `unknown`: one for the call, or one for each value.
    outcomes: list[str]
    seconds: float


class Found(NamedTuple):
    """The content of the database at the end."""

    # How often each value of a client is stored.
    written: Mapping[str, Counter[int]]
    counters: Mapping[str, int]
    # The sum of the accounts, for each server that has tables of its own.
    totals: list[int]


def calls(journal: Path) -> Iterator[Call]:
    """Read a journal. A call without an end is one during which the client ended."""
    begun: tuple[str, list[int]] | None = None
    for line in journal.read_text().splitlines():
        word, what, last = line.split("\t")
        if word == "begin":
            begun = what, [] if last == "-" else [int(value) for value in last.split(",")]
        elif begun is not None:
            yield Call(*begun, what.split(","), int(last) / 1e6)
            begun = None
    if begun is not None:
        yield Call(*begun, ["unknown"], 0.0)


def is_writing(journal: Path) -> bool:
    """Report whether a client that runs has begun a write, and not ended it."""
    with journal.open("rb") as file:
        file.seek(max(file.seek(0, os.SEEK_END) - 256, 0))
        words = file.read().decode().rstrip().rpartition("\n")[2].split("\t")
    return len(words) == 3 and words[0] == "begin" and words[1] not in READS


class Checker:
    """Counts the faults. Any count except `unknown` and `calls` is a fault of the driver or of the database."""

    def __init__(self, found: Found, total: int, limit: float, has_transactions: bool = True) -> None:
        self.atomic = ATOMIC if has_transactions else ATOMIC - {"many"}
        self.found = found
        self.total = total
        # The longest time that a call may take, in seconds.
        self.limit = limit
        self.counts = Counter(dict.fromkeys(["lost", "doubled", "ghost", "torn", "stale", "late", "grown", "stuck"], 0))
        self.examples: list[str] = []
        # `unknown` counts writes. A query that gets no answer has that outcome too.
        self.calls = self.unknown = self.unanswered_reads = 0
        self.unknown_by_kind: Counter[str] = Counter()
        self.longest = 0.0
        for held in found.totals:
            if held != total:
                self.fault("torn", f"the accounts hold {held} at the end")

    def fault(self, kind: str, text: str) -> None:
        self.counts[kind] += 1
        if self.counts[kind] <= 5:
            self.examples.append(f"{kind}: {text}")

    def client(self, name: str, journal: Iterable[Call], outlives_faults: bool = False) -> None:
        """Compare one client's journal with the database. `outlives_faults` says that the client ran for `RECOVERY`
        seconds after the last fault."""
        there = self.found.written.get(name, Counter())
        told: set[int] = set()
        # The limits of the client's counter. A call with an unknown outcome may be applied at any later time.
        least = most = applied = 0
        # A read on one of several servers sees only that server's part of the counter.
        reads_see_all = len(self.found.totals) == 1
        # The seconds since the last call that succeeded.
        failing = 0.0
        for call in journal:
            self.calls += 1
            is_read = call.kind in READS
            if "unknown" in call.outcomes and not is_read:
                self.unknown += 1
                self.unknown_by_kind[name if name == "global" else call.kind] += 1
            self.unanswered_reads += "unknown" in call.outcomes and is_read
            self.longest = max(self.longest, call.seconds)
            if call.seconds > self.limit:
                self.fault("late", f"{name}: {call.kind} took {call.seconds:.2f} s")
            told.update(call.values)
            self.values(name, call, there)
            outcome, _, number = call.outcomes[0].partition("=")
            failing = 0.0 if outcome == "ok" else failing + call.seconds + PAUSE
            if call.kind == "count":
                # So may one whose token was settled afterwards.
                least += call.outcomes[0] == "ok"
                applied += outcome == "ok"
                most += outcome != "refused"
            elif call.kind == "read" and number:
                self.counter(name, "stale", int(number), least if reads_see_all else 0, most)
                least = max(least, int(number))
            elif call.kind == "sum" and number and int(number) != self.total:
                self.fault("torn", f"{name}: the accounts held {number}")
        if name in self.found.counters:
            self.counter(name, "lost", self.found.counters[name], max(least, applied), most)
        for value in there.keys() - told:
            self.fault("ghost", f"{name}: {value} was never written")
        if outlives_faults and failing >= RECOVERY:
            self.fault("stuck", f"{name}: no call succeeded in its last {failing:.0f} s")

    def values(self, name: str, call: Call, there: Counter[int]) -> None:
        outcomes = call.outcomes if len(call.outcomes) == len(call.values) else call.outcomes * len(call.values)
        for value, outcome in zip(call.values, (one.partition("=")[0] for one in outcomes)):
            times = there[value]
            if times > 1:
                self.fault("doubled", f"{name}: {value} of {call.kind} is there {times} times, and was called {outcome}")
            elif outcome == "ok" and times == 0:
                self.fault("lost", f"{name}: {value} of {call.kind}")
            elif outcome == "refused" and times > 0:
                self.fault("ghost", f"{name}: {value} of {call.kind} was refused, and is there")
        if call.kind in self.atomic and len({there[value] > 0 for value in call.values}) > 1:
            self.fault("torn", f"{name}: a part of {call.values} of {call.kind}")

    def counter(self, name: str, too_low: str, seen: int, least: int, most: int) -> None:
        """Check that a counter is within its limits. `too_low` is the fault if it is below them."""
        if not least <= seen <= most:
            self.fault(too_low if seen < least else "doubled", f"{name}: the counter is {seen}, not {least} to {most}")
