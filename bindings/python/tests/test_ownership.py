"""Ownership of the library's handles: one object owns each handle, and frees it whatever happens."""

from __future__ import annotations

import copy
import datetime
import gc
import pickle
import signal
import subprocess
import sys
import textwrap
from collections.abc import Callable
from contextlib import suppress

import pytest
import quorate
from quorate._config import configured, seconds
from quorate._library import milliseconds

COPIES: list[Callable[[object], object]] = [copy.copy, copy.deepcopy, pickle.dumps]


@pytest.mark.parametrize("make", COPIES)
def test_objects_with_a_handle_are_neither_copied_nor_pickled(url: str, make: Callable[[object], object]) -> None:
    with quorate.Pool(url) as pool, quorate.connect(url) as connection, pool.query("SELECT 1") as rows:
        for owner in (pool, connection, connection.cursor(), rows):
            with pytest.raises(TypeError, match="neither copied nor pickled"):
                make(owner)
        gc.collect()
        # A copy would have freed the handles that these use.
        assert connection.execute("SELECT 1").fetchall() == [(1,)]
        assert rows.fetchall() == [(1,)]


CALLS: list[Callable[[quorate.Pool], object]] = [
    lambda pool: pool.query("SELECT 1 UNION ALL SELECT 2"),
    lambda pool: pool.connection(),
    lambda pool: pool.send_batch([("SELECT 1", ())]),
]


