"""Each transaction is given its level, so no pooler and no RESET changes it, and no setting splits a transaction."""

from __future__ import annotations

import os
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import quorate
import sqlalchemy as sa

import programs

SHOW = "SELECT " + ", ".join(f"current_setting('transaction_{name}')" for name in ("isolation", "read_only", "deferrable"))
USUAL, STRICT = ("read committed", "off", "off"), ("serializable", "on", "on")
OPTIONS = {"isolation_level": "SERIALIZABLE", "postgresql_readonly": True, "postgresql_deferrable": True}
POOLER = """[databases]
postgres = host={} port={} user=postgres
[pgbouncer]
listen_addr = {}
listen_port = {}
unix_socket_dir =
auth_type = any
pool_mode = transaction
"""


@pytest.fixture(params=["direct", "pgbouncer"])
def server(request: pytest.FixtureRequest, picodata: str) -> Iterator[str]:
    if request.param == "direct":
        yield picodata
        return
    behind, address = picodata.partition("@")[2].partition("/")[0], programs.address()
    host, port = address.split(":")
    with tempfile.NamedTemporaryFile("w") as file:
        Path(file.name).write_text(POOLER.format(*behind.split(":"), host, port))
        os.chmod(file.name, 0o644)
        # PgBouncer refuses to run as root.
        user = "nobody" if os.getuid() == 0 else None
        with subprocess.Popen(["/usr/sbin/pgbouncer", "--quiet", file.name], cwd="/", user=user) as process:
            try:
                end = time.monotonic() + 60
                while not listens(host, int(port)):
                    assert process.poll() is None and time.monotonic() < end, "PgBouncer has not started"
                    time.sleep(0.01)
                yield picodata.replace(behind, address) + "&statement_cache=0"
            finally:
                process.kill()


def listens(host: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((host, port)) == 0


def engine_of(server: str, **options: Any) -> sa.Engine:
    return sa.create_engine(server.replace("postgres:", "postgresql+quorate:", 1), pool_size=1, max_overflow=0, **options)


def shown(db: sa.Connection) -> tuple[str, ...]:
    return tuple(db.exec_driver_sql(SHOW).one())


@pytest.mark.parametrize("place", ["engine", "engine options", "copy of the engine", "connection"])
def test_the_settings_of_sqlalchemy_are_those_of_its_transactions_alone(server: str, place: str) -> None:
    flags = {name: value for name, value in OPTIONS.items() if name != "isolation_level"}
    options = {
        "engine": {"isolation_level": "SERIALIZABLE", "execution_options": flags},
        "engine options": {"execution_options": OPTIONS},
    }
    engine, other = engine_of(server, **options.get(place, {})), engine_of(server)
    strict = engine.execution_options(**OPTIONS) if place == "copy of the engine" else engine
    for reset in ("SELECT 1", "RESET ALL", "DISCARD ALL"):
        with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as db:
            db.exec_driver_sql(reset)
            assert shown(db) == USUAL
        with other.begin() as theirs, strict.connect() as db:
            if place == "connection":
                db.execution_options(**OPTIONS)
            assert (shown(theirs), shown(db)) == (USUAL, STRICT)
            db.exec_driver_sql("RESET ALL")
            db.commit()
            assert (db.get_isolation_level(), shown(db)) == ("SERIALIZABLE", STRICT)
    if place not in options:
        with engine.connect() as db:
            assert shown(db) == USUAL
    engine.dispose()
    other.dispose()


def test_an_engine_returns_to_autocommit(server: str) -> None:
    engine = engine_of(server, isolation_level="AUTOCOMMIT")
    with engine.connect() as db:
        assert db.get_isolation_level() == "READ COMMITTED"
        assert shown(db.execution_options(**OPTIONS)) == STRICT
    with engine.connect() as db:
        assert (shown(db), db.connection.driver_connection.in_transaction) == (USUAL, False)
    engine.dispose()


def test_the_level_of_a_connection_outlasts_a_reset(server: str) -> None:
    with quorate.connect(server, isolation_level=quorate.IsolationLevel.SERIALIZABLE) as db, quorate.connect(server) as other:
        db.read_only = db.deferrable = True
        for reset in ("RESET ALL", "SET default_transaction_isolation = 'read committed'"):
            db.execute(reset)
            db.commit()
            assert (other.execute(SHOW).fetchone(), db.execute(SHOW).fetchone()) == (USUAL, STRICT)
            db.rollback()


def test_the_level_is_named_in_begin(picodata: str) -> None:
    texts: list[str] = []
    with quorate.connect(picodata, isolation_level=3, on_statement=lambda report: texts.append(report.sql)) as db:
        db.read_only = True
        db.execute("SELECT 1")
    assert texts == ["BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY", "SELECT 1", "COMMIT"]


@pytest.mark.parametrize("begin", ["", "begin", "BEGIN"])
def test_no_setting_ends_an_open_transaction(url: str, table: str, begin: str) -> None:
    with quorate.connect(url, autocommit=True) as db:
        db.execute(f"CREATE TABLE {table} (n int)")
        db.autocommit = bool(begin)
        if begin:
            db.begin() if begin == "begin" else db.execute(begin)
        db.execute(f"INSERT INTO {table} VALUES (1)")
        level = "DEFERRED" if url.startswith("dqlite") else quorate.IsolationLevel.SERIALIZABLE
        settings = {"autocommit": (True, False), "isolation_level": (None, level), "read_only": (True,), "deferrable": (True,)}
        for name, values in settings.items():
            for value in values:
                with pytest.raises(quorate.ProgrammingError, match=f"{name} cannot be changed while a transaction is open"):
                    setattr(db, name, value)
        assert (db.autocommit, db.in_transaction) == (bool(begin), True)
        db.rollback()
        assert db.execute(f"SELECT n FROM {table}").fetchall() == []


@pytest.mark.parametrize("place", ["engine", "connection"])
def test_a_serializable_transaction_of_dqlite_loses_no_update(dqlite: str, place: str) -> None:
    level = {"isolation_level": "SERIALIZABLE"}
    engine = sa.create_engine(
        "quorate+dqlite://", creator=lambda: quorate.connect(dqlite), **level if place == "engine" else {}
    )
    with quorate.connect(dqlite, autocommit=True) as other:
        other.executescript("CREATE TABLE t (n); INSERT INTO t VALUES (0)")
        for _ in range(2):
            with engine.connect().execution_options(**level if place == "connection" else {}) as db:
                read = db.exec_driver_sql("SELECT n FROM t").scalar_one()
                other.execute("UPDATE t SET n = n + 1")
                with pytest.raises(sa.exc.OperationalError, match="locked"):
                    db.exec_driver_sql("UPDATE t SET n = ?", (read + 1,))
    with engine.connect() as db:
        assert db.exec_driver_sql("SELECT n FROM t").scalar_one() == 2
        assert db.connection.driver_connection.in_transaction == (place == "engine")
    engine.dispose()
