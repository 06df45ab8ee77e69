"""Calls under gevent, each test in a process that it has patched."""

from __future__ import annotations

from pathlib import Path

import pytest

import programs

PATCH = "from gevent import monkey; monkey.patch_all()\n"
IMPORT = "import sys, gevent, gevent.event, quorate\n"


@pytest.mark.parametrize("start", [PATCH + IMPORT, IMPORT + PATCH], ids=["patched first", "imported first"])
def test_the_holder_of_a_lock_commits_while_many_wait(url: str, table: str, start: str) -> None:
    program = """
url, table = sys.argv[1:]
def work():
    with quorate.connect(url, **({"busy_timeout": 20} if "dqlite" in url else {})) as connection:
        connection.execute(f"UPDATE {table} SET n = n + 1")
        gevent.sleep(0.001)
with quorate.connect(url, autocommit=True) as shared:
    shared.execute(f"CREATE TABLE {table} AS SELECT 0 AS n")
    gevent.joinall([gevent.spawn(work) for _ in range(15)], raise_error=True)
    read = lambda k: shared.execute(f"SELECT n + ? FROM {table}", (k,)).fetchone()[0] - k
    print({job.value for job in gevent.joinall([gevent.spawn(read, k) for k in range(20)], raise_error=True)})
"""
    assert programs.run(start + program, url, table) == "{15}\n"


def test_a_timeout_cancels_the_call(picodata: str) -> None:
    program = """
SLOW = "SELECT pg_sleep(600)"
# The first rows arrive at once.
LATE = "SELECT repeat('x', 1000), CASE WHEN n = 5000 THEN pg_sleep(600) END FROM generate_series(1, 5000) n"
with quorate.connect(sys.argv[1], autocommit=True, timeout=600) as connection:
    pool, cursor = connection.pool, connection.cursor()
    cursor._streams = True
    for start, call in (
        (lambda: SLOW, connection.execute),
        (lambda: SLOW, lambda sql: pool.exec(sql, timeout=600)),
        (lambda: LATE, connection.execute),
        (lambda: LATE, lambda sql: pool.query(sql, timeout=600)),
        (lambda: cursor.execute(LATE), list),
    ):
        begun = start()
        try:
            with gevent.Timeout(0.2):
                call(begun)
        except gevent.Timeout:
            print(connection.execute("SELECT 1").fetchone())
    try:
        begun.fetchall()
    except quorate.OperationalError as error:
        print(error.kind)
    job = gevent.spawn(connection.execute, SLOW)
    gevent.sleep(0)
    job.kill()
    print(job.dead, connection.execute("SELECT 1").fetchone())
"""
    assert programs.run(PATCH + IMPORT + program, picodata) == "(1,)\n" * 5 + "cancelled\nTrue (1,)\n"


def test_a_greenlet_waits_for_a_connection_of_the_pool() -> None:
    program = """
with quorate.Pool(":memory:", pool_max_conns=1) as pool:
    held = pool.connection()
    gevent.spawn(held.close)
    print(pool.query_row("SELECT 1"))
"""
    assert programs.run(PATCH + IMPORT + program) == "(1,)\n"


def test_a_greenlet_waits_for_a_notification_also_after_a_fork(picodata: str) -> None:
    program = """
import os
def hear():
    with quorate.connect(sys.argv[1], autocommit=True) as listener:
        listener.listen("greenlets")
        sender = gevent.spawn(listener.pool.exec, "NOTIFY greenlets, 'hello'")
        print(next(listener.notifies()).payload, flush=True)
        sender.get()
hear()
if os.fork() == 0:
    hear()
else:
    os.wait()
"""
    assert programs.run(PATCH + IMPORT + program, picodata) == "hello\n" * 2


def test_the_statement_hook_has_the_context_of_its_greenlet(picodata: str) -> None:
    program = """
import contextvars
name, seen = contextvars.ContextVar("name"), []
def work(text):
    name.set(text)
    pool.exec(text)
with quorate.Pool(sys.argv[1], on_statement=lambda report: seen.append(report.sql == name.get())) as pool:
    gevent.joinall([gevent.spawn(work, f"SELECT {n}") for n in range(5)], raise_error=True)
print(seen)
"""
    assert programs.run(PATCH + IMPORT + program, picodata) == f"{[True] * 5}\n"


def test_callbacks_run_in_greenlets_and_may_take_their_locks(picodata: str) -> None:
    program = """
import threading
lock, threads = threading.Lock(), set()
def called(*_):
    with lock:
        threads.add(threading.get_native_id())
        gevent.sleep(0)
    return "password"
def work():
    for _ in range(5):
        pool.exec("DO $$ BEGIN RAISE NOTICE 'a'; END $$")
        called()
functions = dict(on_statement=called, on_notice=called, password=called, log=called)
with quorate.Pool(sys.argv[1], log_slow="1ns", pool_min_conns=1, **functions) as pool:
    gevent.joinall([gevent.spawn(work) for _ in range(4)], raise_error=True)
print(threads == {threading.get_native_id()})
"""
    assert programs.run(PATCH + IMPORT + program, picodata) == "True\n"


def test_the_first_batch_of_an_arrow_table_lets_others_run(picodata: str) -> None:
    program = """
import pyarrow
# The last row waits for a lock, which a greenlet releases.
SQL = "SELECT repeat('x', 24000), CASE WHEN n = 3000 THEN pg_advisory_xact_lock(33)::text END FROM generate_series(1, 3000) n"
with quorate.connect(sys.argv[1]) as holder, quorate.connect(sys.argv[1], timeout=20) as reader:
    holder.execute("SELECT pg_advisory_xact_lock(33)")
    cursor = reader.cursor()
    cursor._streams = True
    cursor.execute(SQL)
    def release():
        while not holder.execute("SELECT 1 FROM pg_locks WHERE objid = 33 AND NOT granted").fetchall():
            gevent.sleep(0.01)
        holder.commit()
    job = gevent.spawn(release)
    print(cursor.fetch_arrow_table().num_rows)
    job.get()
    cursor.execute("SELECT 1 / (9000 - n) FROM generate_series(1, 9000) n")
    cursor.arrow_batch_rows = 100
    try:
        cursor.fetch_arrow_table()
    except OSError:
        reader.rollback()
"""
    assert programs.run(PATCH + IMPORT + program, picodata) == "3000\n"


def test_local_reads_need_no_thread_and_still_let_others_run(tmp_path: Path) -> None:
    program = """
from quorate import _gevent
db, other = (quorate.connect(sys.argv[1], autocommit=True) for _ in range(2))
db.execute("CREATE TABLE t (n)")
read = lambda: db.execute("SELECT n + ? FROM t", (1,)).fetchone()
for _ in range(5):
    read()
gevent.spawn(other.execute, "INSERT INTO t VALUES (1)")
while not read():
    pass
_gevent._SLICE = 600
db.execute("UPDATE t SET n = 2")
for _ in range(2000):
    read()
job = gevent.spawn(int)
print({read() for _ in range(100)}, job.dead)
"""
    assert programs.run(PATCH + IMPORT + program, f"dqlite://{tmp_path}/app") == "{(3,)} False\n"


def test_greenlets_are_one_thread_for_sqlite3(dqlite: str) -> None:
    program = """
from quorate import sqlite3
connection = sqlite3.connect(sys.argv[1])
print(gevent.spawn(lambda: connection.execute("SELECT 1").fetchone()).get())
"""
    assert programs.run(PATCH + IMPORT + program, dqlite) == "(1,)\n"
