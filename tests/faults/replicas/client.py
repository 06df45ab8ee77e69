"""A process that has a node's directory open: client.py NAME KIND URL JOURNAL. It works until its input ends.
If NAME begins with `vfs`, it does so through the VFS.

KIND is `write`, `read`, `stale` or `transact`. `stale` does both, on a pool with `max_staleness`, and `transact` does both in
transactions. The journal gets the fields of a `ledger.Call` for each write, for each read in a transaction, and for the first
and the last of each run of other reads with equal results. Those between would confirm them.
"""

from __future__ import annotations

import itertools
import json
import os
import random
import select
import sys
import time
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

import causes
import quorate
import vfs_testing

# All clients use the same key for so many nanoseconds, which keeps the sets small.
KEY_TIME = 2_000_000_000
# The rows of both tables are written by one statement, and lie on different pages.
READ = """SELECT (SELECT coalesce(group_concat(value, ' '), '') FROM debit WHERE key = ?1),
    (SELECT count(*) FROM (SELECT 1 FROM ballast, ballast AS other LIMIT 10000)),
    (SELECT coalesce(group_concat(value, ' '), '') FROM credit WHERE key = ?1)"""
# A transaction reads the tables apart too, so that it needs pages of its snapshot that it has not cached.
DEBITS, CREDITS = (f"SELECT value FROM {table} WHERE key = ?" for table in ("debit", "credit"))
LARGE = f"{CREDITS} UNION ALL SELECT zeroblob(400000)"
WRITE = "INSERT INTO debit VALUES (?, ?, zeroblob(200))"
# In seconds, on average.
PAUSES = {"write": 0.05, "read": 0.002, "stale": 0.002, "transact": 0.02}
AFTER_FAILURE = 0.2
# The share of the transactions of the VFS amid which a process forks.
FORKS = 0.05
SQLITE_BUSY = 5
# In seconds: how long a read may wait to be written to the journal.
LONGEST_RUN = 0.1


class Link(NamedTuple):
    execute: Callable[[str, Sequence[object]], list[Any]]
    local_reads: Callable[[], int]
    # That of a read which is not counted as local.
    suffix: str
    # The connection that a forked child inherits.
    vfs: vfs_testing.Connection | None = None


