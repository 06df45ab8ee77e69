"""The module quorate.sqlite3, beside Python's own: one program must give the same results with both."""

from __future__ import annotations

import datetime
import sqlite3
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from quorate import sqlite3 as ours


def program(module: Any, path: Path) -> list[Any]:
    seen: list[Any] = []

    def note(call: Callable[[], object]) -> None:
        try:
            seen.append(call())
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
    rows("SELECT ?", (2**64,))
    db.isolation_level = None
    rows("UPDATE t SET ok = 0")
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
    assert traced == ["CREATE TABLE t (n)", "ROLLBACK", "BEGIN", "SELECT * FROM t", "COMMIT"]
    assert caught.value.sqlite_errorname == "SQLITE_ERROR"


def test_a_file_is_left_alone(tmp_path: Path) -> None:
    (tmp_path / "db").write_bytes(b"mine")
    with pytest.raises(ours.OperationalError, match="quorate restore"):
        ours.connect(tmp_path / "db")
    assert (tmp_path / "db").read_bytes() == b"mine"
