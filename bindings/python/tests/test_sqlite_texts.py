"""TEXT values that are not UTF-8, beside sqlite3: each factory, way to fetch, place in the result and time of the choice."""

from __future__ import annotations

import itertools
import sqlite3
from contextlib import closing

import pytest
from quorate import sqlite3 as ours

# One byte, a cut character, half of a surrogate pair, and more than a buffer.
ODD = ["x'e9'", "x'61c3'", "x'eda080'", "x'e9' || hex(zeroblob(100000))"]
FACTORIES = [lambda stored: stored.decode("latin-1"), lambda stored: (type(stored), stored), bytes, bytearray]
FETCHES = [lambda rows: rows.fetchall(), list, lambda rows: [*rows.fetchmany(2), *iter(rows.fetchone, None)]]
QUERIES = ["SELECT text, blob FROM t WHERE rowid = 1", "SELECT * FROM t WHERE rowid > 4", "SELECT max(text), 'é' FROM t"]


def opened(module, **options):
    db = module.connect(":memory:", isolation_level=None, **options)
    odd = "".join(f"INSERT INTO t SELECT CAST({one} AS TEXT), CAST({one} AS BLOB), CAST({one} AS TEXT);" for one in ODD)
    many = "WITH n (i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 300) INSERT INTO t SELECT i, i, NULL FROM n"
    db.executescript(f"CREATE TABLE t (text TEXT, blob, day DATE); {odd} {many}; {odd}")
    return closing(db)


def typed(rows):
    return [[(type(one), one) for one in row] for row in rows]


@pytest.mark.parametrize("detect_types", [0, sqlite3.PARSE_DECLTYPES])
def test_beside_sqlite3(detect_types, monkeypatch):
    def answers(module):
        monkeypatch.setitem(module.converters, "DATE", lambda stored: [type(stored), stored])
        with opened(module, detect_types=detect_types) as db:
            for factory, fetch, query, row in itertools.product(FACTORIES, FETCHES, QUERIES, (None, module.Row)):
                db.text_factory, db.row_factory = factory, row
                yield typed(fetch(db.execute(query)))

    assert all(one == other for one, other in zip(answers(ours), answers(sqlite3)))


@pytest.mark.parametrize("fetch", FETCHES)
@pytest.mark.parametrize("query", QUERIES)
def test_the_default_is_bytes_until_the_rows_are_fetched(query, fetch):
    def decoded(stored):
        try:
            return stored.decode()
        except UnicodeDecodeError:
            return stored

    with opened(ours) as db, opened(sqlite3) as theirs:
        theirs.text_factory = decoded
        assert typed(fetch(db.execute(query))) == typed(theirs.execute(query))
        rows = db.execute(query)
        db.text_factory = theirs.text_factory = FACTORIES[0]
        assert typed(fetch(rows)) == typed(theirs.execute(query))


def test_the_modules_own_queries_get_bytes():
    with opened(ours) as db, closing(ours.connect(":memory:")) as copy:
        db.text_factory = copy.text_factory = FACTORIES[0]
        copy.executescript("\n".join(db.iterdump()))
        assert copy.execute("SELECT * FROM t").fetchall() == db.execute("SELECT * FROM t").fetchall()
