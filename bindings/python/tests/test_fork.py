"""Child processes that open their own pools while those of their parent are open."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
import quorate

import programs


def test_children_of_a_process_with_a_pool_open_their_own(dqlite: str) -> None:
    failed = []
    for number in range(60):
        # A new pool has just started threads, and an open pool has threads that wait.
        with quorate.Pool(dqlite) as pool:
            pool.exec("SELECT 1")
            child = os.fork()
            if child == 0:
                status = 1
                try:
                    with quorate.connect(dqlite, timeout=20) as own:
                        own.execute("SELECT 1").fetchall()
                    status = 0
                finally:
                    os._exit(status)
            status = os.waitpid(child, 0)[1]
            if status:
                failed.append((number, status))
    assert failed == []


def test_a_child_cannot_close_objects_of_its_parent(url: str) -> None:
    pool = quorate.Pool(url)
    connection = pool.connection()
    cursor = connection.execute("SELECT 1 UNION ALL SELECT 2")
    rows = pool.query("SELECT 1 UNION ALL SELECT 2")
    assert cursor.fetchone() == (1,)
    child = os.fork()
    if child == 0:
        status = 1
        try:
            for opened in (cursor, connection, connection, rows, pool):
                opened.close()
            status = 0
        finally:
            os._exit(status)
    assert os.waitpid(child, 0)[1] == 0
    assert (cursor.fetchall(), rows.fetchall()) == ([(2,)], [(1,), (2,)])
    assert connection.execute("SELECT 3").fetchall() == [(3,)]
    connection.close()
    pool.close()


CHILD = """
import gc, os, sys, time
from quorate import sqlite3

def attempt():
    try:
        exec(action)
    except sqlite3.Error:
        pass

def wait(value):
    if pid and not ended:
        os.write(start, b"x")
        ended.append(os.waitpid(pid, 0)[1])
    return value

class Total(list):
    step = lambda self, value: self.append(wait(value))
    finalize = lambda self: sum(self)

for action in sys.argv[2:]:
    for query in ("wait(1) + wait(2)", "total_of(column1) FROM (VALUES (1), (2))", "3 * ('a' < 'b' COLLATE c)"):
        db, (started, start), ended = sqlite3.connect(sys.argv[1]), os.pipe(), []
        db.create_function("wait", 1, wait)
        db.create_aggregate("total_of", 1, Total)
        db.create_collation("c", lambda a, b: wait(-1))
        if not (pid := os.fork()):
            # Under gevent, this lets the greenlets of the parent run.
            while not select.select([started], [], [])[0]:
                pass
            attempt()
            sys.exit() if "exit" in action else os._exit(0)
        found = [db.execute(f"SELECT {query}").fetchall() for _ in range(2)]
        assert (found, ended) == ([[(3,)]] * 2, [0]), (action, query)
        keeper, _ = sqlite3.connect(sys.argv[1]), db.close()
keeper.close()
"""
ACTIONS = [
    *("db.execute('SELECT wait(1)')", "db.executemany('INSERT INTO t VALUES (?)', [(1,)])", "db.executescript('SELECT 1')"),
    *("db.create_function('other', 0, int)", "db.blobopen('t', 'v', 1)", "db.commit()", "db.interrupt()", "db.close()"),
    *("globals().pop('db'); gc.collect()", "'exit'"),
]


@pytest.mark.parametrize("start", ["", "from gevent import monkey; monkey.patch_all()"], ids=["threads", "gevent"])
def test_a_child_leaves_its_parent_the_functions(start: str, tmp_path: Path) -> None:
    assert programs.run(f"{start}\nimport select{CHILD}", tmp_path / "db", *ACTIONS, timeout=120) == ""
