"""The functions, aggregates and collations of a program, beside those of Python's own sqlite3."""

from __future__ import annotations

import contextvars
import gc
import os
import sqlite3
import threading
import weakref
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import pytest
from quorate import sqlite3 as ours

pytestmark = pytest.mark.skipif(os.environ.get("QUORATE_LIBDQLITE") == "libdqlite.so.0", reason="needs the engine")


class Sum:
    def __init__(self) -> None:
        self.total = 0

    def step(self, value: int) -> None:
        self.total += value

    def inverse(self, value: int) -> None:
        self.total -= value

    def value(self) -> int:
        return self.total

    finalize = value


def backwards(first: str, second: str) -> int:
    return (first < second) - (first > second)


@pytest.fixture
def db(tmp_path: Path) -> Iterator[ours.Connection]:
    with closing(ours.connect(tmp_path / "db", isolation_level=None, check_same_thread=False)) as connection:
        yield connection


def program(module: Any, path: Path) -> list[Any]:
    db, seen = module.connect(path), []

    def rows(sql: str, *parameters: Any) -> None:
        try:
            seen.append(db.execute(sql, parameters).fetchall())
        except module.Error as error:
            seen.append((type(error).__name__, str(error).partition(";")[0]))

    db.executescript("CREATE TABLE t (n, s); INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')")
    db.create_function("same", 1, lambda value: value, deterministic=True)
    db.create_function("listed", -1, lambda *values: repr(values))
    db.create_function("fails", 0, lambda: 1 / 0)
    db.create_function("odd", 0, object)
    for value in (None, 0, -(2**63), 1.5, float("inf"), "", "é", b"", b"\0\xff", "x" * 300_000):
        rows("SELECT same(?1), typeof(same(?1)), listed(?1, 2), listed()", value)
    for sql in ("SELECT fails()", "SELECT odd()", "SELECT same(1, 2)", "SELECT abs(-1)", "CREATE INDEX i ON t (same(n))"):
        rows(sql)
    db.create_function("ABS", 1, lambda value: "mine")
    db.create_function("regexp", 2, lambda pattern, text: pattern in text)
    rows("SELECT abs(-1)")
    rows("SELECT n FROM t WHERE s REGEXP 'b'")
    db.create_function("abs", 1, lambda value: "again")
    rows("SELECT abs(-1)")
    db.create_aggregate("added", 1, Sum)
    rows("SELECT added(n), added(2 * n) FROM t GROUP BY n > 1")
    rows("SELECT added(n) FROM t WHERE 0")
    rows("SELECT added(s) FROM t")
    db.create_collation("backwards", backwards)
    rows("SELECT s FROM t ORDER BY s COLLATE backwards")
    db.create_collation("backwards", None)
    rows("SELECT s FROM t ORDER BY s COLLATE backwards")
    rows("INSERT INTO t VALUES (same(4), 'd')")
    rows("INSERT INTO t VALUES (5, 'e'), (fails(), 'f')")
    db.executemany("INSERT INTO t VALUES (?, listed(?))", [(6, 6), (7, 7)])
    db.commit()
    rows("SELECT * FROM t")
    with pytest.raises(module.Error):
        db.create_function("f", -5, abs)
    db.close()
    db = module.connect(path)
    rows("SELECT listed(), abs(-1)")
    db.close()
    return seen


def test_a_program_gets_the_results_of_sqlite3(tmp_path: Path) -> None:
    found, wanted = program(ours, tmp_path / "ours"), program(sqlite3, tmp_path / "theirs")
    assert [pair for pair in zip(found, wanted) if pair[0] != pair[1]] == []


def test_a_window_function_gives_what_sum_gives(db: ours.Connection) -> None:
    db.create_window_function("moving", 1, Sum)
    found = db.execute(
        "SELECT moving(value) OVER w, sum(value) OVER w FROM json_each('[1, 2, 4, 8]') WINDOW w AS (ROWS 1 PRECEDING)"
    ).fetchall()
    assert found == [(1, 1), (3, 3), (6, 6), (12, 12)]


