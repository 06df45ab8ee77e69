"""COPY with psycopg's calls. The conformance suite has what all languages share."""

from __future__ import annotations

import datetime
import decimal
import uuid
from collections.abc import Iterator
from typing import Any

import pytest
import quorate


@pytest.fixture
def cursor(picodata: str) -> Iterator[quorate.Cursor]:
    with quorate.connect(picodata) as connection:
        yield connection.cursor()


@pytest.mark.parametrize("options", ["", "(FORMAT binary)"])
def test_rows_come_back_as_they_were_written(cursor: quorate.Cursor, options: str) -> None:
    cursor.execute("CREATE TEMP TABLE t (n numeric, w timestamp, z timestamptz, d date, u uuid, a int[], j jsonb)")
    moment = datetime.datetime(2024, 2, 29, 12, 0, 0, 5)
    zoned = moment.replace(tzinfo=datetime.timezone(datetime.timedelta(hours=2)))
    rows: list[tuple[Any, ...]] = [
        (decimal.Decimal("1E+3"), moment, zoned, moment.date(), uuid.uuid4(), None, None),
        (2**70, None, None, None, None, None, None),
        (decimal.Decimal("-0.50"), moment, zoned, moment.date(), uuid.uuid4(), [1, None], {"a": "\\\t"}),
    ]
    with cursor.copy(f"COPY t FROM STDIN {options}") as copy:
        copy.set_types(["any"] * 7)
        for row in rows:
            copy.write_row(list(row))
    assert cursor.rowcount == 3
    assert cursor.execute("SELECT * FROM t").fetchall() == rows


def test_a_value_is_taken_when_its_row_is_written(cursor: quorate.Cursor) -> None:
    cursor.execute("CREATE TEMP TABLE t (n int, b bytea)")
    row: list[Any] = [0, b""]
    with cursor.copy("COPY t FROM STDIN") as copy:
        for row[0] in range(50):
            row[1] = bytearray([row[0]]) if row[0] % 10 == 9 else bytes([row[0]])
            copy.write_row(row)
    assert cursor.execute("SELECT * FROM t").fetchall() == [(n, bytes([n])) for n in range(50)]


def test_rows_are_read_as_texts(cursor: quorate.Cursor) -> None:
    query = r"SELECT n, E'\\N\t\n\b\u2028', NULL FROM generate_series(1, 9000) n"
    with cursor.copy(f"COPY ({query}) TO STDOUT") as copy:
        assert list(copy.rows()) == [(str(n), "\\N\t\n\b\u2028", None) for n in range(1, 9001)]
    with cursor.copy(f"COPY ({query}) TO STDOUT CSV") as copy, pytest.raises(quorate.NotSupportedError):
        copy.read_row()
    assert cursor.rowcount == 9000


def test_a_copy_that_lacks_a_row_is_not_applied(cursor: quorate.Cursor) -> None:
    cursor.connection.autocommit = True
    cursor.execute("CREATE TEMP TABLE t (v text)")
    with pytest.raises(quorate.ProgrammingError, match="row 2: column 1"), cursor.copy("COPY t FROM STDIN") as copy:
        copy.write_row(("a",))
        with pytest.raises(quorate.ProgrammingError, match="a COPY runs"):
            cursor.connection.execute("SELECT 1")
        with pytest.raises(quorate.ProgrammingError):
            copy.write_row((object(),))
    assert cursor.execute("SELECT count(*) FROM t").fetchall() == [(0,)]
    with pytest.raises(quorate.NotSupportedError, match=r"with cursor\.copy"):
        cursor.execute("COPY t FROM STDIN")


def test_a_copy_begins_a_transaction(cursor: quorate.Cursor) -> None:
    cursor.execute("CREATE TEMP TABLE t (v text)")
    cursor.connection.commit()
    with cursor.copy("COPY t FROM STDIN") as copy:
        copy.write(memoryview(b"a\0\n")[::2])
    with pytest.raises(quorate.ProgrammingError, match="has ended"):
        copy.write("b\n")
    assert cursor.execute("SELECT * FROM t").fetchall() == [("a",)]
    cursor.connection.rollback()
    assert cursor.execute("SELECT * FROM t").fetchall() == []


def test_rows_with_types_are_those_of_the_query(cursor: quorate.Cursor) -> None:
    values = {
        "int4": "-1",
        "Double Precision": "Infinity",
        "numeric": "1.50",
        "boolean": "no",
        "text": "a\tb",
        "bytea": r"\x005c",
        "uuid": str(uuid.uuid4()),
        "jsonb": '{"a": [1, "\\n"]}',
        "date": "infinity",
        "timestamp": "0099-02-03 04:05:06.7",
        "timestamptz": "2024-02-29 12:00+05:30",
        "timetz": "04:05:06-03",
        "interval": "-1 days 2 hours",
    }
    query = "SELECT " + ", ".join(f"'{text}'::{kind}" for kind, text in values.items()) + ", NULL::int"
    with cursor.copy(f"COPY ({query}) TO STDOUT") as copy:
        with pytest.raises(quorate.NotSupportedError, match="name it `text`"):
            copy.set_types([*values, "int4[]"])
        copy.set_types([*values, 23])
        found = list(copy.rows())
    assert found == cursor.execute(query).fetchall()
    with cursor.copy("COPY (VALUES ('a'), ('2')) TO STDOUT") as copy:
        copy.set_types(["int"])
        with pytest.raises(quorate.DataError, match="row 1: column 1"):
            copy.read_row()
        assert copy.read_row() == (2,)
