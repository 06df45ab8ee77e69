"""Child processes that open their own pools while those of their parent are open."""

from __future__ import annotations

import os

import quorate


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
