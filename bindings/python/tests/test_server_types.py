"""PostgreSQL types that the library returns as text."""

from __future__ import annotations

import datetime
import importlib
import uuid
from decimal import Decimal
from typing import Any

import pytest
import quorate
import sqlalchemy as sa

EAST = datetime.timezone(datetime.timedelta(hours=5, minutes=30))


@pytest.mark.parametrize(
    ("text", "kind", "value"),
    [
        ("12:30", "time", datetime.time(12, 30)),
        ("23:59:59.5", "time", datetime.time(23, 59, 59, 500_000)),
        ("12:30+05:30", "timetz", datetime.time(12, 30, tzinfo=EAST)),
        ("00:00:00.000001-03", "timetz", datetime.time(0, 0, 0, 1, datetime.timezone(datetime.timedelta(hours=-3)))),
        ("1 day 2 hours", "interval", datetime.timedelta(days=1, hours=2)),
        ("-1 day +2 hours", "interval", datetime.timedelta(days=-1, hours=2)),
        ("-00:00:00.25", "interval", datetime.timedelta(microseconds=-250_000)),
        ("100:00:00", "interval", datetime.timedelta(hours=100)),
        ("0", "interval", datetime.timedelta()),
        ("1 mon -3 days", "interval", datetime.timedelta(days=27)),
    ],
)
def test_times_and_spans(picodata: str, text: str, kind: str, value: Any) -> None:
    with quorate.connect(picodata) as connection:
        cursor = connection.execute(f"SELECT ?::{kind}, NULL::{kind}, ?::{kind} = ?::{kind}, 'a'", (text, text, value))
        assert cursor.description is not None
        assert cursor.description[0][1] is type(value)
        assert cursor.fetchall() == [(value, None, True, "a")]
        cursor.execute(f"SELECT NULL::{kind} WHERE false")
        assert cursor.description is not None
        assert cursor.description[0][1] is type(value)
        with quorate.Pool(picodata) as pool:
            assert pool.query_row(f"SELECT ?::{kind}", (value,)) == (value,)


def test_the_end_of_a_day_is_an_error_of_its_row(picodata: str) -> None:
    with quorate.connect(picodata) as connection:
        cursor = connection.execute("SELECT t::time FROM (VALUES ('01:00'), ('24:00'), ('02:00')) AS v (t)")
        assert cursor.fetchone() == (datetime.time(1),)
        with pytest.raises(quorate.DataError, match="row 2"):
            cursor.fetchone()
        assert cursor.fetchone() == (datetime.time(2),)


def test_another_style_of_intervals_stays_text(picodata: str) -> None:
    with quorate.connect(picodata) as connection:
        connection.execute("SET IntervalStyle = 'iso_8601'")
        assert connection.execute("SELECT interval '1 day 2 hours'").fetchone() == ("P1DT2H",)


def test_sqlalchemy_has_times_and_intervals(picodata: str) -> None:
    engine = sa.create_engine(picodata.replace("postgres:", "postgresql+quorate:", 1))
    table = sa.Table("spans", sa.MetaData(), sa.Column("span", sa.Interval), sa.Column("at", sa.Time))
    row = (datetime.timedelta(days=2, microseconds=5), datetime.time(1, 2, 3, 4))
    with engine.connect() as connection:
        table.create(connection)
        connection.execute(table.insert(), {"span": row[0], "at": row[1]})
        assert connection.execute(sa.select(table).where(table.c.span == row[0], table.c.at == row[1])).all() == [row]
        assert connection.scalar(sa.select(sa.literal(row[0]))) == row[0]
    engine.dispose()


@pytest.mark.parametrize("kind", ["timestamp", "timestamptz", "date"])
def test_infinite_times_are_texts(picodata: str, kind: str) -> None:
    with quorate.connect(picodata) as connection:
        cursor = connection.execute(f"SELECT t::{kind} FROM (VALUES ('2024-01-01'), ('infinity'), ('-infinity')) AS v (t)")
        (first,), *others = cursor.fetchall()
        assert isinstance(first, datetime.date)
        assert others == [("infinity",), ("-infinity",)]


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("int", 1),
        ("float8", 0.5),
        ("boolean", True),
        ("text", "a"),
        ("date", datetime.date(2024, 1, 1)),
        ("timestamp", datetime.datetime(2024, 1, 1)),
        ("interval", datetime.timedelta(1)),
    ],
)
def test_a_column_that_begins_with_null_has_its_declared_type(picodata: str, kind: str, value: Any) -> None:
    query = f"SELECT CASE WHEN i > 5000 THEN ?::{kind} END FROM generate_series(1, ?) i"
    with quorate.connect(picodata) as connection:
        for count in (1, 100, 6000):
            cursor, wanted = connection.execute(query, (value, count)), type(value)
            assert cursor.description is not None
            assert cursor.description[0][1] == wanted
            assert len(cursor.fetchall()) == count


