"""The backend, which Django finds by the name of this module."""

from __future__ import annotations

import inspect
import os
from typing import Any

from django.db import DEFAULT_DB_ALIAS, connections
from django.db.backends.sqlite3 import base
from django.utils.asyncio import async_unsafe

from quorate.django import _kept
from quorate.django._options import Opening, opening_of
from quorate.django._place import make_file
from quorate.django.client import DatabaseClient
from quorate.django.creation import DatabaseCreation
from quorate.django.features import DatabaseFeatures
from quorate.django.introspection import DatabaseIntrospection
from quorate.sqlite3._connection import Connection


class DatabaseWrapper(base.DatabaseWrapper):
    """Django's backend for SQLite, with the connections of `quorate.sqlite3`."""

    client_class = DatabaseClient
    creation_class = DatabaseCreation
    features_class = DatabaseFeatures
    introspection_class = DatabaseIntrospection

    connection: Connection | None
    _opening: Opening
    _process = 0

    def __init__(self, settings_dict: dict[str, Any], alias: str = DEFAULT_DB_ALIAS) -> None:
        super().__init__(settings_dict, alias)
        if _is_loading_site():
            self._start_nodes()

    def _start_nodes(self) -> None:
        """Start the node of a directory with the site. Its cluster needs it even if this machine gets no request."""
        self.keep_open()
        if self.alias == DEFAULT_DB_ALIAS:
            for alias, settings in connections.settings.items():
                if alias != self.alias and settings["ENGINE"] == self.settings_dict["ENGINE"]:
                    connections[alias].keep_open()

    def keep_open(self) -> None:
        """Keep the database open between the connections of this process. This works without a leader."""
        with self.wrap_database_errors:
            self._keep(self.get_connection_params()["database"])

    def _keep(self, url: str) -> None:
        make_file(self.settings_dict)
        _kept.keep(url)

    def get_connection_params(self) -> dict[str, Any]:
        params = super().get_connection_params()
        self._opening = opening_of(self.settings_dict, self.alias, params)
        self.transaction_mode: str | None = self.transaction_mode or self._opening.transaction_mode
        return self._opening.params

    @async_unsafe
    def get_new_connection(self, conn_params: dict[str, Any]) -> Any:
        self._keep(conn_params["database"])
        self._process = os.getpid()
        connection = super().get_new_connection(conn_params)
        self._opening.prepare(connection)
        return connection

    def close_if_health_check_failed(self) -> None:
        """Django calls this before each cursor and transaction. A forked child leaves the connection to its parent."""
        # A transaction of the parent cannot go on here, and its statements must fail.
        if self._process != os.getpid() and not self.in_atomic_block:
            self.connection = None
        super().close_if_health_check_failed()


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
