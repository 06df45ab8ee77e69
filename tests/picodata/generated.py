"""Runs generated statements in ways that must have the same effect, on the Picodata that QUORATE_TEST_PICODATA names.

    python3 tests/picodata/with_cluster.py 2x2 python3 tests/picodata/generated.py [--seed 1] [--cases 100]

Many rows are gathered, and sent one by one. A statement has parameters, has them as literals, has a receipt, and is for
a global table. Keys that are equal are given in several forms.
"""

from __future__ import annotations

import argparse
import logging
import os
import sys
from collections import Counter
from collections.abc import Callable
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from random import Random
from uuid import UUID

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bindings/python/src"))
os.environ["QUORATE_LIBRARY"] = str(ROOT / "target/debug/libquorate.so")

import quorate  # noqa: E402

START = datetime(2026, 1, 1, tzinfo=UTC)


def integer(chance: Random) -> int:
    is_extreme = chance.random() < 0.3
    return chance.choice([2**63 - 1, 2**62, -(2**63)]) if is_extreme else chance.randint(-(9**9), 9**9) >> chance.randrange(30)


# For each type: its values, and expressions of one.
TYPES: dict[str, tuple[Callable[[Random], object], list[str]]] = {
    "int": (integer, ["? + 1", "?::int * 2", "abs(?::int)"]),
    "double": (lambda chance: chance.randint(-40, 40) / chance.choice([1, 1, 4, 10]), ["?::double * 2", "?::double + 0.5"]),
    "decimal": (lambda chance: Decimal(chance.randint(-999, 999)).scaleb(-chance.randrange(4)), ["?::decimal + 1"]),
    "text": (lambda chance: "".join(chance.choices("aB é'?$1,)(", k=chance.randrange(6))), ["lower(?)", "? || '?'"]),
    "bool": (lambda chance: chance.random() < 0.5, ["NOT ?"]),
    "datetime": (lambda chance: START + timedelta(microseconds=chance.randrange(10**12)), []),
    "uuid": (lambda chance: UUID(int=chance.getrandbits(128), version=4), []),
}
COLUMNS = ", ".join(f"a_{kind} {kind}" for kind in TYPES)
WAYS: dict[str, dict[str, object]] = {
    "usual": {},
    "single": {"sharding": "off"},
    "literal": {},
    "receipt": {"exactly_once": True},
    "global": {},
}
Typed = tuple[str, object]


def expression(chance: Random, kind: str) -> str:
    return chance.choice(["?", f"?::{kind}", *TYPES[kind][1]]) if chance.random() < 0.4 else "?"


def value(chance: Random, kind: str) -> Typed:
    return kind, None if chance.random() < 0.1 else TYPES[kind][0](chance)


def with_literals(sql: str, values: list[Typed]) -> str:
    shown = (item.isoformat() if isinstance(item, datetime) else str(item).replace("'", "''") for _, item in values)
    literals = [f"CAST({'NULL' if item is None else repr_of(text)} AS {kind})" for (kind, item), text in zip(values, shown)]
    return sql.replace("'?'", "\0").replace("?", "{}").format(*literals).replace("\0", "'?'")


def repr_of(text: str) -> str:
    return f"'{text}'"


def insert(chance: Random) -> tuple[str, list[str]]:
    kinds = chance.sample(list(TYPES), chance.randint(1, len(TYPES)))
    names, values = ", ".join(f"a_{kind}" for kind in kinds), ", ".join(expression(chance, kind) for kind in kinds)
    conflict = chance.choice(["", "", " ON CONFLICT DO NOTHING", " ON CONFLICT DO REPLACE"])
    return f"INSERT INTO generated (id, {names}) VALUES (?, {values}){conflict}", kinds


def statement(chance: Random) -> tuple[str, list[Typed]]:
    key: Typed = "int", chance.randrange(12)
    kind = chance.choice(list(TYPES))
    one, operand = value(chance, kind), expression(chance, kind)
    sql, kinds = insert(chance)
    return chance.choice(
        [
            *2 * [(sql, [key, *(value(chance, kind) for kind in kinds)])],
            (f"UPDATE generated SET a_{kind} = {operand} WHERE id = ?", [one, key]),
            ("UPDATE generated SET a_double = a_double + ? WHERE id = ?", [value(chance, "double"), key]),
            ("UPDATE generated SET a_int = coalesce(a_int, 1) + ? WHERE id = ?", [value(chance, "int"), key]),
            (f"DELETE FROM generated WHERE id = ? AND a_{kind} <> ({operand})", [key, one]),
            (f"SELECT id, a_{kind} FROM generated WHERE a_{kind} > ({operand})", [one]),
        ]
    )


