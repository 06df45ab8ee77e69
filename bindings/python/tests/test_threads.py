"""Threads: that they wait at the same time, and the objects that they may share."""

from __future__ import annotations

import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import quorate

from clusters import wait_for


def test_ten_threads_wait_for_the_server_at_once_while_another_runs(picodata: str) -> None:
    waiting = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 7410 AND NOT granted"
    with quorate.Pool(picodata, pool_max_conns=11) as pool, ThreadPoolExecutor(10) as threads:
        with pool.connection() as holder:
            holder.execute("SELECT pg_advisory_xact_lock(7410)")
            calls = [threads.submit(pool.query_row, "SELECT ?::int FROM pg_advisory_xact_lock(7410)", (n,)) for n in range(10)]
            wait_for(lambda: holder.execute(waiting).fetchone() == (10,))
        assert [call.result() for call in calls] == list(zip(range(10)))


def test_threads_wait_for_their_turn_on_a_connection(picodata: str) -> None:
    with quorate.connect(picodata) as connection:
        waiting = threading.Thread(target=connection.execute, args=("SELECT pg_sleep(1)",))
        waiting.start()
        wait_for(connection._turn.busy.locked)
        assert connection.in_transaction
        assert connection.execute("SELECT 1").fetchall() == [(1,)]
        waiting.join()


@pytest.mark.timed
def test_a_thread_waits_no_longer_than_the_timeout(picodata: str) -> None:
    ended: list[str] = []

    def sleep() -> None:
        try:
            connection.execute("SELECT pg_sleep(60)")
        except quorate.Error as error:
            ended.append(error.kind)

    running = "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query = 'SELECT pg_sleep(60)'"
    with quorate.connect(picodata, timeout=20) as connection, quorate.Pool(picodata) as pool:
        waiting = threading.Thread(target=sleep)
        waiting.start()
        wait_for(lambda: pool.query_row(running) == (1,))
        connection.timeout = 0.2
        start = time.monotonic()
        with pytest.raises(quorate.OperationalError, match="another thread") as caught:
            connection.execute("SELECT 1")
        assert 0.2 <= time.monotonic() - start < 5
        assert (caught.value.kind, caught.value.outcome) == ("timeout", quorate.Outcome.NOT_SENT)
        assert caught.value.is_retryable
        connection.cancel()
        waiting.join()
        assert ended == ["cancelled"]
        connection.timeout = 20
        connection.rollback()


def test_threads_share_a_connection(url: str, table: str) -> None:
    with quorate.connect(url) as connection:
        connection.execute(f"CREATE TABLE {table} (id INTEGER PRIMARY KEY, name TEXT)")
        rows = [(number, f"{number}" * 50) for number in range(9000)]
        connection.executemany(f"INSERT INTO {table} VALUES (?, ?)", rows)
        failed: list[BaseException] = []

        def work(step: int) -> None:
            try:
                for _ in range(5):
                    cursor = connection.execute(f"SELECT id, name FROM {table} ORDER BY id")
                    found = [cursor.fetchone() for _ in range(step)]
                    while more := cursor.fetchmany(step * 70):
                        found += more
                    assert found == rows
                    assert connection.execute("SELECT CAST(? AS INTEGER)", (step,)).fetchone() == (step,)
            except BaseException as error:
                failed.append(error)

        threads = [threading.Thread(target=work, args=(step,)) for step in range(1, 7)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert failed == []


def test_a_connection_can_be_passed_to_another_thread(dqlite: str) -> None:
    with quorate.connect(dqlite) as connection:
        connection.execute("CREATE TABLE t (a)")
        other = threading.Thread(target=connection.execute, args=("INSERT INTO t VALUES (1)",))
        other.start()
        other.join()
        connection.commit()
        assert connection.execute("SELECT a FROM t").fetchall() == [(1,)]


def test_rows_that_were_fetched_are_returned_while_another_thread_waits(picodata: str) -> None:
    with quorate.connect(picodata, timeout=20) as connection:
        cursor = connection.execute("SELECT generate_series(1, 10)")
        assert cursor.fetchone() == (1,)
        waiting = threading.Thread(target=lambda: connection.execute("SELECT pg_sleep(3)"))
        waiting.start()
        while not connection._turn.busy.locked():
            time.sleep(0.01)
        assert cursor.fetchmany(2) == [(2,), (3,)]
        assert connection._turn.busy.locked(), "it has waited for the other thread"
        waiting.join()
