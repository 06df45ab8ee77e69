"""The module quorate.sqlite3, beside Python's own: one program must give the same results with both."""

from __future__ import annotations

import datetime
import re
import sqlite3
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any

import pytest
from quorate import sqlite3 as ours
from quorate.sqlite3 import _vfs

import programs


def program(module: Any, path: Path) -> list[Any]:
    seen: list[Any] = []

    def note(call: Callable[[], object]) -> None:
        try:
            seen.append(call())
        except module.Error as error:
            seen.append((type(error), re.sub(r"\d{6,}", "a thread", str(error))))
        except Exception as error:
            seen.append(type(error).__name__)

    def rows(sql: str, *parameters: Any) -> None:
        note(lambda: (db.execute(sql, *parameters).fetchall(), db.in_transaction, other.execute("SELECT * FROM t").fetchall()))

    db, other = module.connect(path), module.connect(str(path), timeout=0)
    db.executescript("CREATE TABLE t (id INTEGER PRIMARY KEY, at TIMESTAMP, ok BOOLEAN, p REFERENCES t)")
    db.execute("CREATE VIEW v AS SELECT 1")
    rows("INSERT INTO t VALUES (1, ?, ?, 99)", (datetime.datetime(2024, 3, 1, 10), True))
    note(lambda: other.execute("DELETE FROM t"))
    other.rollback()
    with db:
        cursor = db.cursor()
        note(lambda: (cursor.fetchone(), cursor.lastrowid, cursor.rowcount, cursor.description))
        cursor.execute("INSERT INTO t (at) VALUES (:at)", {"at": datetime.date(2024, 3, 1)})
        note(lambda: (cursor.fetchall(), cursor.lastrowid, cursor.rowcount, db.total_changes))
        note(lambda: (cursor.execute("SELECT at FROM t").description, cursor.fetchmany(), list(cursor), cursor.lastrowid))
    note(lambda: [line for line in db.iterdump() if not line.startswith("PRAGMA")])
    for sql in ("SAVEPOINT a", "DELETE FROM t WHERE id = 2", "RELEASE a", "DELETE FROM missing", "SELEC", "SELECT ?"):
        rows(sql)
    rows("INSERT INTO t (id) VALUES (1)")
    for sql in ("INSERT INTO t (id) VALUES (5)", "INSERT OR ROLLBACK INTO t (id) VALUES (1)", "SELECT count(*) FROM t"):
        rows(sql)
    note(lambda: db.executemany("INSERT INTO t (id) VALUES (?)", [(6,), (7,)]).rowcount)
    for first, failing in ((10, [(10,), (12,)]), (20, [(), (22,)]), (30, [("x",), (32,)]), (40, map(int, "x"))):
        note(partial(db.executemany, "INSERT INTO t (id) VALUES (?)", chain([(first,), (first + 1,)], failing)))
    note(lambda: db.executemany("INSERT INTO t (id) VALUES (?)", zip(range(100, 1200))).rowcount)
    note(lambda: db.executemany("DELETE FROM t WHERE id = ?", zip(range(101, 2149))).rowcount)
    rows("SELECT ?", (2**64,))
    rows("SELECT group_concat(id), ? FROM t", "a")
    db.commit()
    note(lambda: db.executemany("INSERT OR ROLLBACK INTO t (id) VALUES (?)", [(50,), (1,), (51,)]))
    rows("SELECT count(*) FROM t")
    note(lambda: db.executescript("BEGIN; INSERT OR ROLLBACK INTO t (id) VALUES (1); COMMIT"))
    db.isolation_level = None
    note(lambda: db.executemany("INSERT INTO t (id) VALUES (?)", [(60,), (1,), (61,)]))
    rows("UPDATE t SET ok = 0")
    db.row_factory = lambda *arguments: arguments[1][0]
    rows("SELECT 1")
    db.row_factory, db.text_factory = module.Row, bytes
    note(lambda: dict(db.execute("SELECT 'é' AS a, x'ff' AS b, 1.5 AS c").fetchone()))
    with ThreadPoolExecutor(1) as thread:
        thread.submit(note, db.cursor).result()
    with closing(module.connect(f"file:{path}?mode=ro", uri=True, detect_types=module.PARSE_DECLTYPES)) as reader:
        note(lambda: reader.execute("SELECT at FROM t").fetchall())
        note(lambda: reader.execute("DELETE FROM t"))
    note(lambda: module.connect(path.parent / "missing" / "db"))
    db.close()
    other.close()
    note(db.commit)
    note(cursor.fetchone)
    return seen


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_a_program_gets_the_results_of_sqlite3(tmp_path: Path) -> None:
    found, wanted = program(ours, tmp_path / "our db"), program(sqlite3, tmp_path / "theirs")
    assert [pair for pair in zip(found, wanted) if pair[0] != pair[1]] == []


