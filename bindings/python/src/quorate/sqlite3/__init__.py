"""The interface of Python's sqlite3, on dqlite: `from quorate import sqlite3` in place of `import sqlite3`.

    connection = sqlite3.connect("shop.db")                        # a directory with a database of dqlite
    connection = sqlite3.connect(":memory:")                       # a throwaway database
    connection = sqlite3.connect("dqlite://10.0.0.1:9001/shop")    # a cluster

Where quorate's own connections differ from those of sqlite3, these follow sqlite3: `with` does not close, a wrong
statement raises OperationalError, values are returned as they are stored, and foreign keys are off until a pragma
switches them on. docs/python-porting.md lists what a server does not allow.
"""

from __future__ import annotations

import sqlite3 as _standard
from sqlite3 import Row, complete_statement
from typing import Any, Final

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
from quorate.sqlite3._connection import LEGACY_TRANSACTION_CONTROL, Connection, connect
from quorate.sqlite3._cursor import Cursor
from quorate.types import Date, DateFromTicks, Time, TimeFromTicks, Timestamp

__all__ = [
    "LEGACY_TRANSACTION_CONTROL",
    "PARSE_COLNAMES",
    "PARSE_DECLTYPES",
    "Binary",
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
    "paramstyle",
    "register_adapter",
    "register_converter",
    "threadsafety",
]

apilevel: Final = "2.0"
paramstyle: Final = "qmark"
threadsafety: Final = 1
"""Threads may share the module, and with `check_same_thread=False` connections, but no cursors."""
Binary = memoryview
TimestampFromTicks = _standard.TimestampFromTicks


def __getattr__(name: str) -> Any:
    """Return SQLite's constants, and the version of the SQLite with which databases in a directory run."""
    if name.startswith("SQLITE_") and hasattr(_standard, name):
        return getattr(_standard, name)
    if name in ("sqlite_version", "sqlite_version_info"):
        connection = connect(":memory:")
        try:
            (version,) = connection.execute("SELECT sqlite_version()").fetchone()
        finally:
            connection.close()
        globals().update(sqlite_version=version, sqlite_version_info=tuple(map(int, version.split("."))))
        return globals()[name]
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
