"""Ctrl-C during a call, sent as a real signal, and the other threads meanwhile."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import textwrap
import threading
import time
from collections.abc import Callable, Iterator

import pytest
import quorate

import programs
from streams import streaming

# A program that a shell starts in the background ignores SIGINT, and Python leaves it ignored.
HANDLED = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n"

ENDLESS = "WITH RECURSIVE n (a) AS (SELECT 1 UNION ALL SELECT a + 1 FROM n) SELECT a FROM n"


@pytest.fixture(autouse=True)
def handled() -> Iterator[None]:
    """Let Python handle Ctrl-C."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


def run(program: str, url: str) -> subprocess.Popen[str]:
    text = HANDLED + textwrap.dedent(program)
    return subprocess.Popen([sys.executable, "-c", text, url], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def interrupt_when_waiting(process: subprocess.Popen[str], number: int = signal.SIGINT) -> float:
    """Send the signal once the program sleeps in its call, and return the time."""
    assert process.stdout is not None
    assert process.stdout.readline() == "running\n"
    deadline = time.monotonic() + 20
    quiet = 0
    while quiet < 5:
        assert time.monotonic() < deadline, "the program never waits"
        with open(f"/proc/{process.pid}/stat") as status:
            quiet = quiet + 1 if status.read().rsplit(")", 1)[1].split()[0] == "S" else 0
        time.sleep(0.01)
    process.send_signal(number)
    return time.monotonic()


@pytest.fixture
def silent(dqlite_cluster: object) -> str:
    """The connection string of a server that accepts connections and never replies."""
    import socket

    server = socket.create_server(("127.0.0.1", 0), backlog=50)
    _kept.append(server)
    return f"dqlite://127.0.0.1:{server.getsockname()[1]}/x"


_kept: list[object] = []

QUERY = """
    import sys, quorate
    connection = quorate.connect(sys.argv[1], timeout=60)
    print("running", flush=True)
    try:
        connection.execute(%r).fetchall()
    except KeyboardInterrupt as error:
        print("interrupted", type(error.__cause__).__name__, error.__cause__.kind)
    connection.rollback()
    print(connection.execute("SELECT 1").fetchall())
"""


@pytest.mark.timed
def test_ctrl_c_interrupts_a_running_query(picodata: str) -> None:
    process = run(QUERY % "SELECT pg_sleep(60)", picodata)
    sent = interrupt_when_waiting(process)
    output, errors = process.communicate(timeout=30)
    assert time.monotonic() - sent < 5
    assert output == "interrupted OperationalError cancelled\n[(1,)]\n", errors


@pytest.mark.timed
def test_ctrl_c_interrupts_the_search_for_a_server(silent: str) -> None:
    program = """
        import sys, quorate
        print("running", flush=True)
        try:
            quorate.Pool(sys.argv[1]).exec("SELECT 1", timeout=60)
        except KeyboardInterrupt:
            print("interrupted")
    """
    process = run(program, silent)
    sent = interrupt_when_waiting(process)
    output, errors = process.communicate(timeout=30)
    assert time.monotonic() - sent < 5
    assert output == "interrupted\n", errors


@pytest.mark.timed
def test_ctrl_c_interrupts_the_administration_of_a_cluster(silent: str) -> None:
    program = """
        import sys, quorate
        print("running", flush=True)
        with quorate.Cluster(sys.argv[1]) as cluster:
            try:
                cluster.nodes(timeout=60)
            except KeyboardInterrupt:
                print("interrupted")
    """
    process = run(program, silent)
    sent = interrupt_when_waiting(process)
    output, errors = process.communicate(timeout=30)
    assert time.monotonic() - sent < 5
    assert output == "interrupted\n", errors


def test_a_signal_handler_without_an_error_does_not_end_the_query(picodata: str) -> None:
    program = """
        import signal, sys, quorate
        seen = []
        signal.signal(signal.SIGUSR1, lambda *_: seen.append(1))
        connection = quorate.connect(sys.argv[1])
        print("running", flush=True)
        print(connection.execute("SELECT 7 FROM pg_sleep(2)").fetchall(), seen)
    """
    process = run(program, picodata)
    interrupt_when_waiting(process, signal.SIGUSR1)
    output, errors = process.communicate(timeout=30)
    assert output == "[(7,)] [1]\n", errors


@pytest.mark.timed
def test_a_signal_from_just_before_the_wait_is_seen_within_a_second(picodata: str) -> None:
    # A thread sets Python's own flag, without a signal that could interrupt the wait.
    with quorate.connect(picodata, timeout=60) as connection:
        start = time.monotonic()
        timer = threading.Timer(0.5, lambda: __import__("_thread").interrupt_main())
        timer.start()
        with pytest.raises(KeyboardInterrupt):
            connection.execute("SELECT pg_sleep(60)")
        assert time.monotonic() - start < 5
        connection.rollback()
        assert connection.execute("SELECT 1").fetchall() == [(1,)]


def cancelled(connection: quorate.Connection, call: Callable[[], object]) -> quorate.OperationalError:
    """Return the error of a call that is cancelled while it waits."""
    timer = threading.Timer(0.3, connection.cancel)
    timer.start()
    start = time.monotonic()
    with pytest.raises(quorate.OperationalError) as caught:
        call()
    assert time.monotonic() - start < 5
    timer.join()
    assert caught.value.kind == "cancelled"
    return caught.value


@pytest.mark.timed
def test_another_thread_cancels_a_call(picodata: str) -> None:
    with quorate.connect(picodata, autocommit=True, timeout=60) as connection, quorate.connect(picodata) as other:
        rows = other.execute("SELECT generate_series(1, 100000)")
        assert rows.fetchone() == (1,)
        for _ in range(2):
            error = cancelled(connection, lambda: connection.execute("SELECT pg_sleep(60)"))
            # Which of the two depends on how soon the server confirms the cancellation.
            assert error.outcome in (quorate.Outcome.REJECTED, quorate.Outcome.UNKNOWN)
            assert connection.execute("SELECT 1").fetchall() == [(1,)]
            # No call is running now, and the next one is not cancelled.
            connection.cancel()
            assert connection.execute("SELECT 1").fetchall() == [(1,)]
        # Rows of another connection, which the same thread reads, are not cancelled.
        assert len(rows.fetchall()) == 99_999
    with pytest.raises(quorate.InterfaceError):
        connection.cancel()


def test_a_call_of_another_thread_is_cancelled(picodata: str) -> None:
    caught: list[quorate.Error] = []

    def wait() -> None:
        try:
            connection.execute("SELECT pg_sleep(60)")
        except quorate.Error as error:
            caught.append(error)

    with quorate.connect(picodata, autocommit=True, timeout=60) as connection:
        thread = threading.Thread(target=wait)
        thread.start()
        time.sleep(0.3)
        connection.cancel()
        thread.join(5)
        assert [error.kind for error in caught] == ["cancelled"]
        assert connection.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.timed
def test_reading_rows_is_cancelled(dqlite: str) -> None:
    with quorate.connect(dqlite, timeout=60) as connection:
        cursor = connection.execute(ENDLESS)
        cancelled(connection, cursor.fetchall)
        assert connection.execute("SELECT 1").fetchall() == [(1,)]
        # These rows belong to the handle of the thread that ran the query.
        found: list[quorate.Cursor] = []
        asking = threading.Thread(target=lambda: found.append(connection.execute(ENDLESS)))
        asking.start()
        asking.join()
        cancelled(connection, found[0].fetchall)
        assert connection.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.parametrize("fetch", [quorate.Cursor.fetchall, lambda cursor: cursor.fetchmany(1_000_000_000)])
def test_a_cancellation_between_two_parts_of_the_rows_counts(
    dqlite: str, monkeypatch: pytest.MonkeyPatch, fetch: Callable[[quorate.Cursor], object]
) -> None:
    with quorate.connect(dqlite, timeout=5) as connection:
        cursor = connection.execute(ENDLESS)
        fetch_more = cursor._fetch_more

        def fetch_and_cancel(rows: int) -> bool:
            found = fetch_more(rows)
            connection.cancel()
            return found

        monkeypatch.setattr(cursor, "_fetch_more", fetch_and_cancel)
        with pytest.raises(quorate.OperationalError) as caught:
            fetch(cursor)
        assert caught.value.kind == "cancelled"
        assert connection.execute("SELECT 1").fetchall() == [(1,)]


def test_a_cancellation_between_two_rows_counts(dqlite: str) -> None:
    with quorate.connect(dqlite, timeout=10) as connection:
        cursor = connection.execute(ENDLESS)
        assert next(cursor) == (1,)
        connection.cancel()
        with pytest.raises(quorate.OperationalError) as caught:
            for _ in cursor:
                pass
        assert caught.value.kind == "cancelled"
        # Another statement is not cancelled, and the rows are kept.
        cursor = connection.execute(f"{ENDLESS} LIMIT 10000")
        assert next(cursor) == (1,)
        connection.cancel()
        assert connection.execute("SELECT 1").fetchall() == [(1,)]
        assert len(cursor.fetchall()) == 9999


@pytest.mark.timed
def test_rows_are_cancelled_after_an_error_in_one_of_them(picodata: str) -> None:
    # Python's parser does not read a number that is this long.
    document = "(CASE n WHEN 50 THEN repeat('9', 5000) ELSE '1' END)::json"
    with quorate.connect(picodata, timeout=10) as connection:
        cursor = streaming(connection)
        cursor.execute(f"SELECT {document} FROM (SELECT generate_series(1, 1000000000) AS n) AS many")
        with pytest.raises(quorate.DataError):
            cursor.fetchall()
        cancelled(connection, cursor.fetchall)
        connection.rollback()


def test_reading_a_table_of_arrow_is_cancelled(dqlite: str) -> None:
    with quorate.connect(dqlite, timeout=10) as connection:
        cursor = connection.execute(ENDLESS)
        threading.Timer(0.3, connection.cancel).start()
        with pytest.raises(OSError, match="cancelled"):
            cursor.fetch_arrow_table()


@pytest.mark.timed
def test_sending_many_statements_is_cancelled(dqlite: str) -> None:
    def endless() -> Iterator[tuple[int]]:
        while True:
            yield (1,)

    with quorate.connect(dqlite, timeout=60) as connection:
        connection.execute("CREATE TABLE t (a)")
        cancelled(connection, lambda: connection.executemany("INSERT INTO t VALUES (?)", endless()))
        connection.rollback()
        assert connection.execute("SELECT count(*) FROM t").fetchall() == [(0,)]


def test_ctrl_c_during_the_response_is_not_lost(dqlite: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with quorate.connect(dqlite) as connection:
        monkeypatch.setattr("quorate._interrupt._raised", [KeyboardInterrupt()])
        with pytest.raises(KeyboardInterrupt):
            connection.execute("SELECT 1")
        assert connection.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.timed
def test_a_signal_handler_may_cancel(picodata: str) -> None:
    program = """
        import signal, sys, quorate
        connection = quorate.connect(sys.argv[1])
        signal.signal(signal.SIGUSR1, lambda *_: connection.cancel())
        print("running", flush=True)
        try:
            connection.execute("SELECT pg_sleep(60)")
        except quorate.OperationalError as error:
            print(error.kind)
        connection.rollback()
        print(connection.execute("SELECT 7").fetchall())
    """
    process = run(program, picodata)
    sent = interrupt_when_waiting(process, signal.SIGUSR1)
    output, errors = process.communicate(timeout=30)
    assert time.monotonic() - sent < 5
    assert output == "cancelled\n[(7,)]\n", errors


@pytest.mark.timed
def test_a_signal_handler_may_query_while_a_call_waits(picodata: str) -> None:
    program = """
        import signal, sys, quorate
        connection = quorate.connect(sys.argv[1], autocommit=True)
        pool = quorate.Pool(sys.argv[1])

        def handle(*_):
            with quorate.connect(sys.argv[1]) as other:
                print(other.execute("SELECT 7 FROM pg_sleep(1.2)").fetchall(), pool.query_row("SELECT 8"), flush=True)
                try:
                    # The connection that waits cannot be asked something else.
                    connection.execute("SELECT 1")
                except quorate.ProgrammingError as error:
                    print(error.kind, flush=True)
                other.execute("SELECT pg_sleep(60)")

        signal.signal(signal.SIGUSR1, handle)
        for _ in range(2):
            print("running", flush=True)
            try:
                connection.execute("SELECT pg_sleep(60)")
            except KeyboardInterrupt:
                print("interrupted", flush=True)
            print(connection.execute("SELECT 9").fetchall(), flush=True)
    """
    process = run(program, picodata)
    interrupt_when_waiting(process, signal.SIGUSR1)
    assert process.stdout is not None
    assert [process.stdout.readline() for _ in range(2)] == ["[(7,)] (8,)\n", "misuse\n"]
    sent = time.monotonic()
    # One signal for the handler that waits, and one for the program's second call, which no handler has interrupted.
    process.send_signal(signal.SIGINT)
    assert [process.stdout.readline() for _ in range(2)] == ["interrupted\n", "[(9,)]\n"]
    interrupt_when_waiting(process)
    output, errors = process.communicate(timeout=30)
    assert time.monotonic() - sent < 5
    assert (output, errors) == ("interrupted\n[(9,)]\n", "")


def test_a_busy_thread_runs_on_while_another_waits(picodata: str) -> None:
    counted = 0
    with quorate.connect(picodata) as connection:
        waiting = threading.Thread(target=connection.execute, args=("SELECT pg_sleep(1)",))
        waiting.start()
        end = time.monotonic() + 1
        slowest = 0.0
        while time.monotonic() < end:
            before = time.monotonic()
            sum(range(1000))
            slowest = max(slowest, time.monotonic() - before)
            counted += 1
        waiting.join()
    assert counted > 1000
    assert slowest < 0.9, "the busy thread stood still"


def test_a_child_gets_an_error_and_can_open_its_own(dqlite: str) -> None:
    pool = quorate.Pool(dqlite)
    connection = pool.connection(autocommit=True)
    connection.execute("CREATE TABLE t (a)")
    reader, writer = os.pipe()
    child = os.fork()
    if child == 0:
        said = []
        query = "SELECT 1"
        for call in (lambda: connection.execute(query), lambda: pool.exec(query), pool.connection, pool.endpoint_stats):
            try:
                call()
                said.append("no error")
            except quorate.InterfaceError as error:
                said.append(error.kind)
        try:
            with quorate.connect(dqlite) as own:
                own.execute("INSERT INTO t VALUES (?)", (42,))
            said.append("own")
        except BaseException as error:
            said.append(repr(error))
        os.write(writer, " ".join(said).encode())
        os._exit(0)
    os.close(writer)
    with os.fdopen(reader) as told:
        assert told.read() == "forked forked forked forked own"
    assert os.waitpid(child, 0)[1] == 0
    assert connection.execute("SELECT a FROM t").fetchall() == [(42,)]
    connection.close()
    pool.close()


@pytest.mark.parametrize("by_signal", [False, True])
def test_interrupted_rows_do_not_look_complete(picodata: str, by_signal: bool) -> None:
    class Enough(Exception):
        pass

    def raise_it(*_: object) -> None:
        raise Enough

    with quorate.connect(picodata, autocommit=True) as connection:
        cursor = streaming(connection).execute("SELECT i, repeat('x', 9000), pg_sleep(0.02) FROM generate_series(1, 500) i")
        # More than were received ahead, so that the signal meets a wait for the server.
        assert cursor.fetchmany(130)[0][0] == 1
        before = signal.signal(signal.SIGALRM, raise_it if by_signal else lambda *_: connection.cancel())
        signal.setitimer(signal.ITIMER_REAL, 0.3)
        try:
            # The next statement first reads the rest into memory.
            with pytest.raises(Enough if by_signal else quorate.OperationalError):
                connection.execute("SELECT 1")
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)
            signal.signal(signal.SIGALRM, before)
        with pytest.raises(quorate.OperationalError) as caught:
            cursor.fetchall()
        assert caught.value.kind == "cancelled"


def test_ctrl_c_ends_the_wait_of_a_pool_for_its_connections(dqlite: str) -> None:
    program = """
        import os, sys, threading, quorate
        pool = quorate.Pool(sys.argv[1])
        held = pool.connection()
        def interrupt():
            try:
                while True:
                    pool.ping()
            except quorate.InterfaceError:
                os.kill(os.getpid(), signal.SIGINT)
        threading.Thread(target=interrupt).start()
        try:
            pool.close(timeout=600)
        except KeyboardInterrupt:
            print("interrupted")
        held.close()
    """
    assert programs.run(program, dqlite) == "interrupted\n"


def test_a_signal_as_a_call_takes_its_turn_does_not_leave_the_connection_locked():
    program = """
        import random, quorate
        from quorate._interrupt import ConnectionLock

        signal.signal(signal.SIGALRM, signal.default_int_handler)
        with quorate.connect(":memory:") as connection:
            interrupted = orphaned = 0
            for _ in range(1000):
                turn = ConnectionLock(connection._limit)
                with turn:
                    pass
                try:
                    signal.setitimer(signal.ITIMER_REAL, random.uniform(1e-5, 6e-5))
                    for _ in range(3000):
                        with turn:
                            pass
                    signal.setitimer(signal.ITIMER_REAL, 0)
                    signal.getitimer(signal.ITIMER_REAL)
                except KeyboardInterrupt:
                    interrupted += 1
                    orphaned += turn.busy.locked()
        print(interrupted > 0, orphaned)
    """
    output, errors = run(program, "").communicate(timeout=120)
    assert output == "True 0\n", errors
