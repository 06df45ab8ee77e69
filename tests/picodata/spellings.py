"""Compares the driver with psycopg, on the Picodata that QUORATE_TEST_PICODATA names. It needs several replicasets.

    python3 tests/picodata/with_cluster.py 2 target/python-venv/bin/python tests/picodata/spellings.py [--seed 1] [--cases 6]

Each driver writes values of each type and spelling, and the other one finds, reads and replaces them. Both also compute with
numbers. What psycopg refuses is not judged. PYTHONPATH and QUORATE_LIBRARY choose another build of the driver.
`bindings/go/compat/spellings_test.go` does the same with picodata-go.
"""

from __future__ import annotations

import argparse
import os
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from email.utils import format_datetime
from pathlib import Path
from random import Random
from typing import Any
from uuid import UUID

import psycopg

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "bindings/python/src"))
os.environ.setdefault("QUORATE_LIBRARY", str(ROOT / "target/debug/libquorate.so"))

import quorate  # noqa: E402

Rows = list[tuple[Any, ...]]
Spelling = Callable[[Random], object]
WORDS = ["", "NULL", "null", " ", "a b", " a", '"', "\\", "{", "}", ",", "é", "'", "\n", "--", "1.0"]


def moment(chance: Random) -> datetime:
    zone = timezone(timedelta(minutes=chance.choice([0, 180, -480, 345])))
    return (datetime(1995, 1, 1, tzinfo=UTC) + timedelta(microseconds=chance.randrange(10**15))).astimezone(zone)


def with_nanoseconds(chance: Random, separator: str = "T") -> str:
    text = moment(chance).isoformat(separator, "microseconds")
    return f"{text[:26]}{chance.randrange(1, 1000):03}{text[26:]}"


def decimal(chance: Random) -> Decimal:
    return Decimal(chance.randint(-(10**9), 10**9) * 10 ** chance.randrange(3)).scaleb(-chance.randrange(5))


def uuid(chance: Random) -> UUID:
    return UUID(int=chance.getrandbits(128), version=4)


def list_of(element: Spelling) -> Spelling:
    return lambda chance: [element(chance), *(chance.choice([element(chance), None]) for _ in range(chance.randrange(4)))]


def words(chance: Random) -> list[str]:
    return chance.sample(WORDS, 6)


def array_text(elements: list[str]) -> str:
    return "{" + ",".join('"' + one.replace("\\", "\\\\").replace('"', '\\"') + '"' for one in elements) + "}"


SPELLINGS: dict[str, list[Spelling]] = {
    "int": [
        lambda chance: chance.randint(-(2**63), 2**63 - 1) >> chance.randrange(50),
        lambda chance: str(chance.getrandbits(40)),
    ],
    "double": [lambda chance: chance.randint(-(10**9), 10**9) + 0.25, lambda chance: f"{chance.getrandbits(30)}.5"],
    "decimal": [decimal, lambda chance: str(decimal(chance)), lambda chance: chance.getrandbits(40)],
    "text": [lambda chance: "".join(words(chance)), with_nanoseconds, lambda chance: array_text(words(chance))],
    "uuid": [uuid, lambda chance: str(uuid(chance)).upper(), lambda chance: uuid(chance).hex],
    "datetime": [
        moment,
        with_nanoseconds,
        lambda chance: with_nanoseconds(chance, " "),
        lambda chance: with_nanoseconds(chance)[:29] + "Z",
        lambda chance: moment(chance).isoformat(),
        lambda chance: moment(chance).isoformat(timespec="minutes"),
        lambda chance: moment(chance).strftime("%Y-%m-%d %H:%M:%S-07"),
        lambda chance: moment(chance).strftime("%Y%m%dT%H%M%S%z"),
        lambda chance: format_datetime(moment(chance)),
        lambda chance: moment(chance).date().isoformat(),
    ],
    "int[]": [list_of(lambda chance: chance.getrandbits(40)), lambda chance: f"{{ {chance.getrandbits(9)}, NULL,-1}}"],
    "double[]": [list_of(lambda chance: chance.random()), lambda chance: f"{{{chance.random()},2}}"],
    "decimal[]": [list_of(decimal), lambda chance: f"{{{decimal(chance)},null}}"],
    "bool[]": [list_of(lambda chance: chance.random() < 0.5), lambda _: "{t,false}"],
    "uuid[]": [list_of(uuid), lambda chance: f"{{{uuid(chance)}}}"],
    "datetime[]": [list_of(moment), list_of(with_nanoseconds), lambda chance: array_text([with_nanoseconds(chance, " ")])],
}
# `{}` is a parameter.
EXPRESSIONS = [
    "SELECT n / {} FROM spelled_number",
    "SELECT {} / n FROM spelled_number",
    "SELECT n * {} FROM spelled_number",
    "SELECT (n + {}) / 4 FROM spelled_number",
    "SELECT abs(n - {}) / 4 FROM spelled_number",
    "SELECT x / 4 FROM (SELECT n * {} AS x FROM spelled_number)",
    "SELECT count(*) FROM spelled_number WHERE n / {} > 19",
    "SELECT count(*) FROM spelled_number WHERE n < {} + 1899",
    "DO $$ BEGIN RETURN QUERY SELECT n / {} FROM spelled_number WHERE id = 1; END $$",
]


