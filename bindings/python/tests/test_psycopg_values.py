"""Generated values of each type of PostgreSQL, and arrays of them, as parameters and as results beside psycopg.

QUORATE_PSYCOPG_SEEDS is the number of seeds, and QUORATE_TEST_SEED the first one.
"""

from __future__ import annotations

import enum
import ipaddress
import itertools
import struct
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime, time, timedelta
from decimal import Decimal
from random import Random
from typing import Any
from zoneinfo import ZoneInfo

import psycopg
import pytest
import quorate
import sqlalchemy as sa
from psycopg.types.json import Jsonb
from psycopg.types.multirange import Multirange
from psycopg.types.range import Range
from sqlalchemy.dialects import postgresql

from test_beside_psycopg import FIRST_SEED, SEEDS, zone

ZONES = ["UTC", "America/New_York", "Europe/Berlin", "Asia/Kathmandu", "Australia/Lord_Howe"]
# In UTC: when the clocks went back in those zones, and forward in Berlin.
CHANGES = [datetime(2024, 11, 3, 6), datetime(2024, 10, 27, 1), datetime(2024, 4, 6, 15), datetime(2024, 3, 31, 1)]
Color = enum.Enum("Color", {"RED": 1, "dark blue": 2})


def moment(random: Random) -> datetime:
    start = random.choice((*CHANGES, datetime(random.randint(2, 9998), 1, 1), datetime(random.randint(1850, 2100), 7, 1)))
    fraction = random.choice((0, 500_000, random.randrange(10**6)))
    return start + timedelta(seconds=random.randint(-4000, 4000), microseconds=fraction)


def instant(random: Random) -> datetime:
    return moment(random).replace(tzinfo=UTC).astimezone(random.choice((zone(random), ZoneInfo(random.choice(ZONES)))))


def integer(bits: int) -> Callable[[Random], int]:
    limit = 2 ** (bits - 1)
    return lambda random: random.choice((-limit, limit - 1, random.getrandbits(random.randint(1, bits - 1))))


def floating(form: str) -> Callable[[Random], float]:
    def make(random: Random) -> float:
        (any_bits,) = struct.unpack(form, random.randbytes(struct.calcsize(form)))
        return random.choice((any_bits, random.randint(-9999, 9999) / 100, 0.1, -0.0, float("nan"), float("-inf")))

    return make


