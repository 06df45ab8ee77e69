"""`sqlite+quorate`: SQLAlchemy's dialect for Python's sqlite3, on `quorate.sqlite3`."""

from __future__ import annotations

from typing import Any
from urllib.parse import quote, urlencode

from sqlalchemy import event
from sqlalchemy.dialects.sqlite.pysqlite import SQLiteDialect_pysqlite
from sqlalchemy.engine import URL, Engine
from sqlalchemy.util import asbool

from quorate._options import Options
from quorate.sqlalchemy.common import change_user, connection_string, leave_to_parent, without_receipts
from quorate.sqlalchemy.dqlite import has_returning
from quorate.sqlite3._place import place_of

# The options of a URL that are arguments of `sqlite3.connect`.
_ARGUMENTS = ("uri", "timeout", "isolation_level", "detect_types", "check_same_thread", "cached_statements")
# The argument that carries the driver's options beside a path.
_OPTIONS = "quorate_options"


def _is_cluster(url: URL) -> bool:
    return bool(url.host) or "host" in url.query or "store" in url.query


def _own(dbapi_connection: Any) -> Any:
    return dbapi_connection and dbapi_connection._quorate._native


class SqliteDialect(SQLiteDialect_pysqlite):
    """The SQLAlchemy dialect for an embedded database or a cluster, with the defaults of sqlite3."""

    driver = "quorate"
    supports_statement_cache = True

    def __init__(self, dbapi: Any = None, **kwargs: Any) -> None:
        # The parent would ask the module for its version of SQLite, which starts a node.
        super().__init__(**kwargs)
        self.dbapi = dbapi

    @classmethod
    def import_dbapi(cls) -> Any:
        from quorate import sqlite3

        return sqlite3

    @classmethod
    def get_pool_class(cls, url: URL) -> Any:
        return super().get_pool_class(url.set(database="cluster") if _is_cluster(url) else url)

    @classmethod
    def engine_created(cls, engine: Engine) -> None:
        event.listen(engine, "checkout", lambda connection, *rest: leave_to_parent(_own(connection), *rest))
        event.listen(engine, "checkin", lambda connection, record: change_user(_own(connection), record))

    def create_connect_args(self, url: URL) -> Any:
        if not _is_cluster(url):
            return self._arguments_of_path(url)
        given = {name: value for name, value in url.query.items() if name in _ARGUMENTS}
        _, arguments = super().create_connect_args(URL.create(url.drivername, database="cluster", query=given))
        return [connection_string(url.difference_update_query(_ARGUMENTS), "dqlite")], arguments

    def _arguments_of_path(self, url: URL) -> Any:
        own = {name: value for name, value in url.query.items() if name in Options.__annotations__ and name not in _ARGUMENTS}
        if not own or asbool(url.query.get("uri", False)):
            return super().create_connect_args(url)
        path, arguments = super().create_connect_args(url.difference_update_query(own))
        return path, {**arguments, _OPTIONS: urlencode(own, doseq=True, quote_via=quote)}

    def connect(self, *given: Any, **arguments: Any) -> Any:
        if options := arguments.pop(_OPTIONS, None):
            # Only now does the folder have to exist.
            place = "dqlite://:memory:" if given[0] == ":memory:" else place_of(given[0], uri=False).url
            given = (f"{place}?{options}", *given[1:])
        return super().connect(*given, **arguments)

    def on_connect(self) -> Any:
        # The parent defines `regexp` and `floor` in Python. The node has both, and a cluster could not call back.
        return None

    def initialize(self, connection: Any) -> None:
        super().initialize(connection)
        if not has_returning(_own(connection.connection.dbapi_connection)):
            self.insert_returning = self.update_returning = self.delete_returning = self.use_insertmanyvalues = False

    def _get_server_version_info(self, connection: Any) -> tuple[int, ...]:
        return tuple(map(int, connection.exec_driver_sql("SELECT sqlite_version()").scalar().split(".")))

    def get_table_names(self, *arguments: Any, **options: Any) -> Any:
        return without_receipts(super().get_table_names(*arguments, **options))  # type: ignore[no-untyped-call]

    def is_disconnect(self, e: Any, connection: Any, cursor: Any) -> bool:
        is_lost = getattr(e, "kind", "") in ("disconnected", "closed", "not_leader", "no_leader", "forked", "protocol")
        return is_lost or super().is_disconnect(e, connection, cursor)
