"""A client of the campaign: worker.py NAME KIND JOURNAL. KIND is `write`, or the consistency of its reads.

A line on standard input with a connection string lets it work, and an empty one makes it pause, which it confirms with an
empty line. The journal gets the fields of a `ledger.Call` for each call.
"""

from __future__ import annotations

import itertools
import json
import random
import select
import sys
import time
from typing import TextIO

import quorate

# All clients use the same key for so many nanoseconds, which keeps the sets small.
KEY_TIME = 2_000_000_000
# The mean pauses in seconds. The longer one bounds the number of open writes, which Porcupine has to try in all combinations.
AFTER_WRITE, AFTER_READ, AFTER_FAILURE = 0.12, 0.06, 0.5


class Worker:
    def __init__(self, name: str, kind: str, journal: TextIO) -> None:
        self.name, self.kind, self.journal = name, kind, journal
        self.chance = random.Random(name)
        self.numbers = itertools.count()

    def open(self, url: str) -> quorate.Pool:
        return quorate.Pool(url if self.kind in ("write", "default") else f"{url}&consistency={self.kind}")

    def call(self, pool: quorate.Pool) -> float:
        """Make one call, and return the pause after it."""
        begin = time.monotonic_ns()
        key, outcome = begin // KEY_TIME, "ok"
        values: list[str] = []
        try:
            if self.kind == "write":
                values = [f"#{self.name}-{next(self.numbers):06}#"]
                pool.exec("INSERT INTO debit VALUES (?, ?, zeroblob(200))", (key, values[0]))
            else:
                key -= self.chance.random() < 0.2
                row = pool.query_row("SELECT coalesce(group_concat(value, ' '), '') FROM debit WHERE key = ?", (key,))
                assert row is not None
                values = row[0].split()
        except quorate.Error as error:
            outcome = "unknown" if error.outcome == quorate.Outcome.UNKNOWN else "refused"
        # In one piece, because all clients append to the same file.
        self.journal.write(json.dumps([self.name, self.kind, key, values, outcome, begin, time.monotonic_ns()]) + "\n")
        self.journal.flush()
        if self.kind != "write":
            return AFTER_READ * self.chance.uniform(0, 2)
        return AFTER_WRITE * self.chance.uniform(0, 2) if outcome == "ok" else AFTER_FAILURE


def main() -> None:
    name, kind, path = sys.argv[1:]
    # Without a buffer, in which a line could wait unseen by `select`.
    with open(path, "a") as journal, open(0, "rb", buffering=0) as orders:
        worker = Worker(name, kind, journal)
        url, pool = "", None
        while line := orders.readline():
            order = line.decode().strip()
            if not order:
                print(flush=True)
                continue
            if pool is None or order != url:
                if pool is not None:
                    pool.close()
                url, pool = order, worker.open(order)
            while not select.select([orders], [], [], worker.call(pool))[0]:
                pass


if __name__ == "__main__":
    main()
