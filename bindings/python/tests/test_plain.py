"""`rewrite=off`, judged by sqlite3, and the options that give the behaviour of 0.4."""

from __future__ import annotations

import random
import sqlite3
import uuid
from contextlib import closing
from datetime import UTC, date, datetime, timedelta, timezone

import pytest
import quorate

SCHEMA = "CREATE TABLE t (id INTEGER PRIMARY KEY, a DATETIME UNIQUE, b DATE, c TEXT, d); CREATE INDEX by_b ON t (b, id)"
MOMENT = datetime(2024, 3, 1, tzinfo=UTC)
ID = uuid.UUID(int=0xABC)
# Each value with the text that the manual says is sent. The strings are other forms of the same ones.
VALUES = [
    (MOMENT, "2024-03-01 00:00:00+00:00"),
    (MOMENT + timedelta(hours=10, milliseconds=500), "2024-03-01 10:00:00.5+00:00"),
    (MOMENT.astimezone(timezone(timedelta(hours=2))), "2024-03-01 00:00:00+00:00"),
    (date(2024, 3, 1), "2024-03-01"),
    (ID, str(ID)),
    ([1], "[1]"),
    *((one, one) for one in ("2024-03-01 00:00:00", "2024-03-01T00:00:00Z", 1709251200, ID.hex, ID.bytes, None)),
]
STATEMENTS = [
    "INSERT OR IGNORE INTO t (a, b, c, d) VALUES (?, ?, ?, ?)",
    "INSERT INTO t (a) VALUES (?) ON CONFLICT (a) DO UPDATE SET d = ?",
    "UPDATE OR IGNORE t SET {c} = ? WHERE {c} = ?",
    "DELETE FROM t WHERE {c} = ? AND id % 3 = 0",
    "SELECT id FROM t WHERE {c} {compares} ? ORDER BY id",
    "SELECT id FROM t WHERE ({c}, id) {compares} (?, 5) ORDER BY id",
    "SELECT id FROM t WHERE {c} IN (?, ?, ?, ?, ?, ?, ?, ?, ?) ORDER BY id",
    "SELECT id FROM t WHERE ? BETWEEN a AND b OR {c} NOT IN (?) ORDER BY id",
    "SELECT CASE {c} WHEN ? THEN 1 END, typeof(?), hex(?) FROM t ORDER BY id",
]


@pytest.mark.parametrize("seed", range(3))
def test_sqlite_judges_the_rows_the_bytes_and_the_texts(dqlite: str, seed: int) -> None:
    chance, sent, found = random.Random(seed), set(), 0
    with quorate.connect(dqlite, autocommit=True, rewrite="off") as db, closing(sqlite3.connect(":memory:")) as judge:
        for one in (db, judge):
            one.executescript(SCHEMA)
        for _ in range(400):
            sql = chance.choice(STATEMENTS).format(
                c=chance.choice("abcd"), compares=chance.choice(["=", "<>", "<", ">=", "IS"])
            )
            # A list in IN is refused.
            allowed = [one for one in VALUES if not (isinstance(one[0], list) and " IN (" in sql)]
            values, texts = zip(*chance.choices(allowed, k=sql.count("?")))
            ours, theirs = db.execute(sql, values), judge.execute(sql, texts)
            rows = theirs.fetchall()
            assert (ours.fetchall() if ours.description else [], ours.rowcount) == (rows, theirs.rowcount), (sql, values)
            # The plan is judged on the same version of SQLite.
            plans = [db.execute(f"EXPLAIN QUERY PLAN {sql}", given).fetchall() for given in (values, texts)]
            assert plans[0] == plans[1]
            found += bool(rows)
            sent |= {sql, f"EXPLAIN QUERY PLAN {sql}"}
        stored = "SELECT id, quote(a), quote(b), quote(c), quote(d) FROM t"
        assert db.execute(stored).fetchall() == judge.execute(stored).fetchall() and found > 100
        prepared = {sql for (sql,) in db.execute("SELECT sql FROM sqlite_stmt") if "?" in sql}
        assert len(prepared) > 20 and prepared <= sent


def test_a_plain_pool_reads_dates_and_remembers_nothing(dqlite: str) -> None:
    with quorate.Pool(dqlite) as usual, quorate.Pool(dqlite, rewrite="off") as plain, plain.connection() as db:
        usual.exec("CREATE TABLE t (day DATE, at DATETIME, odd DATETIME)")
        usual.exec("INSERT INTO t VALUES ('2024-03-01', '2024-03-01', '2024-03-01T00:00:00Z')")
        query = "SELECT * FROM t"
        for row in (plain.query_row(query), db.execute(query).fetchone(), plain.send_batch([(query, ())])[0][0]):
            assert [(type(one), one) for one in row] == [(date, MOMENT.date()), (datetime, MOMENT), (datetime, MOMENT)]
        assert plain.query_row("SELECT ?, ?, ?", usual.query_row(query)) == (str(MOMENT.date()), str(MOMENT), str(MOMENT))


@pytest.mark.parametrize("value", ["0.4", 0.4, "current"])
def test_a_removed_keyword_is_refused_with_its_cure(dqlite: str, value: object) -> None:
    with pytest.raises(quorate.Error, match="compatibility was removed: leave it out"):
        quorate.connect(dqlite, compatibility=value)


def test_an_iterator_does_not_commit_behind_a_row_that_has_failed(dqlite: str) -> None:
    def outcome(db):
        def rows():
            yield from [(1,), (1,)]
            db.commit()

        with closing(db):
            db.execute("CREATE TABLE t (n UNIQUE)")
            with pytest.raises(db.IntegrityError):
                db.executemany("INSERT INTO t VALUES (?)", rows())
            db.rollback()
            return db.execute("SELECT n FROM t").fetchall()

    ours = quorate.connect(dqlite)
    assert outcome(ours) == outcome(sqlite3.connect(":memory:"))
