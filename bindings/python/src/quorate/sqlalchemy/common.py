"""Code shared by the dialects: the DB-API module, connection strings, and a SQLAlchemy pool on top of the driver's pool."""

from __future__ import annotations

import os
import uuid
from contextlib import suppress
from typing import Any
from urllib.parse import quote, urlencode

from sqlalchemy import event, exc
from sqlalchemy.engine import URL, Dialect, Engine
from sqlalchemy.pool import Pool, QueuePool
from sqlalchemy.types import TypeDecorator

import quorate
from quorate._errors import Error
from quorate._statements import RECEIPTS_TABLE
from quorate.connection import Connection
from quorate.cursor import Cursor

_OF_CONNECTIONS = ("autocommit", "row_factory", "detect_types", "isolation_level", "check_same_thread")


class _Started(Exception):
    """Ends an attempt to connect that has only had to start a node."""


class _StreamsOnlyRows:
    """The part of an execution context for `stream_results`, which `yield_per` sets too."""

    def create_default_cursor(self: Any) -> Any:
        cursor = super().create_default_cursor()  # type: ignore[misc]
        if self.execution_options.get("stream_results") and isinstance(cursor, Cursor):
            cursor._streams = True
        return cursor

    def post_exec(self: Any) -> None:
        """SQLAlchemy would also fetch the first row of a savepoint or of DDL, which PEP 249 makes an error."""
        super().post_exec()  # type: ignore[misc]
        if self.execution_options.get("stream_results") and self.cursor.description is None:
            self.execution_options = self.execution_options.union({"stream_results": False})


class OverQuorate:
    """A dialect that uses quorate. Its `driver` is the scheme of the driver's connection strings."""

    driver: str
    default_paramstyle = "qmark"
    returns_native_bytes = True

    def __init_subclass__(cls: Any) -> None:
        super().__init_subclass__()
        if not issubclass(context := cls.execution_ctx_cls, _StreamsOnlyRows):
            cls.execution_ctx_cls = type(context.__name__, (_StreamsOnlyRows, context), {})

    @classmethod
    def import_dbapi(cls) -> Any:
        return quorate

    @classmethod
    def get_pool_class(cls, url: URL) -> type[Pool]:
        return QueuePool

    @classmethod
    def engine_created(cls, engine: Engine) -> None:
        event.listen(engine, "checkout", leave_to_parent)
        event.listen(engine, "checkin", change_user)
        start_member(engine)

    @staticmethod
    def own(dbapi_connection: Any) -> Any:
        """Return the driver's connection. SQLAlchemy's pool may pass a proxy for it."""
        return getattr(dbapi_connection, "driver_connection", dbapi_connection)

    def get_table_names(self, *arguments: Any, **options: Any) -> Any:
        """Return the tables except the driver's internal ones."""
        return without_receipts(super().get_table_names(*arguments, **options))  # type: ignore[misc]

    def create_connect_args(self, url: URL) -> Any:
        # SQLAlchemy writes the parameters as `?`, whatever the URL says.
        overrides = "placeholders" in url.query and self.driver != "dqlite"
        return [connection_string(url, self.driver)], {"placeholders": "question"} if overrides else {}


def has_lost_server(error: BaseException) -> bool:
    """Return whether an error of PostgreSQL or Picodata has ended its connection."""
    if not isinstance(error, Error):
        return False
    # Only PostgreSQL itself names a function. It may report the same codes for dblink, a foreign table or RAISE.
    if error.diag.source_function is not None:
        return error.diag.severity in ("FATAL", "PANIC")
    return error.kind in ("disconnected", "closed", "forked", "protocol")


def underlying(kind: Any, dialect: Dialect | None) -> Any:
    """Return the dialect's own type behind variants and any number of decorators."""
    kind = kind if dialect is None else kind.dialect_impl(dialect)
    while isinstance(kind, TypeDecorator):
        kind = kind.impl_instance
    return kind


