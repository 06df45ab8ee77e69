"""Values that are sent to each database and read back."""

from __future__ import annotations

import copy
import datetime
import enum
import importlib
import math
from decimal import Decimal
from typing import Any
from uuid import UUID

import pytest
import quorate

UTC = datetime.UTC
EAST = datetime.timezone(datetime.timedelta(hours=5, minutes=30))


class Colour(enum.IntEnum):
    RED = 7


# The value to send, the type of its column, and the value that the database returns.
DQLITE: list[tuple[Any, str, Any]] = [
    (None, "TEXT", None),
    (True, "BOOLEAN", True),
    (2**63 - 1, "INTEGER", 2**63 - 1),
    (-(2**63), "INTEGER", -(2**63)),
    (Colour.RED, "INTEGER", 7),
    (1.5, "REAL", 1.5),
    (math.inf, "REAL", math.inf),
    ("héllo \U0001f600", "TEXT", "héllo \U0001f600"),
    ("", "TEXT", ""),
    (b"\x00\xff", "BLOB", b"\x00\xff"),
    (bytearray(b"ab"), "BLOB", b"ab"),
    (memoryview(b""), "BLOB", b""),
    (
        datetime.datetime(2024, 2, 29, 23, 59, 59, 123456, UTC),
        "DATETIME",
        datetime.datetime(2024, 2, 29, 23, 59, 59, 123456, UTC),
    ),
    (datetime.datetime(1900, 1, 1, 5, 30, tzinfo=EAST), "DATETIME", datetime.datetime(1900, 1, 1, tzinfo=UTC)),
    (datetime.datetime(2024, 1, 1), "DATETIME", datetime.datetime(2024, 1, 1, tzinfo=UTC)),
    (datetime.date(2024, 2, 29), "DATE", datetime.date(2024, 2, 29)),
    (datetime.time(1, 2, 3), "TEXT", "01:02:03"),
    (Decimal("1.50"), "TEXT", "1.50"),
    (UUID(int=5), "TEXT", str(UUID(int=5))),
    ({"a": [1, None]}, "TEXT", '{"a":[1,null]}'),
    (quorate.Json("x"), "TEXT", '"x"'),
]
PICODATA: list[tuple[Any, str, Any]] = [
    (None, "TEXT", None),
    (True, "BOOLEAN", True),
    (2**63 - 1, "BIGINT", 2**63 - 1),
    (1.5, "DOUBLE PRECISION", 1.5),
    ("héllo", "TEXT", "héllo"),
    (
        datetime.datetime(2024, 2, 29, 23, 59, 59, 123456, UTC),
        "TIMESTAMPTZ",
        datetime.datetime(2024, 2, 29, 23, 59, 59, 123456, UTC),
    ),
    # The time on the clock of the session's time zone.
    (datetime.datetime(2024, 7, 1, 12, tzinfo=EAST), "TIMESTAMP", datetime.datetime(2024, 7, 1, 6, 30)),
    (datetime.datetime(2024, 7, 1, 12), "TIMESTAMP", datetime.datetime(2024, 7, 1, 12)),
    ("", '"char"', ""),
    ("a", '"char"', "a"),
    (Decimal("-123456789012345678901234567890.12"), "NUMERIC", Decimal("-123456789012345678901234567890.12")),
    (UUID(int=2**127 + 5), "UUID", UUID(int=2**127 + 5)),
    ({"a": [1, None]}, "JSON", {"a": [1, None]}),
    (quorate.Json([1, 2]), "JSON", [1, 2]),
]


@pytest.mark.parametrize("sent, kind, expected", DQLITE, ids=repr)
def test_a_value_is_unchanged_on_dqlite(dqlite: str, sent: Any, kind: str, expected: Any) -> None:
    check(dqlite, "value_test", sent, kind, expected)


@pytest.mark.parametrize("sent, kind, expected", PICODATA, ids=repr)
def test_a_value_is_unchanged_on_picodata(picodata: str, table: str, sent: Any, kind: str, expected: Any) -> None:
    check(picodata, table, sent, kind, expected)


def check(url: str, table: str, sent: Any, kind: str, expected: Any) -> None:
    with quorate.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (id INTEGER PRIMARY KEY, v {kind})")
        connection.execute(f"INSERT INTO {table} VALUES (?, ?)", (1, sent))
        # The value is read alone, and in a column of mixed types.
        connection.execute(f"INSERT INTO {table} VALUES (?, ?)", (2, None))
        alone = connection.execute(f"SELECT v FROM {table} WHERE id = 1").fetchone()
        both = connection.execute(f"SELECT v FROM {table} ORDER BY id").fetchall()
    assert alone == (expected,)
    assert type(alone[0]) is type(expected)
    assert both == [(expected,), (None,)]


