"""Generated times and decimal numbers on dqlite. What is read is what was written, and comparisons and ORDER BY agree with
Python's.

Each runner passes the values in the types of its own language. `run.py` runs this after the matrix.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Sequence
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from random import Random
from typing import Any

from matrix import call, must
from protocol import Failure, Runner

Test = Callable[[Any, Any], bool]
TESTS: dict[str, Test] = {
    "v < ?": operator.lt,
    "v <= ?": operator.le,
    "v = ?": operator.eq,
    "v <> ?": operator.ne,
    "v >= ?": operator.ge,
    "? < v": operator.gt,
    "v IS ?": operator.eq,
    "v IN (?, ?)": operator.eq,
    f"v NOT IN (?{', ?' * 9})": operator.ne,
    "v BETWEEN ? AND ?": operator.eq,
    "(v, 1) = (?, 1)": operator.eq,
}
# When the clocks went back in Berlin, New York and on Lord Howe Island, with their offsets before and after; and a new year.
CHANGES = [
    ("2024-10-27T01:00", 2, 1),
    ("2024-11-03T06:00", -4, -5),
    ("2024-04-06T15:00", 11, 10.5),
    ("2025-01-01T00:00", 14, -12),
]


def times(random: Random) -> list[datetime]:
    found = []
    for text, before, after in CHANGES:
        change = datetime.fromisoformat(f"{text}+00:00")
        for minutes in (-20, 0, 10):
            for micros in (0, random.choice([500_000, 50_000, 550_000, 1, 999_999])):
                time = change + timedelta(minutes=minutes, microseconds=micros)
                offsets = [before if time < change else after, *[random.choice([0, 5.75, -3.5])] * (random.random() < 0.3)]
                found += [time.astimezone(timezone(timedelta(hours=hours))) for hours in offsets]
    random.shuffle(found)
    return found


def decimals(random: Random, most: int) -> list[Decimal]:
    """Return numbers of up to `most` digits, each in two scales."""
    found = ["0", "0.00", "-0.0", "100", "100.0"]
    for digits in (1, 2, 3, 14, 15, most, most):
        whole = random.randrange(10 ** (digits - 1), 10**digits - 1)
        sign, point = random.choice(["", "-"]), random.randint(1, 8)
        for text in (str(one).zfill(point + 1) for one in (whole, whole + 1)):
            found += [f"{sign}{text[:-point]}.{text[-point:]}{zeros}" for zeros in ("", "0" * random.randint(1, 9))]
    return [Decimal(one) for one in found]


def check(runner: Runner, table: str, declared: str, values: Sequence[Any], written: Callable[[Any], str]) -> None:
    def expect(sql: str, given: str, wanted: Sequence[int]) -> None:
        came = call(runner, "query", f"SELECT id FROM {table} {sql}", given).text
        if came != ("; ".join(map(str, wanted)) or "no rows"):
            raise Failure(f"{declared} {sql} <- {given}: got {came}, not {wanted}")

    must(runner, "exec", f"CREATE TABLE {table} (id INTEGER PRIMARY KEY, v {declared}); CREATE INDEX {table}i ON {table} (v)")
    must(runner, "begin")
    for number, value in enumerate(values):
        must(runner, "exec", f"INSERT INTO {table} VALUES ({number}, ?)", written(value))
    must(runner, "commit")
    for value, text in zip(values, call(runner, "query", f"SELECT v FROM {table} ORDER BY id").text.split("; "), strict=True):
        if read(text) != value:
            raise Failure(f"{declared}: {written(value)} is read as {text}")
    # SQLite sorts the numbers of a TEXT column as strings.
    if declared != "TEXT":
        expect("ORDER BY v, id", "", sorted(range(len(values)), key=values.__getitem__))
    for turn, (condition, test) in enumerate(TESTS.items()):
        for value in values[turn % 3 :: 3]:
            wanted = [number for number, one in enumerate(values) if test(one, value)]
            expect(f"WHERE {condition} ORDER BY id", ", ".join([written(value)] * condition.count("?")), wanted)


def read(text: str) -> datetime | Decimal:
    if not text.startswith("timestamp"):
        return Decimal(text.strip("'"))
    time, _, nanoseconds, _ = text.split("'")[1].split()
    return datetime.fromisoformat(time) + timedelta(microseconds=int(nanoseconds) / 1000)


def run(url: str, runners: dict[str, Runner]) -> set[str]:
    """Print the faults, and return the languages that have any."""
    failed = set()
    for seed, (language, runner) in enumerate(runners.items()):
        random = Random(seed)
        subjects: list[tuple[str, str, Sequence[Any], Callable[[Any], str]]] = [
            (option, "DATETIME", times(random), lambda one: f"timestamp'{one.isoformat()}'") for option in ("on", "off")
        ]
        # Go passes a decimal number as a string, which only a numeric column compares as a number.
        kind, columns = ("", {"NUMERIC": 15}) if language == "go" else ("decimal", {"NUMERIC": 15, "TEXT": 28})
        written = f"{kind}'{{:f}}'".format
        subjects += [("on", declared, decimals(random, most), written) for declared, most in columns.items()]
        for number, (rewrite, *subject) in enumerate(subjects):
            must(runner, "open", f"{url}?rewrite={rewrite}")
            try:
                check(runner, f"generated_{language}{number}", *subject)  # type: ignore[arg-type]
            except Failure as failure:
                failed.add(language)
                print(f"FAILED generated values [dqlite, {language}, rewrite={rewrite}]\n  {failure}")
            must(runner, "close")
    return failed
