"""Code of the program that uses a connection in the middle of one of its calls."""

from __future__ import annotations

import os
import pickle
import sqlite3
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

import pytest
import quorate
from quorate import sqlite3 as ours
from quorate._decode import Buffer

import programs

STRIDE = 3 if os.environ.get("QUORATE_TEST_LONG") else 181
with_both = pytest.mark.parametrize("module", [sqlite3, ours])


@pytest.mark.parametrize(("module", "database"), [("quorate.sqlite3", ""), ("quorate", ""), ("quorate", "picodata")])
def test_a_guest_at_any_step_harms_nothing(module, database, request, tmp_path):
    url = request.getfixturevalue(database) if database else f"dqlite://{tmp_path}/app"
    command = [sys.executable, Path(__file__).with_name("reentry.py"), module, url, str(STRIDE)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600 + 7200 / STRIDE, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    at_steps, in_waits = map(int, done.stdout.split())
    assert at_steps > 200 and in_waits > 20


WAITS = """
import importlib, sys, warnings, quorate
module, url = importlib.import_module(sys.argv[1]), sys.argv[2]
warnings.simplefilter("ignore", quorate.UncommittedWarning)
ENDLESS = "WITH RECURSIVE n (i) AS (SELECT 1.0 UNION ALL SELECT i + 1 FROM n) SELECT {} FROM n WHERE i < {}"
NONE, SOME = ENDLESS.format("i", 0), ENDLESS.format(f"i, '{'x' * 1000}'", 3000)
CALLS = [
    lambda: cursor.execute(NONE),
    lambda: cursor.execute(SOME).fetchall(),
    lambda: cursor.executemany(f"INSERT INTO waits {NONE}", [(), ()]),
]

class Stop(BaseException):
    pass

def handle(_, frame):
    if frame.f_code is not quorate._interrupt._check_signals.__code__:
        return signal.setitimer(signal.ITIMER_REAL, 0.05)
    cursor.close()
    db.close()
    raise Stop

signal.signal(signal.SIGALRM, handle)
other = quorate.connect(url, autocommit=True, timeout=200, **({"busy_timeout": 200} if "dqlite" in url else {}))
other.execute("CREATE TABLE waits (n INTEGER)")
for call in CALLS:
    db = module.connect(url)
    cursor = db.execute("INSERT INTO waits VALUES (0)")
    try:
        signal.setitimer(signal.ITIMER_REAL, 0.05)
        call()
    except Stop:
        print(other.execute("DELETE FROM waits").rowcount)
other.execute("DROP TABLE waits")
"""


@pytest.mark.parametrize(("module", "database"), [("quorate.sqlite3", ""), ("quorate", ""), ("quorate", "picodata")])
@pytest.mark.timed
def test_a_handler_can_close_during_an_endless_wait(module, database, request, tmp_path):
    url = request.getfixturevalue(database) if database else f"dqlite://{tmp_path}/app"
    assert programs.run(WAITS, module, url, timeout=300) == "0\n" * 3


BLOCKED = """
import importlib, sys, quorate
from quorate import _interrupt
module, url, table = importlib.import_module(sys.argv[1]), *sys.argv[2:]
other, insert = quorate.connect(url), f"INSERT INTO {table} VALUES (?)"
other.executescript(f"CREATE TABLE {table} (n INTEGER)")
CALLS = {
    lambda: db.execute(insert, (1,)): 1,
    lambda: db.execute(f"CREATE INDEX {table}_n ON {table} (n)"): 0,
    lambda: db.executemany(insert, [(1,)] * 3): 3,
    lambda: (setattr(db, "autocommit", True), db.executemany(insert, [(1,)] * 3)): 3,
    lambda: db.executescript(f"INSERT INTO {table} VALUES (1)"): 1,
}
if "dqlite" not in url:
    CALLS[lambda: (db.set_isolation_level(3), db.execute(insert, (1,)))] = 1
    CALLS[lambda: (db.set_autocommit(True), db.listen(table), next(db.notifies(timeout=100)))] = 0

def handle(_, frame):
    if frame.f_code is not _interrupt._check_signals.__code__:
        return signal.setitimer(signal.ITIMER_REAL, 0.05)
    other.commit()
    db.execute(insert, (10,))
    if "dqlite" not in url:
        db.execute(f"NOTIFY {table}")
    db.commit()

signal.signal(signal.SIGALRM, handle)
for call, rows in CALLS.items():
    db = module.connect(url)
    other.execute("BEGIN IMMEDIATE" if "dqlite" in url else f"LOCK {table}")
    signal.setitimer(signal.ITIMER_REAL, 0.05)
    call()
    db.commit()
    db.close()
    assert sum(n for (n,) in other.execute(f"DELETE FROM {table} RETURNING n")) == 10 + rows
    other.commit()
"""


@pytest.mark.parametrize(("module", "database"), [("quorate.sqlite3", ""), ("quorate", ""), ("quorate", "picodata")])
def test_a_handler_writes_during_a_wait_for_a_lock(module, database, request, tmp_path, table):
    url = request.getfixturevalue(database) if database else f"dqlite://{tmp_path}/app?busy_timeout=100s"
    programs.run(BLOCKED, module, url, table, timeout=300)


COMPLETES = """
import importlib, itertools, sys, warnings, quorate
from quorate import _interrupt
module, url = importlib.import_module(sys.argv[1]), sys.argv[2]
warnings.simplefilter("ignore", quorate.UncommittedWarning)
SLOW = "WITH RECURSIVE n (i) AS (SELECT ? UNION ALL SELECT i - 1 FROM n WHERE i > 1) SELECT {} FROM n WHERE i <= {}"
CALLS = {
    SLOW.format("count(*)", 5): [(5,)],
    SLOW.format("i", 1000): list(zip(range(1000, 0, -1))),
    "INSERT INTO outer_rows " + SLOW.format("i", 1): [],
}
def rows_of(cursor):
    return cursor.fetchall() if cursor.description else []
def write():
    db.execute("INSERT INTO waits VALUES (1)")
ACTIONS = {
    lambda: db.execute("SELECT 7").fetchall().index((7,)): 0,
    lambda: db.commit(): 1,
    lambda: (write(), db.commit()): 2,
    lambda: (db.rollback(), write(), db.commit()): 1,
    lambda: (db.commit(), db.close(), sys.exit()): 1,
}
def handle(_, frame):
    if frame.f_code is _interrupt._check_signals.__code__:
        # It comes again while this one waits.
        signal.signal(signal.SIGALRM, lambda *_: db.execute("SELECT 1"))
        signal.setitimer(signal.ITIMER_REAL, 0.01)
        db.in_transaction
        signal.setitimer(signal.ITIMER_REAL, 0)
        handled.append(action)
        action()

other = quorate.connect(url, autocommit=True, busy_timeout=200)
other.executescript("CREATE TABLE waits (n); CREATE TABLE outer_rows (n)")
steps = 500_000
for sql, action in itertools.product(CALLS, ACTIONS):
    handled = []
    while not handled:
        db = module.connect(url)
        write()
        try:
            signal.signal(signal.SIGALRM, handle)
            signal.setitimer(signal.ITIMER_REAL, 0.05)
            assert rows_of(db.execute(sql, (steps,))) == CALLS[sql]
        except SystemExit:
            pass
        signal.setitimer(signal.ITIMER_REAL, 0)
        db.close()
        # It has to outlast the grace period.
        steps *= 1 if handled else 2
    assert other.execute("DELETE FROM waits").rowcount == ACTIONS[action]
print(*other.execute("SELECT count(*) FROM outer_rows").fetchone())
"""


@pytest.mark.parametrize("module", ["quorate.sqlite3", "quorate"])
@pytest.mark.timed
def test_a_handler_completes_the_statement_that_it_has_interrupted(module, tmp_path):
    assert programs.run(COMPLETES, module, f"dqlite://{tmp_path}/app", timeout=300) == "3\n"


@pytest.mark.parametrize(("rows", "first"), [(0, "db.interrupt()"), (3000, "None")])
@pytest.mark.timed
def test_a_handler_commits_beside_an_endless_query(rows, first, tmp_path):
    program = f"""
        import sys
        from quorate import sqlite3
        db = sqlite3.connect(sys.argv[1])
        db.execute("CREATE TABLE t (n)").execute("INSERT INTO t VALUES (1)")
        signal.signal(signal.SIGALRM, lambda *_: ({first}, db.commit(), db.close(), sys.exit()))
        signal.setitimer(signal.ITIMER_REAL, 1)
        db.execute("WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n WHERE i < {rows}").fetchall()
    """
    programs.run(program, str(tmp_path / "db"), timeout=300)
    with closing(ours.connect(tmp_path / "db")) as db:
        assert db.execute("SELECT n FROM t").fetchall() == [(1,)]


@pytest.mark.parametrize("database", ["dqlite", "picodata"])
def test_the_commit_of_a_generator_includes_its_rows(database, request, table):
    def rows(*numbers):
        for number in numbers:
            yield number, 0
            if number == 2:
                try:
                    db.commit()
                except quorate.ProgrammingError as error:
                    refusals.append(type(error.__cause__))

    refusals = []
    with quorate.connect(request.getfixturevalue(database)) as db:
        db.execute(f"CREATE TABLE {table} (n INTEGER UNIQUE, earlier INTEGER)")
        with pytest.raises(quorate.IntegrityError):
            db.executemany(f"INSERT INTO {table} VALUES (?, ?)", rows(1, 2, 3, 2))
        assert refusals == [quorate.IntegrityError]
        db.rollback()
        assert db.executemany(f"INSERT INTO {table} VALUES (?, ?)", rows(4, 5)).rowcount == 2
        assert db.execute(f"SELECT * FROM {table} ORDER BY n").fetchall() == [(1, 0), (2, 0), (4, 0), (5, 0)]


@pytest.mark.parametrize("autocommit", [False, True])
def test_rows_join_no_transaction_of_their_generator(dqlite, table, autocommit):
    def rows(*numbers):
        for number in numbers:
            yield (number,)
            with db.transaction(force_rollback=number == 1):
                db.execute("SELECT 1")

    with quorate.connect(dqlite, autocommit=autocommit) as db:
        db.execute(f"CREATE TABLE {table} (n UNIQUE)").executemany(f"INSERT INTO {table} VALUES (?)", rows(1, 2))
        db.commit()
        with pytest.raises(quorate.IntegrityError):
            db.executemany(f"INSERT INTO {table} VALUES (?)", rows(3, 4, 3))
        db.rollback()
        assert db.execute(f"SELECT n FROM {table}").fetchall() == [(1,), (2,)]


def test_rows_that_a_guest_has_set_aside_keep_their_timeout():
    endless = "WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT zeroblob(1000) FROM n WHERE i < 5000"
    with quorate.connect(":memory:", timeout=100) as db:
        with db._turn:
            cursor = db.cursor()
            cursor._run(endless, ())
            (lambda: db.execute("SELECT 1"))()
        db.timeout, began = 1, time.monotonic()
        with pytest.raises(quorate.OperationalError, match="deadline"):
            cursor.fetchall()
        db.timeout = None
    assert time.monotonic() - began < 90


@with_both
@pytest.mark.parametrize("level", ["", None])
def test_an_adapter_finds_the_rows_before_written(module, level):
    class Count:
        def __conform__(self, _):
            return db.execute("SELECT count(*) FROM t").fetchone()[0]

    with closing(module.connect(":memory:", isolation_level=level)) as db, db:
        db.execute("CREATE TABLE t (n UNIQUE, earlier)")
        with pytest.raises(module.IntegrityError):
            db.executemany("INSERT INTO t VALUES (?, ?)", [(n, Count()) for n in (1, 2, 3, 1, 4)])
        assert db.execute("SELECT * FROM t").fetchall() == [(1, 0), (2, 1), (3, 2)]


@pytest.mark.parametrize("level", ["", None])
def test_a_list_in_autocommit_locks_no_handler_out(level, tmp_path, monkeypatch):
    def is_locked():
        with suppress(quorate.OperationalError):
            probe.run_transaction(id, timeout=0.5)
            return False
        return True

    def handle():
        if not db._quorate._native._is_interrupted() or handled:
            return
        if not workers.submit(is_locked).result():
            db._quorate._native._turn.ask_after(0)
            return
        handled.append(True)
        with other:
            other.execute("INSERT INTO t VALUES (0)")

    url, handled = f"dqlite://{tmp_path}/app", []
    db, other = ours.connect(url, autocommit=True), ours.connect(url, timeout=0, isolation_level=level)
    with closing(db), closing(other), quorate.Pool(url) as probe, ThreadPoolExecutor(1) as workers:
        db.execute("CREATE TABLE t (n)")
        monkeypatch.setattr("quorate._interrupt._run_errands", handle)
        db._quorate._native._turn.ask_after(0)
        db.executemany("INSERT INTO t VALUES (?)", [(1,), (2,)])
        assert db.execute("SELECT n FROM t").fetchall() == [(1,), (2,), (0,)]


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_a_handler_writes_after_the_statement_that_ends_their_transaction(is_interrupted, monkeypatch):
    def handle():
        monkeypatch.undo()
        if is_interrupted:
            db.interrupt()
        db.execute("INSERT INTO t VALUES (7)")

    slow = "WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?) INSERT OR ROLLBACK INTO t SELECT min(i) FROM n"
    with closing(ours.connect(":memory:")) as db, db:
        db.execute("CREATE TABLE t (n UNIQUE)").execute(slow, (1,))
        monkeypatch.setattr("quorate._interrupt._run_errands", handle)
        db._quorate._native._turn.ask_after(0.01)
        with pytest.raises(ours.OperationalError if is_interrupted else ours.IntegrityError):
            db.execute(slow, (-1 if is_interrupted else 1_000_000,))
        assert db.execute("SELECT n FROM t").fetchall() == [(7,)]


def failing_block(db):
    db.autocommit = True
    with suppress(ZeroDivisionError), db.transaction():
        db.execute("INSERT INTO t VALUES (1)").fetchmany(1 // 0)


def failing_load(db):
    db.autocommit = True
    with suppress(quorate.IntegrityError):
        db.executemany("INSERT INTO t VALUES (?)", [(1,), (None,)])


def script(db):
    db.executescript("BEGIN; INSERT INTO t VALUES (1); INSERT INTO t VALUES (2); COMMIT")


def long_list(db):
    db.executemany("INSERT INTO t VALUES (?)", [(1,)] * 1030)
    assert db.in_transaction


@pytest.mark.parametrize("end", ["commit", "rollback"])
@pytest.mark.parametrize(
    ("module", "call", "rows"),
    [(quorate, failing_block, 0), (quorate, failing_load, 0)]
    + [(module, *one) for module in (quorate, ours) for one in ((script, 2), (long_list, 1030))],
)
def test_a_handler_splits_no_call(module, call, rows, end, monkeypatch):
    def handle():
        # Only the end of a list is the caller's own transaction again.
        if call is long_list:
            monkeypatch.undo()
        try:
            getattr(db, end)()
        except quorate.ProgrammingError:
            native._state()
        native._turn.ask_after(0)

    with closing(module.connect(":memory:")) as db:
        native = db._quorate._native if hasattr(db, "_quorate") else db
        db.execute("CREATE TABLE t (n NOT NULL)")
        monkeypatch.setattr("quorate._interrupt._run_errands", handle)
        native._turn.ask_after(0)
        call(db)
        monkeypatch.undo()
        db.commit()
        assert db.execute("SELECT count(*) FROM t").fetchone() == (rows,)


def test_the_commit_of_a_handler_includes_the_write_that_waits_for_the_lock(tmp_path, monkeypatch):
    with closing(ours.connect(tmp_path / "db", timeout=100)) as db, closing(ours.connect(tmp_path / "db")) as other:
        other.execute("CREATE TABLE t (n)").execute("BEGIN IMMEDIATE")
        db.execute("SELECT 1")
        monkeypatch.setattr("quorate._interrupt._run_errands", lambda: (monkeypatch.undo(), other.commit(), db.commit()))
        db._quorate._native._turn.ask_after(0)
        db.execute("INSERT INTO t VALUES (?)", (1,))
        assert other.execute("SELECT n FROM t").fetchall() == [(1,)]


def test_a_handler_runs_after_a_statement_within_the_grace_period(picodata):
    program = """
        import sys, quorate
        quorate._session._GRACE = 200
        db, seen = quorate.connect(sys.argv[1]), []
        signal.signal(signal.SIGALRM, lambda *_: seen.extend(db.execute("SELECT 2")))
        signal.setitimer(signal.ITIMER_REAL, 0.1)
        print(db.execute("SELECT 1 FROM pg_sleep(0.7)").fetchall(), seen)
    """
    assert programs.run(program, picodata, timeout=300) == "[(1,)] [(2,)]\n"


def test_a_buffer_can_call_only_the_constructors_of_values(tmp_path):
    buffer = Buffer()
    buffer.memory.raw = f"cos\nmkdir\n(V{tmp_path}/made\ntR.".encode()
    with pytest.raises(pickle.UnpicklingError, match="mkdir"):
        buffer.load()
    assert not (tmp_path / "made").exists()


@with_both
def test_an_iterator_is_asked_for_a_row_after_the_one_before_has_run(module):
    def rows():
        for number in (1, 2, 1, 3):
            yield number, workers.submit(lambda: db.execute("SELECT count(*) FROM t").fetchone()[0]).result(100)

    with closing(module.connect(":memory:", check_same_thread=False)) as db, ThreadPoolExecutor(1) as workers, db:
        db.execute("CREATE TABLE t (n UNIQUE, before)")
        db.create_function("unused", 1, abs)
        rest = rows()
        with pytest.raises(module.IntegrityError):
            db.executemany("INSERT INTO t VALUES (?, ?)", rest)
        db.executemany("INSERT INTO t VALUES (?, ?)", rest)
        assert db.execute("SELECT * FROM t").fetchall() == [(1, 0), (2, 1), (3, 2)]


@with_both
@pytest.mark.parametrize("level", ["", None])
def test_rows_after_an_error_are_not_counted(module, level):
    with closing(module.connect(":memory:", isolation_level=level)) as db, db:
        db.execute("CREATE TABLE t (n UNIQUE)")
        with pytest.raises(module.IntegrityError):
            db.executemany("INSERT INTO t VALUES (?)", [(1,), (2,), (1,), (3,), (4,)])
        assert db.total_changes == 2
        if not os.environ.get("QUORATE_TEST_LIBDQLITE"):
            assert db.execute("SELECT total_changes()").fetchone() == (2,)


@with_both
@pytest.mark.parametrize("level", ["", None])
def test_rows_after_an_error_leave_no_row_id(module, level):
    with closing(module.connect(":memory:", isolation_level=level)) as db, db:
        db.execute("CREATE TABLE t (n UNIQUE)").execute("INSERT INTO t VALUES (1)")
        with pytest.raises(module.IntegrityError):
            db.executemany("INSERT INTO t VALUES (?)", [(1,), (2,), (3,)])
        assert db.execute("SELECT last_insert_rowid(), changes()").fetchone() == (1, 0)


@with_both
@pytest.mark.parametrize("kind", [list, iter])
def test_no_rows_need_no_lock(module, kind, tmp_path):
    with closing(module.connect(tmp_path / "db")) as writer, closing(module.connect(tmp_path / "db", timeout=0)) as db, writer:
        writer.execute("CREATE TABLE t (n)")
        writer.execute("INSERT INTO t VALUES (1)")
        assert (db.executemany("INSERT INTO t VALUES (?)", kind(())).rowcount, db.in_transaction) == (0, True)
        assert db.execute("SELECT n FROM t").fetchall() == []
        db.rollback()
        with pytest.raises(module.OperationalError, match="locked"):
            db.executemany("INSERT INTO t VALUES (?)", kind(())).execute("CREATE TABLE u (n)")
        assert db.in_transaction


@pytest.mark.parametrize("kind", [list, iter, lambda rows: map(tuple, rows)])
def test_the_statement_after_no_rows_takes_the_lock(kind, tmp_path):
    with closing(ours.connect(tmp_path / "db")) as db, closing(ours.connect(tmp_path / "db", timeout=0)) as other, db:
        db.execute("CREATE TABLE t (n)").executemany("INSERT INTO t VALUES (?)", kind(()))
        count = db.execute("SELECT count(*) FROM t").fetchone()
        with pytest.raises(ours.OperationalError, match="locked"):
            other.execute("INSERT INTO t VALUES (1)")
        db.execute("INSERT INTO t VALUES (?)", count)


@pytest.mark.parametrize("source", ["zip(held)", "((12 // (3 - n),) for n in held)", "((last := n,) for n in numbers)"])
def test_a_failure_leaves_the_rest_of_an_iterator(source):
    def outcome(module):
        numbers = [1, 2, 3, 2, 4, 5]
        names = {"numbers": numbers, "held": iter(numbers)}
        with closing(module.connect(":memory:")) as db, db:
            names["db"] = db.execute("CREATE TABLE t (n UNIQUE)")
            with pytest.raises((module.IntegrityError, ZeroDivisionError)):
                exec(f"db.executemany('INSERT INTO t VALUES (?)', {source})", names)
            return list(db.execute("SELECT * FROM t")), db.total_changes, list(names["held"]), names.get("last")

    assert outcome(ours) == outcome(sqlite3)


@with_both
def test_a_cursor_cannot_load_its_own_rows(module):
    with closing(module.connect(":memory:")) as db, db:
        cursor = db.execute("CREATE TABLE t (n)")
        with pytest.raises(module.ProgrammingError, match="Recursive"):
            cursor.executemany("INSERT INTO t VALUES (?)", cursor.execute("SELECT 1"))


def test_a_failed_list_undoes_no_write_of_another_thread():
    def load():
        for _ in range(40):
            with suppress(quorate.IntegrityError):
                db.executemany("INSERT INTO t VALUES (?)", [(None,), (0,), (0,)])

    with closing(ours.connect(":memory:", check_same_thread=False)) as db, ThreadPoolExecutor(1) as workers, db:
        db.execute("CREATE TABLE t (n UNIQUE)")
        loading = workers.submit(load)
        for number in range(1, 301):
            db.execute("INSERT INTO t VALUES (?)", (number,))
        loading.result()
        assert db.execute("SELECT count(*) FROM t WHERE n > 0").fetchone() == (300,)


@pytest.mark.timed
def test_an_interrupted_list_keeps_the_rows_before():
    counted = "WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?) INSERT INTO t SELECT count(*) FROM n"
    with closing(ours.connect(":memory:", isolation_level=None)) as db:
        db.execute("CREATE TABLE t (n)")
        threading.Timer(2, db.interrupt).start()
        with pytest.raises(ours.OperationalError, match="interrupted"):
            db.executemany(counted, [(1,), (2,), (-1,), (3,)])
        assert (db.execute("SELECT n FROM t").fetchall(), db.in_transaction) == ([(1,), (2,)], False)
