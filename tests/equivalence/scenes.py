"""Generates scenes: callers of one pool who arrive at once. Each has rows of its own, so their order does not matter."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import combinations
from random import Random

from features import RECEIPTS, Features, value_of

ROUNDS = "multiplexing=on"
OPTIONS = {
    "dqlite": ("group_commit=pool", "group_commit=on", ROUNDS, RECEIPTS, "session_reset=auto", "session_reset=always"),
    "postgres": (ROUNDS, RECEIPTS, "session_reset=explicit", "session_reset=auto"),
    "picodata": (ROUNDS, "multiplexing=reads", RECEIPTS),
}
# What a caller does: see `Stage` in staging.py.
READS = ("read", "read_first", "read_partly")
WRITES = ("insert", "update", "fail")
DEEDS = {
    "dqlite": (*READS, *WRITES, "read_late", "string", "string_with_values", "define", "use_last_id", "use_changes"),
    "postgres": (*READS, *WRITES, "read_late", "string", "define", "notice", "warn"),
    "picodata": (*READS, *WRITES, "define"),
}
SLOW = ("slow_read", "slow_write")
HELD = ("use_last_id", "use_changes")


@dataclass(frozen=True)
class Caller:
    deed: str
    key: int
    ends_by: str = ""
    """`timeout` or `cancel`. A slow statement then never ends by itself, and any other one is still waiting."""

    @property
    def leaves_early(self) -> bool:
        return bool(self.ends_by) and self.deed not in SLOW


@dataclass(frozen=True)
class Scene:
    database: str
    features: Features
    callers: tuple[Caller, ...]
    subject: Caller
    """The one that has to share for the scene to count as shared."""

    def __str__(self) -> str:
        lines = [f"{one.key}: {one.deed} {one.ends_by}".rstrip() for one in self.callers]
        return "\n".join([f"# {self.database} with {' and '.join(self.features)}", *lines])


def may_join_group(features: Features, deed: str) -> bool:
    mode = value_of(features, "group_commit")
    return (mode is not None and deed in (*WRITES, "slow_write")) or (mode == "on" and deed in HELD)


def may_join_round(database: str, features: Features, deed: str) -> bool:
    mode = value_of(features, "multiplexing")
    if deed in (*READS, "slow_read"):
        return mode is not None
    writes = (*WRITES, "slow_write", "read_late", "notice", "warn")
    return deed in writes and mode == "on" and database != "dqlite" and RECEIPTS not in features


def turns() -> list[tuple[str, Features]]:
    """Return each option that shares, alone and with each other one."""
    found: list[tuple[str, Features]] = []
    for database, options in OPTIONS.items():
        for features in [*combinations(options, 1), *combinations(options, 2)]:
            subjects = {one.split("=")[0] for one in features}
            is_refused = ROUNDS in features and "session_reset=always" in features
            if len(subjects) == len(features) and subjects & {"group_commit", "multiplexing"} and not is_refused:
                found.append((database, features))
    return found


TURNS = turns()


def generated(seed: int) -> Scene:
    database, features = TURNS[seed % len(TURNS)]
    random, deeds = Random(seed), DEEDS[database]
    sharing = [one for one in (*READS, *WRITES) if may_join_group(features, one) or may_join_round(database, features, one)]
    # A write that fails has no commit to share.
    subjects = [one for one in sharing if one != "fail" or not may_join_group(features, one)]
    chosen = [(random.choice(among), "") for among in (subjects, sharing, sharing)]
    chosen += [(random.choice(deeds), "") for _ in range(random.randint(1, 4))]
    if random.random() < 0.25:
        chosen.append((random.choice(("insert", "read")), random.choice(("timeout", "cancel"))))
    # The stand-in for Picodata has one thread, and cannot stop a statement.
    if database != "picodata" and random.random() < 0.4:
        chosen.append((random.choice((*SLOW, "slow_write")), random.choice(("", "timeout", "cancel"))))
    callers = [Caller(deed, key, ends_by) for key, (deed, ends_by) in enumerate(chosen, 1)]
    return Scene(database, features, tuple(random.sample(callers, len(callers))), callers[0])