@pytest.mark.parametrize(
    "value, kind",
    [
        (2**63, quorate.DataError),
        ("\ud800", quorate.DataError),
        (object(), quorate.ProgrammingError),
    ],
    ids=repr,
)
def test_a_value_that_cannot_be_sent_is_refused(dqlite: str, value: Any, kind: type[Exception]) -> None:
    with quorate.connect(dqlite) as connection, pytest.raises(kind):
        connection.execute("SELECT ?", (value,))


def test_parameters_have_names_on_dqlite(dqlite: str) -> None:
    with quorate.connect(dqlite) as connection:
        assert connection.execute("SELECT :a, :b, :a", {"b": 2, "a": 1}).fetchall() == [(1, 2, 1)]
        # As with Python's sqlite3, there may be more parameters than the statement uses.
        more = {"a": 1, ":b": 2, "c": 3, "d": object()}
        query = "SELECT :b, ':c', \"@c\" /* :c */ FROM (SELECT @a AS \"@c\") -- :c"
        assert connection.execute(query, more).fetchall() == [(2, ":c", 1)]
        connection.execute("CREATE TABLE t (a)")
        assert connection.executemany("INSERT INTO t VALUES (:a)", [more, {"a": 5, "z": 1}]).rowcount == 2
        with pytest.raises(quorate.ProgrammingError, match="b"):
            connection.execute("SELECT :a, :b", {"a": 1, "c": 2})
    with quorate.Pool(dqlite) as pool:
        assert pool.query_row("SELECT :a", more) == (1,)


def test_parameters_have_names_on_postgresql_with_an_option(picodata: str) -> None:
    day = datetime.date(2024, 1, 2)
    with quorate.connect(picodata, placeholders="named") as connection:
        query = "SELECT :n::numeric, :day = ANY(:days::date[])"
        more = {"n": 2**70, "day": day, "days": [day], "other": object()}
        assert connection.execute(query, more).fetchall() == [(2**70, True)]
        # Here, the question mark is the operator.
        assert connection.execute("SELECT :d::jsonb ? :key", {"d": {"a": 1}, "key": "a"}).fetchone() == (True,)


def test_a_single_text_is_no_parameter_list(dqlite: str) -> None:
    with quorate.connect(dqlite) as connection, pytest.raises(quorate.ProgrammingError, match="tuple"):
        connection.execute("SELECT ?", "a")


def test_question_marks_work_on_both(url: str) -> None:
    with quorate.connect(url) as connection:
        assert connection.execute("SELECT '?', ? || ?", ("a", "b")).fetchall() == [("?", "ab")]


def test_large_values_and_many_columns(dqlite: str) -> None:
    blob, text = bytes(range(256)) * 20_000, "é" * 3_000_000
    with quorate.connect(dqlite) as connection:
        assert connection.execute("SELECT ?, ?, 1", (blob, text)).fetchall() == [(blob, text, 1)]
        wide = ", ".join(f"{number} AS c{number}" for number in range(32))
        assert connection.execute(f"SELECT {wide}").fetchall() == [tuple(range(32))]


@pytest.mark.parametrize("value", [{"a": datetime.date(2024, 1, 2)}, {"a": float("nan")}, {"a": {1}}])
def test_invalid_json_is_refused_before_it_is_sent(url: str, value: object) -> None:
    with quorate.connect(url) as connection, pytest.raises(quorate.DataError, match="JSON"):
        connection.execute("SELECT ?", (value,))


def test_none_means_no_parameters(url: str, table: str) -> None:
    with quorate.connect(url) as connection:
        assert connection.execute("SELECT 1", None).fetchall() == [(1,)]
        assert connection.cursor().execute("SELECT 1", None).fetchall() == [(1,)]
        connection.execute(f"CREATE TABLE {table} (a INTEGER)", None)
        assert connection.executemany(f"INSERT INTO {table} VALUES (1)", [None, ()]).rowcount == 2
    with quorate.Pool(url) as pool:
        assert pool.exec(f"UPDATE {table} SET a = 2", None).rows_affected == 2
        assert pool.query(f"SELECT a FROM {table}", None).fetchall() == [(2,), (2,)]
        assert pool.query_row("SELECT 1", None) == (1,)
        assert pool.send_batch([("SELECT 1", None)]) == [[(1,)]]


