"""Counts what ordinary work costs: round trips, requests that run or prepare a statement, and steps of SQLite's machine.

costs.py DQLITE POSTGRES     each is a connection string that ends where an option can follow
"""

from __future__ import annotations

import csv
import re
import select
import socket
import sys
import threading
import uuid
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from functools import partial
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[4] / "bindings/testing"))

import quorate
import quorate.sqlite3
from dqlite_testing.wire import count_messages

START = datetime(2024, 3, 1, tzinfo=timezone.utc)
SIZES = (3_000, 12_000)
# The table has 30 days, two tenants, ten rows for each customer, and a time for each row.
SCHEMA = """DROP TABLE IF EXISTS event;
    CREATE TABLE event (id INTEGER PRIMARY KEY, tenant INT, customer INT, day DATETIME, at DATETIME,
        seen DATETIME, cents NUMERIC, key TEXT);
    WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT {size}),
        timed(i, at) AS (SELECT i, datetime('2024-03-01', i || ' seconds') || '+00:00' FROM n)
    INSERT INTO event SELECT i, i % 2, i / 10,
        datetime('2024-03-01', CASE WHEN i < 30 THEN 0 ELSE 1 + i % 29 END || ' days') || '+00:00',
        at, at, i, printf('00000000-0000-0000-0000-%012x', i) FROM timed;
    CREATE INDEX by_day ON event (day); CREATE UNIQUE INDEX by_time ON event (at); CREATE UNIQUE INDEX by_key ON event (key);
    CREATE INDEX by_tenant ON event (tenant); CREATE INDEX by_customer ON event (customer);
    CREATE INDEX by_cents ON event (cents)"""
TIME, LATE = START + timedelta(seconds=20), START + timedelta(days=9)
STATEMENTS: dict[str, tuple[object, ...]] = {
    "SELECT sum(cents) FROM event WHERE day = ?": (START,),
    "SELECT sum(cents) FROM event WHERE ? = day": (START,),
    "SELECT sum(cents) FROM event WHERE day IN (?, ?)": (START, START - timedelta(days=1)),
    "SELECT id FROM event WHERE day = ? AND customer = 7": (LATE,),
    "SELECT id FROM event WHERE at = ? AND tenant = 0": (TIME,),
    "SELECT count(*) FROM event a JOIN event b ON b.customer = a.customer WHERE a.day = ?": (START,),
    "SELECT id FROM event WHERE at BETWEEN ? AND ?": (START, TIME),
    "SELECT id FROM event WHERE at > ? ORDER BY at LIMIT 10": (TIME,),
    "SELECT id FROM event WHERE (at, id) > (?, ?) ORDER BY at, id LIMIT 10": (TIME, 20),
    "SELECT id FROM event WHERE tenant = ? AND (seen, id) < (?, ?) ORDER BY id DESC LIMIT 10": (1, LATE, 20),
    "SELECT id FROM event WHERE (seen, id) > (?, ?) LIMIT 10": (TIME, 20),
    "UPDATE event SET seen = seen WHERE day = ?": (START,),
    "INSERT INTO event (id, at) VALUES (-1, ?) ON CONFLICT DO NOTHING": (TIME,),
    "SELECT id FROM event WHERE key = ?": (uuid.UUID(int=20),),
    "SELECT id FROM event WHERE cents = ?": (Decimal(20),),
    f"SELECT count(*) FROM event WHERE at IN ({', '.join('?' * 200)})": tuple(START + timedelta(seconds=n) for n in range(200)),
}


class Relay:
    """Stands before a server, and counts."""

    def __init__(self, url: str) -> None:
        self.server = re.split("[/@]", url)[-2]
        host, port = self.server.split(":")
        self.target, self.is_dqlite = (host, int(port)), url.startswith("dqlite")
        self.round_trips, self.sent = 0, b""
        # dqlite names its leader, so the two addresses are equally long.
        self.listener = socket.create_server((host, int(port) + 100))
        self.address = "{}:{}".format(*self.listener.getsockname())
        self.url = url.replace(self.server, self.address) + ("refresh=off" if self.is_dqlite else "sslmode=disable")
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            threading.Thread(target=self.relay, args=self.listener.accept()[:1], daemon=True).start()

    def relay(self, client: socket.socket) -> None:
        with client, socket.create_connection(self.target) as server:
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            is_answered = True
            while data := (source := select.select([client, server], [], [])[0][0]).recv(1 << 22):
                if source is server:
                    client.sendall(data.replace(self.server.encode(), self.address.encode()))
                else:
                    self.round_trips, self.sent = self.round_trips + is_answered, self.sent + data
                    server.sendall(data)
                is_answered = source is server

    def count(self, work: Callable[[], object]) -> dict[str, int]:
        """The counts are right unless the work opens a connection."""
        self.round_trips, self.sent = 0, b""
        work()
        tags, place = b"", 0
        while not self.is_dqlite and place < len(self.sent):
            tags += self.sent[place : place + 1]
            place += 1 + int.from_bytes(self.sent[place + 1 : place + 5], "big")
        statements = count_messages(self.sent) if self.is_dqlite else sum(tag in b"PEQ" for tag in tags)
        return {"round trips": self.round_trips, "statements": statements}