class Comparison:
    def __init__(self, url: str) -> None:
        self.pool = quorate.Pool(url, timeout="120s", placeholders="native")
        self.pool.wait_balanced()
        self.judge = psycopg.connect(
            url.replace("picodata://", "postgres://"), autocommit=True, cursor_factory=psycopg.RawCursor
        )
        self.judge.prepare_threshold = None
        self.counts: Counter[str] = Counter()

    def theirs(self, sql: str, *values: object) -> Rows:
        cursor = self.judge.execute(sql.encode(), values or None)
        return cursor.fetchall() if cursor.description else []

    def ours(self, sql: str, *values: object) -> Rows:
        with self.pool.query(sql, values) as rows:
            return [tuple(row) for row in rows]

    def ways(self) -> Iterator[tuple[str, Callable[[str, Rows], object]]]:
        """Yield the ways in which the driver runs a statement for some rows."""

        def batch(sql: str, rows: Rows, *before: str) -> None:
            self.pool.send_batch([*((one, ()) for one in before), *((sql, row) for row in rows)])

        def many(sql: str, rows: Rows) -> None:
            with self.pool.connection(autocommit=True) as connection:
                connection.executemany(sql, rows)

        yield "alone", lambda sql, rows: [self.pool.exec(sql, row) for row in rows]
        yield "in a batch", batch
        yield "behind a schema change", lambda sql, rows: batch(sql, rows, "DROP TABLE IF EXISTS spelled_nothing")
        yield "in bulk", many

    def check(self, what: str, wanted: object, find: Callable[[], object]) -> None:
        try:
            found = find()
        except quorate.Error as error:
            found = error
        self.counts["checks"] += 1
        if found != wanted:
            self.counts["differ"] += 1
            print(f"{what}\n  psycopg: {wanted!r:.300}\n  quorate: {found!r:.300}")

    def create(self, columns: str) -> None:
        self.pool.exec("DROP TABLE IF EXISTS spelled")
        self.pool.exec(f"CREATE TABLE spelled ({columns})")

    def compare(self, kind: str, values: list[object]) -> None:
        is_array = kind.endswith("[]")
        rows: Rows = list(enumerate(values))
        write = "INSERT INTO spelled VALUES ($1, $2) ON CONFLICT DO REPLACE"
        # As a text, a value shows its scale, its nanoseconds and its offset. A list of times has none of its own.
        shown = "v" if is_array and (kind, type(values[0])) != ("datetime[]", str) else "v[1]::text" if is_array else "v::text"
        content = f"SELECT n, {shown}, bucket_id FROM spelled ORDER BY n"
        find = "SELECT n FROM spelled WHERE v = $1"
        self.theirs("DELETE FROM spelled")
        try:
            for row in rows:
                self.theirs(write, *row)
        except psycopg.Error:
            self.counts["refused by psycopg"] += 1
            return
        stored = self.theirs(content)
        if not is_array:
            # In binary, as for picodata-go, the server rounds a time before the year 2000 up to microseconds.
            read = "SELECT v FROM spelled ORDER BY v"
            self.check(f"{kind}: reading {values}", self.judge.execute(read, binary=True).fetchall(), lambda: self.ours(read))
            for number, value in rows:
                self.check(f"{kind}: finding {value!r}", [(number,)], lambda value=value: self.ours(find, value))
        if (kind, type(values[0])) == ("decimal", int):
            # The judges differ: psycopg's row gets the bucket of an integer, and picodata-go's that of a decimal number.
            return
        for way, run in self.ways():
            # First over the rows of psycopg, and then without them.
            for _ in range(2):
                self.check(
                    f"{kind}: writing {values} {way}", stored, lambda run=run: (run(write, rows), self.theirs(content))[1]
                )
                self.theirs("DELETE FROM spelled")
            for row in rows:
                self.theirs(write, *row)

    def compare_words(self, elements: list[str]) -> None:
        """Judge the text of an array by the binary form of its list, since the server misreads psycopg's text too."""
        write, read = "INSERT INTO spelled VALUES (1, $1) ON CONFLICT DO REPLACE", "SELECT v FROM spelled"
        for value in (elements, array_text(elements)):
            for way, run in self.ways():

                def written(run: Callable[[str, Rows], object] = run, value: object = value) -> Rows:
                    run(write, [(value,)])
                    return self.judge.execute(read, binary=True).fetchall()

                self.check(f"text[]: writing {value!r} {way}", [(elements,)], written)
        self.check(f"text[]: reading {elements}", [(elements,)], lambda: self.ours(read))

    def compare_numbers(self) -> None:
        self.pool.exec("CREATE TABLE IF NOT EXISTS spelled_number (id INT PRIMARY KEY, n INT)")
        self.pool.exec("INSERT INTO spelled_number VALUES (1, 1999) ON CONFLICT DO REPLACE")
        for sql in EXPRESSIONS:
            for number in (100, Decimal("100.00"), Decimal(100), Decimal("1.2"), 100.0, 100.5):
                # Without the cast, the server would take psycopg's whole float for an integer.
                wanted = self.theirs(sql.format("$1::double" if isinstance(number, float) else "$1"), number)
                self.check(f"{sql} <- {number!r}", wanted, lambda sql=sql, number=number: self.ours(sql.format("$1"), number))
        self.pool.exec("DROP TABLE spelled_number")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--cases", type=int, default=6)
    arguments = parser.parse_args()
    chance, comparison = Random(arguments.seed), Comparison(os.environ["QUORATE_TEST_PICODATA"])
    for kind, spellings in SPELLINGS.items():
        comparison.create(f"n INT PRIMARY KEY, v {kind}" if kind.endswith("[]") else f"n INT, v {kind} PRIMARY KEY")
        for spelling in spellings:
            comparison.compare(kind, [spelling(chance) for _ in range(arguments.cases)])
    comparison.create("n INT PRIMARY KEY, v TEXT[]")
    for elements in [WORDS, *(words(chance) for _ in range(arguments.cases))]:
        comparison.compare_words(elements)
    comparison.pool.exec("DROP TABLE spelled")
    comparison.compare_numbers()
    counts = comparison.counts
    print(f"seed {arguments.seed}:", ", ".join(f"{counts[what]} {what}" for what in ("checks", "refused by psycopg", "differ")))
    return int(counts["differ"] > 0)


if __name__ == "__main__":
    sys.exit(main())
