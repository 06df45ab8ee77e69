"""The same statements on the VFS and on a file with a WAL, which is the judge."""

import random
import sqlite3
from contextlib import ExitStack, closing

import pytest
import quorate
from places import connect, value

CONTENT = "SELECT id, n, length(body), hex(substr(body, -4)) FROM t ORDER BY id"
ROWS = "WITH RECURSIVE i(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM i LIMIT {})"


def statement(chance):
    key, size = chance.randrange(300), chance.choice([5, 300, 3000, 20000])
    return chance.choice(
        [
            *["BEGIN", "BEGIN IMMEDIATE", "COMMIT", "COMMIT", "ROLLBACK", "SAVEPOINT a", "ROLLBACK TO a", "RELEASE a"],
            *[CONTENT, "SELECT count(*), sum(n) FROM t", f"SELECT id FROM t WHERE n = {key % 7} ORDER BY id"] * 2,
            f"INSERT INTO t VALUES ({key}, {key % 7}, printf('%0{size}d', {key}))",
            f"{ROWS.format(chance.choice([3, 60]))} REPLACE INTO t SELECT i + {key}, i % 7, printf('%0{size}d', i) FROM i",
            f"{ROWS.format(40)} INSERT INTO t SELECT {key} + 40 - i, 1, printf('%0{size}d', i) FROM i",
            f"UPDATE t SET n = n + 1 WHERE id % 3 = {key % 3}",
            f"DELETE FROM t WHERE id BETWEEN {key} AND {key + chance.choice([1, 200])}",
            chance.choice(["CREATE INDEX IF NOT EXISTS by_n ON t (n)", "DROP INDEX IF EXISTS by_n"]),
            chance.choice(["VACUUM", "PRAGMA incremental_vacuum(9)", f"PRAGMA user_version = {key}", "PRAGMA user_version"]),
            f"PRAGMA cache_size = {chance.choice([3, 2000])}",
            *["open a cursor", "fetch"],
        ]
    )


class Program:
    def __init__(self, stack, uri):
        self.connections = [stack.enter_context(connect(uri, timeout=0)) for _ in range(2)]
        self.cursors = [None, None]

    def run(self, index, sql):
        db = self.connections[index]
        try:
            if sql == "open a cursor":
                self.cursors[index] = db.execute(CONTENT)
            elif sql == "fetch":
                cursor, self.cursors[index] = self.cursors[index], None
                return cursor and cursor.fetchall()
            else:
                return db.execute(sql).fetchall(), db.in_transaction
        except sqlite3.Error as error:
            return error.sqlite_errorcode & 0xFF, db.in_transaction


@pytest.mark.parametrize("vacuum", ["NONE", "FULL", "INCREMENTAL"])
def test_two_connections_get_what_they_get_from_a_file(place, tmp_path, seed, vacuum):
    chance = random.Random(f"{seed} {vacuum} {place.uri.rpartition('&')[2]}")
    with ExitStack() as stack:
        ours, judge = Program(stack, place.uri), Program(stack, f"file:{tmp_path}/judge.db")
        for sql in (
            f"PRAGMA auto_vacuum = {vacuum}",
            "PRAGMA journal_mode = WAL",
            "CREATE TABLE t (id INTEGER PRIMARY KEY, n, body)",
        ):
            assert ours.run(0, sql) == judge.run(0, sql)
        for step in range(300):
            index, sql = chance.choice([0, 0, 0, 1]), statement(chance)
            assert ours.run(index, sql) == judge.run(index, sql), (step, index, sql)
        for index in 0, 1:
            for sql in "fetch", "COMMIT":
                assert ours.run(index, sql) == judge.run(index, sql)
        with place.driver() as driver:
            assert driver.execute(CONTENT).fetchall() == judge.connections[0].execute(CONTENT).fetchall()
            assert value(driver, "PRAGMA integrity_check") == "ok"


def test_a_transaction_larger_than_all_caches_is_rolled_back_and_committed(place):
    fill = f"{ROWS.format(5000)} INSERT INTO t SELECT i, printf('%03900d', i) FROM i"
    right = "SELECT count(*) FROM t WHERE body = printf('%03900d', id + ?)"
    with place.connect() as db, place.connect() as reader, place.driver() as driver:
        db.executescript(f"CREATE TABLE t (id INTEGER PRIMARY KEY, body); {fill}")
        reader.execute("BEGIN")
        assert value(reader, "SELECT max(id) FROM t") == 5000
        for end, added in ("ROLLBACK", 0), ("COMMIT", 1):
            db.executescript(f"BEGIN; UPDATE t SET body = printf('%03900d', id + 1); {end}")
            assert value(db, right, added) == value(driver, right, added) == 5000
        db.executescript("DELETE FROM t WHERE id > 10; VACUUM")
        assert value(reader, right, 0) == 5000
        reader.execute("COMMIT")
        assert value(reader, right, 1) == 10 and value(driver, "PRAGMA page_count") < 20


