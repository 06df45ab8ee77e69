"""The dialect for PostgreSQL: SQLAlchemy's own, with this driver.

Its name is `postgresql`, so that code written for PostgreSQL (`sqlalchemy.dialects.postgresql.insert`, JSONB, arrays)
works.
"""

from __future__ import annotations

import datetime
import decimal
from collections.abc import Callable
from typing import Any, Optional
from weakref import WeakSet

from sqlalchemy import types as sqltypes
from sqlalchemy.dialects.postgresql import base, json
from sqlalchemy.engine import URL, Connection, Dialect
from sqlalchemy.exc import DBAPIError

from quorate import Error
from quorate.sqlalchemy.common import OverQuorate, connection_string
from quorate.sqlalchemy.containers import RANGES, Array
from quorate.sqlalchemy.postgres_casts import CastCompiler
from quorate.sqlalchemy.postgres_plans import SchemaChanges

Processor = Optional[Callable[[Any], Any]]


def with_cast(kind: Any, has_cast: bool = True) -> Any:
    """Return a type whose parameters have a cast in the statement. The server uses the type in the cast, and the
    driver that of the server."""
    return type(kind.__name__, (kind,), {"render_bind_cast": has_cast, "__visit_name__": kind.__visit_name__})


class _Number:
    """The driver returns a Decimal for a decimal number, and a float for a floating-point one."""

    render_bind_cast = True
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


class _Uuid(sqltypes.Uuid[Any]):
    render_bind_cast = render_literal_cast = True


class _Date(sqltypes.Date):
    render_bind_cast = True

    def bind_processor(self, dialect: Dialect) -> Processor:
        # The driver refuses to drop a time of day, and the server does not.
        return lambda value: value.date() if isinstance(value, datetime.datetime) else value


class _Interval(base.INTERVAL):
    render_bind_cast = True

    @classmethod
    def adapt_emulated_to_native(cls, interval: Any, **kw: Any) -> Any:  # type: ignore[override]
        # The parent returns its own class, which has no cast. The names of the parameter differ within SQLAlchemy.
        return _GenericInterval(precision=interval.second_precision)


class _GenericInterval(_Interval):
    """SQLAlchemy's Interval, whose precision is only for its column."""

    cast_as = base.INTERVAL()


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


class _IntIndex(sqltypes.JSON.JSONIntIndexType):
    """The index of an element in a document."""

    __visit_name__ = "json_int_index"
    render_bind_cast = True


class _StrIndex(sqltypes.JSON.JSONStrIndexType):
    """The name of a member of a document."""

    __visit_name__ = "json_str_index"
    render_bind_cast = True


class PostgresDialect(OverQuorate, base.PGDialect):
    """The SQLAlchemy dialect for PostgreSQL."""

    driver = "postgres"
    default_paramstyle = "numeric_dollar"
    supports_statement_cache = True
    supports_sane_multi_rowcount = True
    render_bind_cast = True
    statement_compiler = CastCompiler
    colspecs = {
        **base.PGDialect.colspecs,
        **{
            kind: with_cast(kind)
            for kind in (
                sqltypes.String,
                sqltypes.Integer,
                sqltypes.SmallInteger,
                sqltypes.BigInteger,
                sqltypes.Boolean,
                sqltypes.DateTime,
                sqltypes.Time,
                sqltypes.LargeBinary,
            )
        },
        **RANGES,
        # As a VARCHAR, it would be compared with its case. SQLAlchemy has it from 2.0.7 on.
        **{kind: with_cast(kind) for kind in [base.ischema_names.get("citext")] if kind},
        sqltypes.ARRAY: Array,
        sqltypes.Numeric: _Numeric,
        sqltypes.Float: _Float,
        sqltypes.Date: _Date,
        sqltypes.Uuid: _Uuid,
        sqltypes.Interval: _Interval,
        base.INTERVAL: _Interval,
        sqltypes.JSON: _Json,
        json.JSONB: _Jsonb,
        sqltypes.JSON.JSONIntIndexType: _IntIndex,
        sqltypes.JSON.JSONStrIndexType: _StrIndex,
    }

    def __init__(self, **kwargs: Any) -> None:
        # The module has another parameter style; this one leaves `?` to the operators of JSON.
        parent: Any = super()
        parent.__init__(**{"paramstyle": self.default_paramstyle, **kwargs})
        self._changes = SchemaChanges()
        self._with_level: WeakSet[Any] = WeakSet()

    def on_connect(self) -> Callable[[Any], None] | None:
        parse = self._json_deserializer
        return None if parse is None else lambda connection: self.own(connection)._parse_json_with(parse)

    def do_begin(self, dbapi_connection: Any) -> None:
        self._changes.before_transaction(self.own(dbapi_connection))

    def do_execute(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        cursor.execute(statement, parameters)
        self._changes.after_statement(cursor.connection, statement)

    def do_execute_no_params(self, cursor: Any, statement: str, context: Any = None) -> None:
        self.do_execute(cursor, statement, ())

    def do_release_savepoint(self, connection: Connection, name: str) -> None:
        try:
            super().do_release_savepoint(connection, name)  # type: ignore[no-untyped-call]
        except DBAPIError as error:
            # A query of the block has failed behind the rows that were read. SQLAlchemy would not roll back to the savepoint.
            unseen = error.orig and error.orig.__cause__
            if getattr(error.orig, "sqlstate", None) != "25P02" or not isinstance(unseen, Error):
                raise
            self.do_rollback_to_savepoint(connection, name)  # type: ignore[no-untyped-call]
            raise DBAPIError.instance(None, None, unseen, Error) from unseen

    def do_commit(self, dbapi_connection: Any) -> None:
        dbapi_connection.commit()
        self._changes.after_commit(self.own(dbapi_connection))

    def create_connect_args(self, url: URL) -> Any:
        # SQLAlchemy writes the parameters in the server's style.
        return [connection_string(url, self.driver)], {"placeholders": "native"}

    def get_isolation_level_values(self, dbapi_connection: Any) -> Any:
        return ["AUTOCOMMIT", "READ COMMITTED", "READ UNCOMMITTED", "REPEATABLE READ", "SERIALIZABLE"]

    def set_isolation_level(self, dbapi_connection: Any, level: Any) -> None:
        dbapi_connection.autocommit = level == "AUTOCOMMIT"
        if level != "AUTOCOMMIT":
            dbapi_connection.execute(f"SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL {level}")
            dbapi_connection.commit()
            self._with_level.add(self.own(dbapi_connection))

    def reset_isolation_level(self, dbapi_conn: Any) -> None:
        # AUTOCOMMIT names no level of the server, so it would leave that of the last checkout in the session.
        if self._on_connect_isolation_level == "AUTOCOMMIT" and self.own(dbapi_conn) in self._with_level:
            self.set_isolation_level(dbapi_conn, self.default_isolation_level)
            self._with_level.discard(self.own(dbapi_conn))
        parent: Any = super()
        parent.reset_isolation_level(dbapi_conn)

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
        kind: str = getattr(e, "kind", "")
        return kind in ("disconnected", "closed", "forked", "protocol")


dialect = PostgresDialect
