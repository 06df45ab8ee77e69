"""The faults that were aimed at commits in flight, and the verdict on whether they have hit. This module does no I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from ledger import Call

# The event in which a leader goes on running, and so must report commits that it has given up.
CUT = "cut-amid-commits"


class Strike(NamedTuple):
    event: str
    # The writes that had begun at the fault, and not ended.
    open_writes: int
    # By the nodes' metrics: the commits that shared an entry around the fault, and those that were given up.
    shared: int
    lost: int

    def has_hit(self) -> bool:
        return self.open_writes > 1 and self.shared > 0 and (self.lost > 0 or self.event != CUT)


def open_at(moment: int, calls: Iterable[Call]) -> int:
    return sum(call.kind == "write" and call.begin < moment < call.end for call in calls)


def by_event(strikes: Iterable[Strike]) -> dict[str, list[Strike]]:
    found = defaultdict(list)
    for strike in sorted(strikes):
        found[strike.event].append(strike)
    return found


def describe(strikes: Iterable[Strike]) -> Iterator[str]:
    for event, own in by_event(strikes).items():
        hits = f"{sum(one.has_hit() for one in own)} of {len(own)} faults amid shared commits"
        writes = f"{own[0].open_writes} to {own[-1].open_writes} writes open"
        commits = f"{sum(one.shared for one in own)} commits shared, {sum(one.lost for one in own)} given up"
        yield f"{event}: {hits}, {writes}, {commits}"


def misses(strikes: Sequence[Strike], answers: Mapping[str, int]) -> list[str]:
    """Return the paths that the runs have not taken. `answers` counts the answered writes by their form."""
    missed = [f"no {event} met shared commits" for event, own in by_event(strikes).items() if not any(map(Strike.has_hit, own))]
    return missed + [f"no write of the form {form} was answered" for form, count in answers.items() if strikes and not count]
