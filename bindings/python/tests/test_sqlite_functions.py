"""The functions, aggregates and collations of a program, beside those of Python's own sqlite3."""

from __future__ import annotations

import contextvars
import gc
import signal
import socket
import sqlite3
import threading
import weakref
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, nullcontext, suppress
from pathlib import Path
from typing import Any

import pytest
from quorate import sqlite3 as ours

NUMBERS = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c)"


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


@pytest.mark.parametrize("rows", [2, 300])
@pytest.mark.parametrize("begin", ["SELECT 1", "BEGIN"])
@pytest.mark.parametrize("sql", ["SELECT s FROM t ORDER BY s COLLATE c", "DELETE FROM t WHERE s >= 'a' COLLATE c"])
def test_a_failing_collation_is_named_and_keeps_the_session(db: ours.Connection, rows: int, begin: str, sql: str) -> None:
    db.isolation_level = None
    db.create_collation("c", lambda *_: 1 // 0)
    db.executescript("CREATE TABLE t (s); CREATE TEMP TABLE own AS SELECT 7")
    db.executemany("INSERT INTO t VALUES (hex(?))", zip(range(rows)))
    db.execute(begin)
    db.execute("INSERT INTO t VALUES ('last')")
    with pytest.raises(ours.OperationalError, match="user-defined collation raised") as caught:
        db.execute(sql).fetchall()
    assert isinstance(caught.value.__cause__, ZeroDivisionError)
    # SQLite rolls back the transaction of an interrupted write.
    is_undone = begin == "BEGIN" and sql.startswith("DELETE")
    with pytest.raises(ours.DatabaseError) if is_undone else nullcontext():
        db.commit()
    db.rollback()
    assert db.execute("SELECT count(*), own.* FROM t, own").fetchall() == [(rows + (not is_undone), 7)]


def test_an_interrupt_ends_the_wait_and_the_functions_come_back(db: ours.Connection, tmp_path: Path) -> None:
    db.execute("CREATE TABLE t (n)")
    db.create_function("abs", 1, str)
    db.create_function("stop", 0, db.interrupt)
    with pytest.raises(ours.OperationalError) as caught:
        db.execute("INSERT INTO t VALUES (stop())")
    assert caught.value.kind == "cancelled"
    with closing(ours.connect(tmp_path / "db", timeout=60, isolation_level=None)) as other:
        other.execute("INSERT INTO t VALUES (1)")
    assert db.execute("SELECT abs(-1), n FROM t").fetchall() == [("-1", 1)]
    db.execute("PRAGMA foreign_keys = ON")
    with pytest.raises(ours.OperationalError, match="interrupted"):
        db.execute("SELECT stop()")
    assert db.execute("SELECT abs(-1), * FROM pragma_foreign_keys").fetchall() == [("-1", 1)]


@pytest.mark.parametrize("is_main", [True, False])
def test_callbacks_run_on_the_thread_of_their_statement(db: ours.Connection, tmp_path: Path, is_main: bool) -> None:
    threads = set()

    def note(*_: object) -> int:
        threads.add(threading.get_ident())
        return 0

    def use() -> None:
        db.execute("SELECT f(), a(1), nested(), 'a' < 'b' COLLATE c")
        db.executescript(f"CREATE TABLE t (n); CREATE VIEW v AS {NUMBERS} SELECT iif(n > 49990, f(), 1) FROM c LIMIT 50000")
        db.executemany("INSERT INTO t VALUES (f(?))", [(1,), (2,)])
        assert sum(n for (n,) in db.execute("SELECT * FROM v")) == 49990
        assert threads == {threading.get_ident()}

    with closing(ours.connect(tmp_path / "db", check_same_thread=False)) as other, ThreadPoolExecutor(1) as pool:
        other.create_function("f", -1, note)
        db.create_function("f", -1, note)
        db.create_function("nested", 0, lambda: other.execute("SELECT f()").fetchone()[0])
        db.create_aggregate("a", 1, type("Noting", (), {"step": note, "finalize": note}))
        db.create_collation("c", note)
        use() if is_main else pool.submit(use).result()


def test_a_function_is_called_for_rows_that_are_left_unread(db: ours.Connection) -> None:
    db.create_function("hidden", 0, int)
    db.execute(f"CREATE VIEW v AS {NUMBERS} SELECT iif(n > 19990, hidden(), 1) FROM c LIMIT 20000")
    db.execute("BEGIN")
    for _ in range(2):
        assert db.execute("SELECT * FROM v").fetchone() == (1,)
    db.commit()


@pytest.mark.parametrize("sql", ["INSERT INTO t VALUES (seen(?))", "INSERT INTO v VALUES (?)"])
def test_executemany_calls_a_function_once_for_each_row(db: ours.Connection, sql: str) -> None:
    calls: list[int] = []
    db.create_function("seen", 1, lambda n: calls.append(n) or n)
    db.executescript("CREATE TABLE t (n UNIQUE); CREATE VIEW v AS SELECT n FROM t")
    db.execute("CREATE TRIGGER i INSTEAD OF INSERT ON v BEGIN INSERT INTO t VALUES (seen(new.n)); END")
    with pytest.raises(ours.IntegrityError):
        db.executemany(sql, [(1,), (2,), (1,), (3,)])
    assert calls == [1, 2, 1]


def test_ctrl_c_in_a_function_reaches_the_program(db: ours.Connection) -> None:
    db.create_function("f", 0, lambda: signal.default_int_handler(signal.SIGINT, None))
    with pytest.raises(KeyboardInterrupt):
        db.execute("SELECT f()")
    assert db.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.parametrize("module", [sqlite3, ours])
@pytest.mark.parametrize("columns", ["count(*)", "n"])
def test_a_progress_handler_ends_an_endless_query(module: Any, columns: str) -> None:
    def use() -> None:
        threads = []
        with closing(module.connect(":memory:")) as db:
            db.create_function("mine", 0, int)
            db.set_progress_handler(lambda: threads.append(threading.get_ident()) or len(threads) > 20, 1000)
            with pytest.raises(module.OperationalError) as caught:
                list(db.execute(f"{NUMBERS} SELECT {columns} FROM c"))
            assert (caught.value.args, set(threads)) == (("interrupted",), {threading.get_ident()})
            db.set_progress_handler(None, 1000)
            assert db.execute("SELECT mine()").fetchall() == [(0,)]

    use()
    with ThreadPoolExecutor(1) as pool:
        pool.submit(use).result()


@pytest.mark.parametrize("module", [sqlite3, ours])
def test_a_progress_handler_for_each_instruction_stops_short_statements(module: Any) -> None:
    with closing(module.connect(":memory:")) as db:
        db.set_progress_handler(lambda: 1, 1)
        for sql in ("SELECT 1", "CREATE TABLE t (n)") * 20:
            with pytest.raises(module.OperationalError, match="interrupted"):
                db.execute(sql)
        db.set_progress_handler(None, 1)
        assert db.execute("SELECT * FROM sqlite_master").fetchall() == []


@pytest.mark.parametrize("module", [sqlite3, ours])
@pytest.mark.parametrize("rows", [1, 600])
def test_a_progress_handler_ends_a_query_after_rows_of_a_function(module: Any, rows: int) -> None:
    calls, is_late = [], threading.Event()
    with closing(module.connect(":memory:")) as db:
        db.create_function("mine", 0, lambda: calls.append(1) or "x" * 5000)
        db.set_progress_handler(lambda: len(calls) == rows, 1000)
        last_resort = threading.Timer(20, lambda: is_late.set() or db.interrupt())
        last_resort.start()
        with pytest.raises(module.OperationalError, match="interrupted"):
            list(db.execute(f"WITH c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c) SELECT mine() FROM c WHERE n <= {rows}"))
        last_resort.cancel()
    assert not is_late.is_set()


@pytest.mark.parametrize("module", [sqlite3, ours])
def test_a_progress_handler_stops_only_the_new_statement(module: Any) -> None:
    numbers = "WITH c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 3000)"
    with closing(module.connect(":memory:")) as db:
        db.create_function("mine", 0, int)
        earlier = db.execute(f"{numbers} SELECT n, zeroblob(5000) FROM c")
        db.set_progress_handler(lambda: 1, 1)
        with pytest.raises(module.OperationalError, match="interrupted"):
            db.execute(f"{numbers} SELECT count(*) FROM c")
        db.set_progress_handler(None, 1)
        assert len(earlier.fetchall()) == 3000


def test_a_connection_that_its_function_refers_to_is_collected(monkeypatch: pytest.MonkeyPatch) -> None:
    collected, send = threading.Event(), socket.socket.sendall

    def send_and_linger(link: socket.socket, *arguments: Any) -> None:
        """Keep the thread of the functions where it is when the program is the first to go on."""
        send(link, *arguments)
        if threading.current_thread().name == "quorate-functions":
            collected.wait(60)

    monkeypatch.setattr(socket.socket, "sendall", send_and_linger)
    connection = ours.connect(":memory:")
    connection.create_function("f", 0, connection.cursor)
    reference = weakref.ref(connection)
    del connection
    gc.collect()
    is_collected = reference() is None
    collected.set()
    assert is_collected


def test_a_cluster_refuses_functions(dqlite: str) -> None:
    with closing(ours.connect(dqlite)) as connection:
        with pytest.raises(ours.NotSupportedError, match="without a cluster"):
            connection.create_function("f", 1, abs)
        with pytest.raises(ours.OperationalError, match="no such function"):
            connection.execute("SELECT quorate_callback_socket('a', x'00')")


def test_iterdump_has_the_collations_of_its_connection(db: ours.Connection) -> None:
    with closing(sqlite3.connect(":memory:")) as theirs:
        for one in (db, theirs):
            one.create_collation("backwards", backwards)
            one.execute("CREATE TABLE t (a COLLATE backwards PRIMARY KEY) WITHOUT ROWID")
            one.execute("INSERT INTO t VALUES ('a'), ('b')")
        assert list(db.iterdump()) == list(theirs.iterdump())
    assert not db.in_transaction


def reads_locally(db: ours.Connection, sql: str, expected: list[Any]) -> bool:
    """Repeat a query, which must give the same rows wherever it runs."""
    before = db._quorate._native.pool.stats()["local_reads"]
    for _ in range(40):
        assert db.execute(sql).fetchall() == expected
    return db._quorate._native.pool.stats()["local_reads"] > before


def test_only_the_queries_that_call_a_function_need_the_node(db: ours.Connection) -> None:
    calls: list[int] = []
    db.create_function("twice", 1, abs, deterministic=True)
    db.create_function("twice", 1, lambda n: calls.append(n) or 2 * n, deterministic=True)
    db.create_function("regexp", 2, lambda *_: 7)
    db.create_aggregate("added", 1, Sum)
    db.executescript("""
        CREATE TABLE t (n, doubled AS (twice(n)));
        CREATE VIEW v AS SELECT twice(n) FROM t;
        CREATE TABLE checked (n CHECK (twice(n) > 0));
        CREATE INDEX of_checked ON checked (twice(n));
        INSERT INTO t VALUES (3);
        INSERT INTO checked VALUES (4);
    """)
    for sql in ("SELECT twice(n) FROM t", "SELECT * FROM v", "SELECT doubled FROM t"):
        calls.clear()
        assert not reads_locally(db, sql, [(6,)])
        assert calls == [3] * 40
    assert not reads_locally(db, "SELECT added(n) FROM t", [(3,)])
    assert not reads_locally(db, "SELECT n REGEXP 'a' FROM t", [(7,)])
    assert reads_locally(db, "SELECT n FROM t", [(3,)])
    assert reads_locally(db, "SELECT n FROM checked", [(4,)])


@pytest.mark.parametrize(
    ("name", "arguments", "call", "built_in"),
    [("UPPER", 1, "upper(s)", "A"), ("length", -1, "length(s)", 1), ("like", 2, "s LIKE 'a'", 1), ("->>", 2, "'[5]' ->> 0", 5)],
)
def test_no_query_gets_a_replaced_function(db: ours.Connection, name: str, arguments: int, call: str, built_in: Any) -> None:
    db.executescript(f"CREATE TABLE t AS SELECT 'a' AS s; CREATE VIEW v AS SELECT {call} FROM t")
    assert reads_locally(db, "SELECT * FROM v", [(built_in,)])
    db.create_function(name, arguments, lambda *_: "own")
    db.create_function("other", 1, abs)
    # As in SQLite, a statement that is prepared already keeps the function that it has found.
    assert not reads_locally(db, "SELECT v.* FROM v", [("own",)])


def test_no_query_gets_a_replaced_collation(db: ours.Connection) -> None:
    db.executescript("CREATE TABLE t (s COLLATE nocase); INSERT INTO t VALUES ('a'), ('b')")
    assert reads_locally(db, "SELECT s FROM t ORDER BY s", [("a",), ("b",)])
    db.create_collation("nocase", backwards)
    assert not reads_locally(db, "SELECT s FROM t ORDER BY s", [("b",), ("a",)])