def test_values_of_numpy_and_pandas_are_accepted(url: str, table: str) -> None:
    numpy, pandas = importlib.import_module("numpy"), importlib.import_module("pandas")
    moment = datetime.datetime(2024, 2, 29, 12, 30, 1, 250000)
    pairs: list[tuple[Any, str, Any]] = [
        (numpy.int64(-5), "INTEGER", -5),
        (numpy.uint8(5), "INTEGER", 5),
        (numpy.float32(1.5), "DOUBLE PRECISION", 1.5),
        (numpy.float64(1.5), "DOUBLE PRECISION", 1.5),
        (numpy.str_("x"), "TEXT", "x"),
        (numpy.datetime64(moment, "ns"), "TIMESTAMPTZ", moment.replace(tzinfo=UTC)),
        (numpy.datetime64("2024-02-29"), "TIMESTAMPTZ", datetime.datetime(2024, 2, 29, tzinfo=UTC)),
        (pandas.Timestamp(moment, tz="UTC"), "TIMESTAMPTZ", moment.replace(tzinfo=UTC)),
        (pandas.NaT, "TIMESTAMPTZ", None),
        (numpy.datetime64("NaT"), "TIMESTAMPTZ", None),
        (pandas.NA, "TEXT", None),
    ]
    if url.startswith("postgres"):
        pairs += [(numpy.bool_(True), "BOOLEAN", True), (numpy.array([1, 2]), "INTEGER[]", [1, 2])]
    with quorate.connect(url) as connection:
        for number, (sent, kind, expected) in enumerate(pairs):
            kind = "DATETIME" if kind == "TIMESTAMPTZ" and url.startswith("dqlite") else kind
            connection.execute(f"CREATE TABLE {table}_{number} (v {kind})")
            connection.executemany(f"INSERT INTO {table}_{number} VALUES (?)", [(sent,)])
            found = connection.execute(f"SELECT v FROM {table}_{number}").fetchone()
            assert (found, type(found[0])) == ((expected,), type(expected)), sent
        frame = pandas.DataFrame({"id": [1, 2], "at": pandas.to_datetime(["2024-01-01", None], utc=True)})
        connection.execute(f"CREATE TABLE {table} (id INTEGER, at {'DATETIME' if url.startswith('dqlite') else 'TIMESTAMPTZ'})")
        for rows in (frame.itertuples(index=False), frame.to_records(index=False)):
            connection.executemany(f"INSERT INTO {table} VALUES (?, ?)", [tuple(row) for row in rows])
        day = datetime.datetime(2024, 1, 1, tzinfo=UTC)
        assert connection.execute(f"SELECT * FROM {table} ORDER BY id").fetchall() == [(1, day), (1, day), (2, None), (2, None)]


def test_times_and_spans_of_numpy_keep_their_unit(url: str) -> None:
    numpy = importlib.import_module("numpy")
    second = datetime.timedelta(seconds=1)
    on_dqlite = url.startswith("dqlite")
    query = "SELECT ?" if on_dqlite else "SELECT CAST(? AS interval)"
    with quorate.connect(url) as connection:
        for unit, count in (("s", 1), ("ms", 10**3), ("us", 10**6), ("ns", 10**9), ("ps", 10**12)):
            found = connection.execute(query, (numpy.timedelta64(count, unit),)).fetchone()
            assert found == ("0 days 00:00:01.000000" if on_dqlite else second,), unit
        assert connection.execute(query, (numpy.timedelta64("NaT", "ns"),)).fetchone() == (None,)
        if not on_dqlite:
            spans = numpy.array([10**9, "NaT"], "timedelta64[ns]")
            assert connection.execute("SELECT CAST(? AS interval[])", (spans,)).fetchone() == ([second, None],)
        # Months have no fixed length, and the others are beyond Python's range.
        odd = [numpy.timedelta64(5, "M"), numpy.timedelta64(5), numpy.timedelta64(2**62, "s")]
        odd += [numpy.datetime64("20000-01-01"), numpy.array(["20000-01-01"], "datetime64[s]")]
        for value in odd:
            with pytest.raises(quorate.DataError, match=r"Python's (datetime|timedelta) cannot represent"):
                connection.execute("SELECT ?", (value,))


