"""The contents of quorate.sqlite3. Libraries also import them from here, as they do from the standard `sqlite3.dbapi2`."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any, Final

from quorate._adapters import (
    PARSE_COLNAMES,
    PARSE_DECLTYPES,
    PrepareProtocol,
    adapt,
    adapters,
    converters,
    register_adapter,
    register_converter,
)
from quorate._errors import (
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    Warning,
)
from quorate._standard import sqlite3 as _standard
from quorate.sqlite3._blob import Blob
from quorate.sqlite3._callbacks import enable_callback_tracebacks
from quorate.sqlite3._connection import Connection, connect
from quorate.sqlite3._cursor import Cursor
from quorate.sqlite3._session import LEGACY_TRANSACTION_CONTROL
from quorate.types import Date, DateFromTicks, Time, TimeFromTicks, Timestamp

if TYPE_CHECKING:
    from sqlite3 import Row, complete_statement
else:
    from quorate._row import Row

    complete_statement = _standard.complete_statement

__all__ = [
    "LEGACY_TRANSACTION_CONTROL",
    "PARSE_COLNAMES",
    "PARSE_DECLTYPES",
    "Binary",
    "Blob",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "NotSupportedError",
    "OperationalError",
    "PrepareProtocol",
    "ProgrammingError",
    "Row",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "Warning",
    "adapt",
    "adapters",
    "apilevel",
    "complete_statement",
    "connect",
    "converters",
    "enable_callback_tracebacks",
    "paramstyle",
    "register_adapter",
    "register_converter",
    "threadsafety",
]

apilevel: Final = "2.0"
paramstyle: Final = "qmark"
threadsafety: Final = 1
"""Threads may share the module, but not cursors. They may share a connection if it has `check_same_thread=False`."""
Binary = memoryview
_versions: dict[str, Any] = {}


def TimestampFromTicks(ticks: float) -> Timestamp:
    """Return the naive local datetime for a Unix timestamp, without fractional seconds."""
    return Timestamp(*time.localtime(ticks)[:6])


def __getattr__(name: str) -> Any:
    """Return SQLite's constants, and the SQLite version that embedded databases use."""
    if name.startswith(("SQLITE_", "version")) and hasattr(_standard, name):
        return getattr(_standard, name)
    if name not in ("sqlite_version", "sqlite_version_info"):
        raise AttributeError(f"module 'quorate.sqlite3' has no attribute {name!r}")
    if not _versions:
        connection = connect(":memory:")
        try:
            (version,) = connection.execute("SELECT sqlite_version()").fetchone()
        finally:
            connection.close()
        _versions.update(sqlite_version=version, sqlite_version_info=tuple(map(int, version.split("."))))
    return _versions[name]
