"""A plugin of pytest that registers our dialects as drivers of SQLAlchemy's own, since its tests choose by the URL."""

from __future__ import annotations

import importlib
import os
import sqlite3
from collections.abc import Callable
from contextlib import closing
from typing import Any

from sqlalchemy import event
from sqlalchemy.dialects import registry

from quorate.sqlalchemy.dqlite import DqliteDialect
from quorate.sqlalchemy.postgresql import PostgresqlDialect
from quorate.sqlalchemy.sqlite import SqliteDialect

ATTACHED = "test_schema.db"


class Postgresql(PostgresqlDialect):
    # So it gets the same tests as the peer.
    driver = "psycopg"
    supports_statement_cache = True

    @classmethod
    def load_provisioning(cls) -> None:
        importlib.import_module("sqlalchemy.dialects.postgresql.provision")


class Sqlite(SqliteDialect):
    driver = "pysqlite"
    supports_statement_cache = True

    @classmethod
    def load_provisioning(cls) -> None:
        if os.environ.get("SUITE_PLACE") == "follower":
            _provide(f"ATTACH '{ATTACHED}' AS test_schema", _empty)
        else:
            _keep_url()


class Dqlite(DqliteDialect):
    supports_statement_cache = True

    @classmethod
    def load_provisioning(cls) -> None:
        # As on sqlite3. The tests drop tables in any order.
        _provide("PRAGMA foreign_keys = OFF")


def _keep_url() -> None:
    """The hook for SQLite would put the peer's driver into it."""
    importlib.import_module("sqlalchemy.dialects.sqlite.provision").generate_driver_url.fns.pop("sqlite", None)


def _empty(engine: Any) -> None:
    """The tests leave tables behind, since SQLAlchemy deletes a file after each class. That of a member has to stay."""
    with closing(engine.raw_connection()) as connection, closing(sqlite3.connect(":memory:")) as empty:
        connection.detach()
        empty.execute("VACUUM")
        empty.backup(connection.dbapi_connection)
    os.remove(ATTACHED)


def _provide(statement: str, on_dispose: Callable[[Any], None] = lambda _: None) -> None:
    """Replace the hook for SQLite that attaches and deletes files, with a statement for each connection."""

    def prepare(url: Any, engine: Any, follower: Any) -> None:
        event.listen(engine, "connect", lambda connection, _: connection.execute(statement))
        event.listen(engine, "engine_disposed", on_dispose)

    _keep_url()
    importlib.import_module("sqlalchemy.testing.provision").post_configure_engine.fns["sqlite"] = prepare


registry.register("postgresql.quorate", __name__, "Postgresql")
registry.register("sqlite.quorate", __name__, "Sqlite")
registry.register("sqlite.dqlite", __name__, "Dqlite")
