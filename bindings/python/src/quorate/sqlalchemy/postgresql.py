"""`postgresql+quorate`: the dialect for PostgreSQL, with the statements and the parameters of SQLAlchemy on psycopg.

A parameter has the type of its value, and a cast only where it has one there.
"""

from __future__ import annotations

import decimal
import re
from collections.abc import Callable, Mapping
from typing import Any
from urllib.parse import quote

from sqlalchemy import types as sqltypes
from sqlalchemy.dialects.postgresql import HSTORE, base, json, ranges
from sqlalchemy.dialects.postgresql.psycopg import PGDialect_psycopg
from sqlalchemy.engine import URL, Connection, Dialect
from sqlalchemy.exc import DBAPIError

from quorate._errors import Error, ProgrammingError
from quorate._settings import IsolationLevel
from quorate._statements import names
from quorate._statements import parameters as places_of
from quorate.sqlalchemy import postgres_scripts
from quorate.sqlalchemy.addresses import ADDRESSES
from quorate.sqlalchemy.common import OverQuorate, connection_string, has_lost_server
from quorate.sqlalchemy.containers import RANGES, Array
from quorate.sqlalchemy.postgres_plans import SchemaChanges

_THEIRS: dict[Any, Any] = PGDialect_psycopg.colspecs
# That dialect converts their values with classes of psycopg.
_NEED_MODULE = (sqltypes.JSON, ranges.AbstractRange)
_COMMENT = re.compile(r"--.*|/\*[\s\S]*?\*/")

Processor = Callable[[Any], Any] | None


def _with_cast(kind: Any) -> Any:
    """Return a type whose parameters have a cast in the statement. The server uses the type in the cast, and the
    driver that of the server."""
    return type(kind.__name__, (kind,), {"render_bind_cast": True, "__visit_name__": kind.__visit_name__})


class _Number:
    """The driver returns a Decimal for a decimal number, and a float for a floating-point one."""

    render_bind_cast = False
    asdecimal: bool
    _effective_decimal_return_scale: int

    def bind_processor(self, dialect: Dialect) -> Processor:
        return None

    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        if not self.asdecimal:
            return lambda value: None if value is None else float(value)
        places = self._effective_decimal_return_scale
        return lambda value: decimal.Decimal(f"{value:.{places}f}") if isinstance(value, float) else value


class _Numeric(_Number, sqltypes.Numeric[Any]):
    pass


class _Float(_Number, sqltypes.Float[Any]):
    pass


class _Json(json.JSON):
    render_bind_cast = True

    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        # The driver has parsed it.
        return None


class _Jsonb(json.JSONB):
    render_bind_cast = True

    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        # The driver has parsed it.
        return None


