"""Several databases in one transaction, or in one process."""

import sqlite3

import pytest
from places import Members, connect, value
from vfs_testing import OUTCOME_UNKNOWN


@pytest.fixture
def nodes(tmp_path):
    with Members(tmp_path / "nodes", 1) as started:
        with started.driver() as driver:
            driver.executescript("CREATE TABLE t (id INTEGER PRIMARY KEY, n); INSERT INTO t VALUES (1, 100), (2, 100)")
        yield started


def rows(db, table):
    return db.execute(f"SELECT * FROM {table}").fetchall()


@pytest.mark.parametrize("has_cursor", [False, True])
@pytest.mark.parametrize("main", ["DELETE", "WAL", "cluster"])
def test_a_failed_commit_leaves_nothing_in_the_cache(nodes, tmp_path, main, has_cursor):
    with connect(f"file:{tmp_path}/plain.db" if main != "cluster" else nodes.uri("database=first")) as db:
        db.executescript(f"PRAGMA journal_mode = {main}; CREATE TABLE m (a); ATTACH '{nodes.uri()}' AS second")
        db.executescript("BEGIN; INSERT INTO m VALUES (1); UPDATE t SET n = 0 WHERE id = 1")
        cursor = db.execute("SELECT * FROM t" if has_cursor else "SELECT 1")
        nodes.kill(0)
        nodes.restart(0)
        with nodes.driver() as driver:
            driver.execute("UPDATE t SET n = 555 WHERE id = 2")
            with pytest.raises(sqlite3.OperationalError) as failed:
                db.execute("COMMIT")
            cursor.close()
            # A cluster and a WAL cannot take their commits back, so the transaction must not be run again.
            assert (failed.value.sqlite_errorcode, rows(db, "m")) == (OUTCOME_UNKNOWN, [] if main == "DELETE" else [(1,)])
            db.execute("INSERT INTO t VALUES (3, 0)")
            assert rows(db, "t") == rows(driver, "t") == [(1, 100), (2, 555), (3, 0)]


@pytest.mark.parametrize("journal", ["DELETE", "WAL"])
def test_an_attached_database_that_keeps_its_lock_loses_no_commit(nodes, tmp_path, journal, capfd):
    with connect(f"file:{tmp_path}/plain.db") as db, nodes.driver() as driver:
        db.executescript(f"CREATE TABLE m (a); ATTACH '{nodes.uri()}' AS second; PRAGMA locking_mode = EXCLUSIVE")
        acknowledged = 0
        for _ in range(4):
            try:
                db.executescript(
                    f"PRAGMA journal_mode = {journal}; BEGIN; INSERT INTO m VALUES (1); INSERT INTO t (n) VALUES (1)"
                )
                db.execute("COMMIT")
                acknowledged += 1
            except sqlite3.OperationalError:
                db.executescript("ROLLBACK" if db.in_transaction else "")
            assert value(driver, "SELECT count(*) FROM t WHERE n = 1") == acknowledged
    assert "locking_mode" in capfd.readouterr().err


def test_a_shared_cache_is_that_of_one_database(nodes, tmp_path):
    embedded = f"file:{tmp_path}/data?vfs=quorate&node_linger=0"
    with Members(tmp_path / "others", 1) as others:
        for first, second in (
            (embedded, f"{embedded}&database=b"),
            (nodes.uri(), others.uri()),
            (nodes.uri(), nodes.uri("database=b")),
        ):
            with connect(f"{first}&cache=shared") as one, connect(f"{second}&cache=shared") as other:
                one.execute("CREATE TABLE IF NOT EXISTS own (a)")
                assert rows(other, "sqlite_schema") == []


def test_a_transaction_over_remote_databases_needs_no_working_directory(nodes, monkeypatch):
    monkeypatch.chdir("/proc")
    with connect(nodes.uri("database=first")) as db:
        db.executescript(f"ATTACH '{nodes.uri()}' AS second; BEGIN; CREATE TABLE m (a); DELETE FROM t; COMMIT")
        assert rows(db, "t") == rows(db, "m") == []


def test_each_connection_has_its_own_last_error(nodes):
    with connect(nodes.uri()) as db, connect(nodes.uri()) as other:
        db.executescript("BEGIN; SELECT * FROM t")
        other.execute("DELETE FROM t")
        with pytest.raises(sqlite3.OperationalError):
            db.execute("DELETE FROM t")
        assert "has committed" in value(db, "PRAGMA quorate_error")
        assert value(other, "PRAGMA quorate_error") == ""
