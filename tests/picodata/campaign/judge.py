"""What became of each call, going by the rows that the cluster has. This module does no I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import NamedTuple

COLUMNS = ("calls", "failed", "lost", "doubled", "misplaced")
# The counters of a client. Each update adds 1 to a decimal digit of its own, which so tells how often it was applied.
COUNTERS = 60
# As many as fit into a column.
DIGITS = 18


@dataclass
class Call:
    event: str
    kind: str
    key: int
    amount: int = 0
    # Seconds since the epoch, to find the call in the logs.
    began: float = 0
    # Empty if the call has succeeded, and None until it has ended.
    error: str | None = None
    is_lost: bool = False
    is_doubled: bool = False
    is_misplaced: bool = False


class Cell(NamedTuple):
    layout: str
    address: str
    rights: str
    event: str
    driver: str


class Stored(NamedTuple):
    # How many rows have each key; each replicaset can have one.
    items: Counter[int]
    counters: dict[int, int]


def judge(calls: Iterable[Call], stored: Stored, event: str, is_found: Callable[[int], bool]) -> None:
    """Mark the writes of all events so far, and look up the rows of the last one. A mark stays, as an expel removes rows."""
    for call in calls:
        if call.kind == "insert":
            times = stored.items[call.key]
            if times and call.event == event:
                call.is_misplaced = not is_found(call.key)
        elif call.kind == "update":
            times = stored.counters.get(call.key, 0) // call.amount % 10
        else:
            continue
        call.is_lost |= times == 0 and call.error == ""
        call.is_doubled |= times > 1


def tally(calls: Iterable[Call]) -> Counter[str]:
    counts: Counter[str] = Counter()
    for call in calls:
        marks = True, call.error != "", call.is_lost, call.is_doubled, call.is_misplaced
        counts.update(column for column, mark in zip(COLUMNS, marks) if mark)
    return counts