@pytest.mark.parametrize("call", CALLS)
def test_results_are_freed_if_a_signal_handler_raises(
    url: str, call: Callable[[quorate.Pool], object], monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt(status: int, error: object) -> None:
        # As a handler of Ctrl-C does between two steps of Python.
        raise KeyboardInterrupt

    with quorate.Pool(url) as pool:
        pool.exec("SELECT 1")
        monkeypatch.setattr("quorate.pool.check_call", interrupt)
        monkeypatch.setattr("quorate._interrupt.check_call", interrupt)
        try:
            call(pool)
            pytest.fail("nothing was raised")
        except KeyboardInterrupt:
            pass
        monkeypatch.undo()
        gc.collect()
        assert pool.stats()["in_use"] == 0
        assert pool.query_row("SELECT 1") == (1,)


def test_an_unreferenced_connection_returns_immediately(url: str) -> None:
    with quorate.Pool(url) as pool:
        gc.disable()
        try:
            connection = pool.connection(autocommit=True)
            connection.execute("SELECT 1 UNION ALL SELECT 2").fetchone()
            assert pool.stats()["in_use"] == 1
            del connection
            assert pool.stats()["in_use"] == 0
        finally:
            gc.enable()


class Odd(datetime.datetime):
    def utcoffset(self) -> datetime.timedelta:
        raise ValueError("no offset")


def interrupted(connection: quorate.Connection) -> None:
    def stop(*_: object) -> None:
        raise KeyboardInterrupt

    before = signal.signal(signal.SIGALRM, stop)
    try:
        signal.setitimer(signal.ITIMER_REAL, 0.1)
        # dqlite has no such function, which is an error, too.
        connection.execute("SELECT pg_sleep(5)")
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def failing_rows(connection: quorate.Connection) -> None:
    rows = connection.execute("SELECT 1 / (i - 10000) FROM generate_series(1, 20000) i")
    connection.execute("SELECT 1")
    rows.fetchall()


FAILURES: dict[str, Callable[[quorate.Connection], object]] = {
    "an error of the server": lambda connection: connection.execute("SELECT missing"),
    "a wrong number of parameters": lambda connection: connection.execute("SELECT ?", (1, 2)),
    "a value that cannot be sent": lambda connection: connection.execute("SELECT ?", (object(),)),
    "an exception of a value": lambda connection: connection.execute("SELECT ?", (Odd(2024, 1, 1),)),
    "an exception of a named value": lambda connection: connection.execute("SELECT :a", {"a": Odd(2024, 1, 1)}),
    "one of many": lambda connection: connection.executemany("SELECT missing", [(), ()]),
    "a batch": lambda connection: connection.pool.send_batch([("SELECT missing", ())]),
    "a pool": lambda connection: connection.pool.query("SELECT missing"),
    "a transaction": lambda connection: connection.pool.run_transaction(lambda one: one.execute("SELECT x"), timeout=0.5),
    "rows": failing_rows,
    "a value that Python has not": lambda connection: connection.execute("SELECT date '9999-12-31' + 1").fetchall(),
    "Ctrl-C": interrupted,
}


@pytest.mark.parametrize("name", FAILURES)
def test_a_connection_returns_immediately_after_an_error(url: str, name: str) -> None:
    def work() -> None:
        # Its transaction would lock the database for all others.
        connection = pool.connection(timeout=20)
        connection.begin()
        FAILURES[name](connection)

    with quorate.Pool(url) as pool:
        gc.collect()
        gc.disable()
        try:
            with suppress(quorate.Error, KeyboardInterrupt):
                work()
            assert pool.stats()["in_use"] == 0
        finally:
            gc.enable()


def test_rows_of_an_unreferenced_cursor_are_not_read(dqlite: str) -> None:
    endless = "WITH RECURSIVE n (a) AS (SELECT 1 UNION ALL SELECT a + 1 FROM n) SELECT a FROM n"
    with quorate.connect(dqlite, autocommit=True, timeout=20) as connection:
        assert connection.execute(endless).fetchone() == (1,)
        assert connection.execute("SELECT 7").fetchall() == [(7,)]


def test_a_transaction_survives_an_unreferenced_cursor(url: str, table: str) -> None:
    with quorate.connect(url) as connection:
        connection.execute(f"CREATE TABLE {table} (a INTEGER, b TEXT)")
        connection.executemany(f"INSERT INTO {table} VALUES (?, ?)", [(number, "x" * 1000) for number in range(3000)])
        assert connection.execute(f"SELECT * FROM {table} ORDER BY a").fetchone() == (0, "x" * 1000)
        assert connection.in_transaction
        connection.commit()
        assert connection.execute(f"SELECT count(*) FROM {table}").fetchall() == [(3000,)]


def test_a_sub_interpreter_is_refused_without_an_effect_on_the_main_one(dqlite: str) -> None:
    program = """
        import sys, quorate
        from concurrent import interpreters
        other = interpreters.create()
        other.exec('''
        try:
            import quorate
        except ImportError as error:
            print(error, flush=True)
        ''')
        other.close()
        with quorate.connect(sys.argv[1]) as connection:
            print(connection.execute("SELECT 7").fetchall())
    """
    text = textwrap.dedent(program)
    done = subprocess.run([sys.executable, "-c", text, dqlite], capture_output=True, text=True, timeout=60)
    refused, answered = done.stdout.splitlines() or ["", done.stderr]
    assert "sub-interpreter" in refused
    assert answered == "[(7,)]"


@pytest.mark.parametrize("timeout", [-0.001, -5, float("nan")])
def test_a_timeout_below_zero_is_refused(url: str, timeout: float) -> None:
    # The library takes a negative number for the configured timeout.
    with quorate.Pool(url) as pool, pytest.raises(ValueError, match="the timeout is"):
        pool.exec("SELECT 1", timeout=timeout)
    with quorate.Pool(url) as pool, pytest.raises(ValueError, match="the timeout is"):
        pool.run_transaction(lambda connection: None, timeout=timeout)
    with pytest.raises(quorate.ProgrammingError, match="acquire_timeout"):
        quorate.Pool(url, acquire_timeout=timeout)


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        # Rounded to 0, it would mean no limit.
        (0.0004, 0.0004),
        (datetime.timedelta(minutes=2), 120),
        (float("inf"), 100 * 365 * 86400),
        (datetime.timedelta.max, 100 * 365 * 86400),
    ],
)
def test_an_option_keeps_its_duration(given: object, expected: float) -> None:
    with configured("dqlite://127.0.0.1:1/app", {"acquire_timeout": given}, None, None) as config:
        assert seconds(config, "acquire_timeout") == pytest.approx(expected)


def test_timeouts_are_rounded_up_and_may_be_without_limit(url: str) -> None:
    assert milliseconds(0.0001) == 1
    assert milliseconds(0) == 0
    with quorate.Pool(url) as pool:
        for timeout in (float("inf"), 1e30, 3):
            pool.exec("SELECT 1", timeout=timeout)
