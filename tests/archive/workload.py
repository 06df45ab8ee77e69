"""Random commits to one database, and the same on plain SQLite."""

from __future__ import annotations

import random
import sqlite3
import threading
import time
from bisect import bisect_right
from collections import Counter
from datetime import datetime

from archives import DELETE_DATABASE, causes, digest, now, quorate

# isort: split
import sheets

# The seconds for which one commit is tried.
PATIENCE = 120


class Workload:
    def __init__(self, url: str, seed: str) -> None:
        self.url, self.chance, self.kinds = url, random.Random(seed), Counter[str]()
        # When each commit was first sent and when it was known to be made, and the digest before the first and after each.
        self.sent: list[datetime] = []
        self.known: list[datetime] = []
        self.digests: list[str | None] = [None]

    def possible(self, at: datetime) -> set[str | None]:
        return set(self.digests[bisect_right(self.known, at) : bisect_right(self.sent, at) + 1])

    def choose(self, tables: list[str], step: int) -> tuple[str, str]:
        create = f"CREATE TABLE t{step} (id INTEGER PRIMARY KEY, body)"
        if not tables:
            return "create table", create
        table, body = self.chance.choice(tables), self.chance.randbytes(self.chance.choice([10, 300, 9000])).hex()
        choices = {
            "insert": (60, f"INSERT INTO {table} (id, body) VALUES ({step}, x'{body}')"),
            "update": (10, f"UPDATE {table} SET body = {step} WHERE id % 3 = {step % 3}"),
            "delete": (6, f"DELETE FROM {table} WHERE id % 2 = {step % 2}"),
            "create table": (3, create),
            "drop table": (2, f"DROP TABLE {table}"),
            "alter table": (3, f"ALTER TABLE {table} ADD COLUMN c{step} DEFAULT {step}"),
            "create index": (2, f"CREATE INDEX i{step} ON {table} (id, length(body))"),
            "large": (0.5, "CREATE TABLE large AS SELECT zeroblob(2500000); DROP TABLE large"),
            "parts": (2, f"{sheets.TABLE}; {sheets.write(step + 1)}"),
            "drop parts": (4, "DROP TABLE IF EXISTS sheet"),
            "vacuum": (3, "VACUUM"),
            "delete database": (1, DELETE_DATABASE),
        }
        (kind,) = self.chance.choices(list(choices), [weight for weight, _ in choices.values()])
        return kind, choices[kind][1]

    def run(self, ends: threading.Event) -> None:
        plain = sqlite3.connect(":memory:")
        with quorate.Pool(self.url, timeout=20) as pool:
            while not ends.wait(self.chance.uniform(0, 0.1)):
                step = len(self.sent)
                tables = [name for (name,) in plain.execute("SELECT name FROM sqlite_master WHERE name GLOB 't*'")]
                kind, sql = self.choose(tables, step)
                if kind not in ("vacuum", "delete database"):
                    # The key lets the transaction be repeated until its outcome is known.
                    once = f"CREATE TABLE IF NOT EXISTS steps (n INTEGER PRIMARY KEY); INSERT INTO steps VALUES ({step})"
                    sql = f"BEGIN IMMEDIATE; {once}; {sql}; COMMIT"
                self.sent.append(now())
                commit(pool, sql)
                self.known.append(now())
                plain = sqlite3.connect(":memory:") if kind == "delete database" else plain.executescript(sql).connection
                self.digests.append(digest(plain))
                self.kinds[kind] += 1


def commit(pool: quorate.Pool, sql: str) -> None:
    end = time.monotonic() + PATIENCE
    while True:
        try:
            pool.exec(sql)
            return
        except quorate.Error as error:
            if "UNIQUE constraint failed: steps.n" in str(error):
                return
            causes.note(error)
            if time.monotonic() > end:
                raise
            time.sleep(0.05)
