"""`blobopen` on SQLite's own blobs, and on the SQL that stands for them."""

from __future__ import annotations

import random
import sys
import threading
import time
import tracemalloc
from contextlib import closing, nullcontext

import pytest
from quorate import sqlite3 as ours

LARGE = random.Random(0).randbytes(12_000_001)


@pytest.fixture
def db(tmp_path):
    with closing(ours.connect(tmp_path / "db", autocommit=True)) as db:
        yield db


@pytest.mark.parametrize("is_native", [True, False])
def test_a_blob_has_one_version_of_its_value(dqlite, is_native, monkeypatch):
    monkeypatch.setattr("quorate.sqlite3._blob._PART", 4)
    monkeypatch.setattr("quorate.sqlite3._blob._SUBSTRING", 4)
    monkeypatch.setattr(ours.Blob, "_is_native", is_native)
    with closing(ours.connect(dqlite, autocommit=True)) as db, closing(ours.connect(dqlite, autocommit=True)) as other:
        db.executescript("CREATE TABLE part (at); INSERT INTO part VALUES (CAST('oldoldold' AS BLOB))")
        reader, writer = db.blobopen("part", "at", 1, readonly=True), db.blobopen("part", "at", 1)
        writer.write(b"O")
        assert reader.read(3) == b"Old"
        other.execute("UPDATE part SET at = ?", (b"NEWNEWNEW",))
        assert reader.read(3) == b"old"
        db.execute("UPDATE part SET at = ?", (b"ownownown",))
        for access in (reader.read, reader.read, lambda: writer.write(b"L")):
            with pytest.raises(ours.OperationalError, match="aborted"):
                access()


@pytest.mark.parametrize("own", ["SELECT 1", "SELECT count(*) FROM t"])
def test_a_large_blob_is_received_as_it_is_read(db, tmp_path, own):
    db.execute("CREATE TABLE t (v)").execute("INSERT INTO t VALUES (?)", (LARGE,))
    tracemalloc.start()
    try:
        blob = db.blobopen("t", "v", 1, readonly=True)
        assert (len(blob), blob.read(9)) == (len(LARGE), LARGE[:9])
        assert tracemalloc.get_traced_memory()[1] < len(LARGE) / 4
    finally:
        tracemalloc.stop()
    with closing(ours.connect(tmp_path / "db", autocommit=True)) as other:
        other.blobopen("t", "v", 1)[-3:] = b"new"
    db.interrupt()
    assert blob[70_000] == LARGE[70_000]
    db.execute(own).fetchall()
    assert (blob[-3:], blob.read() == LARGE[9:]) == (LARGE[-3:], True)


def test_any_part_is_read_without_the_others(db, tmp_path):
    db.execute("CREATE TABLE t (v)").execute("INSERT INTO t VALUES (?)", (LARGE,))
    blob = db.blobopen("t", "v", 1, readonly=True)
    with closing(ours.connect(tmp_path / "db", autocommit=True)) as other:
        other.execute("UPDATE t SET v = 'new'")
    tracemalloc.start()
    try:
        assert blob[-10:] == LARGE[-10:]
        assert all(blob.read(50_000) == LARGE[at : at + 50_000] for at in range(0, len(LARGE), 50_000))
        assert tracemalloc.get_traced_memory()[1] < len(LARGE) / 3
    finally:
        tracemalloc.stop()
    assert db.execute("SELECT v FROM t").fetchall() == [("new",)]
    assert blob[9_000_000:9_000_009] == LARGE[9_000_000:9_000_009]


@pytest.mark.parametrize("link", ["", "CREATE TRIGGER g AFTER DELETE ON u BEGIN DELETE FROM t; END", "PRAGMA foreign_keys = 1"])
def test_a_blob_expires_only_through_a_write_that_can_reach_it(db, tmp_path, link):
    key = "REFERENCES u ON DELETE CASCADE" * ("foreign" in link)
    db.executescript(f"CREATE TABLE u (n PRIMARY KEY); CREATE TABLE t (v, n {key}); {link}")
    db.executescript("INSERT INTO u VALUES (1); INSERT INTO t VALUES ('old', 1)")
    blob = db.blobopen("t", "v", 1, readonly=True)
    with closing(ours.connect(tmp_path / "db", autocommit=True)) as other:
        other.execute("UPDATE t SET v = 'new'")
    db.execute("DELETE FROM u")
    with pytest.raises(ours.OperationalError, match="aborted") if link else nullcontext():
        assert blob.read() == b"old"


