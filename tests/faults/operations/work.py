"""The calls of a client. Each write adds one value to the set of a key, and most tell how large they have found that set."""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Iterator
from functools import cache
from typing import Any

import causes
import quorate
import vfs_testing
from dqlite_testing import is_stock
from ledger import REFUSED_FORMS, Call

# All clients use the same key for so many nanoseconds, which keeps the sets small.
KEY_TIME = 500_000_000
# About as many commits come before a write that waits in the queue.
MOST_GROWTH = 8
SIZE = "SELECT count(*) FROM debit WHERE key = ?1"
INSERT = "INSERT INTO debit VALUES (?1, ?2, zeroblob(200))"
# NULL violates a constraint.
INSERT_UNLESS_GROWN = f"INSERT INTO debit VALUES (?1, ?2, CASE WHEN ({SIZE}) <= ?3 THEN zeroblob(200) END)"
INSERT_RETURNING = f"INSERT INTO debit VALUES (?1, ?2, zeroblob(200 + ({SIZE}))) RETURNING length(filling) - 200"
EARLY = "&early_answers=on"
READ = "SELECT coalesce(group_concat(value, ' '), '') FROM debit WHERE key = ?"
ERRORS = quorate.Error, vfs_testing.Error


def outcome_of(error: quorate.Error | vfs_testing.Error) -> str:
    is_unknown = error.is_unknown if isinstance(error, vfs_testing.Error) else error.outcome == quorate.Outcome.UNKNOWN
    return "unknown" if is_unknown else "refused"


@cache
def vfs_beside(pool: quorate.Pool) -> vfs_testing.Connection:
    """Return a connection for the one thread that uses the pool."""
    return vfs_testing.Connection(pool.url, busy_timeout=1)


class Write:
    """One write, in each of its forms. `found` is the size of the set that an answer has shown, even if the write fails."""

    def __init__(self, pool: quorate.Pool, call: Call, tell: Callable[[Call], object]) -> None:
        self.pool, self.call, self.tell = pool, call, tell
        self.key, self.value = call.key, call.values[0]
        self.found: int | None = None
        # Whether the write itself may have been sent.
        self.is_sent = True
        # Whether `found` counts only if the transaction commits.
        self.is_early = pool.url.endswith(EARLY) and call.form in ("batch", "interactive", "vfs_interactive")

    def autocommit(self) -> None:
        self.pool.exec(INSERT, (self.key, self.value))

    def after_nothing(self) -> None:
        """A write that changes nothing has the lock between the commits of others."""
        self.is_sent = False
        self.pool.exec("DELETE FROM debit WHERE rowid = 0")
        self.is_sent = True
        self.autocommit()

    def returning(self) -> None:
        (self.found,) = self.pool.query_row(INSERT_RETURNING, (self.key, self.value))

    def constraint(self) -> None:
        """The error shows commits that came after the read. The last of them may still be in flight."""
        self.is_sent = False
        (size,) = self.pool.query_row(SIZE, (self.key,))
        size += random.Random(self.value).randrange(MOST_GROWTH)
        self.is_sent = True
        try:
            self.pool.exec(INSERT_UNLESS_GROWN, (self.key, self.value, size))
        except quorate.IntegrityError:
            self.found = size + 1
            raise

    def string(self) -> None:
        self.pool.exec(f"BEGIN IMMEDIATE; INSERT INTO debit VALUES ({self.key}, '{self.value}', zeroblob(200)); COMMIT")

    def batch(self) -> None:
        statements: list[tuple[str, Any]] = [(SIZE, (self.key,)), (INSERT, (self.key, self.value))]
        begin, size, insert, commit = self.pool.send_batch([("BEGIN IMMEDIATE", ()), *statements, ("COMMIT", ())])
        # An INSERT behind a BEGIN that has failed is a transaction of its own.
        is_whole = not isinstance(begin, quorate.Error)
        if is_whole and isinstance(size, list):
            self.found = size[0][0]
        for answer in [insert, commit] if is_whole else [insert]:
            if isinstance(answer, quorate.Error):
                raise answer

    def interactive(self) -> None:
        with self.pool.transaction("immediate") as connection:
            self.is_sent = False
            self.found = connection.execute(SIZE, (self.key,)).fetchall()[0][0]
            if not self.is_early:
                self.tell(self.call._replace(end=time.monotonic_ns(), found=self.found))
            connection.execute(INSERT, (self.key, self.value))
            self.is_sent = True

    def aborted(self) -> None:
        """A constraint that fails proves what its transaction has read, also with early answers."""
        self.is_sent = False
        with self.pool.transaction("immediate") as connection:
            (size,) = connection.execute(SIZE, (self.key,)).fetchall()[0]
            try:
                connection.execute(INSERT_UNLESS_GROWN, (self.key, self.value, -1))
            except quorate.IntegrityError:
                self.found = size
                raise

    def vfs_returning(self) -> None:
        ((self.found,),) = vfs_beside(self.pool).execute(INSERT_RETURNING, (self.key, self.value))

    def vfs_interactive(self) -> None:
        connection = vfs_beside(self.pool)
        connection.execute("BEGIN IMMEDIATE")
        ((self.found,),) = connection.execute(SIZE, (self.key,))
        connection.execute(INSERT, (self.key, self.value))
        connection.execute("COMMIT")


OF_DRIVER = ("autocommit", "after_nothing", "returning", "constraint", "string", "batch", "interactive", "aborted")
OF_VFS = () if is_stock() else ("vfs_returning", "vfs_interactive")
FORMS: dict[str, Callable[[Write], None]] = {name: getattr(Write, name) for name in OF_DRIVER + OF_VFS}


def next_write(client: str, numbers: Iterator[int], chance: random.Random) -> Call:
    """Return a write that begins now, and has no outcome yet."""
    begin = time.monotonic_ns()
    value = f"#{client}-{next(numbers):06}#"
    return Call(client, "write", begin // KEY_TIME, [value], "unknown", begin, begin, chance.choice(list(FORMS)))


def write(pool: quorate.Pool, call: Call, tell: Callable[[Call], object] = lambda _: None) -> Call:
    """Return the call with its outcome. `tell` gets it with what an answer before the last one has shown."""
    attempt, outcome = Write(pool, call, tell), "ok"
    try:
        FORMS[call.form](attempt)
    except ERRORS as error:
        if call.form not in REFUSED_FORMS or not isinstance(error, quorate.IntegrityError):
            causes.note(error)
        outcome = outcome_of(error) if attempt.is_sent else "refused"
        attempt.found = None if attempt.is_early else attempt.found
    return call._replace(outcome=outcome, end=time.monotonic_ns(), found=attempt.found)


def read(pool: quorate.Pool, client: str, kind: str, chance: random.Random) -> Call:
    begin = time.monotonic_ns()
    key = begin // KEY_TIME - (chance.random() < 0.2)
    try:
        is_of_vfs = OF_VFS and chance.random() < 0.3
        (text,) = vfs_beside(pool).execute(READ, (key,))[0] if is_of_vfs else pool.query_row(READ, (key,))
        values, outcome = text.split(), "ok"
    except ERRORS as error:
        causes.note(error)
        values, outcome = [], outcome_of(error)
    return Call(client, kind, key, values, outcome, begin, time.monotonic_ns())
