"""Exceptions of signal handlers at random moments leave each connection and pool usable."""

from __future__ import annotations

import os
import textwrap

import pytest

import programs

SIGNALS = 10_000 if os.environ.get("QUORATE_TEST_LONG") else 60

# Each defines `db`, `work`, which the signals interrupt, and `check`.
CONNECTION = """
    def work():
        db.execute("SELECT 1").fetchall()
        db.execute("INSERT INTO signals VALUES (?)", (1,))
        db.execute(MANY).fetchmany(100)
        db.in_transaction
        db.commit() if random.random() < 0.5 else db.rollback()
    def check():
        with suppress(quorate.OperationalError):
            db.rollback()
        # The loss of a session with settings is reported once.
        with suppress(quorate.InterfaceError, quorate.OperationalError):
            db.execute("SELECT 1").fetchall()
        db.execute("INSERT INTO signals VALUES (2)")
        db.rollback()
        assert db.execute("SELECT count(*) FROM signals WHERE n = 2").fetchall() == [(0,)]
        db.rollback()
    db.execute("DROP TABLE IF EXISTS signals")
    db.execute("CREATE TABLE signals (n INTEGER)")
    db.execute("CREATE INDEX signals_n ON signals (n)")
    db.commit()
"""
INTERFACES = {
    "connect": "    db = quorate.connect(url, timeout=100)" + CONNECTION,
    "pool": """
    pool = quorate.Pool(url, pool_max_conns=1, timeout=100)
    def work():
        pool.query_row("SELECT 1")
        next(pool.query(MANY))
        with pool.transaction() as db:
            db.execute("SELECT 1").fetchall()
    def check():
        assert pool.query_row("SELECT 1") == (1,)
    """,
}
PROGRAM = """
import gc, random, sys, time, quorate
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
url, count = sys.argv[1], int(sys.argv[2])
MANY = "WITH RECURSIVE n (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < 300) SELECT x FROM n"
{}
class Stop(BaseException):
    pass
left = 0
def stop(*_):
    global left
    if left:
        left -= 1
        raise Stop
signal.signal(signal.SIGALRM, stop)
# Python reports and drops an exception that a handler raises in a finalizer.
sys.unraisablehook = id
other = ThreadPoolExecutor(1)
began = time.monotonic()
work()
span = min(time.monotonic() - began, 0.005)
for number in range(count):
    kept = None
    try:
        try:
            # Every other time, a second signal meets the code that cleans up after the first.
            left = 1 + number % 2
            signal.setitimer(signal.ITIMER_REAL, random.uniform(1e-5, span), random.uniform(5e-5, 3e-4))
            while left:
                work()
        finally:
            left = 0
    except (Stop, quorate.Error) as error:
        # An interactive session keeps the last traceback. A connection of a pool that it refers to is still in use.
        kept = None if "pool" in globals() else error
    signal.setitimer(signal.ITIMER_REAL, 0)
    if "pool" in globals() and pool.stats()["in_use"]:
        gc.collect()
    assert "db" not in globals() or not db._turn.busy.locked(), number
    try:
        check() if number % 4 < 2 else other.submit(check).result()
    except Stop:
        # The exception of a handler is raised by the next call, if another has taken its place.
        check()
# Only a call of the main thread raises it, and the last check may have run on the other.
with suppress(Stop):
    check()
print("usable")
"""


@pytest.mark.parametrize(
    ("interface", "database"),
    [("connect", ""), ("connect", "dqlite"), ("connect", "picodata"), ("pool", ""), ("pool", "picodata")],
)
def test_no_lock_is_lost(interface: str, database: str, request: pytest.FixtureRequest) -> None:
    url = request.getfixturevalue(database) if database else ":memory:"
    program = PROGRAM.format(textwrap.dedent(INTERFACES[interface]))
    assert programs.run(program, url, SIGNALS, timeout=300 + SIGNALS) == "usable\n"


# Only queries are interrupted: SQLite rolls a transaction back for an interrupted write.
SESSION = """
    for sql in ("PRAGMA foreign_keys = ON", "PRAGMA cache_size = 77", "CREATE TEMP TABLE own (n)", "CREATE TABLE kept (n)"):
        db.execute(sql)
    db.execute("INSERT INTO kept VALUES (1)")
    def work():
        db.execute("SELECT 1").fetchall()
        db.execute(MANY).fetchmany(100)
        db.execute(f"SELECT count(*) FROM ({MANY.replace('300', '3000')})").fetchall()
    def check():
        assert db.in_transaction
        asked = ("PRAGMA foreign_keys", "PRAGMA cache_size", "SELECT count(*) FROM own", "SELECT count(*) FROM kept")
        assert [db.execute(sql).fetchall() for sql in asked] == [[(1,)], [(77,)], [(0,)], [(1,)]]
"""


@pytest.mark.parametrize(("connect", "database"), [("quorate.connect(url)", ""), ("quorate.connect(url)", "dqlite")])
def test_the_session_and_its_transaction_stay(connect: str, database: str, request: pytest.FixtureRequest) -> None:
    url = request.getfixturevalue(database) if database else ":memory:"
    program = PROGRAM.format(f"db = {connect}" + textwrap.dedent(SESSION)) + "db.commit()"
    assert programs.run(program, url, SIGNALS, timeout=300 + SIGNALS) == "usable\n"


def test_a_thread_that_a_handler_joins_does_not_wait_for_its_connection() -> None:
    code = """
        import signal, threading
        import quorate
        db = quorate.connect(":memory:", timeout=0)
        threading.excepthook = lambda failed: print(failed.exc_value)
        def stop(*_):
            worker = threading.Thread(target=db.execute, args=["SELECT 1"])
            worker.start()
            worker.join()
        signal.signal(signal.SIGALRM, stop)
        def rows():
            yield from [(1,), (2,)]
            signal.raise_signal(signal.SIGALRM)
        db.autocommit = True
        db.execute("CREATE TABLE t (n)").executemany("INSERT INTO t VALUES (?)", rows())
    """
    assert programs.run(code).startswith("deadlock")
