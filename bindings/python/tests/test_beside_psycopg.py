"""Each Python type in each place of a statement, beside psycopg on a real PostgreSQL.

QUORATE_PSYCOPG_SEEDS is the number of seeds; each gives one value of every type. With `-s`, the counts are printed.
"""

from __future__ import annotations

import os
import uuid
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from random import Random
from typing import Any, NamedTuple

import psycopg
import pytest
import quorate
from psycopg.types.json import Jsonb

SEEDS = int(os.environ.get("QUORATE_PSYCOPG_SEEDS", "1"))
FIRST_SEED = int(os.environ.get("QUORATE_TEST_SEED", "0"))


def zone(random: Random) -> timezone:
    return timezone(timedelta(minutes=30 * random.randint(-20, 24)))


def moment(random: Random) -> datetime:
    fraction = random.choice((0, random.randrange(10**6)))
    return datetime(2020, 1, 1) + timedelta(seconds=random.randrange(3 * 10**7), microseconds=fraction)


VALUES: dict[str, Callable[[Random], Any]] = {
    "None": lambda random: None,
    "bool": lambda random: random.random() < 0.5,
    "small int": lambda random: random.choice((1, 9, 10, random.randint(-99, 999))),
    "int": lambda random: random.choice((-1, 1)) * random.randrange(2 ** random.choice((16, 31, 40, 63))),
    "large int": lambda random: 2**63 + random.randrange(10**25),
    "whole float": lambda random: float(random.choice((2, 9, 10, 100, 10**16))),
    "float": lambda random: random.choice((0.1, 2.5, 1e-7, float("inf"), random.uniform(-1000, 1000))),
    "whole Decimal": lambda random: Decimal(random.choice((2, 9, 10, 100))),
    "Decimal": lambda random: Decimal(random.choice((25, random.randrange(10**20)))).scaleb(-random.choice((1, 2, 18))),
    "str": lambda random: random.choice(("9", "10", "2.5", "é \\ '", "2020-03-01 12:00", "true", "")),
    "bytes": lambda random: random.choice((b"abc", b"\0\xff", b"")),
    "date": lambda random: moment(random).date(),
    "naive datetime": moment,
    "aware datetime": lambda random: moment(random).replace(tzinfo=zone(random)),
    "time": lambda random: moment(random).time(),
    "aware time": lambda random: time(random.randrange(24), 30, tzinfo=zone(random)),
    "timedelta": lambda random: timedelta(days=random.choice((0, 1, 9, 10)), seconds=random.randrange(86400)),
    "UUID": lambda random: uuid.UUID(int=random.getrandbits(128)),
    "list of int": lambda random: [random.choice((9, 10, 70000)), None],
    "list of str": lambda random: ["a", random.choice(("b c", "", "NULL", '"'))],
    "list of Decimal": lambda random: [[Decimal(random.randrange(999)) / 10]],
    "list of datetime": lambda random: [moment(random)],
    "list of date": lambda random: [date(2020, 1, random.randint(1, 28))],
    "JSON": lambda random: quorate.Json({"n": random.randrange(99), "a": ["é", None]}),
}
COLUMNS = {
    "boolean": "true",
    "smallint": "7",
    "integer": "1999",
    "bigint": "10",
    "real": "0.1",
    "float8": "2.5",
    "numeric": "19.99",
    "text": "10",
    "bytea": "abc",
    "date": "2020-06-01",
    "timestamp": "2020-06-01 12:00",
    "timestamptz": "2020-06-01 12:00+02",
    "time": "12:00",
    "timetz": "12:00+02",
    "interval": "9 days",
    "uuid": "80000000-0000-4000-8000-000000000000",
    "jsonb": "[1, 2]",
    "integer[]": "{9,10}",
    "text[]": "{a}",
    "timestamptz[]": "{2020-06-01}",
}
NAMES = {kind: f"c{number}" for number, kind in enumerate(COLUMNS)}


class Place(NamedTuple):
    group: str
    sql: str
    column: str = ""


def places() -> Iterator[Place]:
    for sql in ("%s", "%s IS NULL", "coalesce(%s, %s)", "max(x) FROM (VALUES (%s), (%s)) AS given (x)", "%s::text"):
        yield Place("alone", f"SELECT {sql}")
    for sql in ("%s + %s", "%s - %s", "%s / 3", "-%s", "round(%s)", "abs(%s)", "%s + interval '1d'", "extract(hour FROM %s)"):
        yield Place("in arithmetic", f"SELECT {sql}")
    for sql in ("%s <= %s", "%s = %s", "%s BETWEEN %s AND %s", "%s IN (%s, %s)", "greatest(%s, %s)", "10 = ANY(%s)"):
        yield Place("in a comparison", f"SELECT {sql}")
    for kind, name in NAMES.items():
        for operator in "/-" if kind in ("integer", "bigint", "real", "float8", "numeric", "interval") else "-":
            yield Place("in arithmetic", f"SELECT {name} {operator} %s FROM known", kind)
        yield Place("in a comparison", f"SELECT {name} < %s, {name} = %s FROM known", kind)
        yield Place("into a column", f"INSERT INTO written ({name}) VALUES (%s) RETURNING {name}", kind)
        yield Place("by COPY", f"COPY written ({name}) FROM STDIN", kind)


