"""Rows and parameters that are passed to and from the library in batches."""

from __future__ import annotations

import datetime
import decimal
from typing import Any

import pytest
import quorate

MANY = "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < ?) SELECT i, 'row ' || i FROM n"


@pytest.mark.parametrize("last", [0, 63, 64, 65, 20_000])
def test_rows_are_complete_in_any_number(url: str, last: int) -> None:
    wanted = [(number, f"row {number}") for number in range(last + 1)]
    with quorate.connect(url) as connection:
        cursor = connection.execute(MANY, (last,))
        assert cursor.fetchall() == wanted
        assert cursor.fetchone() is None
        assert list(connection.execute(MANY, (last,))) == wanted
        first, second = connection.execute(MANY, (last,)), connection.execute("SELECT 7")
        assert (first.fetchall(), second.fetchall()) == (wanted, [(7,)])


def test_a_row_that_is_larger_than_the_others(url: str) -> None:
    texts = ["a", "grün" * 500_000, "", "b"]
    with quorate.connect(url) as connection:
        selects = " UNION ALL ".join(["SELECT CAST(? AS TEXT)"] * len(texts))
        assert connection.execute(selects, texts).fetchall() == [(text,) for text in texts]
        assert connection.execute("SELECT 1").fetchone() == (1,)


def test_columns_whose_names_fill_the_buffer(picodata: str) -> None:
    names = tuple(f"column_{number:050}" for number in range(900))
    columns = ", ".join(f"{index} AS {name}" for index, name in enumerate(names))
    with quorate.connect(picodata) as connection:
        for condition, wanted in (("1 = 1", [tuple(range(900))]), ("1 = 0", [])):
            cursor = connection.execute(f"SELECT {columns} WHERE {condition}")
            assert cursor.fetchall() == wanted
            assert cursor.description is not None
            assert tuple(column[0] for column in cursor.description) == names


@pytest.mark.parametrize("last", [5, 5000])
def test_rows_received_with_the_response_are_in_the_arrow_table(url: str, last: int) -> None:
    with quorate.connect(url) as connection:
        cursor = connection.execute(MANY, (last,))
        table = cursor.fetch_arrow_table()
        assert table.column(0).to_pylist() == list(range(last + 1))
        assert table.column(1).to_pylist()[-1] == f"row {last}"
        cursor = connection.execute(MANY, (last,))
        cursor.fetchone()
        with pytest.raises(quorate.ProgrammingError, match="fetched already"):
            cursor.fetch_arrow_table()
        cursor = connection.execute(MANY, (last,))
        connection.execute("SELECT 1")
        with pytest.raises(quorate.ProgrammingError):
            cursor.fetch_arrow_table()


ROWS: list[tuple[Any, ...]] = [
    (0, None, None),
    (-1, "", 0.5),
    (2**63 - 1, "grün\N{GRINNING FACE}", -1e300),
    (-(2**63), "a" * 300, 1.0),
    (2**31, "a" * 70_000, 0.0),
]


def test_many_sets_of_parameters_are_sent_unchanged(url: str, table: str) -> None:
    with quorate.connect(url) as connection:
        connection.execute(f"CREATE TABLE {table} (id BIGINT, name TEXT, price DOUBLE PRECISION)")
        insert = f"INSERT INTO {table} VALUES (?, ?, ?)"
        assert connection.executemany(insert, ROWS).rowcount == len(ROWS)
        assert connection.execute(f"SELECT * FROM {table}").fetchall() == ROWS
        connection.execute(f"DELETE FROM {table}")
        # The same objects repeated, more than one batch, lists, and a generator.
        assert connection.executemany(insert, ROWS[:4] * 500).rowcount == 2000
        assert connection.executemany(insert, (list(row) for row in ROWS)).rowcount == 5
        assert connection.execute(f"SELECT count(*) FROM {table}").fetchone() == (2005,)


def test_dates_decimals_and_booleans_are_sent(picodata: str, table: str) -> None:
    rows = [(datetime.date(2020, 1, number), decimal.Decimal(number) / 4, True) for number in range(1, 20)]
    with quorate.connect(picodata) as connection:
        connection.execute(f"CREATE TABLE {table} (day DATE, price NUMERIC, is_new BOOLEAN)")
        connection.executemany(f"INSERT INTO {table} VALUES (?, ?, ?)", rows)
        assert connection.execute(f"SELECT * FROM {table}").fetchall() == rows


@pytest.mark.parametrize("value", [2**63, "\ud800"])
def test_a_value_that_cannot_be_sent_has_no_effect(url: str, table: str, value: object) -> None:
    with quorate.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (id BIGINT, name TEXT)")
        sets = [(1, "a")] * 1500 + [(value, "b") if isinstance(value, int) else (2, value)]
        with pytest.raises(quorate.DataError):
            connection.executemany(f"INSERT INTO {table} VALUES (?, ?)", sets)
        assert connection.execute(f"SELECT count(*) FROM {table}").fetchone() == (0,)


def test_the_first_error_of_many_ends_them(url: str, table: str) -> None:
    with quorate.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (id BIGINT PRIMARY KEY)")
        with pytest.raises(quorate.IntegrityError) as caught:
            connection.executemany(f"INSERT INTO {table} VALUES (?)", [(number % 1200,) for number in range(1500)])
        assert caught.value.rows_written == 0
        assert connection.execute(f"SELECT count(*) FROM {table}").fetchone() == (0,)
        assert connection.executemany(f"INSERT INTO {table} VALUES (?)", [(number,) for number in range(1500)]).rowcount == 1500


@pytest.mark.parametrize("wrong", [(1, 2), ()])
def test_an_error_counts_from_the_first_of_many(dqlite: str, table: str, wrong: tuple[object, ...]) -> None:
    check_place(dqlite, table, wrong, "statement 2501 of the batch")


@pytest.mark.parametrize("wrong", [(1, 2), ()])
def test_an_error_on_postgresql_counts_from_the_first_of_many(picodata: str, table: str, wrong: tuple[object, ...]) -> None:
    check_place(picodata, table, wrong, "set 2501:")


def check_place(url: str, table: str, wrong: tuple[object, ...], place: str) -> None:
    with quorate.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (id INTEGER)")
        sets: list[tuple[object, ...]] = [(number,) for number in range(3000)]
        sets[2500] = wrong
        with pytest.raises(quorate.ProgrammingError, match=place):
            connection.executemany(f"INSERT INTO {table} VALUES (?)", sets)


def test_integers_beyond_64_bits(picodata: str, table: str) -> None:
    rows = [(number, decimal.Decimal(10**30 * (number % 7 - 3))) for number in range(3000)]
    sets = [(number, int(large)) for number, large in rows]
    with quorate.connect(picodata) as connection:
        connection.execute(f"CREATE TABLE {table} (id INTEGER, large NUMERIC)")
        connection.executemany(f"INSERT INTO {table} VALUES (?, ?)", sets)
        assert connection.execute(f"SELECT * FROM {table} ORDER BY id").fetchall() == rows
        assert connection.execute("SELECT ?::numeric, ?::numeric", (2**63, -(2**200))).fetchall() == [(2**63, -(2**200))]
        with pytest.raises(quorate.DataError, match="out of range"):
            connection.execute("SELECT ?::bigint", (2**63,))
        connection.rollback()
    with quorate.Pool(picodata) as pool:
        assert pool.query_row("SELECT ?::numeric", (2**64,)) == (2**64,)
        assert pool.send_batch([("SELECT ?::numeric", (2**64,))]) == [[(2**64,)]]