class Comparison(logging.Handler):
    def __init__(self, url: str) -> None:
        super().__init__()
        self.pools = {way: quorate.Pool(url, timeout="120s", **options) for way, options in WAYS.items()}
        self.counts: Counter[str] = Counter()
        logging.getLogger("quorate").addHandler(self)
        for way, pool in self.pools.items():
            pool.exec(f"DROP TABLE IF EXISTS generated_{way}")
            pool.exec(
                f"CREATE TABLE generated_{way} (id INT PRIMARY KEY, {COLUMNS})" + " DISTRIBUTED GLOBALLY" * (way == "global")
            )
        self.pools["usual"].wait_balanced()

    def emit(self, record: logging.LogRecord) -> None:
        print("logged:", record.getMessage())
        self.counts["not gathered"] += "one by one" in record.getMessage() and "sharding=off" not in record.getMessage()

    def rows(self, way: str, sql: str, values: list[object]) -> list[str]:
        with self.pools[way].query(sql.replace("generated", f"generated_{way}"), values) as found:
            return sorted(map(repr, found))

    def run(self, way: str, sql: str, rows: list[list[object]]) -> tuple[object, list[str]]:
        """Return the result of a statement for each row, and the content of the table afterwards."""
        result: object
        try:
            if sql.startswith("SELECT"):
                result = self.rows(way, sql, rows[0])
            elif len(rows) == 1:
                result = self.pools[way].exec(sql.replace("generated", f"generated_{way}"), rows[0]).rows_affected
            else:
                with self.pools[way].connection(autocommit=True) as connection:
                    result = connection.executemany(sql.replace("generated", f"generated_{way}"), rows).rowcount
        except quorate.Error as error:
            result = error.kind
            self.counts["errors"] += way == "usual"
        return result, self.rows(way, "SELECT * FROM generated", [])

    def compare(self, what: str, sql: str, found: dict[str, tuple[object, list[str]]]) -> None:
        self.counts[what] += 1
        (result, table), *others = found.values()
        if any(other != (result, table) for other in others):
            self.counts["differ"] += 1
            common = set(table).intersection(*(rows for _, rows in others))
            print(sql, *(f"  {way}: {one} {sorted(set(rows) - common)[:2]}" for way, (one, rows) in found.items()), sep="\n")
            self.clear()

    def clear(self) -> None:
        for way, pool in self.pools.items():
            pool.exec(f"DELETE FROM generated_{way}")


def compare_keys(comparison: Comparison, chance: Random, cases: int) -> None:
    forms: dict[str, Callable[[int], object]] = {
        "decimal": lambda key: chance.choice([key, Decimal(key), Decimal(f"{key}.0"), Decimal(f"{key}.00"), float(key)]),
        "double": lambda key: chance.choice([key, float(key), key + 0.5]),
        "datetime": lambda key: (
            (START + timedelta(days=key)).astimezone(timezone(timedelta(hours=chance.randrange(3)))).isoformat()
        ),
    }
    ways = ("usual", "single")
    for kind, form in forms.items():
        for way in ways:
            comparison.pools[way].exec(f"DROP TABLE generated_{way}")
            comparison.pools[way].exec(f"CREATE TABLE generated_{way} (id {kind} PRIMARY KEY, n INT)")
        for _ in range(cases):
            sql = f"INSERT INTO generated VALUES (?, ?) ON CONFLICT DO {chance.choice(['NOTHING', 'REPLACE'])}"
            rows = [[form(chance.randrange(8)), number] for number in range(40)]
            comparison.compare("loads of keys", f"{sql}, {kind}", {way: comparison.run(way, sql, rows) for way in ways})
            comparison.clear()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--cases", type=int, default=100)
    arguments = parser.parse_args()
    chance, comparison = Random(arguments.seed), Comparison(os.environ["QUORATE_TEST_PICODATA"])
    for _ in range(arguments.cases):
        (sql, kinds), count = insert(chance), chance.randint(16, 48)
        keys = chance.choices(range(count), k=count) if "CONFLICT" in sql else chance.sample(range(1000), count)
        rows = [[key, *(value(chance, kind)[1] for kind in kinds)] for key in keys]
        # A load that fails is compared by tests/picodata/many.rs.
        rows = [[cell >> 3 if type(cell) is int and abs(cell) >= 2**62 else cell for cell in row] for row in rows]
        comparison.compare("loads", sql, {way: comparison.run(way, sql, rows) for way in ("usual", "single")})
        comparison.counts["rows"] += count
        comparison.clear()
    for _ in range(3 * arguments.cases):
        sql, values = statement(chance)
        found = {way: comparison.run(way, sql, [[item for _, item in values]]) for way in ("usual", "receipt", "global")}
        found["literal"] = comparison.run("literal", with_literals(sql, values), [[]])
        comparison.compare("statements", f"{sql} <- {values}", found)
    logging.getLogger("quorate").removeHandler(comparison)
    compare_keys(comparison, chance, arguments.cases // 10)
    counts = comparison.counts
    print(
        f"seed {arguments.seed}:",
        ", ".join(f"{counts[what]} {what}" for what in ("loads", "rows", "statements", "loads of keys", "errors", "differ")),
    )
    return int(counts["differ"] + counts["not gathered"] > 0)


if __name__ == "__main__":
    sys.exit(main())
