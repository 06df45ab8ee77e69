"""The rule for what the copies must contain, and for what may be missing. This module does no I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from disks import Piece, held
from probe import Copy

# The forms of a write whose answer is the error of a constraint.
REFUSED_FORMS = ("constraint", "aborted")


class Call(NamedTuple):
    """A line of a client's journal. The times are nanoseconds of the monotonic clock, which all processes share."""

    client: str
    # `write`, or the consistency of a read.
    kind: str
    key: int
    # The value that was written, or those that were read.
    values: list[str]
    # `ok`, `refused` or `unknown`.
    outcome: str
    begin: int
    end: int
    # How a write was sent, and the size of its set without it, if an answer has shown that. After a failure it is a minimum.
    form: str = ""
    found: int | None = None

    def is_answered(self) -> bool:
        return self.outcome == "ok" or self.found is not None


class Loss(NamedTuple):
    """Writes that may go, or have gone, at a moment at which no node ran."""

    moment: int
    values: frozenset[str]
    reason: str


class Failure(NamedTuple):
    kind: str
    text: str


def destroyed(before: Iterable[Piece], after: Iterable[Piece]) -> set[str]:
    """Return the writes that some disk held before a fault, and none holds after it."""
    return held(before) - held(after)


def cut_by_salvage(undamaged: Sequence[Piece], kept: int) -> set[str]:
    """Return the writes that `salvage` gives up by saying that it keeps the log up to the entry `kept`."""
    return held(undamaged) - held(piece for piece in undamaged if piece.entry <= kept)


def left_by_recover(holdings: Mapping[str, set[str]], eligible: Iterable[str], removed: Iterable[str]) -> set[str]:
    """Return the writes that `recover` gives up by saying that what only the `removed` nodes have is lost. The rule for
    the choice of a directory has to find every write that an `eligible` one holds."""
    given_up = set(removed) - set(eligible)
    kept = {value for node, values in holdings.items() if node not in given_up for value in values}
    return {value for values in holdings.values() for value in values} - kept


def some(values: Iterable[str]) -> str:
    ordered = sorted(values)
    return f"{len(ordered)} ({', '.join(ordered[:3])}{', …' * (len(ordered) > 3)})"


def compare(copies: Mapping[str, Copy]) -> list[Failure]:
    """Check that the copies of all nodes are sound and equal."""
    text = "; ".join(f"{node}: {copy}" for node, copy in copies.items())
    if any(copy.flaw for copy in copies.values()):
        return [Failure("corrupt", text)]
    return [Failure("differ", text)] if len(set(copies.values())) > 1 else []


class Ledger:
    def __init__(self) -> None:
        # What may go in the present event. A write that survives it has to stay.
        self.excuses: list[Loss] = []
        self.losses: list[Loss] = []
        # The writes of the last copy. Those with an unknown outcome have to stay too, once they were there.
        self.stored: set[str] = set()
        # The writes that are missing without an excuse.
        self.lost: set[str] = set()

    def excuse(self, moment: int, values: set[str], reason: str) -> None:
        if values:
            self.excuses.append(Loss(moment, frozenset(values), reason))

    def audit(self, calls: Iterable[Call], copy: Copy) -> list[Failure]:
        """Compare a copy with all calls so far, of which none is still running."""
        writes = {call.values[0]: call for call in calls if call.kind == "write"}
        acknowledged = {value: call for value, call in writes.items() if call.outcome == "ok"}
        possible = {value for value, call in writes.items() if call.outcome != "refused"}
        there = set(copy.debits)
        spliced: set[str] = set()
        for excuse in self.excuses:
            gone = excuse.values - there
            self.losses.append(excuse._replace(values=gone))
            # What is left has to be the database of one moment: nothing in it may have begun after a lost write had ended.
            first = min((acknowledged[value].end for value in gone & acknowledged.keys()), default=excuse.moment)
            spliced |= {value for value, call in acknowledged.items() if first < call.begin and call.end < excuse.moment}
        excused = {value for loss in self.losses for value in loss.values}
        self.lost = (acknowledged.keys() | self.stored) - there - excused
        self.excuses, self.stored = [], there
        found = [
            ("lost", "acknowledged or stored, and missing without an excuse", self.lost),
            ("ghost", "refused or never sent, and stored", there - possible),
            ("doubled", "stored more than once", {value for value, count in Counter(copy.debits).items() if count > 1}),
            ("spliced", "stored, although an earlier write is gone", spliced & there),
            ("spliced", "a debit or a credit without the other", there ^ set(copy.credits)),
        ]
        return [Failure(kind, f"{text}: {some(values)}") for kind, text, values in found if values]
