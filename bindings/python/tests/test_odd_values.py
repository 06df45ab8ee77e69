"""Values that Python cannot hold: only their own row raises an error, and all others are read."""

from __future__ import annotations

import datetime
from typing import Any

import pytest
import quorate

from streams import streaming

DAY = datetime.date(2024, 1, 1)
# PostgreSQL expressions whose value is odd in rows 3 and 4 of 6, and the value in the other rows.
ODD = {
    "a year that Python has not": ("date '2024-01-01' + (i IN (3, 4))::int * 3000000", DAY),
    "a year that the library has not": ("date '2024-01-01' + (i IN (3, 4))::int * 300000000", DAY),
    "before the year 1": ("CASE WHEN i IN (3, 4) THEN date '0044-03-15 BC' ELSE date '2024-01-01' END", DAY),
    "a point in time": (
        "timestamptz '2024-01-01Z' + CASE WHEN i IN (3, 4) THEN interval '9000 years' ELSE interval '0' END",
        datetime.datetime(2024, 1, 1, tzinfo=datetime.UTC),
    ),
    "a time on the wall": (
        "timestamp '2024-01-01' + CASE WHEN i IN (3, 4) THEN interval '9000 years' ELSE interval '0' END",
        datetime.datetime(2024, 1, 1),
    ),
    "a number in a document": ("(CASE WHEN i IN (3, 4) THEN repeat('9', 5000) ELSE '1' END)::json", 1),
}


def rows_of(fetch: Any) -> tuple[list[Any], list[int]]:
    """Call `fetch` until it returns nothing; return the rows, and the number of rows read before each error."""
    found: list[Any] = []
    errors = []
    while True:
        try:
            more = fetch()
        except quorate.DataError as error:
            assert "row" in str(error) and 'column 1 ("v")' in str(error), error
            errors.append(len(found))
            continue
        if not more:
            return found, errors
        found += more if isinstance(more, list) else [more]


@pytest.mark.parametrize("kind", ODD)
def test_the_error_belongs_to_its_row(picodata: str, kind: str) -> None:
    expression, plain = ODD[kind]
    query = f"SELECT i, {expression} AS v FROM generate_series(1, 6) i"
    expected = [(number, plain) for number in (1, 2, 5, 6)]
    with quorate.connect(picodata) as connection:
        cursor = connection.cursor()
        assert rows_of(cursor.execute(query).fetchone) == (expected, [2, 2])
        assert rows_of(lambda: next(cursor, None)) == ([], [])
        cursor.execute(query)
        assert rows_of(lambda: next(cursor, None)) == (expected, [2, 2])
        cursor.execute(query)
        assert rows_of(lambda: cursor.fetchmany(2)) == (expected, [2, 2])
        cursor.execute(query)
        assert rows_of(lambda: cursor.fetchmany(4)) == (expected, [0, 0])
        assert rows_of(cursor.execute(query).fetchall) == (expected, [0, 0])
        # After a fetchall that failed, the rows can be read one by one.
        cursor.execute(query)
        with pytest.raises(quorate.DataError):
            cursor.fetchall()
        assert rows_of(cursor.fetchone) == (expected, [2])
        # The rows are inspected for the description, and kept while the connection runs another statement.
        cursor.execute(query)
        assert cursor.description is not None
        assert connection.execute("SELECT 1").fetchall() == [(1,)]
        assert rows_of(cursor.fetchone) == (expected, [2, 2])
        connection.execute(query).fetchone()
        assert connection.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.parametrize("kind", ODD)
def test_an_odd_value_in_rows_of_a_pool_belongs_to_its_row(picodata: str, kind: str) -> None:
    expression, plain = ODD[kind]
    query = f"SELECT i, {expression} AS v FROM generate_series(1, 6) i"
    expected = [(number, plain) for number in (1, 2, 5, 6)]
    with quorate.Pool(picodata) as pool:
        with pool.query(query) as rows:
            assert rows_of(lambda: next(rows, None)) == (expected, [2, 2])
        with pool.query(query) as rows:
            assert next(rows) == expected[0]
            assert rows_of(rows.fetchall) == (expected[1:], [0, 0])
        assert pool.stats()["in_use"] == 0
        answer, last = pool.send_batch([(query, ()), ("SELECT 1", ())])
        assert isinstance(answer, list) and last == [(1,)]
        odd: list[Any] = answer[2:4]
        assert answer[:2] + answer[4:] == expected
        assert all(isinstance(one, quorate.DataError) and f"row {number}" in str(one) for number, one in enumerate(odd, 3))


def test_an_odd_value_of_dqlite_belongs_to_its_row(dqlite: str) -> None:
    with quorate.connect(dqlite) as connection:
        connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v DATETIME)")
        good = "2024-02-29 12:30:01"
        # Python has no year 0.
        values = [(1, good), (2, "0000-01-01"), (3, good), (4, "0000-01-01T10:00:00Z"), (5, good)]
        connection.executemany("INSERT INTO t VALUES (?, ?)", values)
        moment = datetime.datetime(2024, 2, 29, 12, 30, 1, tzinfo=datetime.UTC)
        query = "SELECT id, v FROM t ORDER BY id"
        found, errors = rows_of(connection.execute(query).fetchone)
        assert found == [(1, moment), (3, moment), (5, moment)] and errors == [1, 2]


def test_many_rows_around_an_odd_one(picodata: str) -> None:
    query = "SELECT i, date '2024-01-01' + (i % 3000 = 0)::int * 3000000 AS v FROM generate_series(1, 20000) i"
    with quorate.connect(picodata) as connection:
        for fetch in ("fetchone", "fetchall"):
            found, errors = rows_of(getattr(connection.execute(query), fetch))
            assert [number for number, _ in found] == [number for number in range(1, 20001) if number % 3000]
            assert len(errors) == 6


def test_an_error_of_the_server_ends_the_rows(picodata: str) -> None:
    with quorate.connect(picodata) as connection:
        cursor = streaming(connection).execute("SELECT 1 / (i - 10000) FROM generate_series(1, 20000) i")
        with pytest.raises(quorate.DataError) as caught:
            cursor.fetchall()
        assert caught.value.sqlstate == "22012"
        assert cursor.fetchall() == []
        connection.rollback()


def test_the_error_names_the_column_of_the_value(picodata: str) -> None:
    columns = "timestamp '2024-01-01' AS a, time '{}' AS b, 'x' AS c, time '{}' AS d, date '2024-01-01' + {} AS e"
    with quorate.connect(picodata) as connection:
        for values, place in (
            (("24:00", "01:00", 0), '1 ("b")'),
            (("01:00", "24:00", 0), '3 ("d")'),
            (("01:00", "24:00", 3000000), '3 ("d")'),
            (("01:00", "01:00", 3000000), '4 ("e")'),
        ):
            with pytest.raises(quorate.DataError) as caught:
                connection.execute(f"SELECT {columns.format(*values)}").fetchall()
            assert f"row 1: column {place}" in str(caught.value)
