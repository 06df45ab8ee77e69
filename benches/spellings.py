"""The workloads of workloads.py in other spellings, which show whether a published ratio holds for other programs.

    make bench-workloads WORKLOADS=spellings

The output is as there. Each name begins with that of the published workload.
"""

from __future__ import annotations

import csv
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from typing import Any

import quorate
import workloads as w

Operation = Callable[[Any, int], object]
"""Gets a connection and the number of the operation."""
INSERT = "INSERT INTO log (n, message) VALUES (?, ?)"
NAMED_INSERT = "INSERT INTO log (n, message) VALUES (:n, :message)"
SCAN = "SELECT * FROM event"
CSV = [f"{k},message {k}" for k in range(20_000)]


def by_name(db: Any, n: int) -> object:
    return db.execute("SELECT id, name FROM customer WHERE id = :id", {"id": n * 7 % w.CUSTOMERS}).fetchone()


def by_cursor(db: Any, n: int) -> object:
    with closing(db.cursor()) as cursor:
        cursor.execute("SELECT id, name FROM customer WHERE id = ?", [n * 7 % w.CUSTOMERS])
        return cursor.fetchall()


def by_literal(db: Any, n: int) -> object:
    return db.execute(f"SELECT id, name FROM customer WHERE id = {n * 7 % w.CUSTOMERS}").fetchone()


def as_rows(db: Any, sql: str) -> object:
    cursor = db.cursor()
    cursor.row_factory = (sqlite3 if isinstance(db, sqlite3.Connection) else quorate).Row
    return sum(row["amount"] for row in cursor.execute(sql))


def in_parts(db: Any, sql: str) -> object:
    cursor = db.execute(sql)
    return [part[-1] for part in iter(lambda: cursor.fetchmany(50), [])]


def one_by_one(db: Any, sql: str) -> object:
    return sum(row[3] for row in iter(db.execute(sql).fetchone, None))


@contextmanager
def implicitly(db: Any) -> Iterator[None]:
    """sqlite3's default: the first write begins the transaction."""
    db.isolation_level = ""
    with db:
        yield
    db.isolation_level = None


@contextmanager
def in_savepoint(db: Any) -> Iterator[None]:
    db.execute("SAVEPOINT work")
    yield
    db.execute("RELEASE work")


def order(db: Any, n: int) -> object:
    seen, sale = [by_name(db, n)], db.execute("INSERT INTO sale (customer) VALUES (:id)", {"id": n}).lastrowid
    for count in range(1, 6):
        line = {"sale": sale, "item": (n * 31 + count * 97) % w.ITEMS, "n": count}
        seen += db.execute("SELECT cents FROM item WHERE id = :item", line)
        seen += db.execute("SELECT n FROM stock WHERE item = :item", line)
        db.execute("UPDATE stock SET n = n - :n WHERE item = :item", line)
        db.execute("INSERT INTO line VALUES (:sale, :item, :n, 0)", line)
    db.execute("UPDATE sale SET cents = 1 WHERE id = ?", [sale])
    db.execute("UPDATE customer SET balance = balance + 1 WHERE id = ?", [n % w.CUSTOMERS])
    return seen


def inside(block: Callable[[Any], Any], operation: Operation) -> Operation:
    def run(db: Any, n: int) -> object:
        with block(db):
            return operation(db, n)

    return run


def fifty(read: Operation) -> Operation:
    return lambda db, n: [read(db, n + step) for step in range(50)]


def query(sql: str) -> Operation:
    return lambda db, n: db.execute(sql.format(n=n)).fetchall()


def load(sql: str, rows: Callable[[], Any]) -> Operation:
    return inside(implicitly, lambda db, n: db.executemany(sql, rows()).rowcount)


def named() -> Iterator[dict[str, object]]:
    return ({"n": n, "message": message} for n, message in w.messages())


def read_blob(db: Any, n: int) -> object:
    with db.blobopen("file", "content", 0, readonly=True) as blob:
        return blob.read()


def write_blob(db: Any, n: int) -> object:
    row = db.execute("INSERT INTO file (content) VALUES (zeroblob(?))", (len(w.MEGABYTE),)).lastrowid
    with db.blobopen("file", "content", row) as blob:
        blob.write(w.MEGABYTE)
    return row


def statements(prefix: str) -> Iterator[str]:
    for table in (f"{prefix}_{step}" for step in range(25)):
        yield f"CREATE TABLE IF NOT EXISTS {table} (id INTEGER PRIMARY KEY, name TEXT NOT NULL)"
        yield f"ALTER TABLE {table} ADD COLUMN owner INTEGER"
        yield f"CREATE INDEX {table}_owner ON {table} (owner)"
        yield f"CREATE VIEW {table}_names AS SELECT name FROM {table}"


def with_pragmas(db: Any, n: int) -> object:
    for pragma in ("journal_mode = WAL", "foreign_keys = ON", "busy_timeout = 5000"):
        db.execute(f"PRAGMA {pragma}")
    return by_cursor(db, n)


