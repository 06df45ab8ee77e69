"""The features, and the pairs of them that can meet."""

from __future__ import annotations

from itertools import combinations

Features = tuple[str, ...]

RECEIPTS = "exactly_once=on"
MANY = "rows=many"
SHARED_SESSIONS = "pgbouncer=transaction"
# A feature is `subject=value`. All subjects but `rows` and `pgbouncer` are options of the pool.
FEATURES = {
    "dqlite": (
        "group_commit=pool",
        "group_commit=on",
        RECEIPTS,
        "session_reset=auto",
        "session_reset=always",
        MANY,
        "multiplexing=on",
    ),
    "postgres": (
        RECEIPTS,
        "session_reset=explicit",
        "session_reset=auto",
        "session_reset=always",
        MANY,
        "rows=copy-text",
        "rows=copy-binary",
        "pgbouncer=session",
        SHARED_SESSIONS,
        "multiplexing=on",
    ),
}
# The driver refuses these.
EXCLUDED = {("session_reset=always", "multiplexing=on")}
# These act in the program's place at many calls, and get this many more turns alone.
EXTRA_TURNS = {"dqlite": {"group_commit=pool": 4, RECEIPTS: 2}, "postgres": {RECEIPTS: 6}}


def value_of(features: Features, subject: str) -> str | None:
    """Return the value of a subject, or None if it is off."""
    return dict(feature.split("=") for feature in features).get(subject)


def turns() -> list[tuple[str, Features]]:
    """Return a database and its features for each program of a round: each feature alone, and each pair."""
    found: list[tuple[str, Features]] = []
    for database, features in FEATURES.items():
        for feature in features:
            found += [(database, (feature,))] * (1 + EXTRA_TURNS[database].get(feature, 0))
        pairs = [pair for pair in combinations(features, 2) if pair not in EXCLUDED]
        found += [(database, pair) for pair in pairs if pair[0].split("=")[0] != pair[1].split("=")[0]]
    return found