def test_the_next_user_of_a_session_has_no_functions(db: ours.Connection, tmp_path: Path) -> None:
    for _ in range(2):
        with closing(ours.connect(tmp_path / "db")) as connection:
            assert connection.execute("SELECT abs(-1)").fetchone() == (1,)
            connection.create_function("abs", 1, str)


def test_a_function_has_the_context_of_its_caller_and_no_call_comes_after_execute(db: ours.Connection) -> None:
    variable, calls = contextvars.ContextVar[int]("variable"), []
    db.create_function("f", 0, lambda: calls.append(variable.get()))
    variable.set(7)
    db.execute("WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 2000) SELECT f(), n FROM c")
    assert calls == [7] * 2000


def test_a_function_may_use_other_connections_but_not_its_own(db: ours.Connection, tmp_path: Path) -> None:
    with closing(ours.connect(tmp_path / "db")) as other:
        db.create_function("other", 0, lambda: other.execute("SELECT 5").fetchone()[0])
        assert db.execute("SELECT other()").fetchone() == (5,)
    db.create_function("own", 0, lambda: db.execute("SELECT 5"))
    with pytest.raises(ours.OperationalError, match="user-defined function") as caught:
        db.execute("SELECT own()")
    assert "use another one" in str(caught.value.__cause__)


def test_waiting_functions_do_not_hold_up_other_statements(db: ours.Connection, tmp_path: Path) -> None:
    all_wait = threading.Barrier(8, timeout=60)

    def wait(_: int) -> None:
        with closing(ours.connect(tmp_path / "db")) as connection:
            connection.create_function("wait", 0, all_wait.wait)
            connection.execute("SELECT wait()")

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(wait, range(8)))


@pytest.mark.parametrize("in_transaction", [False, True])
def test_a_write_whose_collation_has_failed_is_never_committed(db: ours.Connection, in_transaction: bool) -> None:
    db.create_collation("c", backwards)
    db.executescript("CREATE TABLE t (s UNIQUE COLLATE c); INSERT INTO t VALUES ('a'), ('b')")
    db.create_collation("c", lambda *_: 1 // 0)
    if in_transaction:
        db.execute("BEGIN")
    with pytest.raises(ours.DatabaseError):
        db.execute("INSERT OR REPLACE INTO t VALUES ('c')")
    with suppress(ours.Error):
        db.commit()
    db.rollback()
    db.create_collation("c", backwards)
    db.execute("INSERT INTO t VALUES ('d')")
    assert db.execute("SELECT s FROM t ORDER BY s").fetchall() == [("d",), ("b",), ("a",)]
    assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]


def test_an_interrupt_ends_the_wait_and_the_functions_come_back(db: ours.Connection, tmp_path: Path) -> None:
    release = threading.Event()
    db.execute("CREATE TABLE t (n)")
    db.create_function("abs", 1, str)
    db.create_function("hang", 0, lambda: db.interrupt() or release.wait(60))
    with pytest.raises(ours.OperationalError) as caught:
        db.execute("INSERT INTO t VALUES (hang())")
    assert caught.value.kind == "cancelled"
    with closing(ours.connect(tmp_path / "db", timeout=60, isolation_level=None)) as other:
        other.execute("INSERT INTO t VALUES (1)")
    with pytest.raises(ours.Error, match="settings"):
        db.execute("SELECT abs(-1)")
    assert db.execute("SELECT abs(-1), n FROM t").fetchall() == [("-1", 1)]
    release.set()


def test_a_connection_that_its_function_refers_to_is_collected() -> None:
    connection = ours.connect(":memory:")
    connection.create_function("f", 0, connection.cursor)
    reference = weakref.ref(connection)
    del connection
    gc.collect()
    assert reference() is None


def test_a_cluster_refuses_functions(dqlite: str) -> None:
    with closing(ours.connect(dqlite)) as connection:
        with pytest.raises(ours.NotSupportedError, match="without a cluster"):
            connection.create_function("f", 1, abs)
        with pytest.raises(ours.OperationalError, match="no such function"):
            connection.execute("SELECT quorate_callback_socket('a', x'00')")