def number(random: Random) -> Decimal:
    return Decimal(random.randint(-(10**25), 10**25) // 10 ** random.randrange(25)).scaleb(-random.randrange(12))


def text(random: Random) -> str:
    return "".join(random.choices(("a", "é", "😀", " ", "\n", "\1", *"\"'\\,{}()[]", "NULL"), k=random.randrange(4)))


def between(bound: Callable[[Random], Any]) -> Callable[[Random], quorate.Range[Any]]:
    def make(random: Random) -> quorate.Range[Any]:
        lower, upper = (None if random.random() < 0.2 else one for one in sorted((bound(random), bound(random))))
        return quorate.Range(lower, upper, random.choice(("[)", "(]", "()", "[]")), empty=random.random() < 0.1)

    return make


def address(random: Random) -> Any:
    return ipaddress.ip_address(random.randbytes(random.choice((4, 16))))


# The type of a column, and what is stored there.
TYPES: list[tuple[str, Callable[[Random], Any]]] = [
    ("boolean", lambda random: random.random() < 0.5),
    ("smallint", integer(16)),
    ("integer", integer(32)),
    ("bigint", integer(64)),
    ("real", floating("f")),
    ("float8", floating("d")),
    ("numeric", lambda random: random.choice((number(random), Decimal("NaN")))),
    ("numeric", integer(90)),
    ("numeric", lambda random: random.uniform(-1, 1)),
    ("text", text),
    ("text", lambda random: random.choice(list(Color))),
    ("text", lambda random: (text(random), None, random.randrange(9))),
    ("bytea", lambda random: random.randbytes(random.randrange(5))),
    ("uuid", lambda random: uuid.UUID(int=random.getrandbits(128))),
    ("date", lambda random: moment(random).date()),
    *itertools.product(("timestamp", "timestamptz", "date"), (moment, instant)),
    ("time", lambda random: moment(random).time()),
    ("timetz", lambda random: moment(random).time().replace(tzinfo=zone(random))),
    ("interval", lambda random: moment(random) - moment(random)),
    ("jsonb", lambda random: quorate.Json({text(random): [random.randrange(99), 0.5, None]})),
    ("inet", address),
    ("inet", lambda random: ipaddress.ip_interface((address(random), 20))),
    ("cidr", lambda random: ipaddress.ip_network((address(random), 20), strict=False)),
    ("int8range", between(integer(40))),
    ("numrange", between(number)),
    ("daterange", between(lambda random: moment(random).date())),
    ("tsrange", between(moment)),
    ("tstzrange", between(lambda random: moment(random).replace(tzinfo=UTC))),
    ("nummultirange", lambda random: quorate.Multirange(between(number)(random) for _ in range(random.randint(1, 3)))),
]
EXPRESSIONS = [
    "pg_sleep(0)",
    "ROW(1, NULL, '', 'a \"b\" \\', ROW(2, 'c,d'), ARRAY[1, 2]), ROW(), ARRAY[ROW(1, 'a b'), NULL]",
    "interval '1 year 2 mons -3 days +04:05:06.7', interval '-1 mon -00:00:00.25', interval '100000 hours', interval '0'",
    "ARRAY[interval '1 year', interval '-1 day 1 second'], '[0:1]={1,2}'::int[], '{}'::date[], ARRAY['a'::name], ARRAY[1::oid]",
    "'0001-01-01 00:00'::timestamptz + interval '1 day', '9999-12-30 23:00'::timestamptz",
    "date_trunc('month', '2024-03-15'::timestamptz), '{[1,3),[5,7)}'::int4multirange, '{}'::datemultirange",
]


def theirs_of(value: Any) -> Any:
    if isinstance(value, quorate.Range):
        return Range(value.lower, value.upper, value.bounds, value.isempty)
    if isinstance(value, list):
        return (Multirange if isinstance(value, quorate.Multirange) else list)(list(map(theirs_of, value)))
    return Jsonb(value.value) if isinstance(value, quorate.Json) else value


def shown(value: Any) -> Any:
    """Return all that a program can see of a value: its type, its digits, and its time zone."""
    if isinstance(value, (Range, quorate.Range, postgresql.Range)):
        return "Range", value.isempty or value.bounds, shown(value.lower), shown(value.upper)
    if isinstance(value, (list, tuple, Multirange, sa.Row)):
        return type(value).__name__, list(map(shown, value))
    if isinstance(value, uuid.UUID):
        return repr(value), value.is_safe
    return (repr(value), value.utcoffset()) if isinstance(value, (datetime, time)) else repr(value)


@pytest.fixture
def both(picodata: str) -> Iterator[tuple[Any, Any]]:
    with (
        closing(quorate.connect(picodata, autocommit=True, placeholders="pyformat")) as ours,
        closing(psycopg.connect(picodata.partition("?")[0], autocommit=True)) as theirs,
    ):
        yield ours, theirs


def check(both: tuple[Any, Any], sql: str, *values: Any) -> None:
    ours, theirs = both[0].execute(sql, values), both[1].execute(sql, theirs_of(list(values)))
    assert ours.rowcount == theirs.rowcount, sql
    if theirs.description:
        assert shown(ours.fetchall()) == shown(theirs.fetchall()), (sql, values)


@pytest.mark.parametrize("name", ZONES)
def test_values_and_arrays_are_those_of_psycopg(both: tuple[Any, Any], name: str) -> None:
    check(both, f"SET TIME ZONE '{name}'")
    columns = (f"one{index} {kind}, many{index} {kind}[]" for index, (kind, _) in enumerate(TYPES))
    check(both, f"CREATE TEMP TABLE t ({', '.join(columns)})")
    for seed, (index, (kind, make)) in itertools.product(range(FIRST_SEED, FIRST_SEED + SEEDS), enumerate(TYPES)):
        random = Random(f"{seed} {name} {index}")
        # The second text is run without a description, and its columns come as text. The third is prepared.
        for limit in (1, 2, 2):
            one, many = make(random), [make(random), None, make(random), make(random)]
            many = random.choice((many, many, [many[:2], many[2:]], many[2:], []))
            if isinstance(one, (ipaddress.IPv4Address, ipaddress.IPv6Address)):
                # psycopg refuses a list with both versions.
                many = [one, None]
            if isinstance(one, (quorate.Range, quorate.Multirange)):
                # psycopg takes the type of all from one of them, which may have no bounds.
                (many,) = both[1].execute(f"SELECT ARRAY[%s::{kind}, NULL]::text", [theirs_of(one)]).fetchone()
            returning = f"RETURNING one{index}, many{index}, one{index}::text, many{index}::text, {limit}"
            check(both, f"INSERT INTO t (one{index}, many{index}) VALUES (%s, %s) {returning}", one, many)
            check(both, f"SELECT one{index}, many{index} FROM t WHERE one{index} IS NOT NULL AND {limit} > 0")
            check(both, f"SELECT %s, {limit}", one)
    for expression, limit in itertools.product(EXPRESSIONS, (1, 2)):
        check(both, f"SELECT {expression} LIMIT {limit}")


def test_a_real_has_the_digits_of_the_server(both: tuple[Any, Any]) -> None:
    random = Random(FIRST_SEED)
    bits = [(exponent << 23) + step for exponent in range(256) for step in (-1, 0, 1)][1:]
    bits += [random.getrandbits(32) for _ in range(3000 * SEEDS)]
    # Here a number with few digits is often halfway between two reals, or a real halfway between two such numbers.
    bits += [random.randrange(145 << 23, 160 << 23) for _ in range(3000 * SEEDS)]
    reals = list(struct.unpack(f"{len(bits)}f", struct.pack(f"{len(bits)}I", *bits)))
    check(both, "SELECT one::real, ARRAY[one::real] FROM unnest(%s) AS one", reals)


def test_the_zone_follows_the_session(both: tuple[Any, Any]) -> None:
    query = "SELECT at, ARRAY[at], tstzrange(at, NULL) FROM to_timestamp(1709247600) AS at"
    berlin, tokyo = "TIME ZONE 'Europe/Berlin'", "TIME ZONE 'Asia/Tokyo'"
    steps = f"SET {berlin}; BEGIN; SET LOCAL {tokyo}; COMMIT; BEGIN; SET {tokyo}; SAVEPOINT s; SET {berlin}; ROLLBACK TO s"
    for step in [*steps.split("; "), "ROLLBACK", "SELECT set_config('TimeZone', 'America/Lima', false)", "SET TIME ZONE 'UTC'"]:
        check(both, step)
        check(both, query)


def test_rows_keep_the_zone_of_their_statement(picodata: str) -> None:
    query, wanted = "SELECT to_timestamp(n) FROM generate_series(1, 20000) AS n", {ZoneInfo("Asia/Tokyo")}
    with quorate.Pool(picodata, startup_parameters="TimeZone=Asia/Tokyo") as pool:
        assert {at.tzinfo for (at,) in pool.query(query)} == wanted
        assert {at.tzinfo for rows in pool.send_batch([(query, ())] * 2) for (at,) in rows} == wanted
        with pool.connection() as db:
            cursor, stream = db.execute(query), db.cursor().stream(query)
            first = next(stream)
            db.execute("SET TIME ZONE 'Europe/Berlin'")
            assert {at.tzinfo for (at,) in (first, *stream, *cursor)} == wanted
        assert pool.query_row("SELECT now()")[0].tzinfo in wanted


@pytest.mark.parametrize("name", ["2", "-7.5", "INTERVAL '5h 45m'", "'UTC+3'", "'+02:00'", "'Etc/GMT-4'", "'EST5EDT'"])
def test_a_zone_that_is_an_offset(both: tuple[Any, Any], name: str) -> None:
    both[0].execute(f"SET TIME ZONE {name}")
    at, clock = both[0].execute("SELECT now(), now()::timestamp").fetchone()
    assert at.replace(tzinfo=None) == clock


@pytest.mark.parametrize("name", ["America/New_York", "Asia/Tokyo"])
def test_the_first_and_the_last_time_of_python_come_back(both: tuple[Any, Any], name: str) -> None:
    both[0].execute(f"SET TIME ZONE '{name}'")
    for edge in (datetime.min, datetime.max):
        naive, aware = both[0].execute("SELECT %s::timestamptz, %s", [edge, edge.replace(tzinfo=UTC)]).fetchone()
        assert (naive.replace(tzinfo=None), naive.tzinfo) == (edge, ZoneInfo(name))
        assert aware - edge.replace(tzinfo=UTC) == timedelta()


@pytest.mark.parametrize("array", ["10000-1-1 date", "0044-3-15BC timestamp", "20000-1-1 timestamptz", "24:00 time"])
def test_an_element_that_python_cannot_hold_is_an_error_of_its_row(both: tuple[Any, Any], array: str) -> None:
    both[0].execute("SET TIME ZONE 'Asia/Tokyo'")
    value, kind = array.split()
    cursor = both[0].execute(f"SELECT CASE n WHEN 1 THEN ARRAY[{kind} '{value}'] END AS days FROM generate_series(1, 2) AS n")
    with pytest.raises(quorate.DataError, match=r'row 1: column 0 \("days"\)'):
        cursor.fetchone()
    assert cursor.fetchone() == (None,)


def test_rowcount(both: tuple[Any, Any]) -> None:
    for index, count in enumerate((0, 1, 200, 50_000)):
        query = f"SELECT n FROM generate_series(1, {count}) AS n"
        for sql in (query, f"CREATE TEMP TABLE t{index} AS {query}", f"CREATE TEMP TABLE u{index} (n int)", "SHOW port"):
            check(both, sql)
        with both[0].execute(query) as cursor:
            cursor.fetchone()
        assert cursor.rowcount == count
    cursor = both[0].cursor()
    assert next(cursor.stream(query)) == (1,) and cursor.rowcount == -1


def test_sqlalchemy_returns_what_it_does_on_psycopg(picodata: str) -> None:
    at = datetime(2024, 3, 1)
    values: list[tuple[Any, Any]] = [
        (sa.DateTime(timezone=True), at),
        (sa.REAL(), 0.1),
        (postgresql.ARRAY(sa.DateTime(timezone=True)), [at, None]),
        (postgresql.ARRAY(sa.Uuid(as_uuid=False)), [str(uuid.UUID(int=5))]),
        (postgresql.ARRAY(sa.Interval), [timedelta(1)]),
        (postgresql.TSTZRANGE(), postgresql.Range(at.replace(tzinfo=UTC), None)),
        (postgresql.INET(), ipaddress.ip_address("10.0.0.1")),
    ]
    found, url = [], picodata.partition("?")[0]
    for driver in ("quorate", "psycopg"):
        columns = (sa.Column(f"c{index}", kind) for index, (kind, _) in enumerate(values))
        table = sa.Table("t", sa.MetaData(), *columns, prefixes=["TEMP"])
        engine = sa.create_engine(url.replace("postgres:", f"postgresql+{driver}:"), poolclass=sa.NullPool)
        with engine.connect() as connection:
            connection.exec_driver_sql("SET TIME ZONE 'Europe/Berlin'")
            table.create(connection)
            connection.execute(table.insert().values([value for _, value in values]))
            queries = table.select(), sa.text("SELECT * FROM t"), table.select().execution_options(stream_results=True)
            counts = [connection.execute(table.select().where(test)).rowcount for test in (sa.true(), sa.false())]
            found.append([counts, *(shown(connection.execute(query).all()) for query in queries)])
    assert found[0] == found[1]


def test_only_the_types_of_values_can_be_asked_for(picodata: str) -> None:
    for url, options in ((picodata, {"parameter_types": "value"}), (f"{picodata}&parameter_types=value", {})):
        with quorate.connect(url, **options) as db:
            assert db.execute("SELECT ?", [b"a"]).fetchone() == (b"a",)
    for url, options in ((picodata, {"parameter_types": "auto"}), (f"{picodata}&parameter_types=auto", {})):
        with pytest.raises(quorate.ProgrammingError, match="remove parameter_types"):
            quorate.connect(url, **options)


def test_a_collection_is_not_taken_for_one_string_or_a_document(both: tuple[Any, Any]) -> None:
    for limit, value in enumerate((["a"], ("a", "b"), [])):
        with pytest.raises(quorate.ProgrammingError, match="ANY"):
            both[0].execute(f"SELECT 'a'::text IN (%s) LIMIT {limit}", [value])
        with pytest.raises(quorate.ProgrammingError, match=r"quorate\.Json"):
            both[0].execute(f"SELECT %s::jsonb LIMIT {limit}", [value])


def prepared(db: Any, word: str) -> int:
    return db.execute("SELECT count(*) FROM pg_prepared_statements WHERE starts_with(statement, %s)", [word]).fetchone()[0]


def test_rows_share_a_statement_whichever_values_are_null_or_small(both: tuple[Any, Any]) -> None:
    both[0].execute("CREATE TEMP TABLE t (a bigint, b float8, c timestamptz, d numeric)")
    rows = list(itertools.product((None, 1, 2**20, 2**40), (None, 0.1), (None, datetime.now(UTC)), (None, Decimal(1))))
    assert both[0].cursor().executemany("INSERT INTO t VALUES (%s, %s, %s, %s)", rows).rowcount == len(rows)
    assert both[0].execute("SELECT * FROM t").fetchall() == rows
    assert prepared(both[0], "INSERT") == 1


def test_a_text_is_prepared_only_if_it_is_the_first_of_its_kind_or_comes_again(both: tuple[Any, Any]) -> None:
    db = both[0]
    for value in (*range(10), 5):
        assert db.execute(f"SELECT 10 / {value + 1}, %s", [value]).fetchall() == [(10 // (value + 1), value)]
    assert prepared(db, "SELECT 10") == 2
    with pytest.raises(quorate.DataError) as raised:
        db.execute("SELECT 10 / 0, %s", [1])
    assert raised.value.outcome == quorate.Outcome.REJECTED
    for count in (0, 2):
        with pytest.raises(quorate.ProgrammingError, match="parameter"):
            db.execute(f"SELECT 10 / 2{count}, %s", [1] * count)


def test_tables_are_created_with_exactly_once(picodata: str, table: str) -> None:
    with quorate.connect(picodata, autocommit=True, exactly_once=True) as db:
        assert db.execute(f"CREATE TABLE {table} (n int)").rowcount == -1
        assert db.execute(f"CREATE TABLE {table}_copy AS SELECT 1").rowcount == 1