def test_functions_blobs_and_temporary_tables_are_the_program_s(place):
    with place.connect() as db, place.driver() as driver:
        db.create_function("twice", 1, lambda text: text * 2)
        db.create_collation("backwards", lambda one, other: (one < other) - (one > other))
        db.executescript("CREATE TABLE t (a, b); CREATE TEMP TABLE own AS VALUES ('x'), ('y')")
        db.execute("INSERT INTO t SELECT twice(column1), zeroblob(9000) FROM own ORDER BY column1 COLLATE backwards")
        with db.blobopen("t", "b", 1) as blob:
            blob[8000:8002] = b"ok"
        assert driver.execute("SELECT a, substr(b, 8001, 2) FROM t").fetchall() == [("yy", b"ok"), ("xx", b"\0\0")]
        driver.execute("ALTER TABLE t ADD COLUMN c DEFAULT 7")
        with place.connect() as other:
            assert value(other if "staleness" not in place.uri else driver, "SELECT sum(c) FROM t") == 14


def test_files_are_attached_and_copied_in_both_directions(place, tmp_path):
    with closing(sqlite3.connect(tmp_path / "old.db", autocommit=True)) as old, place.connect() as db:
        old.executescript("PRAGMA journal_mode = WAL; CREATE TABLE t AS SELECT 'old' AS a, randomblob(50000)")
        old.backup(db)
        db.executescript(f"ATTACH '{tmp_path}/old.db' AS old; ATTACH '{tmp_path}/new.db' AS new")
        db.executescript(
            "BEGIN; CREATE TABLE new.u AS SELECT a FROM old.t; UPDATE old.t SET a = 'seen';UPDATE main.t SET a = 'ours'; COMMIT"
        )
        db.execute(f"VACUUM INTO '{tmp_path}/vacuumed.db'")
        with closing(sqlite3.connect(tmp_path / "copy.db")) as copy:
            db.backup(copy)
        assert value(old, "SELECT a FROM t") == "seen"
    for name, table, expected in ("new", "u", "old"), ("vacuumed", "t", "ours"), ("copy", "t", "ours"):
        with closing(sqlite3.connect(tmp_path / f"{name}.db")) as file:
            assert value(file, f"SELECT a FROM {table}") == expected
    with place.driver() as driver:
        assert value(driver, "SELECT a FROM t") == "ours"


@pytest.mark.parametrize(
    ("write", "read"),
    [
        (
            "PRAGMA writable_schema = ON; INSERT INTO sqlite_schema VALUES ('view', 'v', 'v', 0, 'CREATE VIEW v AS SELECT 7')",
            "SELECT * FROM v",
        ),
        ("CREATE VIEW v AS SELECT 7", "SELECT * FROM v"),
        *((f"PRAGMA {name} = 7", f"PRAGMA {name}") for name in ("user_version", "application_id", "schema_version")),
    ],
)
def test_a_first_commit_of_one_page_is_kept(tmp_path, write, read):
    uri = f"file:{tmp_path}/data?vfs=quorate&node_linger=0"
    with connect(uri) as db:
        db.executescript(write)
    with connect(uri) as db:
        assert value(db, read) == 7


def test_each_pragma_of_a_file_has_as_many_rows(tmp_path):
    with connect(f"file:{tmp_path}/data?vfs=quorate&node_linger=0") as db, connect(f"file:{tmp_path}/file") as file:
        names = [name for (name,) in file.execute("PRAGMA pragma_list").fetchall()]
        ours, theirs = ({name: len(one.execute(f"PRAGMA {name}").fetchall()) for name in names} for one in (db, file))
        assert "mmap_size" in ours and ours == theirs


@pytest.mark.parametrize(
    "setting",
    [
        *(f"journal_mode = {mode}" for mode in ("WAL", "TRUNCATE", "PERSIST", "MEMORY", "OFF")),
        *("synchronous = OFF", "locking_mode = EXCLUSIVE", "page_size = 8192", "encoding = 'UTF-16'", "mmap_size = 1000000"),
    ],
)
def test_each_commit_arrives_whatever_the_pragmas(tmp_path, setting):
    with connect(f"file:{tmp_path}/data?vfs=quorate&node_linger=0") as db:
        db.executescript(f"PRAGMA {setting}; PRAGMA cache_size = 3; CREATE TABLE t (a)")
        for count in 1, 2, 3:
            db.executescript(
                "INSERT INTO t VALUES (randomblob(30000)); BEGIN; INSERT INTO t SELECT randomblob(90000); ROLLBACK"
            )
            with closing(quorate.connect(f"dqlite://{tmp_path}/data/main", autocommit=True, node_linger="0")) as driver:
                assert value(driver, "SELECT count(*) FROM t") == value(db, "SELECT count(*) FROM t") == count
                driver.execute("UPDATE t SET a = 0")