class PostgresqlDialect(OverQuorate, base.PGDialect):
    """The SQLAlchemy dialect for PostgreSQL, in the place of psycopg."""

    driver = "quorate"
    default_paramstyle = "pyformat"
    supports_statement_cache = True
    supports_sane_multi_rowcount = True
    colspecs = {
        **base.PGDialect.colspecs,
        **{kind: made for kind, made in _THEIRS.items() if made.render_bind_cast and not issubclass(kind, _NEED_MODULE)},
        # Such as CITEXT, which must not get the cast of a string.
        **{kind: made for kind, made in _THEIRS.items() if made is kind},
        sqltypes.JSON: _Json,
        json.JSONB: _Jsonb,
        sqltypes.Numeric: _Numeric,
        sqltypes.Float: _Float,
        **RANGES,
        sqltypes.ARRAY: _with_cast(Array),
        HSTORE: _with_cast(HSTORE),
        **ADDRESSES,
    }

    def __init__(self, **kwargs: Any) -> None:
        # The module has another parameter style.
        parent: Any = super()
        parent.__init__(**{"paramstyle": self.default_paramstyle, **kwargs})
        self._changes = SchemaChanges()

    def on_connect(self) -> Callable[[Any], None] | None:
        parse = self._json_deserializer
        return None if parse is None else lambda connection: self.own(connection)._parse_json_with(parse)

    def do_begin(self, dbapi_connection: Any) -> None:
        self._changes.before_transaction(self.own(dbapi_connection))

    def _execute(self, cursor: Any, statement: str, parameters: Any = ()) -> None:
        cursor.execute(statement, parameters)
        self._changes.after_statement(cursor.connection, statement)

    def do_release_savepoint(self, connection: Connection, name: str) -> None:
        try:
            super().do_release_savepoint(connection, name)  # type: ignore[no-untyped-call]
        except DBAPIError as error:
            # A stream of the block has failed behind the rows that were read. SQLAlchemy would not roll back to the savepoint.
            unseen = error.orig and error.orig.__cause__
            if getattr(error.orig, "sqlstate", None) != "25P02" or not isinstance(unseen, Error):
                raise
            self.do_rollback_to_savepoint(connection, name)  # type: ignore[no-untyped-call]
            raise DBAPIError.instance(None, None, unseen, Error) from unseen

    def do_commit(self, dbapi_connection: Any) -> None:
        dbapi_connection.commit()
        self._changes.after_commit(self.own(dbapi_connection))

    def get_isolation_level_values(self, dbapi_connection: Any) -> Any:
        return ["AUTOCOMMIT", "READ COMMITTED", "READ UNCOMMITTED", "REPEATABLE READ", "SERIALIZABLE"]

    def get_isolation_level(self, dbapi_connection: Any) -> Any:
        connection = self.own(dbapi_connection)
        was_idle = not connection.in_transaction
        try:
            return super().get_isolation_level(dbapi_connection)  # type: ignore[no-untyped-call]
        finally:
            # The settings of a connection cannot be changed in the transaction that the query has begun.
            if was_idle:
                connection.rollback()

    def set_isolation_level(self, dbapi_connection: Any, level: Any) -> None:
        # Each transaction is given its level. That of a session would be lost by RESET, and left to others by a pooler.
        connection = self.own(dbapi_connection)
        connection.autocommit = level == "AUTOCOMMIT"
        connection.isolation_level = None if level == "AUTOCOMMIT" else IsolationLevel[level.replace(" ", "_")]

    def set_readonly(self, connection: Any, value: bool) -> None:
        # SQLAlchemy resets it to False, which must not override a read-only default of the server.
        self.own(connection).read_only = value or None

    def get_readonly(self, connection: Any) -> bool:
        return bool(connection.read_only)

    def set_deferrable(self, connection: Any, value: bool) -> None:
        self.own(connection).deferrable = value or None

    def get_deferrable(self, connection: Any) -> bool:
        return bool(connection.deferrable)

    def detect_autocommit_setting(self, dbapi_conn: Any) -> bool:
        autocommit: bool = dbapi_conn.autocommit
        return autocommit

    def do_ping(self, dbapi_connection: Any) -> bool:
        dbapi_connection.ping()
        return True

    def is_disconnect(self, e: Any, connection: Any, cursor: Any) -> bool:
        return has_lost_server(e)

    def create_connect_args(self, url: URL) -> Any:
        # The folder of a socket takes the place of a host.
        given = url.query.get("host", ())
        hosts = [quote(host, safe=":,[]") for host in ([given] if isinstance(given, str) else given)]
        url = url.set(query={"timeout": "0s", **url.query, "placeholders": "pyformat"}).update_query_dict({"host": hosts})
        return [connection_string(url, "postgres")], {}

    def do_execute(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        if parameters:
            _check_used(statement, parameters)
            self._execute(cursor, _without_escapes(statement), parameters)
        else:
            self.do_execute_no_params(cursor, _without_escapes(statement))

    def do_executemany(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        _check_used(statement, parameters[0] if parameters else ())
        cursor.executemany(_without_escapes(statement), parameters)

    def do_execute_no_params(self, cursor: Any, statement: str, context: Any = None) -> None:
        postgres_scripts.run(cursor, statement, self._execute, self.do_commit)


def _check_used(statement: str, parameters: Any) -> None:
    """Refuse a parameter that SQLAlchemy has found only within quotes, where the server would take its placeholder for text."""
    if isinstance(parameters, Mapping) and len(parameters) > len(used := names(statement, False)):
        for name in parameters.keys() - used:
            if f"%({name})s" in _COMMENT.sub("", statement):
                cure = f"join it to the text with ||, or write \\:{name} for a colon"
                raise ProgrammingError(f"the parameter {name!r} stands within quotes; {cure}")


def _without_escapes(statement: str) -> str:
    """The driver reads `%%` as `%` only in a statement with a placeholder."""
    if "%%" not in statement or places_of(statement, False, True):
        return statement
    statement = statement.replace("%%", "%")
    # The operator in `a%b` must not become a placeholder.
    for place in reversed(places_of(statement, False, True)):
        text, end = statement.encode(), place.start + 1
        statement = (text[:end] + b" " + text[end:]).decode()
    return statement