def test_autocommit_false_keeps_a_transaction_open(dqlite: str) -> None:
    traced: list[str] = []
    with closing(ours.connect(dqlite, autocommit=False)) as connection:
        connection.set_trace_callback(traced.append)
        connection.executescript("CREATE TABLE t (n);")
        connection.rollback()
        with pytest.raises(ours.OperationalError, match="no such table") as caught:
            connection.execute("SELECT * FROM t")
        connection.autocommit = True
    assert traced == ["CREATE TABLE t (n);", "ROLLBACK", "BEGIN", "COMMIT"]
    assert caught.value.sqlite_errorname == "SQLITE_ERROR"


@pytest.mark.parametrize("autocommit", [False, True])
@pytest.mark.parametrize("method", ["execute", "executemany", "executescript"])
def test_the_first_write_of_a_deferred_transaction_waits_for_the_lock(dqlite: str, autocommit: bool, method: str) -> None:
    def write() -> None:
        getattr(waiter, method)("INSERT INTO t VALUES (2)", *[[(), ()]] * (method == "executemany"))

    with closing(ours.connect(dqlite)) as holder, closing(ours.connect(dqlite, 0.05, autocommit=autocommit)) as waiter:
        holder.execute("CREATE TABLE t (n)")
        holder.execute("INSERT INTO t VALUES (1)")
        if autocommit:
            waiter.execute("BEGIN")
        began = time.monotonic()
        with pytest.raises(ours.OperationalError, match=r"database is locked$"):
            write()
        assert time.monotonic() - began > 0.025 and waiter.in_transaction
        holder.commit()
        write()
        waiter.execute("ROLLBACK")
        assert holder.execute("SELECT n FROM t").fetchall() == [(1,)]


@pytest.mark.parametrize("options", ["", "&exactly_once=on"])
@pytest.mark.parametrize("level", ["", None])
@pytest.mark.parametrize("rows", [1, 3000])
def test_lastrowid_after_returning(dqlite: str, options: str, level: str | None, rows: int) -> None:
    url = f"{dqlite}{'' if '?' in dqlite else '?refresh=on'}{options}"
    with closing(ours.connect(url, isolation_level=level)) as connection:
        cursor = connection.executescript("CREATE TABLE t (n)").execute("INSERT INTO t VALUES (0)")
        cursor.execute("INSERT INTO t SELECT value FROM json_each(?) RETURNING rowid", (str(list(range(rows))),))
        assert cursor.lastrowid == 1 + rows == max(cursor.fetchall())[0]


def test_a_file_is_left_alone(tmp_path: Path) -> None:
    (tmp_path / "db").write_bytes(b"mine")
    with pytest.raises(ours.OperationalError, match="quorate restore"):
        ours.connect(tmp_path / "db")
    assert (tmp_path / "db").read_bytes() == b"mine"


def test_a_directory_without_a_database_is_left_alone(tmp_path: Path) -> None:
    with pytest.raises(ours.OperationalError, match="has no database"):
        ours.connect(f"file:{tmp_path}?mode=ro", uri=True)
    (tmp_path / "notes").touch()
    with pytest.raises(ours.OperationalError, match="other files"):
        ours.connect(tmp_path)
    assert [one.name for one in tmp_path.iterdir()] == ["notes"]