@pytest.mark.parametrize("check", ["", "CHECK (v NOT NULL)"])
def test_a_write_leaves_the_counters(db, check):
    db.executescript(f"CREATE TABLE t (v {check}); INSERT INTO t VALUES (x'01'), (x'02')")
    db.blobopen("t", "v", 1).write(b"a")
    assert (*db.execute("SELECT changes(), last_insert_rowid()").fetchone(), db.total_changes) == (2, 2, 2)


@pytest.mark.parametrize("own", ["DROP TABLE u", "VACUUM", "BEGIN; INSERT INTO t VALUES (1); ROLLBACK", "ALTER TABLE t ADD w"])
def test_a_blob_is_in_the_way_of_no_statement(db, own):
    db.executescript("CREATE TABLE u (v); CREATE TABLE t (v)").execute("INSERT INTO t VALUES (?)", (LARGE,))
    with db.blobopen("t", "v", 1) as blob:
        db.executescript(own)
        assert hash(blob.read()) == hash(LARGE)


@pytest.mark.parametrize("encoding", ["UTF-8", "UTF-16le"])
def test_a_write_fires_no_trigger_and_follows_its_transaction(db, encoding):
    db.executescript(f"PRAGMA encoding = '{encoding}'; CREATE TABLE t (v); INSERT INTO t VALUES (x'010203')")
    db.execute("CREATE TRIGGER gone AFTER UPDATE ON t BEGIN DELETE FROM t; END")
    db.blobopen("t", "v", 1).write(b"a")
    db.execute("BEGIN")
    db.blobopen("t", "v", 1).write(b"bc")
    assert [db.execute("SELECT v FROM t").fetchall() for _ in range(3)] == [[(b"bc\3",)]] * 3
    db.execute("ROLLBACK")
    assert (db.execute("SELECT v FROM t").fetchall(), db.total_changes) == ([(b"a\2\3",)], 1)


@pytest.mark.parametrize("is_native", [True, False])
def test_connections_write_their_own_parts_but_mix_no_values(db, tmp_path, is_native, monkeypatch):
    monkeypatch.setattr(ours.Blob, "_is_native", is_native)
    db.executescript("CREATE TABLE t (v); INSERT INTO t VALUES (zeroblob(4))")
    with closing(ours.connect(tmp_path / "db", autocommit=True)) as other:
        first, second = db.blobopen("t", "v", 1), other.blobopen("t", "v", 1)
        first[0], second[2], first[1], second[3] = b"acbd"
        assert db.execute("SELECT v FROM t").fetchall() == [(b"abcd",)]
        other.execute("UPDATE t SET v = ?", (b"wxyz",))
        with pytest.raises(ours.OperationalError, match="aborted"):
            first[2] = 1


def test_a_write_follows_checks_and_generated_columns(db):
    db.executescript("CREATE TABLE t (v CHECK (v < x'70')); CREATE TABLE u (v, w AS (hex(v)) STORED)")
    db.executescript("INSERT INTO t VALUES (x'01'); INSERT INTO u VALUES (x'01')")
    with pytest.raises(ours.IntegrityError):
        db.blobopen("t", "v", 1).write(b"z")
    db.blobopen("u", "v", 1).write(b"z")
    assert db.execute("SELECT w FROM u").fetchall() == [("7A",)]
    db.execute("CREATE TRIGGER gone AFTER UPDATE ON u BEGIN DELETE FROM u; END")
    with pytest.raises(ours.NotSupportedError, match="triggers"):
        db.blobopen("u", "v", 1)


