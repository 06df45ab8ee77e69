"""Many rows on a real Picodata of 26.1 or later, which QUORATE_TEST_PICODATA names: a statement of many rows must do what
a statement for each does."""

from __future__ import annotations

import datetime
import decimal
import os
import random
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
import quorate
from quorate import RowOutcome

URL = os.environ.get("QUORATE_TEST_PICODATA", "")
pytestmark = pytest.mark.real_picodata
START = datetime.datetime(1999, 12, 1, tzinfo=datetime.timezone(datetime.timedelta(hours=3)))
# What the log says when a master has refused a statement of many rows.
REFUSED = "rows one by one"

KEYS: dict[str, Callable[[int], Any]] = {
    "INTEGER": lambda n: (n - 150) * 1009**3,
    "UNSIGNED": str,
    "TEXT": lambda n: f"ключ {n}",
    "DOUBLE": lambda n: n / 4,
    "DECIMAL": lambda n: decimal.Decimal(n) / 8,
    "UUID": lambda n: str(uuid.UUID(int=n * 7919**8, version=4)),
    "DATETIME": lambda n: START + datetime.timedelta(hours=7 * n, microseconds=n % 2),
}


class Database:
    def __init__(self) -> None:
        self.log: list[str] = []
        self.connection = quorate.connect(URL, log=lambda _, line: self.log.append(line))
        self.tables: list[str] = []

    def create(self, columns: str, more: str = "") -> str:
        self.tables.append(f"many_{uuid.uuid4().hex}")
        self.connection.execute(f"CREATE TABLE {self.tables[-1]} ({columns}) {more}")
        return self.tables[-1]

    def rows(self, table: str) -> list[Any]:
        return self.connection.execute(f"SELECT * FROM {table} ORDER BY 1").fetchall()

    def fails(self, insert: str, rows: list[Any]) -> quorate.Error:
        self.log.clear()
        with pytest.raises(quorate.Error) as caught:
            self.connection.executemany(insert, rows)
        return caught.value

    def was_gathered(self) -> bool:
        return any(REFUSED in line for line in self.log)


@pytest.fixture(scope="module")
def database() -> Iterator[Database]:
    """A connection whose pool has learned where the buckets are."""
    database = Database()
    table, end = database.create("id INTEGER PRIMARY KEY"), time.monotonic() + 60
    while not database.was_gathered():
        assert time.monotonic() < end
        database.fails(f"INSERT INTO {table} VALUES (?)", [(1,)] * 32)
    yield database
    for table in database.tables:
        database.connection.execute(f"DROP TABLE {table}")
    database.connection.close()


@pytest.mark.parametrize("kind", KEYS)
def test_a_duplicate_is_found_whatever_the_type_of_the_key(database: Database, kind: str) -> None:
    table = database.create(f"n INTEGER, k {kind} PRIMARY KEY")
    error = database.fails(f"INSERT INTO {table} VALUES (?, ?)", [(n, KEYS[kind](7 if n == 200 else n)) for n in range(1, 301)])
    assert isinstance(error, quorate.IntegrityError) and (database.was_gathered() or kind == "DOUBLE")
    assert error.row_outcomes is not None
    written, missing = RowOutcome.WRITTEN, RowOutcome.NOT_WRITTEN
    assert error.row_outcomes.ranges == ((1, 199, written), (200, 200, missing), (201, 256, written))
    assert [n for n, _ in database.rows(table)] == [n for n in range(1, 257) if n != 200]


def test_values_are_stored_as_by_a_statement_for_each_row(database: Database) -> None:
    choices: dict[str, list[Any]] = {
        "DOUBLE": [0.0, 1.0, -0.5, 2.0**62, 1e-9, 3, "2.5"],
        "DECIMAL": [0, 1.5, decimal.Decimal("1.50"), decimal.Decimal("1234567890123456789012345678901234.5678")],
        "TEXT": ["", "'),($1", "я" * 300],
        "BOOLEAN": [True, False],
        "DATETIME": [START, "2024-02-29T01:02:03.000004Z"],
        "UUID": [uuid.UUID(int=5)],
        "INTEGER": [-(2**63), 2**63 - 1, "7"],
    }
    columns = "id INTEGER PRIMARY KEY, " + ", ".join(f"c{index} {kind}" for index, kind in enumerate(choices))
    gathered, single, chance = database.create(columns), database.create(columns), random.Random(1)
    rows = [(n, *(chance.choice([*values, None]) for values in choices.values())) for n in range(200)]
    marks = ", ".join("?" * len(rows[0]))
    database.log.clear()
    assert database.connection.executemany(f"INSERT INTO {gathered} VALUES ({marks})", rows).rowcount == 200
    assert not database.was_gathered(), "no statement was refused"
    for row in rows:
        database.connection.execute(f"INSERT INTO {single} VALUES ({marks})", row)
    assert repr(database.rows(gathered)) == repr(database.rows(single))


@pytest.mark.parametrize(("action", "kept"), [("NOTHING", range(50)), ("REPLACE", range(550, 600))])
def test_conflicts_are_resolved_in_the_order_of_the_rows(database: Database, action: str, kept: range) -> None:
    table = database.create("id INTEGER PRIMARY KEY, n INTEGER NOT NULL")
    insert = f"INSERT INTO {table} VALUES (?, abs(?::int) + 0) ON CONFLICT DO {action}"
    database.connection.executemany(insert, [(n % 50, n) for n in range(600)])
    assert database.rows(table) == list(enumerate(kept))
    error = database.fails(insert, [(100 + n, None if n == 20 else n) for n in range(100)])
    assert database.was_gathered() and error.rows_written == 99


def test_a_load_outlasts_changes_of_its_table(database: Database) -> None:
    table = database.create("id INTEGER PRIMARY KEY")
    taken: list[int] = []
    with quorate.Pool(URL) as other, ThreadPoolExecutor(1) as thread:
        changes = thread.submit(lambda: [other.exec(f"ALTER TABLE {table} ADD COLUMN c{n} INT") for n in range(4)])

        def rows() -> Iterator[tuple[int]]:
            while not changes.done() or not taken:
                taken.append(len(taken))
                yield (taken[-1],)

        written = database.connection.executemany(f"INSERT INTO {table} (id) VALUES (?)", rows()).rowcount
        changes.result()
        assert other.query_row(f"SELECT count(*) FROM {table} OPTION (sql_vdbe_opcode_max = 0)") == (written,) == (len(taken),)
