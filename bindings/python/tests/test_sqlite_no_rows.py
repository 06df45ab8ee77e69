"""Which statements hold the write lock after an `executemany` without rows, beside sqlite3 in WAL mode."""

from __future__ import annotations

import itertools
import sqlite3
from contextlib import closing

import pytest
from quorate import sqlite3 as ours

SOURCES = {"list": list, "iterator": iter, "map": lambda rows: map(tuple, rows)}
STATEMENTS = [
    *("SELECT * FROM t", "SELECT 1", "VALUES (1)", "WITH x AS (SELECT * FROM t) SELECT * FROM x", "EXPLAIN SELECT * FROM t"),
    *("PRAGMA table_info(t)", "PRAGMA user_version", "PRAGMA cache_size = 100", "SAVEPOINT s"),
    *("INSERT INTO t VALUES (1)", "DELETE FROM t WHERE 0", "CREATE TABLE u (n)", "PRAGMA user_version = 1"),
]


def is_locked(other):
    try:
        other.execute("BEGIN IMMEDIATE").execute("ROLLBACK")
    except sqlite3.OperationalError as error:
        assert "locked" in str(error)
        return True
    return False


def locks(module, path, level):
    found = {}
    with closing(module.connect(path, isolation_level=level)) as db, closing(module.connect(path, timeout=0)) as other:
        db.executescript("PRAGMA journal_mode = WAL; CREATE TABLE t (n); INSERT INTO t VALUES (x'00')")
        steps = {sql: lambda sql=sql: db.execute(sql).fetchall() for sql in STATEMENTS}
        steps["no rows again"] = lambda: db.executemany("INSERT INTO t VALUES (?)", [])
        if hasattr(sqlite3, "Blob"):
            steps["read a blob"] = lambda: db.blobopen("t", "n", 1, readonly=True).read()
            steps["open a blob"] = lambda: db.blobopen("t", "n", 1).close()
        for source, step in itertools.product(SOURCES, steps):
            db.executemany("DELETE FROM t WHERE n = ?", SOURCES[source](()))
            steps[step]()
            found[source, step] = db.in_transaction, is_locked(other)
            db.rollback()
    return found


@pytest.mark.parametrize("level", ["", "DEFERRED", "IMMEDIATE"])
def test_beside_sqlite3(level, tmp_path):
    assert locks(ours, tmp_path / "ours", level) == locks(sqlite3, tmp_path / "theirs", level)


def test_a_generator_that_reads_before_its_first_row_has_the_lock(tmp_path):
    def rows():
        count = db.execute("SELECT count(*) FROM t").fetchone()
        assert is_locked(other)
        yield count

    with closing(ours.connect(tmp_path / "db")) as db, closing(ours.connect(tmp_path / "db", timeout=0)) as other, db:
        assert db.execute("CREATE TABLE t (n)").executemany("INSERT INTO t VALUES (?)", rows()).rowcount == 1