def result(connection: Any, place: Place, values: list[Any]) -> tuple[Any, ...] | None:
    """Return the row of a statement, or None if it is refused."""
    try:
        if place.group != "by COPY":
            return tuple(connection.execute(place.sql, values[: place.sql.count("%s")]).fetchone())
        with connection.cursor().copy(place.sql) as copy:
            copy.write_row(values[:1])
        return tuple(connection.execute(f"SELECT {NAMES[place.column]} FROM written WHERE id = lastval()").fetchone())
    except (quorate.Error, psycopg.Error):
        return None


def is_same(first: Any, second: Any) -> bool:
    """Compare our result with psycopg's."""
    if type(first) is not type(second):
        return False
    if isinstance(first, (tuple, list)):
        return len(first) == len(second) and all(map(is_same, first, second))
    return bool(first == second or (first != first and second != second))


def prepared(connection: Any) -> Any:
    connection.execute("SET TimeZone = 'America/New_York'")
    columns = ", ".join(f"{name} {kind}" for kind, name in NAMES.items())
    connection.execute(f"CREATE TEMP TABLE written (id serial PRIMARY KEY, {columns})")
    connection.execute(f"CREATE TEMP TABLE known ({columns})")
    connection.execute("INSERT INTO known VALUES ('" + "', '".join(COLUMNS.values()) + "')")
    return closing(connection)


def differences(url: str) -> list[tuple[str, Place, str]]:
    """Print the counts, and return each silent difference or refusal: its type of value, its place, and both results."""
    counts, found = Counter[tuple[str, str]](), []
    with (
        prepared(psycopg.connect(url.partition("?")[0], autocommit=True)) as theirs,
        prepared(quorate.connect(url, autocommit=True, placeholders="pyformat")) as ours,
    ):
        for seed in range(FIRST_SEED, FIRST_SEED + SEEDS):
            random = Random(seed)
            for place in places():
                for name, make in VALUES.items():
                    values = [make(random) for _ in range(3)]
                    wanted = result(theirs, place, [Jsonb(one.value) if name == "JSON" else one for one in values])
                    came = result(ours, place, values)
                    if is_same(came, wanted):
                        verdict = "equal" if came else "refused by both"
                    elif came is None or wanted is None:
                        verdict = "accepted by us alone" if came else "refused by us alone"
                        # psycopg would compare the text of that list: docs/python-porting.md.
                        if not came and not (name == "list of str" and " IN (%s" in place.sql):
                            found.append((name, place, f"{values}: refused, in psycopg {wanted}"))
                    else:
                        verdict = "silently different"
                        found.append((name, place, f"{values}: {came}, in psycopg {wanted}"))
                    counts[place.group, verdict] += 1
                    counts["all", verdict] += 1
    verdicts = ("equal", "refused by both", "accepted by us alone", "refused by us alone", "silently different")
    print("\n| |", " | ".join(verdicts), "|")
    for group in [*dict.fromkeys(place.group for place in places()), "all"]:
        print(f"| {group} |", " | ".join(f"{counts[group, verdict]:,}" for verdict in verdicts), "|")
    return found


def check_none(found: list[tuple[str, Place, str]]) -> None:
    if found:
        pytest.fail("\n".join(f"{name} | {place.sql} | {place.column} | {results}" for name, place, results in found), False)


def test_each_result_is_that_of_psycopg(picodata: str) -> None:
    check_none(differences(picodata))


@pytest.mark.parametrize("form", ["postgres://nobody@nowhere:1/none", "user=nobody", None])
def test_keywords_say_where_to_connect(picodata: str, form: str | None) -> None:
    address, _, port = picodata.partition("@")[2].partition("/")[0].partition(":")
    keywords: dict[str, Any] = {"port": int(port), "user": "postgres", "dbname": "postgres", "password": None}
    for place in ({"host": address}, {"host": "it's.invalid", "hostaddr": address}):
        with quorate.connect(form, topology=False, **place, **keywords) as connection:
            assert connection.node == f"{address}:{port}"
