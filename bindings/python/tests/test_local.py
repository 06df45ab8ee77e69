"""A query that is repeated takes the short way of `_local`, and nobody can tell."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
import quorate

ROWS = "SELECT n, 'text' AS s FROM t WHERE n < ?"
FILL = "CREATE TABLE t AS WITH s (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s LIMIT 300) SELECT n FROM s"
STEPS = [
    "(c := read(3)).fetchone(), c.description, c.rowcount, c.lastrowid, next(c), c.fetchall(), c.fetchone(), c.rowcount",
    "(c := read(1)).fetchone(), c.fetchone(), c.execute('SELECT 5').fetchone()",
    "read(300).fetchall(), read(2).fetchmany(5), read('x' * 200000).fetchone(), read(bytearray(1)).fetchone()",
    "read(2**70)",
    "read('\\ud800')",
    "(c := read(3)).close(), c.fetchone()",
    "(c := read(3)).fetchone(), db.close(), c.fetchone()",
    "db.execute('DELETE FROM t').rowcount, read(3).fetchall(), db.rollback(), read(3).fetchall()",
    "db.execute('DROP TABLE t').rowcount, read(3)",
    "setattr(db, 'row_factory', quorate.Row), dict(read(3).fetchone())",
    "patch.setitem(quorate._adapters.adapters, (bool, quorate.PrepareProtocol), lambda _: 2), list(read(True))",
]


def warm(db):
    db.execute(FILL)
    tries = (db.execute(ROWS, (1,)).fetchall() and ROWS in db._query.local for _ in range(10_000))
    assert any(tries)
    return closing(db)


@pytest.mark.parametrize("step", STEPS)
def test_it_does_what_the_node_does(step, tmp_path, monkeypatch):
    def outcome(name, options):
        with closing(quorate.connect(f"dqlite://{tmp_path}/{name}", **options)) as db:
            warm(db) if name == "local" else db.execute(FILL)
            try:
                return eval(step, dict(globals(), db=db, patch=monkeypatch, read=lambda n: db.execute(ROWS, (n,))))
            except (quorate.Error, OverflowError, UnicodeError) as error:
                return type(error).__name__

    assert outcome("local", {}) == outcome("asked", {"consistency": "linearizable"})


def test_arrow_gets_the_rows_of_its_own_query(tmp_path):
    with warm(quorate.connect(f"dqlite://{tmp_path}/app")) as db:
        first, second = db.execute(ROWS, (1,)), db.execute(ROWS, (2,))
        assert second.fetch_arrow_table().num_rows == 2
        with pytest.raises(quorate.ProgrammingError, match="another statement"):
            first.fetch_arrow_table()


def test_threads_share_the_connection(tmp_path):
    def read(count):
        for _ in range(100 if count > 128 else 1500):
            assert len(db.execute(ROWS, (count,)).fetchall()) == count
            assert not db.in_transaction

    with warm(quorate.connect(f"dqlite://{tmp_path}/app")) as db, ThreadPoolExecutor(4) as threads:
        list(threads.map(read, (1, 2, 3, 200)))
