"""Times that are read in each form, derived in each way, stored, and then used in each position: times.py write|use URL.

An answer is right if it is that for the instant, whatever its form.
"""

from __future__ import annotations

import pickle
import sys
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from itertools import product
from typing import Any

import quorate

# A night in which summer time ends.
DAY = "2024-10-27"
FORMS = [
    DAY + clock
    for clock in ("", " 00:00:00", " 02:30:00", " 02:30:00.250000", " 02:30:00.250", " 02:30:00+00:00", "T02:30:00Z")
]
DERIVED: dict[str, Callable[[datetime], datetime]] = {
    "read": lambda time: time,
    "replaced": lambda time: time.replace(day=time.day),
    "computed": lambda time: time + timedelta(),
    "pickled": lambda time: pickle.loads(pickle.dumps(time)),
}
# Each table has one row.
TABLES = {
    "plain": "",
    "one": ", UNIQUE (at)",
    "two": ", UNIQUE (page, at)",
    "first": ", UNIQUE (at, page)",
    "both": ", UNIQUE (at, until)",
}
TRUE = [
    "at = ?1",
    "at IS ?1",
    "?1 BETWEEN at AND until",
    "(page, at) = ('home', ?1)",
    "(at, n) >= (?1, 1)",
    "(at, n) <= (?1, 1)",
]
TRUE += ["NOT (?1 NOT BETWEEN at AND until)", "at >= ?1 AND at <= ?1", "page = 'home' AND NOT (at, n) > (?1, 1)", "?1 IN (at)"]
KEYS = ["VALUES (?2, ?1, ?1, 2)", "(at, until, page) VALUES (?1, ?1, 'home') RETURNING ?2", "SELECT ?2, ?1, ?1, 2"]

db: Any = quorate.connect(sys.argv[2], autocommit=True)


def read(form: str) -> datetime:
    found: datetime = db.execute("SELECT at FROM source WHERE +at = ?", [form]).fetchone()[0]
    return found


def tell_count(key: str, query: str, values: list[Any], write: Callable[[], object] = tuple) -> None:
    db.execute("SAVEPOINT probe")
    try:
        write()
        (count,) = db.execute(f"SELECT count(*) FROM {query}", values).fetchone()
        print(key, "right" if count == 1 else f"wrong: {count} rows", sep="\t")
    except quorate.Error as error:
        print(key, f"error {error.kind}", sep="\t")
    db.execute("ROLLBACK TO probe")
    db.execute("RELEASE probe")


def write() -> None:
    db.execute("CREATE TABLE source (at DATETIME)")
    db.executemany("INSERT INTO source VALUES (?)", zip(FORMS))
    db.execute("CREATE TABLE copy (form, how, at DATETIME)")
    for name, key in TABLES.items():
        db.execute(f"CREATE TABLE {name} (page, at DATETIME, until DATETIME, n{key})")
    for form, (how, derive) in product(FORMS, DERIVED.items()):
        time = derive(read(form))
        print(f"value {how} {form}", f"{type(time).__name__} {time} fold={time.fold} {time.tzinfo is timezone.utc}", sep="\t")
        stored = db.execute("INSERT INTO copy VALUES (?, ?, ?) RETURNING +at", [form, how, time]).fetchall()
        print(f"bytes {how} {form}", stored[0][0], sep="\t")


def use_in(table: str, key: str, time: datetime) -> None:
    for test in TRUE if table in ("plain", "two") else ():
        tell_count(f"{key}: {test}", f"{table} WHERE {test}", [time])
    for row in KEYS if table != "plain" else ():
        sql = f"INSERT OR IGNORE INTO {table} {row}"
        tell_count(f"{key}: {row}", table, [], lambda sql=sql: db.execute(sql, [time, "home"]).close())  # type: ignore[misc]


def use_together(table: str, key: str, first: datetime, second: datetime) -> None:
    sql, rows = f"INSERT OR IGNORE INTO {table} VALUES ('home', ?, ?, 1)", [(first, first), (second, second)]
    tell_count(f"{key}: many", table, [], lambda: db.executemany(sql, rows))
    tell_count(f"{key}: two rows", table, [], lambda: db.execute(f"{sql}, ('home', ?, ?, 2)", rows[0] + rows[1]))


def use() -> None:
    for form, stored, used, table in product(FORMS, ["read", "replaced", "computed"], ["read", "replaced"], TABLES):
        key, time = f"{form} stored {stored}, used {used}, in {table}", DERIVED[used](read(form))
        db.execute(f"DELETE FROM {table}")
        if table != "plain":
            use_together(table, key, DERIVED[stored](read(form)), time)
        db.execute(f"INSERT INTO {table} SELECT 'home', at, at, 1 FROM copy WHERE form = ? AND how = ?", [form, stored])
        use_in(table, key, time)


db.execute("BEGIN")
{"write": write, "use": use}[sys.argv[1]]()
db.execute("COMMIT")
db.close()