def test_the_functions_of_the_node_check_their_arguments(db):
    db.executescript("CREATE TABLE t (v); INSERT INTO t VALUES (x'01'), (x'02'); BEGIN IMMEDIATE")
    read = "SELECT quorate_blob_read('main', 't', 'v', rowid, 0, ?, ?) FROM t"
    write = "quorate_blob_write('main', 't', 'v', 1, 1, {})"
    assert db.execute(read, (0, 2**40)).fetchall() == [(b"\1",), (b"\2",)]
    for bounds in ((-(2**63), 1), (2**32, 1), (0, -1)):
        assert db.execute(read, bounds).fetchall() == [(b"",)] * 2
    for rest in ("0, x'01', 4294967296, x'07'", "0, x'01', -1, x'07'", "0, NULL, 0, x'07'", "0, x'01', 0, x'0707'"):
        with pytest.raises(ours.OperationalError, match="aborted"):
            db.execute(f"DELETE FROM t WHERE {write.format(rest)}")
    with pytest.raises(ours.OperationalError, match="only a statement that writes"):
        db.execute("SELECT " + write.format("0, x'01', 0, x'07'"))
    db.execute("COMMIT")


def test_a_blob_that_has_read_does_not_write_into_the_next_row_with_its_rowid(db, tmp_path):
    db.executescript("CREATE TABLE t (v); INSERT INTO t VALUES ('firstdoc')")
    with db.blobopen("t", "v", 1) as blob, closing(ours.connect(tmp_path / "db")) as other:
        blob.read(2)
        other.executescript("DELETE FROM t; INSERT INTO t VALUES ('otherdoc')")
        with pytest.raises(ours.OperationalError, match="aborted"):
            blob.write(b"XX")
    assert db.execute("SELECT v FROM t").fetchall() == [("otherdoc",)]


@pytest.mark.parametrize("check", ["", "CHECK (1)"])
@pytest.mark.parametrize("has_written", [False, True])
def test_a_blob_that_has_read_loses_no_update_of_another(db, tmp_path, check, has_written):
    db.executescript(f"CREATE TABLE t (v {check}); INSERT INTO t VALUES (zeroblob(100000))")
    with db.blobopen("t", "v", 1) as blob, closing(ours.connect(tmp_path / "db")) as other:
        blob.write(b"a" * has_written)
        rest = blob[1:]
        with other.blobopen("t", "v", 1) as its:
            its[-1] = 7
        with pytest.raises(ours.OperationalError, match="aborted"):
            blob[1:] = rest
        blob[5] = 1
    assert db.execute("SELECT substr(v, 6, 1), substr(v, -1) FROM t").fetchall() == [(b"\1", b"\7")]


BEGINNINGS = ["BEGIN", "BEGIN IMMEDIATE", "SAVEPOINT s", "INSERT INTO log VALUES (1)"]


@pytest.mark.parametrize("is_native", [True, False])
@pytest.mark.parametrize("begin", BEGINNINGS)
@pytest.mark.parametrize("seen", [0, 1, 2])
def test_a_transaction_reads_no_old_version(db, tmp_path, is_native, begin, seen, monkeypatch):
    monkeypatch.setattr(ours.Blob, "_is_native", is_native)
    db.executescript("CREATE TABLE log (n); CREATE TABLE t (v); INSERT INTO t VALUES (zeroblob(2))")
    with closing(ours.connect(tmp_path / "db")) as own, own, own.blobopen("t", "v", 1) as blob:
        blob.read(seen)
        db.execute("UPDATE t SET v = x'0707'")
        own.execute(begin)
        if seen == 1:
            # It would continue the old version.
            with pytest.raises(ours.OperationalError, match="aborted"):
                blob.read(1)
        blob[0] += 1
    assert db.execute("SELECT v FROM t").fetchall() == [(bytes([8, 7]),)]


@pytest.mark.parametrize("is_native", [True, False])
@pytest.mark.parametrize("undo", ["ROLLBACK", "ROLLBACK TO s; COMMIT", "UPDATE t SET v = zeroblob(2); COMMIT"])
@pytest.mark.parametrize("reads", [False, True])
def test_a_blob_follows_its_own_connection_where_that_mixes_nothing(db, is_native, undo, reads, monkeypatch):
    monkeypatch.setattr(ours.Blob, "_is_native", is_native)
    db.executescript("CREATE TABLE t (v); INSERT INTO t VALUES (zeroblob(2)); BEGIN; SAVEPOINT s")
    with db.blobopen("t", "v", 1) as blob:
        blob[0] = 5
        for statement in undo.split(";"):
            db.execute(statement)
        blob[0] = blob[0] + 7 if reads else 7
        assert blob[:] == b"\7\0"
        db.execute("UPDATE t SET v = x'0102'")
        assert blob[:] == b"\1\2"


