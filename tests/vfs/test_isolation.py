"""Readers and writers beside each other."""

import os
import sqlite3
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest
import quorate
from places import connect, value
from support import until

FILL = "WITH RECURSIVE i(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM i LIMIT 400) SELECT i AS id, 0 AS n, zeroblob(3000) FROM i"


def test_a_reader_keeps_its_snapshot_through_checkpoints(place):
    with place.connect() as db, place.connect() as reader, place.driver() as driver:
        db.execute(f"CREATE TABLE t AS {FILL}")
        for version in 0, 12:
            rows = reader.execute("SELECT n FROM t")
            assert rows.fetchone() == (version,)
            for writer in [db, driver] * 6:
                writer.execute("UPDATE t SET n = n + 1")
            assert rows.fetchall() == [(version,)] * 399
            db.execute("PRAGMA user_version = 1")


def test_a_connection_writes_beside_its_own_open_cursor(place):
    with place.connect() as db, place.driver() as driver:
        db.executescript(f"CREATE TABLE t AS {FILL}; CREATE TABLE copy (id); PRAGMA cache_size = 3")
        rows = db.execute("SELECT id, n FROM t")
        for _ in range(50):
            db.execute("INSERT INTO copy VALUES (?)", rows.fetchone()[:1])
        driver.execute("UPDATE t SET n = 1")
        assert value(db, "SELECT count(*) FROM copy") == 50
        with pytest.raises(sqlite3.OperationalError) as refused:
            db.execute("INSERT INTO copy VALUES (0)")
        assert refused.value.sqlite_errorname == "SQLITE_BUSY_SNAPSHOT"
        assert {n for _, n in rows} == {0}
        # The lock that came with the refusal does not wait for this connection.
        driver.execute("UPDATE t SET n = 2")


def test_no_increment_is_lost_between_threads_and_a_driver(place):
    def count(opened):
        with opened() as db:
            for _ in range(60):
                db.execute("BEGIN IMMEDIATE")
                db.execute("UPDATE t SET n = ?", (value(db, "SELECT n FROM t") + 1,))
                db.execute("COMMIT")
                db.execute("UPDATE t SET n = n + 1")

    with place.connect() as db, ThreadPoolExecutor(5) as threads:
        db.execute("CREATE TABLE t AS SELECT 0 AS n")
        list(threads.map(count, [place.connect] * 4 + [place.driver]))
        assert db.execute("UPDATE t SET n = n RETURNING n").fetchall() == [(600,)]


def test_a_write_waits_for_the_busy_timeout_and_no_longer(place):
    with place.connect() as db, place.connect(timeout=0.3) as other:
        db.executescript("CREATE TABLE t (a); BEGIN; INSERT INTO t VALUES (1)")
        began = time.monotonic()
        with pytest.raises(sqlite3.OperationalError, match="locked"):
            other.execute("INSERT INTO t VALUES (2)")
        assert 0.3 <= time.monotonic() - began < 20
        assert value(other, "SELECT count(*) FROM t") == 0
        db.execute("COMMIT")
        other.execute("INSERT INTO t VALUES (2)")


def test_a_commit_wakes_a_watch(place):
    with place.connect() as db, quorate.Pool(place.url) as pool:
        db.execute("CREATE TABLE t (a)")
        with pool.watch("t") as watch:
            db.execute("INSERT INTO t VALUES (1)")
            assert watch.wait(30)


def test_a_killed_program_leaves_neither_its_lock_nor_its_changes(place):
    program = f"""if True:
        import os, sys
        from places import connect
        with connect({place.uri!r}) as db:
            db.executescript("PRAGMA cache_size = 3; BEGIN; UPDATE t SET n = 1")
            os.kill(os.getpid(), 9)"""
    with place.connect() as db:
        db.execute(f"CREATE TABLE t AS {FILL}")
        done = subprocess.run([sys.executable, "-c", program], env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)})
        assert done.returncode == -9
        assert set(db.execute("UPDATE t SET n = n + 2 RETURNING n")) == {(2,)}


@pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")
def test_a_forked_child_opens_its_own_connection(place):
    with place.connect() as db:
        db.executescript("CREATE TABLE t (a); INSERT INTO t VALUES ('parent')")
        if (child := os.fork()) == 0:
            status = 1
            try:
                with pytest.raises(sqlite3.OperationalError):
                    db.execute("SELECT * FROM t")
                db.close()
                with place.connect() as own:
                    own.execute("INSERT INTO t VALUES ('child')")
                status = 0
            finally:
                os._exit(status)
        assert os.waitpid(child, 0)[1] == 0
        assert db.execute("UPDATE t SET a = a RETURNING a").fetchall() == [("parent",), ("child",)]


def test_a_deleted_database_is_empty_and_can_be_written_again(tmp_path):
    with (
        connect(f"file:{tmp_path}/data?vfs=quorate&node_linger=0") as db,
        quorate.Pool(f"dqlite://{tmp_path}/data/main") as pool,
    ):
        for name in "first", "second":
            db.execute(f"CREATE TABLE {name} AS {FILL}")
            assert pool.query_row(f"SELECT count(*) FROM {name}") == (400,)
            with pool.transaction() as transaction:
                transaction.execute("PRAGMA delete_database")
            until("an empty database", lambda: value(db, "SELECT count(*) FROM sqlite_schema") == 0)


def test_a_connection_for_each_request_keeps_the_node(tmp_path):
    """The node's process has the directory as an argument."""

    def hosts():
        found = set()
        for line in Path("/proc").glob("[0-9]*/cmdline"):
            with suppress(OSError):
                found |= {line.parent.name} if bytes(tmp_path / "data") in line.read_bytes() else set()
        return found

    seen = []
    for _ in range(8):
        with connect(f"file:{tmp_path}/data?vfs=quorate") as db:
            db.executescript("CREATE TABLE IF NOT EXISTS t (a); INSERT INTO t VALUES (1); SELECT * FROM t")
            seen.append(hosts())
    assert seen[-1] and seen[-1] in seen[:-1]
    with connect(f"file:{tmp_path}/data?vfs=quorate&node_linger=0") as db:
        assert value(db, "SELECT count(*) FROM t") == 8
