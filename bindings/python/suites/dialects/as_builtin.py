"""A plugin of pytest that registers our dialects as drivers of SQLAlchemy's own, since its tests choose by the URL."""

from __future__ import annotations

import importlib
from typing import Any

from sqlalchemy import event
from sqlalchemy.dialects import registry

from quorate.sqlalchemy.dqlite import DqliteDialect
from quorate.sqlalchemy.postgresql import PostgresqlDialect
from quorate.sqlalchemy.sqlite import SqliteDialect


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
        _provide("ATTACH ':memory:' AS test_schema")


class Dqlite(DqliteDialect):
    supports_statement_cache = True

    @classmethod
    def load_provisioning(cls) -> None:
        # As on sqlite3. The tests drop tables in any order.
        _provide("PRAGMA foreign_keys = OFF")


def _provide(statement: str) -> None:
    """Replace the hooks for SQLite that name and attach files, with a statement for each connection."""

    def prepare(url: Any, engine: Any, follower: Any) -> None:
        event.listen(engine, "connect", lambda connection, _: connection.execute(statement))

    importlib.import_module("sqlalchemy.dialects.sqlite.provision").generate_driver_url.fns.pop("sqlite", None)
    importlib.import_module("sqlalchemy.testing.provision").post_configure_engine.fns["sqlite"] = prepare


registry.register("postgresql.quorate", __name__, "Postgresql")
registry.register("sqlite.quorate", __name__, "Sqlite")
registry.register("sqlite.dqlite", __name__, "Dqlite")
