"""What a connection sees after the migration of another."""

from contextlib import closing

import pytest
import quorate

SCHEMA = """
DROP VIEW IF EXISTS v; DROP TABLE IF EXISTS u; DROP TABLE IF EXISTS t;
CREATE TABLE t (a, b); CREATE INDEX by_b ON t (b); CREATE VIEW v AS SELECT * FROM (SELECT 1 AS one)
"""
NEW_VIEW = "DROP VIEW v; CREATE VIEW v AS SELECT 2 AS two, 3 AS three"
# A migration, and a statement whose result it changes.
CHANGES = [
    ("ALTER TABLE t ADD c", "INSERT INTO t VALUES (1, 2, 3) RETURNING *"),
    ("ALTER TABLE t ADD c", "SELECT * FROM t UNION SELECT 1, 2, random() & 0"),
    ("CREATE UNIQUE INDEX by_a ON t (a)", "INSERT INTO t VALUES (1, 2) ON CONFLICT (a) DO NOTHING"),
    ("DROP INDEX by_b", "CREATE INDEX by_b ON t (a)"),
    ("CREATE TRIGGER g INSTEAD OF INSERT ON v BEGIN SELECT 1; END", "INSERT INTO v VALUES (1)"),
    ("CREATE INDEX by_a ON t (a)", "PRAGMA index_info(by_a)"),
    ("CREATE INDEX by_a ON t (a)", "EXPLAIN QUERY PLAN SELECT * FROM t WHERE a = 1"),
    ("CREATE TABLE u (x UNIQUE)", "PRAGMA index_list(u)"),
    ("ALTER TABLE t ADD c REFERENCES parent (a)", "PRAGMA foreign_key_list(t)"),
    (NEW_VIEW, "SELECT *, random() & 0 FROM v"),
]


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    """The connection string of an embedded database that stays open."""
    url = f"dqlite://{tmp_path_factory.mktemp('migrations')}/db/main"
    with quorate.Pool(url) as pool:
        pool.exec(SCHEMA)
        yield url


def connect(url, **options):
    return closing(quorate.connect(url, autocommit=True, **options))


def attempt(db, sql):
    """Return the rows or the error of a statement, and undo it."""
    db.execute("SAVEPOINT attempt")
    try:
        return db.execute(sql).fetchall()
    except quorate.Error as error:
        return str(error)
    finally:
        db.execute("ROLLBACK TO attempt")
        db.execute("RELEASE attempt")


@pytest.mark.parametrize("before", ["SELECT * FROM t", "BEGIN IMMEDIATE", "UPDATE t SET b = 0"])
@pytest.mark.parametrize(("migration", "sql"), CHANGES)
def test_a_statement_has_the_schema_of_a_new_connection(shared, migration, sql, before):
    # Other options give it a pool of its own, which tells `db` of no change.
    with connect(shared, busy_timeout=30) as other, connect(shared) as db:
        other.executescript(SCHEMA)
        db.execute("UPDATE t SET b = 0")
        db.execute("SELECT * FROM t").fetchall()
        old = attempt(db, sql)
        other.executescript(migration)
        with connect(shared) as new:
            expected = attempt(new, sql)
        db.execute(before).close()
        assert attempt(db, sql) == expected != old


def test_the_look_at_the_schema_gives_a_transaction_no_snapshot(shared):
    with connect(shared) as other, connect(shared) as db:
        db.executescript(SCHEMA)
        db.execute("BEGIN DEFERRED")
        db.execute("SELECT random()").fetchall()
        other.execute("INSERT INTO t VALUES (1, 2)")
        assert db.execute("DELETE FROM t").rowcount == 1
