"""The dialect for dqlite: SQLAlchemy's dialect for SQLite, with this driver.

Its name is `sqlite`, so that code written for SQLite (`sqlalchemy.dialects.sqlite.insert`, `sqlite_autoincrement`,
variants of types) works with dqlite.
"""

from __future__ import annotations

import datetime
import decimal
import re
from collections.abc import Callable
from itertools import chain
from typing import Any
from weakref import WeakSet

from sqlalchemy import cast, type_coerce
from sqlalchemy import types as sqltypes
from sqlalchemy.dialects.sqlite import base
from sqlalchemy.engine import Dialect, default

from quorate import DataError, Error, NotSupportedError, Outcome
from quorate.sqlalchemy import local_times, rebuild
from quorate.sqlalchemy.common import OverQuorate
from quorate.sqlalchemy.dqlite_times import TimeCompiler
from quorate.sqlalchemy.literals import inline_parameters

# The number of parameters that every server accepts.
_FEW = 255
Processor = Callable[[Any], Any] | None

# The digits that each float keeps.
_DIGITS = 15
_EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
# A time as any client writes it, with or without an offset; or seconds since 1970.
_TIME = re.compile(
    r"(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d)(?::(\d\d)(?:\.(\d{1,6})\d*)?)? ?(?:(Z)|([+-]\d\d):?(\d\d))?)?|(-?\d+)",
    re.ASCII | re.IGNORECASE,
)


def _read_time(text: str) -> datetime.datetime | None:
    found = _TIME.fullmatch(text)
    if found is None:
        return None
    day, minute, second, fraction, utc, hours, minutes, seconds = found.groups()
    if seconds:
        return _EPOCH + datetime.timedelta(seconds=int(seconds))
    moment = datetime.datetime.fromisoformat(f"{day} {minute or '00:00'}:{second or '00'}.{(fraction or '').ljust(6, '0')}")
    if not utc and not hours:
        return moment
    offset = datetime.timedelta(hours=int(hours or 0), minutes=int(f"{(hours or '+')[0]}{minutes or 0}"))
    return moment.replace(tzinfo=datetime.timezone(offset))


class _DateTime(base.DATETIME):
    """An aware time is written in UTC, with that offset. All clients take a time without one as UTC too.

    The driver returns a datetime with an offset for a column that is declared as one, and a text for an expression.
    """

    def column_expression(self, colexpr: Any) -> Any:
        # Only the text tells whether there is an offset.
        return type_coerce(cast(colexpr, sqltypes.Text), self) if self.timezone else colexpr

    def bind_processor(self, dialect: Dialect) -> Processor:
        to_text: Any = super().bind_processor(dialect)
        if self._storage_format != base.DATETIME._storage_format:
            return to_text  # type: ignore[no-any-return]

        def process(value: Any) -> Any:
            offset = value.utcoffset() if isinstance(value, datetime.datetime) else None
            if offset is None:
                return to_text(value)
            if offset and not self.timezone:
                # In UTC it would come back with another clock time, and with its own it would not compare with other offsets.
                raise DataError(
                    "a DateTime without a time zone takes no local time with an offset: pass a naive time or UTC, or declare "
                    "DateTime(timezone=True); convert the rows that have an offset with quorate convert-times"
                )
            text = f"{to_text(value.astimezone(datetime.UTC))}+00:00"
            return local_times.OfLocalTime(text) if offset else text

        return process

    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        from_text: Any = super().result_processor(dialect, coltype)

        # Other clients do not use a program's own format.
        own = self._reg is not None or self._storage_format != base.DATETIME._storage_format

        def process(value: Any) -> Any:
            moment = _read_time(value) if isinstance(value, str) and not own else value
            if type(moment) is datetime.date:
                moment = datetime.datetime.combine(moment, datetime.time(), datetime.UTC)
            if not isinstance(moment, datetime.datetime):
                return from_text(value)
            return moment if self.timezone else moment.replace(tzinfo=None)

        return process


