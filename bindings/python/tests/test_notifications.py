"""Notices and LISTEN, with psycopg's calls. The conformance suite has what all languages share."""

from __future__ import annotations

import pytest
import quorate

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