def start_member(engine: Engine) -> None:
    """Start the node of a member, which then runs as long as the program. Its cluster needs it before the first request."""
    if "address" not in engine.url.query:
        return

    def open_only(dialect: Any, record: Any, arguments: Any, options: dict[str, Any]) -> None:
        """These include `connect_args`. A connection of the driver would wait for a leader."""
        if isinstance(dialect, OverQuorate):
            quorate.Pool(*arguments, **{name: one for name, one in options.items() if name not in _OF_CONNECTIONS}).close()
        else:
            dialect.loaded_dbapi.connect(*arguments, **options).close()
        raise _Started

    event.listen(engine, "do_connect", open_only)
    try:
        with suppress(_Started):
            engine.raw_connection().close()
    finally:
        event.remove(engine, "do_connect", open_only)


def without_receipts(tables: list[str]) -> list[str]:
    """Alembic and `drop_all` would drop that table."""
    return [name for name in tables if name != RECEIPTS_TABLE]


def leave_to_parent(dbapi_connection: Any, record: Any, proxy: Any) -> None:
    """Make SQLAlchemy's pool open a new connection in place of one that was opened before this process was forked."""
    if getattr(dbapi_connection, "inherited", False):
        raise exc.DisconnectionError("the connection belongs to the parent of this process")


def change_user(dbapi_connection: Any, record: Any) -> None:
    """Have the session reset, if the option `session_reset` is `always`. A connection that was invalidated is None."""
    if isinstance(dbapi_connection, Connection) and not dbapi_connection.closed and not dbapi_connection.inherited:
        dbapi_connection._change_user()


def connection_string(url: URL, scheme: str) -> str:
    """Return the driver's connection string, with its options."""
    options = {
        name: bare(value if isinstance(value, str) else value[-1]) for name, value in url.query.items() if name != "host"
    }
    more = url.query.get("host", ())
    host = url.host or ""
    if ":" in host:
        host = f"[{host}]"
    hosts = [f"{host}:{url.port}" if url.port else host] if host else []
    hosts += [more] if isinstance(more, str) else list(more)
    user = ""
    if url.username is not None:
        password = f":{quote(str(url.password), safe='')}" if url.password is not None else ""
        user = f"{quote(url.username, safe='')}{password}@"
    query = f"?{urlencode(options, quote_via=quote)}" if options else ""
    name, safe = bare(url.database or ""), "&#;="
    if name == ":memory:" and not hosts and scheme == "dqlite":
        # All connections of the engine share one database, until the last of them is closed.
        return f"dqlite://:memory:/engine-{uuid.uuid4().hex}{query}"
    if "/" in name and not hosts and "store" not in options:
        if scheme != "dqlite":
            raise exc.ArgumentError("the URL names no host: for an embedded database, use quorate+dqlite:///directory/name")
        name, safe = _from_root(name), safe + "/"
    # Characters that join options are left as they are, for the library to refuse: options begin with a question
    # mark.
    return f"{scheme}://{user}{','.join(hosts)}/{quote(name, safe=safe)}{query}"


def _from_root(path: str) -> str:
    """Return the path of a database in a directory, without its first slash. As in SQLAlchemy's URLs for SQLite, a
    path without a slash of its own is relative to the working directory."""
    if not path.startswith("/"):
        first = path.split("/")[0]
        # The driver's own strings have one slash less, and a new directory in the wrong place would go unnoticed.
        if not os.path.exists(first) and os.path.exists(f"/{first}"):
            raise exc.ArgumentError(
                f"quorate+dqlite:///{path} is relative to the working directory, which does not contain {first}: "
                f"write four slashes for /{path}, or quorate+dqlite:///./{path}"
            )
        path = os.path.join(os.getcwd(), path)
    return path[1:]


def bare(text: str) -> str:
    """Strip leading and trailing whitespace, such as the newline after a URL that was read from a file."""
    return text.strip(" \t\r\n\ufeff\xa0")