@pytest.fixture
def record(db, tmp_path):
    """A blob of three zeros, and a function with which another connection replaces them."""
    db.executescript("CREATE TABLE t (v); INSERT INTO t VALUES (zeroblob(3))")
    with db.blobopen("t", "v", 1) as blob, closing(ours.connect(tmp_path / "db", autocommit=True)) as other:
        yield blob, lambda *value: other.execute("UPDATE t SET v = ?", [bytes(value)])


def test_each_transaction_updates_the_current_fields(db, record):
    blob, replace = record
    for number in (3, 7):
        replace(*[number] * 3)
        db.execute("BEGIN IMMEDIATE")
        blob[0] += 1
        blob[1] += 1
        db.execute("COMMIT")
    assert db.execute("SELECT hex(v) FROM t").fetchall() == [("080807",)]


def test_only_the_bytes_that_were_read_bind_a_blob(db, record):
    blob, replace = record
    assert (blob[0], blob[2]) == (0, 0)
    replace(0, 7, 0)
    db.execute("BEGIN")
    assert (blob[0], blob[1]) == (0, 7)
    db.execute("COMMIT")
    replace(7, 7, 7)
    db.execute("BEGIN")
    with pytest.raises(ours.OperationalError, match="aborted"):
        blob[::2] = b"\1\1"
    db.execute("ROLLBACK")


@pytest.mark.parametrize("is_own", [True, False])
@pytest.mark.parametrize("how", ["execute", "returning", "many", "iterator", "savepoint", "failing", "no savepoint"])
def test_a_blob_does_not_follow_its_rowid_to_a_new_row(db, record, tmp_path, how, is_own):
    sql = "DELETE FROM t WHERE rowid = ?"
    if how == "execute":
        assert db.execute(sql, (1,)).rowcount == 1
    elif how == "returning":
        assert db.execute(f"{sql} RETURNING rowid", (1,)).fetchall() == [(1,)]
    elif how == "savepoint":
        db.executescript("BEGIN; DELETE FROM t; SAVEPOINT s; DELETE FROM t; ROLLBACK TO s; COMMIT")
    elif how == "failing":
        db.execute("CREATE TRIGGER g AFTER DELETE ON t BEGIN SELECT RAISE(FAIL, 'late'); END")
        with pytest.raises(ours.IntegrityError):
            db.execute(sql, (1,))
    elif how == "no savepoint":
        with pytest.raises(ours.OperationalError):
            db.executescript("BEGIN; DELETE FROM t; ROLLBACK TO s")
        db.execute("COMMIT")
    else:
        rows = (list if how == "many" else iter)([(2,), (1,), (3,)])
        assert db.executemany(sql, rows).rowcount == 1
    with closing(ours.connect(tmp_path / "db", autocommit=True)) as other:
        (db if is_own else other).execute("INSERT INTO t VALUES (x'010203')")
    db.execute("BEGIN").execute("ROLLBACK")
    with pytest.raises(ours.OperationalError, match="aborted"):
        record[0].write(b"ann")


@pytest.mark.parametrize("later", ["", "SAVEPOINT s; ROLLBACK TO s", "SAVEPOINT s; DELETE FROM t; rollback transaction to s"])
@pytest.mark.parametrize("deletion", ["DELETE FROM t", "WITH x AS (SELECT 1) delete FROM t WHERE rowid IN x"])
@pytest.mark.parametrize("value", ["000000", "010203"])
def test_no_later_savepoint_brings_a_deleted_row_back(db, record, deletion, later, value):
    db.executescript(f"BEGIN; {deletion}; INSERT INTO t VALUES (x'{value}'); {later}")
    with pytest.raises(ours.OperationalError, match="no such savepoint"):
        db.execute("ROLLBACK TO none")
    with pytest.raises(ours.OperationalError, match="aborted"):
        record[0].write(b"ann")
    assert db.execute("COMMIT").execute("SELECT hex(v) FROM t WHERE rowid = 1").fetchall() == [(value,)]


