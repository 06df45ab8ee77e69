"""The connection of sqlite3."""

from __future__ import annotations

import operator
import re
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, suppress
from types import TracebackType
from typing import TYPE_CHECKING, Any, TypeVar, overload
from urllib.parse import unquote
from weakref import WeakMethod

import quorate
import quorate._errors as errors
from quorate._callbacks import guarded
from quorate._config import sets_option
from quorate._converters import Converters, as_sqlite_text
from quorate._library import shown
from quorate._standard import sqlite3
from quorate._values import Parameters
from quorate.sqlite3._blob import Blob, open_blob
from quorate.sqlite3._callbacks import Callbacks
from quorate.sqlite3._cursor import Cursor
from quorate.sqlite3._exceptions import translated
from quorate.sqlite3._functions import Functions
from quorate.sqlite3._place import Database, place_of
from quorate.sqlite3._progress import Progress
from quorate.sqlite3._session import LEGACY_TRANSACTION_CONTROL as LEGACY_TRANSACTION_CONTROL
from quorate.sqlite3._session import Session
from quorate.stats import read_stat

C = TypeVar("C", bound=Cursor)


def _forwarded(name: str) -> Callable[..., Any]:
    """Return a method that calls that of the driver's connection."""

    def method(self: Connection, *arguments: Any, **options: Any) -> Any:
        with translated:
            return getattr(self._quorate._open(), name)(*arguments, **options)

    method.__name__, method.__doc__ = name, getattr(quorate.Connection, name).__doc__
    return method


