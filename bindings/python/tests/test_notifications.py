"""Notices and LISTEN, with psycopg's calls. The conformance suite has what all languages share."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
import quorate

from clusters import wait_for

RAISE = "DO $$ BEGIN RAISE WARNING 'low' USING DETAIL = 'd', HINT = 'h', ERRCODE = '01P01', TABLE = 't'; END $$"


def test_a_notice_goes_to_the_handlers_of_its_connection_or_to_the_pool(picodata: str) -> None:
    of_pool: list[quorate.Diagnostic] = []
    own: list[quorate.Diagnostic] = []
    with quorate.Pool(picodata, on_notice=of_pool.append, pool_max_conns=1) as pool:
        with pool.connection(autocommit=True) as connection:
            connection.add_notice_handler(own.append)
            connection.execute(RAISE)
            assert (len(own), len(of_pool)) == (1, 0)
            connection.remove_notice_handler(own.append)
            connection.execute(RAISE)
            connection.add_notice_handler(own.append)
        pool.exec(RAISE)
    assert of_pool == own * 2
    [notice] = own
    assert (notice.severity, notice.sqlstate, notice.message_primary) == ("WARNING", "01P01", "low")
    assert (notice.message_detail, notice.message_hint, notice.table_name) == ("d", "h", "t")


def test_notifies_ends_at_its_count_or_its_time(picodata: str, table: str) -> None:
    with quorate.connect(picodata, autocommit=True) as connection:
        connection.execute(f"LISTEN {table}")
        [(pid,)] = connection.execute("SELECT pg_backend_pid()").fetchall()
        connection.execute("SELECT pg_notify(?, n::text) FROM generate_series(1, 3) n", (table,))
        assert list(connection.notifies(stop_after=2)) == [(table, "1", pid), (table, "2", pid)]
        assert [one.payload for one in connection.notifies(timeout=0.01)] == ["3"]


def test_a_listen_that_was_not_committed_is_no_silent_wait(picodata: str, table: str) -> None:
    with quorate.connect(picodata) as connection:
        connection.execute(f"LISTEN {table}")
        with pytest.raises(quorate.ProgrammingError, match="commit before you wait"):
            next(connection.notifies(timeout=20))
        connection.execute(f"NOTIFY {table}")
        connection.commit()
        assert next(connection.notifies(timeout=20)).channel == table


def test_a_listener_that_never_waits_is_logged(picodata: str) -> None:
    messages: list[str] = []
    with quorate.Pool(picodata, log=lambda _, text: messages.append(text)) as pool, pool.connection() as connection:
        connection.listen("news")
    assert any("listens no longer" in text for text in messages)


def test_notify_handlers_are_called_after_calls_and_a_loss_is_raised(picodata: str, table: str) -> None:
    heard: list[object] = []

    def handler(notify: quorate.Notify) -> None:
        heard.append(connection.execute("SELECT ?", (notify.payload,)).fetchone()[0])

    with quorate.connect(picodata, autocommit=True) as connection:
        connection.add_notify_handler(handler)
        connection.listen(table)
        with connection.transaction():
            connection.execute("SELECT pg_notify(?, n::text) FROM generate_series(1, 2) n", (table,))
        assert heard == ["1", "2"]
        connection.remove_notify_handler(handler)
        connection.execute(f"NOTIFY {table}, '3'")
        assert (heard, next(connection.notifies(timeout=20)).payload) == (["1", "2"], "3")
        [(pid,)] = connection.execute("SELECT pg_backend_pid()").fetchall()
        connection.pool.exec("SELECT pg_terminate_backend(?)", (pid,))
        with pytest.raises(quorate.OperationalError, match="may have been missed"):
            next(connection.notifies(timeout=20))
        with pytest.raises(quorate.OperationalError, match="is not replaced"):
            connection.execute("SELECT 1")


def test_an_event_loop_waits_for_the_socket(picodata: str, table: str) -> None:
    async def hear() -> list[str]:
        is_readable, loop = asyncio.Event(), asyncio.get_running_loop()
        loop.add_reader(connection, is_readable.set)
        await asyncio.to_thread(connection.pool.exec, f"NOTIFY {table}, 'hello'")
        await asyncio.wait_for(is_readable.wait(), 20)
        loop.remove_reader(connection)
        return [one.payload for one in connection.notifies(timeout=0)]

    with quorate.connect(picodata, autocommit=True) as connection:
        connection.listen(table)
        assert asyncio.run(hear()) == ["hello"]


@pytest.mark.parametrize("by_block", [False, True])
def test_close_ends_a_thread_that_waits(picodata: str, by_block: bool) -> None:
    with ThreadPoolExecutor(1) as threads:
        with quorate.connect(picodata, autocommit=True) as connection:
            connection.listen("jobs")
            listener = threads.submit(list, connection.notifies(timeout=40))
            wait_for(connection._turn.busy.locked)
            if not by_block:
                connection.close()
        assert isinstance(listener.exception(), quorate.OperationalError)