def test_an_exception_of_a_value_is_an_error_of_pep_249(dqlite: str) -> None:
    class Odd(datetime.datetime):
        def utcoffset(self) -> datetime.timedelta:
            raise ValueError("no offset")

    with quorate.connect(dqlite) as connection, pytest.raises(quorate.DataError, match=r"Odd cannot be sent.*: no offset"):
        connection.execute("SELECT ?", (Odd(2024, 1, 1),))


def test_a_time_that_was_read_finds_its_row(dqlite: str) -> None:
    forms: list[Any] = ["2024-03-01", "2024-03-01 10:00:00", "2024-03-01 10:00:00.500", "2024-03-01 10:00:00.123456+00:00"]
    forms += ["2024-03-01T10:00:00", "2024-03-01T10:00:00.000Z", 1709287200, 1709287200123]
    with quorate.connect(dqlite) as connection:
        connection.execute("CREATE TABLE t (at DATETIME)")
        connection.execute("INSERT INTO t VALUES (NULL)")
        for stored in forms:
            connection.execute("UPDATE t SET at = ?", (stored,))
            (read,) = copy.deepcopy(connection.execute("SELECT at FROM t").fetchone())
            if stored == 1709287200123:
                assert read == stored
            else:
                assert isinstance(read, datetime.datetime) and read.day == 1
            query = "SELECT at = :a, at >= :a, at <= :a, at < :a, at > :a FROM t"
            # A stored T and a Unix time are ordered as they are stored: docs/types.md.
            judged = 1 if "T" in str(stored) or stored == 1709287200 else 5
            assert connection.execute(query, {"a": read}).fetchone()[:judged] == (1, 1, 1, 0, 0)[:judged], stored
        connection.execute("UPDATE t SET at = 0")
        (read,) = connection.execute("SELECT at FROM t").fetchone()
        later = (read + datetime.timedelta(days=1), read.replace(year=1971))
        assert connection.execute("SELECT ?, ?", later).fetchone() == ("1970-01-02 00:00:00+00:00", "1971-01-01 00:00:00+00:00")


def test_a_list_is_no_member_of_in(url: str) -> None:
    with quorate.connect(url, autocommit=True) as connection, pytest.raises(quorate.ProgrammingError, match="a list in"):
        connection.execute("SELECT 'a' || '' NOT IN (?)", (["a", "b"],))


@pytest.mark.parametrize("text", ["1e999999999", "-1e-999999999", "0e-999999999", "1e999999999999999"])
def test_a_decimal_out_of_range_is_not_written_out(url: str, text: str) -> None:
    with quorate.connect(url, autocommit=True) as connection, pytest.raises(quorate.ProgrammingError, match="digits"):
        connection.execute("SELECT CAST(? AS numeric)", (Decimal(text),))


def test_texts_in_an_array_of_json_are_documents(picodata: str) -> None:
    with quorate.connect(picodata, autocommit=True) as connection:
        query = "SELECT array_agg(jsonb_typeof(one)) FROM unnest(?::jsonb[]) AS one"
        assert connection.execute(query, (['{"n": 1}', "1", None],)).fetchone() == (["object", "number", None],)
        wrapped = [quorate.Json("1"), quorate.Json(None), quorate.Json([1])]
        assert connection.execute(query, (wrapped,)).fetchone() == (["string", "null", "array"],)
        with pytest.raises(quorate.DataError, match="invalid input syntax for type json"):
            connection.execute(query, (["word"],))


def test_an_array_of_a_domain_is_read_as_that_of_its_type(picodata: str, table: str) -> None:
    with quorate.connect(picodata) as connection:
        connection.execute(f"CREATE DOMAIN {table} AS numeric")
        connection.execute(f"CREATE DOMAIN {table}_float AS float8")
        numbers = [Decimal("12345678901234567.89"), None]
        query = f"SELECT ?::{table}[], '{{inf}}'::{table}_float[]"
        assert connection.execute(query, (numbers,)).fetchone() == (numbers, [math.inf])


@pytest.mark.parametrize("style", ["postgres", "postgres_verbose", "sql_standard", "iso_8601"])
def test_a_negative_interval_arrives_in_every_style(picodata: str, style: str) -> None:
    with quorate.connect(picodata) as connection:
        connection.execute(f"SET IntervalStyle = {style}")
        for seconds in (-7200, -86400, -90000.5, 90000):
            span = datetime.timedelta(seconds=seconds)
            query = "SELECT extract(epoch FROM ?::interval)::float8, extract(epoch FROM (?::interval[])[1])::float8"
            assert connection.execute(query, (span, [span])).fetchone() == (seconds, seconds)
