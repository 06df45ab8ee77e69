"""Twenty more workloads of ordinary programs, on the database of workloads.py.

    make bench-workloads WORKLOADS=everyday

The output is as there.
"""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable
from contextlib import closing, suppress
from statistics import geometric_mean
from typing import Any

import workloads as w

SCHEMA = """
    CREATE TABLE tag (id INTEGER PRIMARY KEY, name TEXT UNIQUE);
    CREATE TABLE counter (name PRIMARY KEY, n) WITHOUT ROWID;
    CREATE TABLE job (id INTEGER PRIMARY KEY, is_done, body);
    CREATE TABLE document AS SELECT id, json_object('kind', kind, 'tags', json_array(label)) AS body FROM event WHERE id < 5000
"""


def get_or_create(db: Any, n: int) -> object:
    def id_of(name: str) -> object:
        found = db.execute("SELECT id FROM tag WHERE name = ?", (name,)).fetchone()
        return found or db.execute("INSERT INTO tag (name) VALUES (?)", (name,)).lastrowid

    with w.transaction(db):
        return [id_of(f"tag {(n * 500 + k) // 2}") for k in range(500)]


def savepoint_for_each_row(db: Any, n: int) -> object:
    with w.transaction(db):
        for k in range(300):
            db.execute("SAVEPOINT one")
            with suppress(sqlite3.IntegrityError):
                db.execute("INSERT INTO tag (name) VALUES (?)", (f"row {n} {k // 2}",))
            db.execute("RELEASE one")
    return db.total_changes


def insert_returning(db: Any, n: int) -> object:
    with w.transaction(db):
        return [db.execute("INSERT INTO log (n) VALUES (?) RETURNING id", (k,)).fetchall() for k in range(200)]


def queue(db: Any, n: int) -> object:
    db.execute("INSERT INTO job (body) VALUES (?)", (json.dumps({"n": n}),))
    return db.execute("UPDATE job SET is_done = 1 WHERE id = (SELECT max(id) FROM job) RETURNING body").fetchall()


def rolled_back(db: Any, n: int) -> object:
    db.execute("BEGIN")
    count = db.execute("UPDATE customer SET balance = 1 WHERE id < 50").rowcount
    db.execute("ROLLBACK")
    return count


def temporary_table(db: Any, n: int) -> object:
    db.execute("CREATE TEMP TABLE wanted AS SELECT id * 97 AS id FROM customer")
    found = db.execute("SELECT sum(amount) FROM wanted JOIN event USING (id)").fetchone()
    db.execute("DROP TABLE wanted")
    return found


def index_and_drop(db: Any, n: int) -> object:
    return db.executescript("CREATE INDEX labels ON event (label); DROP INDEX labels").rowcount


def stream_blob(db: Any, n: int) -> object:
    with db.blobopen("file", "content", 0, readonly=True) as blob:
        return sum(len(part) for part in iter(lambda: blob.read(16384), b""))


def backup_to_memory(db: Any, n: int) -> object:
    with closing(sqlite3.connect(":memory:")) as copy:
        db.backup(copy)
        return copy.execute("SELECT count(*) FROM event").fetchone()


def parents_and_children(db: Any, n: int) -> object:
    parents = db.execute("SELECT id FROM item LIMIT 50").fetchall()
    return [db.execute("SELECT n FROM stock WHERE item = ?", parent).fetchone() for parent in parents]


def statement(sql: str) -> Callable[[Any, int], object]:
    return lambda db, n: db.execute(sql, {"n": n}).fetchall()


# Each with the operations of a round.
WORKS: dict[str, tuple[Callable[[Any, int], object], int]] = {
    "get-or-create-500": (get_or_create, 2),
    "savepoint-for-each-of-300-rows": (savepoint_for_each_row, 2),
    "insert-returning-200": (insert_returning, 3),
    "queue-put-and-take": (queue, 20),
    "upsert-a-counter": (statement("INSERT INTO counter VALUES (:n % 9, 1) ON CONFLICT DO UPDATE SET n = n + 1"), 40),
    "update-and-roll-back": (rolled_back, 40),
    "update-100000-rows": (statement("UPDATE event SET amount = amount + 1"), 1),
    "index-100000-rows": (index_and_drop, 1),
    "temporary-table": (temporary_table, 5),
    "page-by-offset": (statement("SELECT * FROM event ORDER BY id LIMIT 20 OFFSET :n * 20"), 50),
    "top-ten": (statement("SELECT label FROM event ORDER BY amount * kind DESC, id LIMIT 10"), 2),
    "join-at-random": (statement("SELECT sum(amount) FROM item JOIN event ON event.id = (item.id * 7919 + :n) % 100000"), 10),
    "window": (statement("SELECT sum(amount) OVER (PARTITION BY kind ORDER BY id) FROM event WHERE id < 5000"), 3),
    "json-filter": (statement("SELECT count(*) FROM document WHERE body ->> 'kind' = :n % 20"), 5),
    "count-all": (statement("SELECT count(*) FROM event"), 10),
    "reflect-columns": (statement("SELECT c.name FROM sqlite_master AS t, pragma_table_info(t.name) AS c"), 20),
    "parents-and-children": (parents_and_children, 10),
    "stream-a-blob": (stream_blob, 10),
    "backup-to-memory": (backup_to_memory, 1),
    "quick-check": (statement("PRAGMA quick_check"), 1),
}


def main() -> None:
    with w.sides_of("peer", "module") as sides:
        for side in sides:
            for sql in SCHEMA.split(";"):
                side.shop.execute(sql)
        works = (w.Workload(name, lambda side, n, run=run: run(side.shop, n), count) for name, (run, count) in WORKS.items())
        ratios = [w.measure(work, sides)["module"] for work in works]
        print(f"{'geometric-mean':<68}{geometric_mean(ratios):>10.2f}")


if __name__ == "__main__":
    main()
