"""The states in which a bystander waits during an event, and what it does afterwards."""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from faults import WrongAnswer, expect
from session import LOST_LEADER
from shared import wire
from twins import Twin

ROWS = 64
READ = "SELECT * FROM t ORDER BY id"


def some_write(chance: random.Random) -> str:
    key, value = chance.randint(1, ROWS), chance.randrange(1, 1000)
    return chance.choice(
        [
            f"UPDATE t SET a = a + {value} WHERE id >= {key}",
            f"REPLACE INTO t (id, a, body) VALUES ({key}, {value}, hex(zeroblob({value})))",
            f"INSERT INTO t (a, body) VALUES ({value}, 'new')",
        ]
    )


@contextmanager
def maybe_cut_off() -> Iterator[None]:
    """Accept the errors that tell a client to connect anew."""
    try:
        with suppress(ConnectionError):
            yield
    except wire.Failure as refusal:
        if refusal.code not in LOST_LEADER:
            raise


class Idle:
    # Whether it enters its state before the change of the schema that precedes the event.
    is_early = False
    caches = False

    def __init__(self, twin: Twin, chance: random.Random) -> None:
        self.twin, self.chance = twin, chance

    def enter(self) -> None:
        self.twin.run(READ)

    def unlock(self) -> None:
        """Let another connection write."""

    def leave(self) -> None:
        """Go on after the event, up to the end of any transaction."""
        self.twin.attempt(self.chance.choice([READ, some_write(self.chance)]))

    def lose_leader(self) -> None:
        """Do in SQLite what the loss of the leadership must do in the node."""

    def leave_former_leader(self) -> None:
        """The node may have cut it off, but what it answers has to be right."""
        with maybe_cut_off():
            self.twin.compare()


class Stale(Idle):
    is_early = True


class Cached(Idle):
    is_early = caches = True

    def enter(self) -> None:
        self.statements = [READ, "SELECT * FROM other", "SELECT id FROM t WHERE a > 9 ORDER BY id", some_write(self.chance)]
        self.twin.run(*self.statements)
        self.twin.compare()

    def leave(self) -> None:
        self.chance.shuffle(self.statements)
        for sql in self.statements:
            self.twin.attempt(sql)


class HalfRead(Idle):
    def enter(self) -> None:
        # Twice of what the node's socket can hold.
        size = 2 * int(Path("/proc/sys/net/ipv4/tcp_wmem").read_text().split()[2]) // ROWS
        sql = f"SELECT *, zeroblob({size}) FROM t ORDER BY id"
        self.twin.note(f"reads one row of {sql}")
        self.found, self.right = self.twin.session.stream(sql), self.twin.judge.execute(sql)
        expect("the first row", next(self.found, None), next(self.right))

    def leave(self) -> None:
        self.twin.note("reads the other rows")
        for row in self.found:
            expect("a row of the half-read result", row, next(self.right, None))
        expect("the end of the half-read result", None, next(self.right, None))

    def leave_former_leader(self) -> None:
        with maybe_cut_off():
            self.leave()
        self.right.close()
        super().leave_former_leader()


class Reading(Idle):
    def enter(self) -> None:
        # Only one row, so that the others do not come from the connection's cache later.
        self.twin.run("BEGIN", "SELECT a FROM t WHERE id = 1")

    def leave(self) -> None:
        self.twin.compare()
        self.twin.attempt(some_write(self.chance))
        self.twin.run(READ, self.chance.choice(["COMMIT", "ROLLBACK"]))


class Writing(Idle):
    def enter(self) -> None:
        self.twin.run(self.chance.choice(["BEGIN", "BEGIN IMMEDIATE"]), some_write(self.chance))

    def unlock(self) -> None:
        if self.twin.judge.in_transaction:
            self.twin.run(some_write(self.chance), READ, self.chance.choice(["COMMIT", "COMMIT", "ROLLBACK"]))

    def lose_leader(self) -> None:
        self.twin.judge.rollback()

    def leave_former_leader(self) -> None:
        self.twin.note("COMMIT")
        with maybe_cut_off():
            self.twin.on_node("COMMIT")
            raise WrongAnswer("a transaction has committed after another leader has written")
        super().leave_former_leader()


STATES = {"idle": Idle, "stale": Stale, "cached": Cached, "half-read": HalfRead, "reading": Reading, "writing": Writing}
