"""The attributes of sqlite3 and psycopg do what they do there, or raise; and `begin` undoes nothing."""

from __future__ import annotations

import pytest
import quorate


def test_isolation_level_on_dqlite_is_that_of_sqlite3(dqlite: str) -> None:
    with quorate.connect(dqlite) as connection, quorate.Pool(dqlite) as pool:
        assert connection.isolation_level == "IMMEDIATE"
        connection.execute("CREATE TABLE t (a)")
        connection.execute("INSERT INTO t VALUES (1)")
        connection.commit()
        connection.isolation_level = None
        connection.execute("INSERT INTO t VALUES (2)")
        assert (connection.isolation_level, pool.query_row("SELECT count(*) FROM t")) == (None, (2,))
        for level, mode in (("", "deferred"), ("exclusive", "exclusive"), ("IMMEDIATE", "immediate")):
            connection.isolation_level = level
            connection.execute("DELETE FROM t")
            assert (connection.transaction_mode, connection.in_transaction) == (mode, True)
            connection.rollback()


def test_the_characteristics_of_postgresql_are_those_of_psycopg(picodata: str, table: str) -> None:
    names = ", ".join(f"current_setting('transaction_{name}')" for name in ("isolation", "read_only", "deferrable"))
    with quorate.connect(picodata) as connection:
        connection.isolation_level = 4
        connection.read_only = True
        connection.set_deferrable(True)
        assert connection.isolation_level is quorate.IsolationLevel.SERIALIZABLE
        for begin in (lambda: None, connection.begin, lambda: connection.execute("BEGIN")):
            begin()
            assert connection.execute(f"SELECT {names}").fetchone() == ("serializable", "on", "on")
            with pytest.raises(quorate.ProgrammingError, match="while a transaction is open"):
                connection.read_only = False
            connection.commit()
        for write in (f"CREATE TABLE {table} (a int)", "VACUUM"):
            with pytest.raises(quorate.InternalError):
                connection.execute(write)
            connection.rollback()
        connection.isolation_level = connection.read_only = connection.deferrable = None
        assert connection.execute(f"SELECT {names}").fetchone() == ("read committed", "off", "off")


EVERYWHERE = {"text_factory": bytes, "cursor_factory": quorate.Cursor, "prepare_threshold": None, "autocommit": -1}
REFUSED = {
    "dqlite": [("isolation_level", 4), ("isolation_level", "SERIALIZABLE"), ("read_only", True), ("deferrable", True)],
    "picodata": [("isolation_level", "IMMEDIATE"), ("isolation_level", 0), ("readonly", True)],
    "standin": [("isolation_level", 4), ("isolation_level", ""), ("read_only", True), ("deferrable", True)],
}


@pytest.mark.parametrize("database", REFUSED)
def test_a_setting_without_effect_raises(request: pytest.FixtureRequest, database: str) -> None:
    url = request.getfixturevalue(database)
    with quorate.connect(url) as connection:
        for name, value in (*EVERYWHERE.items(), *REFUSED[database]):
            with pytest.raises(quorate.DatabaseError, match=name):
                setattr(connection, name, value)
        with pytest.raises(quorate.NotSupportedError):
            connection.cursor().format = 1
        with pytest.raises(quorate.ProgrammingError):
            connection.cursor("a name")
        assert not hasattr(connection, "prepare_threshold")
        connection.text_factory, connection.owner, connection.cursor().label = str, "mine", "mine"
    for name in ("detect_types", "cursor_factory", "prepare_threshold"):
        with pytest.raises(quorate.ProgrammingError, match=name):
            quorate.connect(url, **{name: None})


def test_a_row_factory_applies_from_the_next_row(url: str) -> None:
    with quorate.connect(url) as connection:
        connection.row_factory = None
        cursor = connection.execute("SELECT 1 AS n UNION ALL SELECT 2")
        assert cursor.fetchone() == (1,)
        cursor.row_factory = quorate.dict_row
        assert cursor.fetchone() == {"n": 2}


def test_the_transaction_mode_is_that_of_the_connection_string(dqlite: str) -> None:
    with quorate.Pool(dqlite, transaction_mode="deferred") as pool, pool.transaction("immediate") as writer:
        assert writer.transaction_mode == "immediate"
        # None of these waits for the lock.
        with pool.transaction(), quorate.connect(f"{dqlite}{'&' if '?' in dqlite else '?'}transaction_mode=deferred") as other:
            other.begin()
        pool.run_transaction(lambda connection: None)


@pytest.mark.parametrize(
    ("setting", "question"),
    [
        ("SET LOCAL search_path TO pg_catalog", "current_schema() = 'pg_catalog'"),
        ("SELECT set_config('app.tenant', 'a', true)", "current_setting('app.tenant') = 'a'"),
        ("SET ROLE pg_monitor", "current_user = 'pg_monitor'"),
        ("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "current_setting('transaction_isolation') = 'serializable'"),
        ("SELECT pg_advisory_xact_lock(4)", "count(*) = 1 FROM pg_locks WHERE locktype = 'advisory' AND objid = 4"),
    ],
)
def test_begin_keeps_settings_and_locks(picodata: str, setting: str, question: str) -> None:
    with quorate.connect(picodata) as connection:
        connection.execute(setting)
        connection.begin()
        assert connection.execute(f"SELECT {question}").fetchone() == (True,)
        connection.rollback()


def test_begin_raises_if_it_would_lose_a_command(picodata: str, dqlite: str) -> None:
    with quorate.connect(picodata) as failed, quorate.connect(dqlite) as deferred:
        failed.execute("SET ROLE pg_monitor")
        with pytest.raises(quorate.ProgrammingError):
            failed.execute("SELECT * FROM missing")
        deferred.begin("deferred")
        deferred.execute("SAVEPOINT s")
        for connection in (failed, deferred):
            with pytest.raises(quorate.ProgrammingError, match="open already"):
                connection.begin()
            connection.rollback()


def test_the_option_timeout_0_is_no_deadline(dqlite: str) -> None:
    with quorate.Pool(dqlite, timeout=0) as pool:
        pool.exec("CREATE TABLE t (n)")
        assert pool.run_transaction(lambda connection: connection.executemany("INSERT INTO t VALUES (?)", [(1,)]).rowcount) == 1