class Client:
    def __init__(self, name: str, kind: str, journal: int) -> None:
        self.name, self.kind, self.journal = name, kind, journal
        self.chance, self.numbers = random.Random(name), itertools.count()
        self.result: tuple[int, list[str]] | None = None
        self.last: list[object] | None = None
        self.noted, self.child = 0.0, 0

    def note(self, *fields: object) -> None:
        # In one piece, because all clients append to the same file, and may be killed.
        os.write(self.journal, json.dumps([self.name, *fields]).encode() + b"\n")

    @contextmanager
    def writing(self, key: int, begin: int, found: int | None = None) -> Iterator[str]:
        """Give a new value, and note whether the block has committed it. `found` is the size that the set must have had."""
        value, outcome = f"{self.name}-{next(self.numbers)}", "ok"
        # Its client may be killed before it knows the outcome.
        self.note("write", key, [value], "unknown", begin, begin)
        try:
            yield value
        except quorate.Error as error:
            outcome, found = "unknown" if error.outcome == quorate.Outcome.UNKNOWN else "refused", None
            raise
        except vfs_testing.Error as error:
            outcome, found = "unknown" if error.is_unknown else "refused", None
            raise
        finally:
            self.note("write", key, [value], outcome, begin, time.monotonic_ns(), "", found)

    def write(self, link: Link) -> None:
        begin = time.monotonic_ns()
        with self.writing(begin // KEY_TIME, begin) as value:
            link.execute(WRITE, (begin // KEY_TIME, value))

    def fork(self, link: Link) -> None:
        """Now and then, start a child that closes the open transaction of its parent, and reads and writes by itself."""
        if self.child and os.waitpid(self.child, os.WNOHANG)[0]:
            self.child = 0
        if link.vfs is None or self.child or self.chance.random() > FORKS:
            return
        name = f"{self.name}-child{next(self.numbers)}"
        self.child = os.fork()
        if self.child:
            return
        try:
            link.vfs.db.close()
            child = Client(name, "read", self.journal)
            own = Link(vfs_testing.Connection(link.vfs.url, busy_timeout=1).execute, lambda: 0, "forked")
            child.read(own)
            child.write(own)
        except vfs_testing.Error as error:
            print(f"{name}: {error}", file=sys.stderr)
        except BaseException:
            traceback.print_exc()
            self.note("fork", 0, [], "crashed", 0, 0)
        finally:
            os._exit(0)

    def transact(self, link: Link) -> None:
        """Read a set several times, and perhaps add to it. Each read must return what the first has, and the own write."""
        begin = time.monotonic_ns()
        key = begin // KEY_TIME

        def read(expected: list[str] | None, has_written: bool = False) -> list[str]:
            before, query = link.local_reads(), self.chance.choice([DEBITS, DEBITS, CREDITS, CREDITS, LARGE])
            values = sorted(row[0] for row in link.execute(query, (key,)) if isinstance(row[0], str))
            kind = "after-write" if has_written else "large" if query == LARGE else "before-write"
            kind += "-local" if link.local_reads() > before else f"-{link.suffix}"
            outcome = "ok" if expected is None or values == sorted(expected) else "unrepeatable"
            self.note(kind, key, values, outcome, begin, time.monotonic_ns(), "" if expected is None else "repeated")
            return values

        start = self.chance.choice(["BEGIN DEFERRED", "BEGIN DEFERRED", "SAVEPOINT whole", "BEGIN IMMEDIATE"])
        writes = self.chance.random() < 0.3
        link.execute(start, ())
        snapshot = read(None)
        self.fork(link)
        for _ in range(self.chance.randint(2, 5)):
            if not writes and start != "BEGIN IMMEDIATE":
                # Others commit meanwhile. The longest pause outlasts a lease.
                time.sleep(self.chance.choices([0, 0.03, 0.6], [70, 29, 1])[0])
            read(snapshot)
        if not writes:
            link.execute(self.chance.choice(["COMMIT", "ROLLBACK"]), ())
            return
        with self.writing(key, begin, len(snapshot)) as value:
            link.execute(WRITE, (key, value))
            self.fork(link)
            for _ in range(2):
                read([*snapshot, value], has_written=True)
            link.execute("COMMIT", ())

    def read(self, link: Link) -> None:
        before, begin = link.local_reads(), time.monotonic_ns()
        key = begin // KEY_TIME
        row = link.execute(READ, (key,))[0]
        debits, end = sorted(row[0].split()), time.monotonic_ns()
        outcome = "ok" if debits == sorted(row[2].split()) else "torn"
        kind = f"{self.kind}-{'local' if link.local_reads() > before else link.suffix}"
        fields: list[object] = [kind, key, debits, outcome, begin, end]
        if self.result == (key, debits) and outcome == "ok" and time.monotonic() < self.noted + LONGEST_RUN:
            self.last = fields
            return
        for one in filter(None, [self.last, fields]):
            self.note(*one)
        self.result, self.last, self.noted = (key, debits), None, time.monotonic()

    def work(self, link: Link) -> None:
        """Return at the end of the input."""
        while True:
            writes = self.kind == "write" or (self.kind == "stale" and self.chance.random() < 0.002)
            if writes:
                self.write(link)
            elif self.kind == "transact":
                self.transact(link)
            else:
                self.read(link)
            pause = PAUSES[self.kind] * self.chance.uniform(0, 2)
            if select.select([sys.stdin], [], [], pause)[0]:
                return


def work_on_pool(client: Client, pool: quorate.Pool) -> None:
    """Use one connection, which the pool does not check between the calls."""
    with pool.connection(autocommit=True) as connection:

        def execute(sql: str, parameters: Sequence[object]) -> list[Any]:
            cursor = connection.execute(sql, parameters)
            return cursor.fetchall() if cursor.description else []

        client.work(Link(execute, lambda: pool.stats()["local_reads"], "node"))


def main() -> None:
    name, kind, url, path = sys.argv[1:]
    client = Client(name, kind, os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT))
    with quorate.Pool(url) as pool:
        vfs = vfs_testing.Connection(url, busy_timeout=1) if name.startswith("vfs") else None
        print(flush=True)
        while not select.select([sys.stdin], [], [], AFTER_FAILURE)[0]:
            try:
                return client.work(Link(vfs.execute, lambda: 0, "vfs", vfs)) if vfs else work_on_pool(client, pool)
            except (quorate.Error, vfs_testing.Error) as error:
                print(f"{name}: {error}", file=sys.stderr)
                # As in SQLite, a transaction that has read is refused a write beside another one, or after it.
                if kind != "transact" or (error.code or 0) & 0xFF != SQLITE_BUSY:
                    causes.note(error)
    return None


if __name__ == "__main__":
    main()