@pytest.mark.parametrize(("kept", "dropped"), ["tu", "ut"])
def test_a_blob_of_a_dropped_table_hides_no_deletion_from_another(db, kept, dropped):
    db.executescript("CREATE TABLE t AS SELECT x'00' AS v; CREATE TABLE u AS SELECT * FROM t")
    with db.blobopen(kept, "v", 1) as blob, db.blobopen(dropped, "v", 1):
        db.executescript(f"DROP TABLE {dropped}; DELETE FROM {kept}; INSERT INTO {kept} VALUES (x'01')")
        with pytest.raises(ours.OperationalError, match="aborted"):
            blob.write(b"a")


def test_a_delete_that_cannot_run_takes_no_snapshot(db, record):
    with pytest.raises(ours.OperationalError, match="no such column"):
        db.execute("BEGIN").execute("DELETE FROM t WHERE none")
    record[1](1, 2, 3)
    assert db.execute("DELETE FROM t").rowcount == 1
    db.execute("ROLLBACK")


def test_a_row_is_not_taken_for_deleted_without_an_answer(db, record, monkeypatch):
    def interrupted(*_):
        raise ours.OperationalError("interrupted", kind="cancelled")

    with monkeypatch.context() as patch:
        patch.setattr("quorate.sqlite3._blob._ask", interrupted)
        db.execute("DELETE FROM t WHERE rowid = 2")
    db.execute("UPDATE t SET v = x'070707'")
    assert record[0].read() == bytes([7, 7, 7])


def test_the_query_for_a_blobs_row_has_the_time_that_its_statement_has_left(tmp_path, monkeypatch):
    left = []

    def noting(session):
        left.append(session._time_left())
        return left[-1]

    with closing(ours.connect(f"dqlite://{tmp_path}/db?timeout=60s", autocommit=True)) as db:
        db.create_function("pause", 1, time.sleep)
        db.executescript("CREATE TABLE t (v); INSERT INTO t VALUES (zeroblob(3))")
        with db.blobopen("t", "v", 1):
            monkeypatch.setattr("quorate._session.Session._timeout", noting)
            db.execute("DELETE FROM t WHERE pause(0.2)")
            assert 0 < left[-1] <= 59_800


@pytest.mark.parametrize(
    "deletion",
    [
        "DELETE FROM t WHERE rowid = 2",
        "DELETE FROM log",
        "DELETE FROM t WHERE rowid = 2; INSERT INTO t VALUES (1); DELETE FROM t WHERE rowid = 2",
        "UPDATE t SET v = v WHERE v = 'delete'",
        "SAVEPOINT s; DELETE FROM t; ROLLBACK TO s",
        "SAVEPOINT s; DELETE FROM t; SAVEPOINT later; RELEASE later; ROLLBACK TO s",
        "SAVEPOINT s; DELETE FROM t; SAVEPOINT s; RELEASE s; ROLLBACK TO s",
        "SAVEPOINT s; DELETE FROM t; SAVEPOINT later; SAVEPOINT s; ROLLBACK TO later; ROLLBACK TO s",
        'SAVEPOINT "outer-1"; DELETE FROM t; SAVEPOINT "inner-1"; ROLLBACK TO "outer-1"',
        "SAVEPOINT s; DELETE FROM t; SAVEPOINT later /* s */; ROLLBACK TO s",
        "SAVEPOINT s; DROP TABLE t; ROLLBACK TO s",
        "CREATE TEMP TABLE t (n); DROP TABLE temp.t",
        "CREATE TABLE u AS SELECT v FROM t; DROP TABLE t; CREATE TABLE t AS SELECT v FROM u; DROP TABLE u",
        "CREATE TABLE u AS SELECT v FROM t; DROP TABLE t; ALTER TABLE u RENAME TO t",
        "SAVEPOINT s; DELETE FROM t; RELEASE s; ROLLBACK; BEGIN",
    ],
)
def test_a_blob_follows_its_value_beside_the_deletion_of_other_rows(db, record, deletion):
    blob, replace = record
    db.execute("CREATE TABLE log (n)")
    for number in (3, 7):
        replace(*[number] * 3)
        db.execute("BEGIN IMMEDIATE").executescript(deletion)
        blob[0] += 1
        db.execute("INSERT INTO log VALUES (1)").execute("COMMIT")
    assert db.execute("SELECT hex(v) FROM t").fetchall() == [("080707",)]


