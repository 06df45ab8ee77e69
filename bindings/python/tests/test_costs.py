"""What ordinary work costs: round trips, requests that run or prepare a statement, and steps of SQLite's machine.

The calls go through the core like those of every language. A count may be a tenth above its figure here. If it falls below
half, lower the figure.
"""

from __future__ import annotations

import csv
import select
import socket
import threading
import uuid
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any, NamedTuple

import pytest
import quorate
from dqlite_testing.wire import count_messages

from clusters import Cluster

START = datetime(2024, 3, 1, tzinfo=UTC)
SIZES = (3_000, 12_000)
# The table has 30 days, two tenants, ten rows for each customer, and a time for each row.
SCHEMA = """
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
# The values of each statement, its round trips, and its steps on the larger table, both before and after ANALYZE.
STATEMENTS: dict[str, tuple[tuple[object, ...], int, int]] = {
    "SELECT sum(cents) FROM event WHERE day = ?": ((START,), 1, 790),
    "SELECT sum(cents) FROM event WHERE ? = day": ((START,), 1, 790),
    "SELECT sum(cents) FROM event WHERE day IN (?, ?)": ((START, START - timedelta(days=1)), 1, 1409),
    "SELECT id FROM event WHERE day = ? AND customer = 7": ((LATE,), 1, 564),
    "SELECT id FROM event WHERE at = ? AND tenant = 0": ((TIME,), 1, 596),
    "SELECT count(*) FROM event a JOIN event b ON b.customer = a.customer WHERE a.day = ?": ((START,), 1, 1751),
    "SELECT id FROM event WHERE at BETWEEN ? AND ?": ((START, TIME), 1, 113),
    "SELECT id FROM event WHERE at > ? ORDER BY at LIMIT 10": ((TIME,), 1, 61),
    "SELECT id FROM event WHERE (at, id) > (?, ?) ORDER BY at, id LIMIT 10": ((TIME, 20), 2, 329),
    "SELECT id FROM event WHERE tenant = ? AND (seen, id) < (?, ?) ORDER BY id DESC LIMIT 10": ((1, LATE, 20), 1, 668),
    "SELECT id FROM event WHERE (seen, id) > (?, ?) LIMIT 10": ((TIME, 20), 1, 985),
    "UPDATE event SET seen = seen WHERE day = ?": ((START,), 1, 1118),
    "INSERT INTO event (id, at) VALUES (-1, ?) ON CONFLICT DO NOTHING": ((TIME,), 2, 189),
    "SELECT id FROM event WHERE key = ?": ((uuid.UUID(int=20),), 2, 66),
    # A TEXT column may have the number with up to 30 zeros at its end, and each of those texts is looked up.
    "SELECT id FROM event WHERE cents = ?": ((Decimal(20),), 1, 159),
    f"SELECT count(*) FROM event WHERE at IN ({', '.join('?' * 200)})": (
        tuple(START + timedelta(seconds=n) for n in range(200)),
        1,
        75665,
    ),
}


class Cost(NamedTuple):
    round_trips: int
    requests: int
    steps: int = 0

    def is_within(self, figures: Cost) -> bool:
        return all(0.5 * figure <= count <= 1.1 * figure for count, figure in zip(self, figures))


class Relay:
    """Stands before a server, and counts."""

    def __init__(self, cluster: Cluster) -> None:
        self.server = cluster.tell("address 0")
        host, port = self.server.split(":")
        self.target, self.is_dqlite = (host, int(port)), cluster.kind == "dqlite"
        self.round_trips, self.sent = 0, b""
        # dqlite names its leader, so the two addresses are equally long.
        self.listener = socket.create_server((host, int(port) + 100))
        self.address = "{}:{}".format(*self.listener.getsockname())
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        # The end of the listener ends this loop.
        with suppress(OSError):
            while True:
                threading.Thread(target=self.relay, args=self.listener.accept()[:1], daemon=True).start()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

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

    def url(self, database: str = "postgres") -> str:
        if self.is_dqlite:
            return f"dqlite://{self.address}/{database}?refresh=off"
        return f"postgres://postgres@{self.address}/{database}?topology=off&sslmode=disable"

    def count(self, work: Callable[[], object], steps: Callable[[], int]) -> Cost:
        """The counts are right unless the work opens a connection."""
        before = steps()
        self.round_trips, self.sent = 0, b""
        work()
        tags, place = b"", 0
        while not self.is_dqlite and place < len(self.sent):
            tags += self.sent[place : place + 1]
            place += 1 + int.from_bytes(self.sent[place + 1 : place + 5], "big")
        requests = count_messages(self.sent) if self.is_dqlite else sum(tag in b"PEQ" for tag in tags)
        return Cost(self.round_trips, requests, steps() - before)

    def measure(self, work: Callable[[], object], steps: Callable[[], int] = lambda: 0) -> Cost:
        """Return the least counts of the last runs. The first runs fill caches."""
        runs = [self.count(work, steps) for _ in range(10)]
        return Cost(*map(min, *runs[-3:]))


@pytest.fixture(scope="module")
def node() -> Iterator[Relay]:
    cluster = Cluster("dqlite", 1)
    with closing(Relay(cluster)) as relay:
        yield relay
    cluster.end()


@pytest.fixture(scope="module")
def postgres(picodata_cluster: Cluster) -> Iterator[Relay]:
    with closing(Relay(picodata_cluster)) as relay:
        yield relay


@pytest.fixture(scope="module", params=["new", "analyzed"])
def events(request: pytest.FixtureRequest, node: Relay) -> list[str]:
    """The connection string of a database of each size."""
    urls = [node.url(f"{request.param}{size}") for size in SIZES]
    for url, size in zip(urls, SIZES):
        with closing(quorate.connect(url, autocommit=True)) as db:
            db.executescript(SCHEMA.format(size=size) + "; ANALYZE" * (request.param == "analyzed"))
    return urls


def cost_of(node: Relay, url: str, sql: str, values: tuple[object, ...]) -> Cost:
    def steps() -> int:
        return int(db.execute("SELECT total(nstep) FROM sqlite_stmt WHERE sql NOT LIKE '%sqlite_stmt%'").fetchall()[0][0])

    def run() -> object:
        cursor = db.execute(sql, values)
        return cursor.description and cursor.fetchall()

    with closing(quorate.connect(url, autocommit=True)) as db:
        return node.measure(run, steps)


@pytest.mark.parametrize("sql", STATEMENTS, ids=lambda sql: sql[:90])
def test_a_statement_with_times_uuids_or_decimals(node: Relay, events: list[str], sql: str) -> None:
    values, round_trips, steps = STATEMENTS[sql]
    small, large = (cost_of(node, url, sql, values) for url in events)
    assert large.is_within(Cost(round_trips, round_trips, steps)), large

    strings = tuple(value if isinstance(value, int) else str(value) for value in values)
    plain_small, plain_large = (cost_of(node, url, sql, strings) for url in events)
    assert plain_large.round_trips == 1
    if large.steps > 1.5 * small.steps:
        assert plain_large.steps > 1.5 * plain_small.steps, "its steps grow with the table, but not with strings for its values"


def generated() -> Iterator[tuple[int, str]]:
    for number in range(50):
        yield number, f"row {number}"


@pytest.mark.parametrize(
    ("source", "figures"),
    [
        pytest.param(lambda: list(generated()), Cost(6, 55), id="list"),
        pytest.param(generated, Cost(6, 55), id="generator"),
        pytest.param(lambda: csv.reader(f"{n},{text}" for n, text in generated()), Cost(6, 55), id="csv"),
    ],
)
def test_executemany_of_50_rows(node: Relay, table: str, source: Callable[[], Iterable[Any]], figures: Cost) -> None:
    def load() -> None:
        db.executemany("INSERT INTO log VALUES (?, ?)", source())
        db.commit()

    with closing(quorate.connect(node.url(table))) as db:
        db.execute("CREATE TABLE log (n, message)")
        cost = node.measure(load)
    assert cost.is_within(figures), cost


PLAIN = "SET LOCAL work_mem = '8MB'"


@pytest.mark.parametrize(
    ("first", "condition", "rollbacks", "figures"),
    [
        (PLAIN, "true", 0, Cost(45, 50)),
        ("SET LOCAL ROLE postgres", "true", 0, Cost(45, 150)),
        ("SET LOCAL search_path = public", "true", 0, Cost(45, 150)),
        ("SELECT set_config('role', 'postgres', true)", "true", 0, Cost(35, 165)),
        (PLAIN, "true", 1, Cost(45, 150)),
        (PLAIN, "state <> 'due_today'", 0, Cost(45, 50)),
        # These literals may stand for the present time, so their statements are prepared each time.
        (PLAIN, "state <> 'not now'", 0, Cost(70, 75)),
        (PLAIN, "since < 'today'", 0, Cost(70, 75)),
    ],
)
def test_five_transactions_on_postgres(
    postgres: Relay, table: str, first: str, condition: str, rollbacks: int, figures: Cost
) -> None:
    def run() -> None:
        for number in range(5):
            db.execute(first)
            for column in range(5):
                db.execute(
                    f"SELECT n + {column} FROM {table} WHERE id = ? AND {condition}", (str(uuid.UUID(int=1)),)
                ).fetchall()
            db.rollback() if number < rollbacks else db.commit()

    with quorate.Pool(postgres.url()) as pool, pool.connection() as db:
        db.execute(f"CREATE TABLE {table} (id uuid, n int, state text, since date)")
        db.commit()
        cost = postgres.measure(run)
    assert cost.is_within(figures), cost