OPENED: dict[str, Operation] = {"named": by_name, "pragmas": with_pragmas}
MATCH = "SELECT rowid, {} FROM note WHERE note MATCH 'word{{n}}{}' ORDER BY bm25(note), rowid LIMIT 10"
SPELLINGS: dict[str, dict[str, Operation]] = {
    "point-read": {"named": by_name, "cursor": by_cursor, "literal": by_literal},
    "point-read-beside-a-function": {"named": by_name, "cursor": by_cursor},
    "order-entry-26-statements": {"implicit": inside(implicitly, order), "savepoint": inside(in_savepoint, order)},
    "50-reads-in-a-transaction": {
        "named": inside(in_savepoint, fifty(by_name)),
        "immediate": inside(w.transaction, fifty(by_cursor)),
    },
    "autocommit-insert": {
        "implicit": inside(implicitly, lambda db, n: db.execute(NAMED_INSERT, {"n": n, "message": "text"}).lastrowid),
        "returning": lambda db, n: db.execute(f"{INSERT} RETURNING id", (n, "text")).fetchall(),
    },
    "scan-100-rows": {
        "row": lambda db, n: as_rows(db, f"{SCAN} LIMIT 100"),
        "literal": query(SCAN + " WHERE id > {n} LIMIT 100"),
    },
    "scan-100000-rows-fetchall": {"list": lambda db, n: list(db.execute(SCAN)), "fetchmany": lambda db, n: in_parts(db, SCAN)},
    "scan-100000-rows-for-loop": {"row": lambda db, n: as_rows(db, SCAN), "fetchone": lambda db, n: one_by_one(db, SCAN)},
    "first-row-without-limit": {
        "next": lambda db, n: next(db.execute(SCAN)),
        "fetchmany": lambda db, n: db.execute(f"{SCAN} WHERE id > ?", (n,)).fetchmany(10),
    },
    "aggregate-group-by": {
        "having": query("SELECT kind, avg(amount) FROM event WHERE id < 35000 + {n} GROUP BY 1 HAVING count(*) > 1"),
        "distinct": query("SELECT DISTINCT kind FROM event WHERE id < 35000 + {n} ORDER BY 1"),
    },
    "aggregate-no-sort": {
        "instr": query("SELECT count(*), max(label) FROM event WHERE instr(label, '{n}')"),
        "glob": query("SELECT count(*), total(amount) FROM event WHERE label GLOB '*{n}*'"),
    },
    "full-text-search": {
        "literal": query(MATCH.format("body", "")),
        "prefix": query(MATCH.format("highlight(note, 0, '[', ']')", "0*")),
    },
    "blob-1-mb-read": {"blobopen": read_blob, "all-columns": query("SELECT * FROM file WHERE id = 0")},
    "blob-1-mb-write": {
        "blobopen": inside(implicitly, write_blob),
        "memoryview": lambda db, n: db.execute("INSERT INTO file (content) VALUES (?)", [memoryview(w.MEGABYTE)]).lastrowid,
    },
    "python-function-20000-rows": {
        "where": query("SELECT id FROM event WHERE id < 20000 AND checksum(label) % 1000 = 0"),
        "column": query("SELECT checksum(label) FROM event WHERE id < 20000"),
    },
    "executemany-20000-from-a-generator": {"csv": load(INSERT, lambda: csv.reader(CSV)), "named": load(NAMED_INSERT, named)},
    "executemany-20000-from-a-list": {
        "lists": load(INSERT, lambda: list(csv.reader(CSV))),
        "named": load(NAMED_INSERT, lambda: list(named())),
    },
    "migration-100-ddl": {
        "script": lambda db, n: not db.executescript(";".join(["BEGIN", *statements(f"s{n}"), "COMMIT"])),
        "autocommit": lambda db, n: [db.execute(one).rowcount for one in statements(f"a{n}")],
    },
    "memory-database-per-test": {
        "script": lambda db, n: not db.executescript(";".join(w.SCHEMA)),
        "transaction": inside(w.transaction, lambda db, n: w.create_shop(db)),
    },
    "connect-query-close": OPENED,
    "cold-open-small": OPENED,
    "cold-open-100-mb": OPENED,
}
CONNECTS: dict[str, Callable[[w.Side], w.Connection]] = {
    "memory-database-per-test": lambda side: side.connect(":memory:"),
    "connect-query-close": lambda side: side.connect(side.closed("site")),
    "cold-open-small": lambda side: side.connect(side.closed("small"), "?node_linger=0"),
    "cold-open-100-mb": lambda side: side.connect(side.closed("large", 100), "?node_linger=0"),
}


def on_side(name: str, operation: Operation) -> Callable[[w.Side, int], object]:
    def run(side: w.Side, n: int) -> object:
        if name not in CONNECTS:
            return operation(side.shop_with_function if "function" in name else side.shop, n)
        with closing(CONNECTS[name](side)) as db:
            return operation(db, n)

    return run


def main() -> None:
    with w.sides_of("peer", "module") as sides:
        for published in (*w.WORKLOADS, w.FROM_A_LIST):
            w.measure(replace(published, has_native=False), sides)
            for spelling, operation in SPELLINGS[published.name].items():
                name, run = f"{published.name}/{spelling}", on_side(published.name, operation)
                w.measure(replace(published, name=name, operation=run, has_native=False), sides)


if __name__ == "__main__":
    main()
