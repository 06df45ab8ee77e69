"""The backend, which Django finds by the name of this module."""

from __future__ import annotations

import inspect
from typing import Any

from django.db import DEFAULT_DB_ALIAS, connections
from django.db.backends.sqlite3 import base
from django.utils.asyncio import async_unsafe

from quorate import sqlite3
from quorate.django import _database
from quorate.django._connection import Connection, Cursor
from quorate.django._place import url_of_settings, warn_ignored
from quorate.django.client import DatabaseClient
from quorate.django.creation import DatabaseCreation
from quorate.django.features import DatabaseFeatures
from quorate.django.introspection import DatabaseIntrospection
from quorate.django.operations import DatabaseOperations
from quorate.sqlite3._exceptions import translated

# What Django passes to sqlite3, and what holds here in any case.
_OF_SQLITE3 = ("database", "detect_types", "check_same_thread", "uri")


class DatabaseWrapper(base.DatabaseWrapper):
    """Django's backend for SQLite, with connections of this driver."""

    Database = sqlite3
    client_class = DatabaseClient
    creation_class = DatabaseCreation
    features_class = DatabaseFeatures
    introspection_class = DatabaseIntrospection
    ops_class = DatabaseOperations

    connection: Connection | None

    def __init__(self, settings_dict: dict[str, Any], alias: str = DEFAULT_DB_ALIAS) -> None:
        super().__init__(settings_dict, alias)
        if _is_loading_site():
            self._start_nodes()

    def _start_nodes(self) -> None:
        """Start the node of a directory with the site. Its cluster needs it even if this machine gets no request."""
        self.database()
        if self.alias == DEFAULT_DB_ALIAS:
            for alias, settings in connections.settings.items():
                if alias != self.alias and settings["ENGINE"] == self.settings_dict["ENGINE"]:
                    connections[alias].database()

    def get_connection_params(self) -> dict[str, Any]:
        """Return the connection string as `database`, and the options of its pool."""
        params = super().get_connection_params()
        if params["database"] != self.settings_dict["NAME"]:
            warn_ignored(self.alias, "'database' in OPTIONS", "NAME locates it")
        if params["detect_types"] != sqlite3.PARSE_DECLTYPES | sqlite3.PARSE_COLNAMES:
            warn_ignored(self.alias, "'detect_types' in OPTIONS", "types are always detected")
        given = {name: value for name, value in params.items() if name not in _OF_SQLITE3}
        if "cached_statements" in given:
            given["statement_cache"] = given.pop("cached_statements")
        url = url_of_settings(self.settings_dict, self.alias)
        return {"database": url, **_database.options_of(url, given, self.init_commands)}

    def database(self, conn_params: dict[str, Any] | None = None) -> _database.Database:
        """Return this process's pool for the database settings. This works without a leader."""
        options = dict(conn_params or self.get_connection_params())
        with self.wrap_database_errors, translated:
            return _database.database(options.pop("database"), options)

    def server(self) -> _database.Server:
        """Return the properties that depend on the leader's software versions."""
        database = self.database()
        with self.wrap_database_errors, translated:
            return database.server()

    def get_database_version(self) -> tuple[int, ...]:
        return self.server().sqlite_version

    @async_unsafe
    def get_new_connection(self, conn_params: dict[str, Any]) -> Connection:
        return Connection(self.database(conn_params))

    def is_usable(self) -> bool:
        """Return whether the connection is open and belongs to this process. The driver reconnects, unless state was lost."""
        connection = self.connection
        return connection is not None and not (connection.closed or connection.inherited or connection.broken)

    def close_if_health_check_failed(self) -> None:
        """Django calls this before each cursor and transaction. A forked child leaves the connection to its parent."""
        # A transaction of the parent cannot go on here, and its statements must fail.
        if self.connection is not None and self.connection.inherited and not self.in_atomic_block:
            self.connection = None
        super().close_if_health_check_failed()

    def create_cursor(self, name: str | None = None) -> Cursor:
        assert self.connection is not None
        return self.connection.django_cursor(streams=name is not None)

    @async_unsafe
    def chunked_cursor(self) -> Any:
        """Return the cursor for `QuerySet.iterator`, which streams its rows."""
        return self._cursor(name="chunked")


def _is_loading_site() -> bool:
    """Return whether a server is loading `wsgi.py` or `asgi.py`. Django has no signal for that, and a command such as
    `collectstatic` must not join a cluster."""
    frame = inspect.currentframe()
    while frame is not None:
        package, _, module = str(frame.f_globals.get("__name__")).rpartition(".")
        if module in ("wsgi", "asgi") and package != "django.core.handlers":
            return True
        frame = frame.f_back
    return False