class _Date(base.DATE):
    """The driver returns a date for a column declared DATE, or a datetime if a time is stored there."""

    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        from_text: Any = super().result_processor(dialect, coltype)

        def process(value: Any) -> Any:
            if isinstance(value, datetime.datetime):
                return value.date()
            return value if isinstance(value, datetime.date) else from_text(value)

        return process


class _Numeric(sqltypes.Numeric):  # type: ignore[type-arg]
    """SQLAlchemy sends a float. A number that would lose digits by that goes to the driver, which keeps them or refuses it."""

    def bind_processor(self, dialect: Dialect) -> Processor:
        def process(value: Any) -> Any:
            if isinstance(value, decimal.Decimal) and value.is_finite():
                digits = len("".join(map(str, value.as_tuple().digits)).rstrip("0"))
                # The places beyond a declared scale are not read back.
                needed = digits if self.scale is None else min(digits, value.adjusted() + 1 + self.scale)
                if max(needed, value.adjusted() + 1) > _DIGITS:
                    return decimal.Decimal(int(value)) if value == int(value) else value
            return None if value is None else float(value)

        return process

    def result_processor(self, dialect: Dialect, coltype: object) -> Processor:
        parent: Any = super()
        from_float: Any = parent.result_processor(dialect, coltype)
        if not self.asdecimal:
            return from_float  # type: ignore[no-any-return]
        places = self._effective_decimal_return_scale

        def process(value: Any) -> Any:
            # Printing a float with many places would add digits that were never written.
            if type(value) in (int, float):
                exact = decimal.Decimal(repr(value))
                if (padded := decimal.Decimal(f"{exact:.{places}f}")) == exact:
                    return padded
            return from_float(value)

        return process


class DqliteTypeCompiler(base.SQLiteTypeCompiler):
    """Renders type names in SQL."""

    def visit_BOOLEAN(self, type_: Any, **kw: Any) -> str:
        # For a column declared BOOLEAN, dqlite sends NULL as false, and a text in it ends the server. To SQLite both
        # names are the same.
        return "BOOL"


def has_returning(connection: Any) -> bool:
    """Return whether the driver sends a write with RETURNING to this server. It decides that before the server sees the
    statement, which SQLite never runs: its schema cannot be written."""
    # A handler of the event `connect` may have left a transaction open, in which `autocommit` cannot be set.
    autocommit, connection._autocommit = connection._autocommit, True
    try:
        connection.execute("DELETE FROM sqlite_master WHERE 0 RETURNING 1").close()
    except NotSupportedError:
        return False
    except Error as error:
        if "may not be modified" not in str(error):
            raise
    finally:
        connection._autocommit = autocommit
    return True


