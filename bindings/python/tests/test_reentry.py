"""Code of the program that uses a connection in the middle of one of its calls."""

from __future__ import annotations

import os
import pickle
import subprocess
import sys
import time
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import pytest
import quorate
from quorate._decode import Buffer
from quorate._library import library

import programs

STRIDE = 3 if os.environ.get("QUORATE_TEST_LONG") else 181


@pytest.mark.parametrize("database", ["", "picodata"])
def test_a_guest_at_any_step_harms_nothing(database, request, tmp_path):
    url = request.getfixturevalue(database) if database else f"dqlite://{tmp_path}/app"
    command = [sys.executable, Path(__file__).with_name("reentry.py"), url, str(STRIDE)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600 + 7200 / STRIDE, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    at_steps, in_waits = map(int, done.stdout.split())
    assert at_steps > 200 and in_waits > 20


WAITS = """
import sys, warnings, quorate
url = sys.argv[1]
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
    db = quorate.connect(url)
    cursor = db.execute("INSERT INTO waits VALUES (0)")
    try:
        signal.setitimer(signal.ITIMER_REAL, 0.05)
        call()
    except Stop:
        print(other.execute("DELETE FROM waits").rowcount)
other.execute("DROP TABLE waits")
"""


@pytest.mark.parametrize("database", ["", "picodata"])
@pytest.mark.timed
def test_a_handler_can_close_during_an_endless_wait(database, request, tmp_path):
    url = request.getfixturevalue(database) if database else f"dqlite://{tmp_path}/app"
    assert programs.run(WAITS, url, timeout=300) == "0\n" * 3


BLOCKED = """
import sys, quorate
from quorate import _interrupt
url, table = sys.argv[1:]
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
    db = quorate.connect(url)
    other.execute("BEGIN IMMEDIATE" if "dqlite" in url else f"LOCK {table}")
    signal.setitimer(signal.ITIMER_REAL, 0.05)
    call()
    db.commit()
    db.close()
    assert sum(n for (n,) in other.execute(f"DELETE FROM {table} RETURNING n")) == 10 + rows
    other.commit()
"""


@pytest.mark.parametrize("database", ["", "picodata"])
def test_a_handler_writes_during_a_wait_for_a_lock(database, request, tmp_path, table):
    url = request.getfixturevalue(database) if database else f"dqlite://{tmp_path}/app?busy_timeout=100s"
    programs.run(BLOCKED, url, table, timeout=300)


COMPLETES = """
import itertools, sys, warnings, quorate
from quorate import _interrupt
url = sys.argv[1]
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
        db = quorate.connect(url)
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


@pytest.mark.timed
def test_a_handler_completes_the_statement_that_it_has_interrupted(tmp_path):
    assert programs.run(COMPLETES, f"dqlite://{tmp_path}/app", timeout=300) == "3\n"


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


@contextmanager
def guest(db, handle):
    """Call `handle` where the signal handlers run, in each wait of the next call, for as long as it returns true."""

    def ask():
        library.quorate_cancel_ask(db._turn.handle, 0, None)

    def profile(frame, event, _):
        if event == "call" and frame.f_code.co_name == "_check_signals":
            calls.append(True)
            ask() if handle() else sys.setprofile(None)

    calls = []
    ask()
    sys.setprofile(profile)
    try:
        yield
    finally:
        sys.setprofile(None)
    assert calls


@pytest.mark.parametrize("end", ["commit", "rollback"])
@pytest.mark.parametrize(("call", "rows"), [(failing_block, 0), (failing_load, 0), (script, 2), (long_list, 1030)])
def test_a_handler_splits_no_call(call, rows, end):
    def handle():
        try:
            getattr(db, end)()
        except quorate.ProgrammingError:
            db._state()
        # Only the end of a list is the caller's own transaction again.
        return call is not long_list

    with closing(quorate.connect(":memory:")) as db:
        db.execute("CREATE TABLE t (n NOT NULL)")
        with guest(db, handle):
            call(db)
        db.commit()
        assert db.execute("SELECT count(*) FROM t").fetchone() == (rows,)


def test_the_commit_of_a_handler_includes_the_write_that_waits_for_the_lock(tmp_path):
    url = f"dqlite://{tmp_path}/app?busy_timeout=100s"
    with closing(quorate.connect(url)) as db, closing(quorate.connect(url)) as other:
        other.execute("CREATE TABLE t (n)").execute("BEGIN IMMEDIATE")
        db.execute("SELECT 1")
        with guest(db, lambda: other.commit() or db.commit()):
            db.execute("INSERT INTO t VALUES (?)", (1,))
        assert other.execute("SELECT n FROM t").fetchall() == [(1,)]