def test_a_delete_that_rolls_back_gives_the_next_transaction_no_snapshot(db, record):
    db.execute("CREATE TRIGGER g BEFORE DELETE ON t BEGIN SELECT RAISE(ROLLBACK, 'no'); END")
    db.autocommit = False
    with pytest.raises(ours.IntegrityError):
        db.execute("DELETE FROM t")
    record[1](1, 2, 3)
    assert db.execute("SELECT hex(v) FROM t").fetchall() == [("010203",)]


def test_a_blob_leaves_the_rows_of_returning_to_their_cursor(tmp_path):
    with closing(ours.connect(tmp_path / "db")) as db:
        db.execute("CREATE TABLE t AS WITH n (i) AS (SELECT 1 UNION SELECT i + 1 FROM n LIMIT 3000) SELECT x'00' AS v FROM n")
        with db.blobopen("t", "v", 1):
            rows = db.execute("DELETE FROM t RETURNING zeroblob(iif(rowid = 3000, 2000000, 1000))")
            assert rows.fetchone() == (bytes(1000),)
            assert rows.fetchall() == [(bytes(1000),)] * 2998 + [(bytes(2000000),)]


@pytest.mark.parametrize("last", ["DELETE FROM t", "COMMIT", "RELEASE s", None])
def test_a_statement_that_has_run_waits_for_no_other_thread(tmp_path, last):
    is_inside, may_leave, was_in_time = threading.Event(), threading.Event(), []

    def hold(_):
        is_inside.set()
        was_in_time.append(may_leave.wait(10))

    def let_in(frame, event, _):
        if event == "return" and (frame.f_back.f_code.co_name, frame.f_code.co_name) in [
            ("_send", "execute"),
            ("_end", "_commit_as_sqlite"),
        ]:
            sys.setprofile(None)
            db.set_trace_callback(hold)
            other.start()
            is_inside.wait()

    with closing(ours.connect(tmp_path / "db", check_same_thread=False)) as db:
        db.executescript("CREATE TABLE t (v); INSERT INTO t VALUES (x'00')")
        other = threading.Thread(target=db.executescript, args=["SELECT 1"])
        with db.blobopen("t", "v", 1):
            if last == "DELETE FROM t":
                db.autocommit = True
            else:
                db.execute("SAVEPOINT s").execute("DELETE FROM t")
            sys.setprofile(let_in)
            db.execute(last) if last else db.commit()
            may_leave.set()
            other.join()
    assert was_in_time == [True]


def test_a_commit_does_not_make_the_next_transactions_deletion_final(db, record):
    def as_another_thread(frame, event, _):
        if event == "return" and (frame.f_back.f_code.co_name, frame.f_code.co_name) == ("_send", "execute"):
            sys.setprofile(None)
            db.execute("BEGIN").execute("DELETE FROM t")

    db.execute("BEGIN")
    sys.setprofile(as_another_thread)
    db.execute("COMMIT").execute("ROLLBACK")
    assert record[0].read() == bytes(3)


def test_each_transaction_reads_the_current_fields(db, record):
    blob, replace = record
    for number in (3, 7):
        replace(*[number] * 3)
        db.execute("BEGIN")
        blob.seek(1)
        assert blob.read(1) + blob.read(1) == bytes([number] * 2)
        db.execute("COMMIT")


@pytest.mark.parametrize("by_method", [True, False])
@pytest.mark.parametrize("is_refused", [True, False])
def test_only_a_commit_that_succeeds_makes_a_deletion_final(tmp_path, by_method, is_refused):
    with closing(ours.connect(tmp_path / "db")) as db:
        db.executescript(
            f"PRAGMA foreign_keys = {is_refused}; CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, x'07');"
            "CREATE TABLE u (id REFERENCES t DEFERRABLE INITIALLY DEFERRED); INSERT INTO u VALUES (1)"
        )
        blob = db.blobopen("t", "v", 1)
        db.execute("DELETE FROM t")
        if not is_refused:
            db.execute("INSERT INTO t VALUES (1, x'07')")
        with pytest.raises(ours.IntegrityError) if is_refused else nullcontext():
            db.commit() if by_method else db.execute("COMMIT")
        # With a trace, BEGIN is a step of its own.
        db.set_trace_callback(len)
        db.execute("DELETE FROM u")
        db.rollback()
        with nullcontext() if is_refused else pytest.raises(ours.OperationalError, match="aborted"):
            assert blob.read() == b"\7"