# Values, and the type of an array of them. The last of each pair is what the array is read as.
ARRAYS: list[tuple[str, list[Any], list[Any]]] = [
    ("uuid", [uuid.UUID(int=5), None], [uuid.UUID(int=5), None]),
    ("date", [datetime.date(2024, 1, 2)], [datetime.date(2024, 1, 2)]),
    ("time", [datetime.time(1, 2, 3)], [datetime.time(1, 2, 3)]),
    ("interval", [datetime.timedelta(1, 2)], [datetime.timedelta(1, 2)]),
    ("timestamptz", [datetime.datetime(2024, 1, 2, 9)], [datetime.datetime(2024, 1, 2, tzinfo=datetime.UTC)]),
    ("timestamptz", [datetime.datetime(2024, 1, 2, 5, 30, tzinfo=EAST)], [datetime.datetime(2024, 1, 2, tzinfo=datetime.UTC)]),
    ("timestamp", [datetime.datetime(2024, 1, 2, 8, 30, tzinfo=EAST)], [datetime.datetime(2024, 1, 2, 12)]),
    ("bytea", [b"\0\xff"], [b"\0\xff"]),
    ("bytea", [bytearray(b"\0\xff"), memoryview(b"a")], [b"\0\xff", b"a"]),
    ("float8", [Decimal("1.5"), 2.5], [1.5, 2.5]),
    ("text", [Decimal("1.50"), "a"], ["1.50", "a"]),
    ("date", [[datetime.date(2024, 1, 2)], [None]], [[datetime.date(2024, 1, 2)], [None]]),
]


@pytest.mark.parametrize(("kind", "sent", "found"), ARRAYS)
def test_arrays_of_values_without_a_json_type(picodata: str, kind: str, sent: list[Any], found: list[Any]) -> None:
    with quorate.connect(picodata) as connection:
        connection.execute("SET TIME ZONE 'Asia/Tokyo'")
        assert connection.execute(f"SELECT ?::{kind}[]", (sent,)).fetchone() == (found,)
        if not isinstance(sent[0], list):
            assert connection.execute(f"SELECT ?::{kind} = ANY(?::{kind}[])", (sent[0], sent)).fetchone() == (True,)


def test_missing_values_of_pandas_are_null_in_arrays(picodata: str) -> None:
    pandas = importlib.import_module("pandas")
    moments = pandas.Series(pandas.to_datetime(["2024-01-02", None]))
    arrays = [
        ("int", pandas.array([1, None], "Int64").tolist(), [1, None]),
        ("text", [[pandas.NA], ["a"]], [[None], ["a"]]),
        ("timestamp", moments.tolist(), [datetime.datetime(2024, 1, 2), None]),
        ("interval", [pandas.NaT, pandas.Timedelta("1s")], [None, datetime.timedelta(seconds=1)]),
    ]
    with quorate.connect(picodata) as connection:
        for kind, sent, found in arrays:
            assert connection.execute(f"SELECT ?::{kind}[]", (sent,)).fetchone() == (found,), kind


def test_nan_in_an_array_is_sent(picodata: str) -> None:
    with quorate.connect(picodata) as connection:
        assert connection.execute("SELECT ?::float8[]::text", ([1.5, float("nan")],)).fetchone() == ("{1.5,NaN}",)


def test_arrays_of_decimals_keep_their_digits(picodata: str) -> None:
    digits = Decimal("12345678901234567.890")
    with quorate.connect(picodata) as connection:
        for sent in ([digits, Decimal(3), None], [], [[digits], [Decimal("-0.1")]], [Decimal("Infinity")]):
            cursor = connection.execute("SELECT ?::numeric[], ?::numeric[]::text", (sent, sent))
            ((found, text),) = cursor.fetchall()
            assert (found, str(found)) == (sent, str(sent)), text
        assert connection.execute("SELECT ? = ANY(ARRAY[1.5, 2.5])", (Decimal("2.5"),)).fetchone() == (True,)
        (nan,) = connection.execute("SELECT '{NaN}'::numeric[]").fetchone()[0]
        assert nan.is_nan()


def test_arrays_of_floats_have_only_floats(picodata: str) -> None:
    arrays = ["'{1.5,NaN,NULL}'", "'{{Infinity,1},{-Infinity,2}}'", "'{0.5,2}'", "'{}'", "NULL"]
    found = [[1.5, float("nan"), None], [[float("inf"), 1.0], [float("-inf"), 2.0]], [0.5, 2.0], [], None]
    with quorate.connect(picodata) as connection:
        for kind in ("float4", "float8"):
            query = " UNION ALL ".join(f"SELECT {number}, {array}::{kind}[]" for number, array in enumerate(arrays))
            rows = connection.execute(f"{query} ORDER BY 1").fetchall()
            assert repr([array for _, array in rows]) == repr(found), kind


def test_a_query_without_columns(picodata: str) -> None:
    with quorate.connect(picodata) as connection:
        for count in (0, 1, 1000):
            cursor = connection.execute("SELECT FROM generate_series(1, ?)", (count,))
            assert cursor.description is None
            assert connection.execute("SELECT 1").fetchall() == [(1,)]
