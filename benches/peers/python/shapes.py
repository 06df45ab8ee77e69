"""The workloads with PostgreSQL's own types, and with statements that a cache does not serve."""

from __future__ import annotations

import itertools
import uuid
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from decimal import Decimal

from workloads import Driver, Work, Workload

ROWS = 10_000
# The columns of the table `shape`, as expressions of the row's number.
COLUMNS = {
    "integers": "ARRAY(SELECT i + n FROM generate_series(1, 10) n)",
    "floats": "ARRAY(SELECT (i + n) / 7::float8 FROM generate_series(1, 10) n)",
    "texts": "ARRAY['red', 'tag ' || i, 'a third one']",
    "moments": "ARRAY[to_timestamp(1.7e9 + i), to_timestamp(1.6e9 + i)]",
    "moment": "to_timestamp(1.7e9 + i * 1000.5)",
    "span": "i * interval '1 hour 1.5 seconds'",
    "clock": "time '00:00' + i * interval '1.5 seconds'",
    "single": "(i / 7.0)::real",
    "price": "(i / 7.0)::numeric(12, 2)",
    "document": "jsonb_build_object('id', i, 'name', 'item ' || i, 'tags', jsonb_build_array('a', 'b'))",
    "key": "md5(i::text)::uuid",
    "page": "CASE WHEN i < 200 THEN repeat('größe ' || md5(i::text), 2500) END",
}
_numbers = itertools.count()


def fill(driver: Driver) -> None:
    """Create the tables that these workloads use."""
    columns = ", ".join(f"{expression} AS {name}" for name, expression in COLUMNS.items())
    for sql in (
        "DROP TABLE IF EXISTS shape, sale",
        f"CREATE TABLE shape AS SELECT i AS id, {columns} FROM generate_series(0, {ROWS - 1}) i",
        "ALTER TABLE shape ADD PRIMARY KEY (id)",
        "CREATE TABLE sale (id bigint, at timestamptz, price numeric, key uuid, amount int, note text)",
    ):
        driver.autocommit.execute(sql)


def fetch(columns: str, zone: str = "UTC") -> Work:
    def work(driver: Driver, rows: int) -> Callable[[], None]:
        cursor, sql = driver.autocommit.cursor(), driver.sql(f"SELECT {columns} FROM shape WHERE id < ?")
        cursor.execute(f"SET TIME ZONE '{zone}'")

        def run() -> None:
            if len(cursor.execute(sql, (rows,)).fetchall()) != rows:
                raise AssertionError(f"{driver.name} answers another number of rows")

        return run

    return work


def once(text: str) -> Work:
    """Return the work of statements that differ in a number, which none of them repeats."""

    def work(driver: Driver, times: int) -> Callable[[], None]:
        cursor, values = driver.autocommit.cursor(), (7,) * text.count("?")
        texts = [driver.sql(text.format(next(_numbers))) for _ in range(times)]

        def run() -> None:
            for sql in texts:
                if cursor.execute(sql, values).description:
                    cursor.fetchall()

        return run

    return work


def any_of(driver: Driver, times: int) -> Callable[[], None]:
    cursor, sql, ids = driver.autocommit.cursor(), driver.sql("SELECT count(*) FROM shape WHERE id = ANY(?)"), list(range(100))

    def run() -> None:
        for _ in range(times):
            if cursor.execute(sql, (ids,)).fetchone()[0] != len(ids):
                raise AssertionError(f"{driver.name} counts other rows")

    return run


def insert(is_many: bool) -> Work:
    def work(driver: Driver, rows: int) -> Callable[[], None]:
        cursor, sql = driver.autocommit.cursor(), driver.sql("INSERT INTO sale VALUES (?, ?, ?, ?, ?, ?)")
        cursor.execute("TRUNCATE sale")
        start = datetime(2024, 1, 1, tzinfo=UTC)
        values = [
            (n * 50, start + timedelta(n), Decimal(n) / 4, uuid.UUID(int=n), n if n % 2 else None, "paid" if n % 3 else None)
            for n in range(rows)
        ]

        def run() -> None:
            if is_many:
                cursor.executemany(sql, values)
            for row in () if is_many else values:
                cursor.execute(sql, row)

        return run

    return work


SHAPES = [
    Workload("a row with 10 integers in an array", fetch("id, integers"), ROWS),
    Workload("a row with 10 floats in an array", fetch("id, floats"), ROWS),
    Workload("a row with 3 strings in an array", fetch("id, texts"), ROWS),
    Workload("a row with 2 timestamps in an array", fetch("id, moments", "Europe/Berlin"), ROWS),
    Workload("a row with a timestamptz in UTC", fetch("id, moment"), ROWS),
    Workload("a row with a timestamptz in Berlin", fetch("id, moment", "Europe/Berlin"), ROWS),
    Workload("a row with an interval and a time", fetch("id, span, clock"), ROWS),
    Workload("a row with a real", fetch("id, single"), ROWS),
    Workload("a row with a numeric", fetch("id, price"), ROWS),
    Workload("a row with a jsonb", fetch("id, document"), ROWS),
    Workload("a row with a uuid", fetch("id, key"), ROWS),
    Workload("a row with 100 kB of text", fetch("id, page"), 200),
    Workload("a row of 40 columns of 5 types", fetch(", ".join(["id, moment, price, key, texts[2]"] * 8)), 2000),
    Workload("SELECT that is used once", once("SELECT id, price FROM shape WHERE id = mod({}, 1000)"), 300),
    Workload("the same with a parameter", once("SELECT id, price FROM shape WHERE id = ? AND id <> -{}"), 300),
    Workload("INSERT that is used once", once("INSERT INTO sale (id, note) VALUES ({}, 'paid')"), 300),
    Workload("= ANY of 100 integers", any_of, 200),
    Workload("INSERT of 6 typed values", insert(False), 300),
    Workload("many such INSERTs, a row", insert(True), 2000),
]
