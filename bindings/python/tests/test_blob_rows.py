"""A blob uses only the row that it has opened.

The axes: how the row loses its rowid, whether that is undone, what the blob has done before, and what it does next. All rows
have the same bytes, so no comparison can tell them apart. sqlite3 is the judge of each loss.
"""

from __future__ import annotations

import itertools
import sqlite3
import zlib
from contextlib import closing, suppress
from operator import setitem

import pytest
from quorate import sqlite3 as ours

SCHEMA = """
    PRAGMA foreign_keys = ON;
    CREATE TABLE owner (id INTEGER PRIMARY KEY);
    CREATE TABLE t (id INTEGER PRIMARY KEY, name UNIQUE, owner REFERENCES owner ON DELETE CASCADE, v {});
    CREATE TABLE job (n UNIQUE);
    CREATE TRIGGER sweep AFTER INSERT ON job
        BEGIN DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 'new', 2, zeroblob(4)); END;
"""
ROWS = """
    DELETE FROM job; DELETE FROM t; INSERT OR IGNORE INTO owner VALUES (1), (2);
    INSERT INTO t VALUES (1, 'first', 1, zeroblob(4)), (2, 'second', 2, zeroblob(4));
"""
NEW = "INSERT INTO t VALUES (1, 'new', 2, zeroblob(4))"
LOSSES = {
    "delete": f"DELETE FROM t WHERE id = 1; {NEW}",
    "delete all": f"DELETE FROM t; {NEW}",
    "returning": f"DELETE FROM t RETURNING id; {NEW}",
    "replace": NEW.replace("INSERT", "REPLACE"),
    "replace by another key": f"REPLACE INTO t VALUES (3, 'first', 2, zeroblob(4)); {NEW}",
    "swap": "UPDATE t SET id = 3 WHERE id = 1; UPDATE t SET id = 1 WHERE id = 2",
    "update or replace": "UPDATE OR REPLACE t SET id = 1 WHERE id = 2",
    "upsert": f"INSERT INTO t (id) VALUES (1) ON CONFLICT DO UPDATE SET id = 7; {NEW}",
    "trigger": "INSERT INTO job VALUES (1)",
    "cascade": f"DELETE FROM owner WHERE id = 1; {NEW}",
    "failure that keeps rows": "INSERT OR FAIL INTO job VALUES (1), (1)",
    "undone and repeated": f"SAVEPOINT a; DELETE FROM t; ROLLBACK TO a; DELETE FROM t; SAVEPOINT b; ROLLBACK TO b; {NEW}",
    "released savepoint": f"SAVEPOINT a; DELETE FROM t; {NEW}; RELEASE a; SAVEPOINT a; ROLLBACK TO a",
}
HARMLESS = [
    "UPDATE t SET name = name || '!'",
    "UPDATE t SET id = id",
    "INSERT INTO t (id) VALUES (1) ON CONFLICT DO UPDATE SET name = 'renamed'",
    "REPLACE INTO t VALUES (2, 'other', 2, x'00'); DELETE FROM t WHERE id = 2",
    "INSERT OR IGNORE INTO t (id) VALUES (1)",
    # The second row fails, which undoes the trigger of the first.
    "INSERT INTO job VALUES (1), (1)",
    "CREATE TEMP TABLE t (id INTEGER PRIMARY KEY); INSERT INTO temp.t VALUES (1); DROP TABLE temp.t",
    *(f"SAVEPOINT s; {loss}; ROLLBACK TO s" for loss in LOSSES.values()),
]
EARLIER = {"nothing": lambda blob: None, "read": lambda blob: blob.read(1), "write": lambda blob: blob.write(b"\0")}
NEXT = {
    "read": lambda blob: blob.read(2),
    "write": lambda blob: blob.write(b"XX"),
    "index": lambda blob: setitem(blob, 3, 7),
    "step": lambda blob: setitem(blob, slice(0, 4, 2), b"XX"),
}


def run(db, script):
    for statement in script.split(";"):
        with suppress(sqlite3.IntegrityError):
            db.execute(statement).fetchall()


def expires(access, blob):
    try:
        access(blob)
    except sqlite3.OperationalError as error:
        assert "abort" in str(error)
        return True
    return False


def has_ended(db, access, blob, table="t"):
    """A read may go on while the other row has the same bytes."""
    if access == "read":
        db.execute(f"UPDATE {table} SET v = x'09090909' WHERE rowid = 1")
    return expires(NEXT[access], blob)


