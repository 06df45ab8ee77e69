"""A plugin of pytest that registers our dialects as drivers of SQLAlchemy's own, since its tests choose by the URL."""

from __future__ import annotations

import importlib
from typing import Any

from sqlalchemy import event
from sqlalchemy.dialects import registry

from quorate.sqlalchemy.dqlite import DqliteDialect
from quorate.sqlalchemy.postgres import PostgresDialect


class Postgres(PostgresDialect):
    supports_statement_cache = True

    @classmethod
    def load_provisioning(cls) -> None:
        importlib.import_module("sqlalchemy.dialects.postgresql.provision")
        # The tests grant these only to drivers that they know by name.
        granted = property(lambda _: importlib.import_module("sqlalchemy.testing.exclusions").open())
        for name in ("range_types", "multirange_types", "any_psycopg_compatibility"):
            setattr(importlib.import_module("test.requirements").DefaultRequirements, name, granted)


class Dqlite(DqliteDialect):
    supports_statement_cache = True

    @classmethod
    def load_provisioning(cls) -> None:
        hooks = importlib.import_module("sqlalchemy.dialects.sqlite.provision")
        # These name and attach files.
        hooks.generate_driver_url.fns.pop("sqlite", None)
        importlib.import_module("sqlalchemy.testing.provision").post_configure_engine.fns["sqlite"] = _prepare


def _prepare(url: Any, engine: Any, follower: Any) -> None:
    @event.listens_for(engine, "connect")
    def connected(connection: Any, record: Any) -> None:
        # As on sqlite3. The tests drop tables in any order.
        connection.execute("PRAGMA foreign_keys = OFF")


registry.register("postgresql.postgres", __name__, "Postgres")
registry.register("sqlite.dqlite", __name__, "Dqlite")