def test_a_factory_gets_the_arguments_that_were_given(dqlite: str) -> None:
    class Own(ours.Connection):
        def __init__(self, database: str, factory: object) -> None:
            super().__init__(database, isolation_level=None)

    with closing(ours.connect(dqlite, factory=Own)) as connection:
        assert connection.isolation_level is None


@pytest.mark.parametrize("module", [sqlite3, ours])
def test_an_immutable_database_is_only_read(module: Any, tmp_path: Path) -> None:
    with closing(module.connect(tmp_path / "db")) as writer:
        writer.execute("CREATE TABLE t (n)")
        with closing(module.connect(f"file:{tmp_path}/db?immutable=1", uri=True)) as reader:
            assert reader.execute("SELECT n FROM t").fetchall() == []
            with pytest.raises(module.OperationalError, match="readonly"):
                reader.execute("DROP TABLE t")


def test_the_target_of_a_backup_may_belong_to_another_thread(dqlite: str) -> None:
    with closing(ours.connect(dqlite, check_same_thread=False)) as source, closing(ours.connect(":memory:")) as target:
        source.execute("CREATE TABLE t AS SELECT 1")
        with ThreadPoolExecutor(1) as threads:
            threads.submit(source.backup, target).result()
        assert target.execute("SELECT * FROM t").fetchall() == [(1,)]


@pytest.mark.parametrize("count", [True, False, -1])
def test_any_integer_is_a_number_of_cached_statements(count):
    for module in (sqlite3, ours):
        with closing(module.connect(":memory:", cached_statements=count)) as db:
            assert db.execute("SELECT ?", [7]).fetchall() == [(7,)]


def test_it_is_sqlite3(tmp_path):
    class Standard(sqlite3.Connection):
        pass

    assert {name for name in dir(sqlite3) if name[0] != "_" and getattr(ours, name, None) != getattr(sqlite3, name)} <= {
        *("Connection", "connect", "dbapi2", "dump")
    }
    ways = [ours.connect, ours.Connection, partial(ours.connect, factory=Standard)]
    ways += [lambda path: ours.connect(path, 1, 0, None, True, lambda *given, **more: ours.Connection(*given, **more))]
    for way in ways:
        with closing(way(tmp_path / "db")) as db:
            assert isinstance(db, sqlite3.Connection) and db.execute("PRAGMA quorate_error").fetchall() == [("",)]


def test_a_factory_that_opens_another_database_is_refused(tmp_path):
    with pytest.raises(ours.NotSupportedError, match="factory"):
        ours.connect(tmp_path / "db", factory=lambda *_, **__: sqlite3.connect(":memory:"))


@pytest.mark.parametrize("autocommit", [False, True])
def test_a_connection_string_has_its_settings(dqlite, autocommit):
    url = f"{dqlite.partition('?')[0]}?on_connect=PRAGMA foreign_keys=ON&busy_timeout=7s&pool_max_conns=3"
    with closing(ours.connect(url, autocommit=autocommit)) as db:
        assert db.execute("SELECT * FROM pragma_foreign_keys, pragma_busy_timeout").fetchall() == [(1, 7000)]
        assert db.in_transaction != autocommit


def test_a_python_without_extensions_registers_the_vfs_by_its_symbols(tmp_path):
    program = """
        import sqlite3, sys
        from quorate.sqlite3 import _vfs
        _vfs.register_by_symbols()
        print(sqlite3.connect(f"file:{sys.argv[1]}?vfs=quorate", uri=True).execute("CREATE TABLE t (n)").connection.close())
    """
    try:
        _vfs.register_by_symbols()
    except ours.NotSupportedError as error:
        assert "hides its SQLite" in str(error) and hasattr(sqlite3.Connection, "load_extension")
    else:
        assert programs.run(program, tmp_path / "db") == "None\n"