@pytest.fixture(params=["", "CHECK (1)"], ids=["in place", "by update"])
def db(request):
    with closing(ours.connect(":memory:", isolation_level=None)) as db:
        db.executescript(SCHEMA.format(request.param))
        yield db


@pytest.mark.parametrize("loss", LOSSES)
def test_sqlite3_ends_the_blob(loss):
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as db:
        db.executescript(f"{SCHEMA.format('')} {ROWS} BEGIN")
        blob = db.blobopen("t", "v", 1, readonly=True)
        run(db, LOSSES[loss])
        assert expires(NEXT["read"], blob)


@pytest.mark.parametrize(("before", "after"), [("BEGIN", ""), ("", ""), ("BEGIN", "COMMIT; BEGIN; ROLLBACK")])
def test_a_blob_ends_with_its_row(db, before, after):
    wrong = []
    for number, (loss, access) in enumerate(itertools.product(LOSSES, NEXT)):
        earlier = list(EARLIER)[(number + number // 3) % 3]
        db.executescript(ROWS + before)
        with db.blobopen("t", "v", 1) as blob:
            EARLIER[earlier](blob)
            run(db, f"{LOSSES[loss]}; {after}")
            if not has_ended(db, access, blob) or db.execute("SELECT 1 FROM t WHERE hex(v) GLOB '*[1-8]*'").fetchall():
                wrong.append((loss, earlier, access))
        db.commit()
    assert wrong == []


@pytest.mark.parametrize("before", ["BEGIN", "BEGIN; UPDATE t SET name = name"])
def test_a_blob_outlives_what_leaves_its_row(db, before):
    for script, earlier in zip([*HARMLESS, *(f"{loss}; ROLLBACK" for loss in LOSSES.values())], itertools.cycle(EARLIER)):
        db.executescript(ROWS + before)
        with db.blobopen("t", "v", 1) as blob:
            EARLIER[earlier](blob)
            run(db, script)
            blob[3] = 7
        assert db.execute("SELECT id FROM t WHERE v = x'00000007'").fetchall() == [(1,)], script
        db.commit()


@pytest.mark.parametrize("access", NEXT)
@pytest.mark.parametrize(("begin", "undo"), [("BEGIN", "ROLLBACK"), ("BEGIN; SAVEPOINT s", "ROLLBACK TO s")])
def test_a_blob_ends_with_the_insert_of_its_row(db, begin, undo, access):
    db.executescript(f"{ROWS} DELETE FROM t; {begin}; {NEW}")
    blob = db.blobopen("t", "v", 1)
    run(db, f"{undo}; {NEW}")
    assert has_ended(db, access, blob)
    db.executescript(f"{ROWS} UPDATE t SET v = x'01020304'; {begin}; {LOSSES['replace']}")
    blob = db.blobopen("t", "v", 1)
    run(db, undo)
    assert blob.read(2) == b"\1\2" if access == "read" else expires(NEXT[access], blob)
    db.rollback()


@pytest.mark.parametrize("access", NEXT)
@pytest.mark.parametrize("is_repeated", [False, True])
def test_a_second_blob_outlives_the_rollback_of_the_writes_of_the_first(db, access, is_repeated):
    db.executescript(f"{ROWS} BEGIN; INSERT INTO t (id) VALUES (3)")
    first = db.blobopen("t", "v", 1)
    first[2] = 5
    second = db.blobopen("t", "v", 1)
    db.rollback()
    if is_repeated:
        first[2] = 5
    assert not expires(NEXT[access], second)


def test_a_blob_reads_on_after_its_row_was_replaced_by_a_copy(db):
    db.executescript(f"{ROWS} UPDATE t SET v = x'01020304'")
    blob = db.blobopen("t", "v", 1)
    db.execute("REPLACE INTO t SELECT * FROM t")
    assert [blob.read(1), blob.read(2), blob.read()] == [b"\1", b"\2\3", b"\4"]
    assert expires(NEXT["index"], blob)


def test_a_blob_reads_the_value_that_a_rollback_has_brought_back(db):
    db.executescript(f"{ROWS} BEGIN; UPDATE t SET v = x'01020304'")
    blob = db.blobopen("t", "v", 1)
    db.rollback()
    assert blob.read() == bytes(4)
    blob[0] = 1
    assert db.execute("SELECT hex(v) FROM t WHERE id = 1").fetchall() == [("01000000",)]


@pytest.mark.parametrize("access", NEXT)
@pytest.mark.parametrize("begin", ["", "BEGIN"])
@pytest.mark.parametrize(
    "script",
    [
        "DROP TABLE IF EXISTS temp.t",
        "ALTER TABLE t RENAME COLUMN name TO title",
        "ALTER TABLE t RENAME TO away; ALTER TABLE away RENAME TO t",
    ],
)
def test_a_blob_follows_an_update_after_its_row_has_stayed(db, script, begin, access):
    db.executescript(ROWS + begin)
    blob = db.blobopen("t", "v", 1)
    run(db, f"{script}; UPDATE t SET v = x'01010101'")
    assert not expires(NEXT[access], blob)
    db.rollback()


@pytest.mark.parametrize("access", NEXT)
@pytest.mark.parametrize("begin", ["", "BEGIN"])
@pytest.mark.parametrize(
    "script",
    [
        "DROP TABLE u; CREATE TABLE u (v); INSERT INTO u VALUES (zeroblob(4))",
        "DROP TABLE u; CREATE TABLE u AS SELECT x'01020304' AS v",
        "UPDATE u SET v = x'00'; DROP TABLE u; ALTER TABLE other RENAME TO u",
        "ALTER TABLE u RENAME TO old; ALTER TABLE other RENAME TO u",
    ],
)
def test_a_blob_ends_with_its_table(db, script, begin, access):
    db.executescript("CREATE TABLE u AS SELECT zeroblob(4) AS v; CREATE TABLE other AS SELECT x'01020304' AS v")
    blob = db.blobopen("u", "v", 1)
    run(db, f"{begin}; {script}")
    assert has_ended(db, access, blob, "u")
    db.rollback()


@pytest.mark.parametrize("access", NEXT)
def test_a_blob_ends_when_vacuum_gives_its_rowid_away(db, access):
    # These have the same CRC.
    own, other = (text + zlib.crc32(text).to_bytes(4, "little") for text in (b"bob", b"eve"))
    db.executescript(f"CREATE TABLE u (v); INSERT INTO u VALUES (0), (x'{own.hex()}'), (x'{other.hex()}')")
    db.execute("DELETE FROM u WHERE rowid = 1")
    blob = db.blobopen("u", "v", 2)
    assert db.execute("VACUUM").execute("SELECT v FROM u WHERE rowid = 2").fetchall() == [(other,)]
    assert expires(NEXT[access], blob)


@pytest.mark.parametrize("statement", ["VACUUM", "ALTER TABLE t RENAME COLUMN name TO title"])
def test_two_blobs_of_a_row_that_has_not_moved_write_in_turn(db, statement):
    db.executescript(ROWS)
    one, other = db.blobopen("t", "v", 1), db.blobopen("t", "v", 1)
    db.execute(statement)
    one[:2], other[2:] = b"ab", b"cd"
    assert db.execute("SELECT v FROM t WHERE id = 1").fetchall() == [(b"abcd",)]


def test_a_delete_that_was_prepared_earlier_is_seen(tmp_path):
    with closing(ours.connect(tmp_path / "db", autocommit=True)) as db, closing(ours.connect(tmp_path / "db")) as other:
        db.executescript("CREATE TABLE t (v); CREATE TABLE job (n)")
        db.execute("CREATE TRIGGER g AFTER INSERT ON job BEGIN DELETE FROM t; END")
        for _ in range(3):
            db.execute("DELETE FROM job").execute("INSERT INTO job VALUES (1)").execute("INSERT INTO t VALUES (x'00')")
        with db.blobopen("t", "v", 1) as blob:
            db.execute("INSERT INTO job VALUES (1)")
            other.executescript("INSERT INTO t VALUES (x'00')")
            assert expires(lambda blob: blob.write(b"a"), blob)


def test_the_node_forgets_closed_blobs(db):
    def followed():
        return [db.execute("SELECT quorate_blob_state(?)", [blob._identity._number]).fetchone()[0] == 0 for blob in blobs]

    db.executescript(ROWS)
    blobs = [db.blobopen("t", "v", 1), db.blobopen("t", "v", 2)]
    blobs[0].close()
    blobs.append(db.blobopen("t", "v", 1))
    assert followed() == [False, True, True]
    for blob in blobs:
        blob.close()
    db.execute("DELETE FROM job")
    assert followed() == [False] * 3
    for call in ("keep(NULL)", "follow(1, NULL, 't', 1, 1)"):
        with pytest.raises(ours.OperationalError, match=r"must be|needs"):
            db.execute(f"SELECT quorate_blob_{call}")
