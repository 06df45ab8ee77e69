"""`sqlite+quorate`: SQLAlchemy's dialect for Python's sqlite3, with the `connect` of `quorate.sqlite3`."""

from __future__ import annotations

import os
import sys
from typing import Any
from urllib.parse import quote, urlencode

from sqlalchemy import event, exc
from sqlalchemy.dialects.sqlite.pysqlite import SQLiteDialect_pysqlite
from sqlalchemy.engine import URL, Engine
from sqlalchemy.util import asbool

from quorate._options import Options
from quorate.sqlalchemy.common import connection_string, start_member, without_receipts
from quorate.sqlite3._place import uri_of

# The options of a URL that are arguments of `sqlite3.connect`.
_ARGUMENTS = ("uri", "timeout", "isolation_level", "detect_types", "check_same_thread", "cached_statements")


def _is_cluster(url: URL) -> bool:
    return bool(url.host) or (not (url.database or "").startswith("file:") and ("host" in url.query or "store" in url.query))


def _note_process(dbapi_connection: Any, record: Any) -> None:
    record.info["quorate_process"] = os.getpid()


def _leave_to_parent(dbapi_connection: Any, record: Any, proxy: Any) -> None:
    if record.info.get("quorate_process", os.getpid()) != os.getpid():
        raise exc.DisconnectionError("the connection belongs to the parent of this process")


class SqliteDialect(SQLiteDialect_pysqlite):
    """The SQLAlchemy dialect for an embedded database or a cluster, with the defaults of sqlite3."""

    driver = "quorate"
    supports_statement_cache = True

    @classmethod
    def import_dbapi(cls) -> Any:
        from quorate.sqlite3 import dbapi2

        return dbapi2

    @classmethod
    def get_pool_class(cls, url: URL) -> Any:
        return super().get_pool_class(url.set(database="cluster") if _is_cluster(url) else url)

    @classmethod
    def engine_created(cls, engine: Engine) -> None:
        # A database in memory is inherited with its connection.
        if _is_cluster(engine.url) or cls._is_url_file_db(engine.url):
            event.listen(engine, "connect", _note_process)
            event.listen(engine, "checkout", _leave_to_parent)
        start_member(engine)

    def create_connect_args(self, url: URL) -> Any:
        if not _is_cluster(url):
            return self._arguments_of_path(url)
        given = {name: value for name, value in url.query.items() if name in _ARGUMENTS}
        _, arguments = super().create_connect_args(URL.create(url.drivername, database="cluster", query=given))
        return [connection_string(url.difference_update_query(_ARGUMENTS), "dqlite")], arguments

    def _arguments_of_path(self, url: URL) -> Any:
        is_uri = asbool(url.query.get("uri", False))
        path = (url.database or "").removeprefix("file:" * is_uri)
        is_relative = self._is_url_file_db(url) and not os.path.isabs(path) and "host" not in url.query
        # It moves the relative paths of the URLs that it knows, and nothing tells whether it has made this engine.
        if is_relative and "flask_sqlalchemy" in sys.modules:
            raise exc.ArgumentError(
                "Flask-SQLAlchemy would not put this database into the instance folder, so it would depend on the working "
                f"directory: give an absolute path, such as os.path.join(app.instance_path, {path!r})"
            )
        # Beside an option of ours, the library refuses a misspelt one, of which SQLAlchemy would only warn.
        own = {name: value for name, value in url.query.items() if name not in _ARGUMENTS}
        if own.keys().isdisjoint([*Options.__annotations__, "database"]) or is_uri:
            return super().create_connect_args(url)
        (name,), arguments = super().create_connect_args(url.difference_update_query(own))
        query = urlencode(own, doseq=True, quote_via=quote)
        if name == ":memory:":
            return [f"dqlite://:memory:?{query}"], arguments
        return [f"{uri_of(name)}?{query}"], {**arguments, "uri": True}

    def get_table_names(self, *arguments: Any, **options: Any) -> Any:
        return without_receipts(super().get_table_names(*arguments, **options))  # type: ignore[no-untyped-call]