class Connection(Functions, errors.HasExceptions):
    """A connection with the methods and the transactions of sqlite3; see `connect`."""

    # Programs subclass it. So all state is under this name, and only `_finish` calls methods that they may have replaced.
    _quorate = Session()

    def __init__(
        self,
        database: Database,
        timeout: float = 5.0,
        detect_types: int = 0,
        isolation_level: str | None = "",
        check_same_thread: bool = True,
        factory: object = None,
        cached_statements: int = 128,
        uri: bool = False,
        *,
        autocommit: bool | int = LEGACY_TRANSACTION_CONTROL,
    ) -> None:
        self._quorate = session = Session()
        session._level, session._autocommit = _checked_level(isolation_level), _checked_autocommit(autocommit)
        session._thread = (threading.get_ident(), threading.get_native_id()) if check_same_thread else None
        session._converters = Converters(detect_types, as_sqlite_text)
        self.row_factory: Callable[[Any, Any], Any] | None = None
        url, is_read_only = place_of(database, uri)
        cached = max(0, int(cached_statements)) if isinstance(cached_statements, int) else cached_statements
        # As in sqlite3, a statement takes as long as it needs.
        wanted = {"timeout": "0s", "busy_timeout": max(0.0, float(timeout)), "statement_cache": cached}
        wanted["placeholders"] = "sqlite"
        options: dict[str, Any] = {name: value for name, value in wanted.items() if not sets_option(url, name)}
        own = re.findall(r"[?&]on_connect=([^&]*)", url)
        settings = ["PRAGMA foreign_keys = OFF", *["PRAGMA query_only = ON"] * is_read_only, *map(unquote, own)]
        options["on_connect"] = "; ".join(settings)
        with translated:
            native = quorate.connect(url, autocommit=True, convert_types=False, sqlite_values=True, **options)
        try:
            # The first session of a pool has changed nothing, unless by `on_connect`.
            if own or detect_types or read_stat(native.pool._handle, "acquires") != 1:
                with closing(native.cursor()) as first:
                    [(session._uncounted_changes,)] = first.execute("SELECT total_changes()")
                    session._converters.learn(first._type_names())
            native._converters, native._follow_up = session._converters, WeakMethod(session._follow)
            native._query.replace_maker("builtins", "bytes", session._converters.raw_text)
            session._native = native
            session._keep_open()
        except BaseException:
            native.close()
            raise

    @property
    def isolation_level(self) -> str | None:
        """The mode of the implicit transactions that writes begin, or None to disable implicit transactions."""
        self._quorate._open()
        return self._quorate._level

    @isolation_level.setter
    def isolation_level(self, value: str | None) -> None:
        self._quorate._open()
        self._quorate._level = _checked_level(value)
        if value is None:
            _finish(self, "commit")

    @property
    def autocommit(self) -> bool | int:
        """The transaction control mode. True: only explicit SQL statements begin and end transactions. False: a
        transaction is always open. The third possible value is LEGACY_TRANSACTION_CONTROL."""
        self._quorate._open()
        return self._quorate._autocommit

    @autocommit.setter
    def autocommit(self, value: bool | int) -> None:
        self._quorate._open()
        self._quorate._autocommit = _checked_autocommit(value)
        if value is True:
            self._quorate._end("COMMIT")
        self._quorate._keep_open()

    @property
    def text_factory(self) -> Callable[[bytes], Any]:
        """The callable that converts the bytes of a TEXT value to a Python object."""
        return self._quorate._converters.text_factory

    @text_factory.setter
    def text_factory(self, value: Callable[[bytes], Any]) -> None:
        self._quorate._converters.are_idle = False
        self._quorate._converters.text_factory = value

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open."""
        self._quorate._check_not_called_back()
        return self._quorate._open(in_any_thread=True).in_transaction or self._quorate._is_promised

    @property
    def total_changes(self) -> int:
        """The number of rows that the connection has inserted, updated or deleted. The count resets when the leader changes."""
        self._quorate._check_not_called_back()
        native = self._quorate._open(in_any_thread=True)
        [(changes,)] = native._plain_rows("SELECT total_changes()", ())
        return max(0, int(changes - native._state().undone_changes) - self._quorate._uncounted_changes)

    @overload
    def cursor(self) -> Cursor: ...
    @overload
    def cursor(self, factory: Callable[[Connection], C]) -> C: ...
    def cursor(self, factory: Callable[[Connection], Cursor] = Cursor) -> Cursor:
        """Return a new cursor, created by `factory`."""
        self._quorate._open()
        cursor = factory(self)
        if not issubclass(type(cursor), Cursor):
            raise TypeError(f"the factory must return a Cursor, not {shown(cursor)}")
        if self.row_factory is not None:
            cursor.row_factory = self.row_factory
        return cursor

    if TYPE_CHECKING:

        def execute(self, sql: str, parameters: Parameters = (), /) -> Cursor:
            """Run one statement on a new cursor, and return the cursor."""
            ...

    else:
        execute = Cursor._quorate_execute
        execute.__name__, execute.__qualname__ = "execute", "Connection.execute"

    def executemany(self, sql: str, seq_of_parameters: Iterable[Parameters], /) -> Cursor:
        """Run one statement with each set of parameters on a new cursor, and return the cursor."""
        return Connection.cursor(self).executemany(sql, seq_of_parameters)

    def executescript(self, sql_script: str, /) -> Cursor:
        """Run several statements on a new cursor, and return the cursor."""
        return Connection.cursor(self).executescript(sql_script)

    def commit(self) -> None:
        """Commit the open transaction, unless `autocommit` is True."""
        self._quorate._finish("COMMIT")

    def rollback(self) -> None:
        """Roll back the open transaction, unless `autocommit` is True."""
        self._quorate._finish("ROLLBACK")

    def _quorate_callbacks(self) -> tuple[quorate.Connection, Callbacks]:
        return self._quorate._open(), self._quorate._callbacks

    def set_trace_callback(self, trace_callback: Callable[[str], object] | None) -> None:
        """Register a callback that receives each SQL statement, with the values of its parameters."""
        self._quorate._open()
        self._quorate._trace = trace_callback and (lambda sql: guarded(trace_callback, sql))

    def set_progress_handler(self, progress_handler: Callable[[], object] | None, n: int) -> None:
        """Register a callback that is called periodically while a statement runs or its rows are fetched. If it returns true
        or raises an exception, the statement is interrupted.

        The interval is based on time: roughly as long as SQLite takes for `n` instructions, and at least one millisecond.
        """
        native, n = self._quorate._open(), operator.index(n)
        self._quorate._progress = None if progress_handler is None or n < 1 else Progress(native, progress_handler, n)

    def interrupt(self) -> None:
        """Cancel the call that is running on this connection in another thread."""
        self._quorate._open(in_any_thread=True).cancel()

    def iterdump(self, *, filter: str | None = None) -> Iterator[str]:
        """Return the SQL statements that recreate the database, or only the objects whose names are LIKE `filter`."""
        native = self._quorate._open()
        if not self._quorate._callbacks.are_defined or native.in_transaction:
            return native.iterdump(filter=filter)
        # A second connection would lack the collations of the schema.
        with translated:
            native.begin("deferred")
            try:
                return iter(list(native.iterdump(filter=filter)))
            finally:
                native.rollback()

    def backup(self, target: Connection | sqlite3.Connection, **options: Any) -> None:
        """Copy the committed data to a connection of the standard sqlite3 module, or to an empty database of this module."""
        with translated:
            if isinstance(target, Connection) and target is not self and target.in_transaction:
                raise errors.OperationalError("destination database is in use; commit or roll back its transaction")
            native = self._quorate._open()
            native.backup(target._quorate._open(in_any_thread=True) if isinstance(target, Connection) else target, **options)

    def blobopen(self, table: str, column: str, row: int, /, *, readonly: bool = False, name: str = "main") -> Blob:
        """Open a BLOB or TEXT value of the row with the rowid `row`."""
        return open_blob(self._quorate, name, table, column, row, bool(readonly))

    serialize = _forwarded("serialize")
    deserialize = _forwarded("deserialize")
    set_authorizer = _forwarded("set_authorizer")
    enable_load_extension = _forwarded("enable_load_extension")
    load_extension = _forwarded("load_extension")
    getlimit = _forwarded("getlimit")
    setlimit = _forwarded("setlimit")
    getconfig = _forwarded("getconfig")
    setconfig = _forwarded("setconfig")

    def close(self) -> None:
        """Close the connection. An open transaction is rolled back, with a warning if it has written."""
        native = self._quorate._initialized()
        if self._quorate._autocommit is False and not native.closed:
            self._quorate._tell("ROLLBACK")
        with translated:
            native._close(stacklevel=3)

    def __enter__(self) -> Connection:
        self._quorate._open()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        is_committed = False
        try:
            if kind is None:
                _finish(self, "commit")
                is_committed = True
        finally:
            if not is_committed:
                # The original exception is raised, not one from the rollback.
                with suppress(errors.Error):
                    _finish(self, "rollback")


def _finish(connection: Connection, method: str) -> None:
    """Call `commit` or `rollback`. Unlike in sqlite3 that may be a subclass's. It is not called again
    if it has a `with` block itself."""
    finishing, thread = connection._quorate._finishing, threading.get_ident()
    if thread in finishing:
        connection._quorate._finish(method.upper())
        return
    try:
        finishing.add(thread)
        getattr(connection, method)()
    finally:
        finishing.discard(thread)


def _checked_level(level: object) -> str | None:
    if level is None:
        return None
    if not isinstance(level, str):
        raise TypeError(f"isolation_level must be a str or None, not {shown(level)}")
    if str.upper(level) not in ("", "DEFERRED", "IMMEDIATE", "EXCLUSIVE"):
        raise ValueError("isolation_level string must be '', 'DEFERRED', 'IMMEDIATE', or 'EXCLUSIVE'")
    return str.upper(level)


def _checked_autocommit(value: object) -> bool | int:
    if not isinstance(value, int) or not (isinstance(value, bool) or value == LEGACY_TRANSACTION_CONTROL):
        raise ValueError("autocommit must be True, False, or LEGACY_TRANSACTION_CONTROL")
    return value


@overload
def connect[Made: "Connection"](
    database: Database,
    timeout: float = 5.0,
    detect_types: int = 0,
    isolation_level: str | None = "",
    check_same_thread: bool = True,
    *,
    factory: Callable[..., Made],
    cached_statements: int = 128,
    uri: bool = False,
    autocommit: bool | int = LEGACY_TRANSACTION_CONTROL,
) -> Made: ...
@overload
def connect(
    database: Database,
    timeout: float = 5.0,
    detect_types: int = 0,
    isolation_level: str | None = "",
    check_same_thread: bool = True,
    factory: Callable[..., Connection] = Connection,
    cached_statements: int = 128,
    uri: bool = False,
    *,
    autocommit: bool | int = LEGACY_TRANSACTION_CONTROL,
) -> Connection: ...
def connect(database: Database, *arguments: Any, **options: Any) -> Connection:
    """Open a connection, with the arguments of sqlite3. `timeout` is how long a write waits for the lock.

    `database` is a dqlite connection string, which may have options; `:memory:`, for a temporary database; or a path,
    where a data directory is created instead of sqlite3's single file. An existing empty file is replaced by a symbolic
    link to a data directory next to it.
    """
    factory: Callable[..., Connection] = arguments[4] if len(arguments) > 4 else options.get("factory", Connection)
    # As in sqlite3, the factory gets the arguments that were given, and no others.
    return factory(database, *arguments, **options)