def measure(name: str, relay: Relay, work: Callable[[], object], steps: Callable[[], int] | None = None) -> int:
    """Print the least counts of the last runs, and return the steps. The first runs fill caches."""
    runs = []
    for _ in range(10):
        before = steps() if steps else 0
        runs.append({**relay.count(work), **({"steps": steps() - before} if steps else {})})
    least = {what: min(run[what] for run in runs[-3:]) for what in runs[-1]}
    for what, count in least.items():
        print(f"{what} of {name}\t{count}")
    return least.get("steps", 0)


def as_strings(values: Iterable[object]) -> tuple[object, ...]:
    return tuple(value if isinstance(value, int) else str(value) for value in values)


def statements(relay: Relay) -> None:
    db = quorate.connect(relay.url, autocommit=True)

    def steps() -> int:
        return int(db.execute("SELECT total(nstep) FROM sqlite_stmt WHERE sql NOT LIKE '%sqlite_stmt%'").fetchall()[0][0])

    def run(sql: str, values: tuple[object, ...]) -> object:
        cursor = db.execute(sql, values)
        return cursor.description and cursor.fetchall()

    for state in ("new", "analyzed"):
        found: dict[tuple[str, str], list[int]] = {}
        for size in SIZES:
            db.executescript(SCHEMA.format(size=size) + "; ANALYZE" * (state == "analyzed"))
            for sql, values in STATEMENTS.items():
                for kind, given in (("values", values), ("strings", as_strings(values))):
                    name = f"{sql[:90]} with {kind}, {size} rows, {state}"
                    found.setdefault((sql, kind), []).append(measure(name, relay, partial(run, sql, given), steps))
        for sql in STATEMENTS:
            with_values, with_strings = (large > 1.5 * small for small, large in (found[sql, "values"], found[sql, "strings"]))
            print(f"growth of {sql[:90]}, {state}\t{'wrong' if with_values and not with_strings else 'right'}")
    db.close()


def generated(count: int) -> Iterator[tuple[int, str]]:
    for number in range(count):
        yield number, "row " + str(number)


def loads(relay: Relay) -> None:
    db = quorate.sqlite3.connect(relay.url)
    db.execute("CREATE TABLE log (n, message)")
    sources: dict[str, Callable[[], Iterable[Any]]] = {
        "a list": lambda: list(generated(50)),
        "a generator function": lambda: generated(50),
        "csv.reader": lambda: csv.reader(f"{n},{text}" for n, text in generated(50)),
    }

    def load(source: Callable[[], Iterable[Any]]) -> None:
        with db:
            db.executemany("INSERT INTO log VALUES (?, ?)", source())

    for name, source in sources.items():
        measure(f"executemany from {name}", relay, partial(load, source))
    db.close()


def transactions(relay: Relay) -> None:
    key = str(uuid.UUID(int=1))

    def run(db: quorate.Connection, first: str, condition: str, rollbacks: int) -> None:
        for number in range(5):
            db.execute(first)
            for column in range(5):
                db.execute(f"SELECT n + {column} FROM item WHERE id = ? AND {condition}", (key,)).fetchall()
            db.rollback() if number < rollbacks else db.commit()

    plain = "SET LOCAL work_mem = '8MB'"
    for name, first, condition, rollbacks in (
        ("plain transactions", plain, "true", 0),
        ("SET LOCAL ROLE", "SET LOCAL ROLE postgres", "true", 0),
        ("SET LOCAL search_path", "SET LOCAL search_path = public", "true", 0),
        ("set_config of the role", "SELECT set_config('role', 'postgres', true)", "true", 0),
        ("one rollback in five", plain, "true", 1),
        ("the literal due_today", plain, "state <> 'due_today'", 0),
        ("the literal not now", plain, "state <> 'not now'", 0),
        ("the literal today", plain, "since < 'today'", 0),
    ):
        with quorate.Pool(relay.url) as pool, pool.connection() as db:
            db.execute("CREATE TABLE IF NOT EXISTS item (id uuid, n int, state text, since date)")
            db.commit()
            measure(name, relay, partial(run, db, first, condition, rollbacks))


if __name__ == "__main__":
    statements(dqlite := Relay(sys.argv[1]))
    loads(dqlite)
    transactions(Relay(sys.argv[2]))