class DqliteDialect(OverQuorate, base.SQLiteDialect):
    """The SQLAlchemy dialect for dqlite."""

    driver = "dqlite"
    supports_statement_cache = True
    # The driver refuses a write with RETURNING before dqlite 1.18.2; see `initialize`.
    insert_returning = False
    update_returning = False
    delete_returning = False
    use_insertmanyvalues = False
    statement_compiler = TimeCompiler
    type_compiler_cls = DqliteTypeCompiler
    colspecs = {
        **base.SQLiteDialect.colspecs,
        sqltypes.DateTime: _DateTime,
        sqltypes.TIMESTAMP: _DateTime,
        sqltypes.Date: _Date,
        sqltypes.Numeric: _Numeric,
        sqltypes.Float: sqltypes.Float,
    }

    def __init__(
        self,
        json_serializer: Callable[[Any], str] | None = None,
        json_deserializer: Callable[[str], Any] | None = None,
        **kwargs: Any,
    ) -> None:
        # SQLite's own constructor asks the module for the version of a library that is not in this process.
        default.DefaultDialect.__init__(self, **kwargs)
        self._json_serializer = json_serializer
        self._json_deserializer = json_deserializer
        self.native_datetime = False
        self._serializable: WeakSet[Any] = WeakSet()
        """The connections for which the program has named that level. The others begin at their first write, as in sqlite3."""

    def initialize(self, connection: Any) -> None:
        parent: Any = super()
        parent.initialize(connection)
        if has_returning(self.own(connection.connection)):
            self.insert_returning = self.update_returning = self.delete_returning = True
            self.use_insertmanyvalues = True

    def _get_server_version_info(self, connection: Any) -> tuple[int, ...]:
        version = connection.exec_driver_sql("SELECT sqlite_version()").scalar()
        return tuple(int(part) for part in version.split("."))

    def get_isolation_level_values(self, dbapi_connection: Any) -> Any:
        return ["SERIALIZABLE", "AUTOCOMMIT"]

    def get_default_isolation_level(self, dbapi_conn: Any) -> Any:
        return "SERIALIZABLE"

    def get_isolation_level(self, dbapi_connection: Any) -> Any:
        return "AUTOCOMMIT" if dbapi_connection.autocommit else "SERIALIZABLE"

    def set_isolation_level(self, dbapi_connection: Any, level: Any) -> None:
        connection = self.own(dbapi_connection)
        connection.autocommit = level == "AUTOCOMMIT"
        (self._serializable.add if level == "SERIALIZABLE" else self._serializable.discard)(connection)

    def reset_isolation_level(self, dbapi_conn: Any) -> None:
        parent: Any = super()
        parent.reset_isolation_level(dbapi_conn)
        if self._on_connect_isolation_level is None:
            self._serializable.discard(self.own(dbapi_conn))

    def do_begin(self, dbapi_connection: Any) -> None:
        connection = self.own(dbapi_connection)
        if connection in self._serializable and not connection.in_transaction:
            # Reads that came before the transaction could be outdated at its first write. Readers need no lock.
            connection.begin(None if connection.pool._names_mode else "deferred")

    def detect_autocommit_setting(self, dbapi_conn: Any) -> bool:
        autocommit: bool = dbapi_conn.autocommit
        return autocommit

    def do_execute(self, cursor: Any, statement: Any, parameters: Any, context: Any = None) -> None:
        if context is not None and context.isddl:
            rebuild.before_ddl(cursor.connection, context.compiled.statement)
        else:
            rebuild.before_statement(cursor.connection, statement)
            local_times.check(cursor.connection, context, parameters)
        parent: Any = super()
        try:
            parent.do_execute(cursor, statement, parameters, context)
        except NotSupportedError as error:
            if len(parameters) <= _FEW or error.outcome != Outcome.NOT_SENT:
                raise
            parent.do_execute(cursor, inline_parameters(statement, parameters), (), context)

    def do_executemany(self, cursor: Any, statement: Any, parameters: Any, context: Any = None) -> None:
        rebuild.before_statement(cursor.connection, statement)
        local_times.check(cursor.connection, context, chain.from_iterable(parameters))
        parent: Any = super()
        parent.do_executemany(cursor, statement, parameters, context)

    def do_commit(self, dbapi_connection: Any) -> None:
        parent: Any = super()
        connection = self.own(dbapi_connection)
        rebuild.before_commit(connection)
        parent.do_commit(dbapi_connection)
        rebuild.after_transaction(connection)

    def do_rollback(self, dbapi_connection: Any) -> None:
        parent: Any = super()
        parent.do_rollback(dbapi_connection)
        rebuild.after_transaction(self.own(dbapi_connection))

    def do_ping(self, dbapi_connection: Any) -> bool:
        dbapi_connection.ping()
        return True

    def is_disconnect(self, e: Any, connection: Any, cursor: Any) -> bool:
        # Outside of a transaction the connection finds a new leader by itself.
        kind: str = getattr(e, "kind", "")
        return kind in ("disconnected", "closed", "not_leader", "forked", "protocol")


dialect = DqliteDialect
