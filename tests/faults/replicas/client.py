"""A process that has a node's directory open: client.py NAME KIND URL JOURNAL. It works until its input ends.

KIND is `write`, `read` or `stale`; the last does both, on a pool with `max_staleness`. The journal gets the fields of a
`ledger.Call` for each write, and for the first and the last read of each run of equal results. The others would confirm those.
"""

from __future__ import annotations

import itertools
import json
import os
import random
import select
import sys
import time

import quorate

# All clients use the same key for so many nanoseconds, which keeps the sets small.
KEY_TIME = 2_000_000_000
# The rows of both tables are written by one statement, and lie on different pages.
READ = """SELECT (SELECT coalesce(group_concat(value, ' '), '') FROM debit WHERE key = ?1),
    (SELECT count(*) FROM (SELECT 1 FROM ballast, ballast AS other LIMIT 10000)),
    (SELECT coalesce(group_concat(value, ' '), '') FROM credit WHERE key = ?1)"""
WRITE_PAUSE, READ_PAUSE, AFTER_FAILURE = 0.05, 0.002, 0.2
# In seconds: how long a read may wait to be written to the journal.
LONGEST_RUN = 0.1


class Client:
    def __init__(self, name: str, kind: str, journal: int) -> None:
        self.name, self.kind, self.journal = name, kind, journal
        self.chance, self.numbers = random.Random(name), itertools.count()
        self.result: tuple[int, list[str]] | None = None
        self.last: list[object] | None = None
        self.noted = 0.0

    def note(self, *fields: object) -> None:
        # In one piece, because all clients append to the same file, and may be killed.
        os.write(self.journal, json.dumps([self.name, *fields]).encode() + b"\n")

    def write(self, connection: quorate.Connection) -> None:
        begin, value, outcome = time.monotonic_ns(), f"{self.name}-{next(self.numbers)}", "ok"
        # Its client may be killed before it knows the outcome.
        self.note("write", begin // KEY_TIME, [value], "unknown", begin, begin)
        try:
            connection.execute("INSERT INTO debit VALUES (?, ?, zeroblob(200))", (begin // KEY_TIME, value))
        except quorate.Error as error:
            outcome = "unknown" if error.outcome == quorate.Outcome.UNKNOWN else "refused"
            raise
        finally:
            self.note("write", begin // KEY_TIME, [value], outcome, begin, time.monotonic_ns())

    def read(self, connection: quorate.Connection, pool: quorate.Pool) -> None:
        before, begin = pool.stats()["local_reads"], time.monotonic_ns()
        key = begin // KEY_TIME
        row = connection.execute(READ, (key,)).fetchall()[0]
        debits, end = sorted(row[0].split()), time.monotonic_ns()
        outcome = "ok" if debits == sorted(row[2].split()) else "torn"
        kind = f"{self.kind}-{'local' if pool.stats()['local_reads'] > before else 'node'}"
        fields: list[object] = [kind, key, debits, outcome, begin, end]
        if self.result == (key, debits) and outcome == "ok" and time.monotonic() < self.noted + LONGEST_RUN:
            self.last = fields
            return
        for one in filter(None, [self.last, fields]):
            self.note(*one)
        self.result, self.last, self.noted = (key, debits), None, time.monotonic()

    def work(self, pool: quorate.Pool) -> bool:
        """Use one connection, which the pool does not check between the calls. Return False at the end of the input."""
        with pool.connection(autocommit=True) as connection:
            while True:
                writes = self.kind == "write" or (self.kind == "stale" and self.chance.random() < 0.002)
                if writes:
                    self.write(connection)
                else:
                    self.read(connection, pool)
                pause = (WRITE_PAUSE if self.kind == "write" else READ_PAUSE) * self.chance.uniform(0, 2)
                if select.select([sys.stdin], [], [], pause)[0]:
                    return False


def main() -> None:
    name, kind, url, path = sys.argv[1:]
    client = Client(name, kind, os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT))
    with quorate.Pool(url) as pool:
        print(flush=True)
        while not select.select([sys.stdin], [], [], AFTER_FAILURE)[0]:
            try:
                if not client.work(pool):
                    break
            except quorate.Error as error:
                print(f"{name}: {error}", file=sys.stderr)


if __name__ == "__main__":
    main()
