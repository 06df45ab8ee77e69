"""The connection of sqlite3."""

from __future__ import annotations

import re
import sqlite3
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from types import TracebackType
from typing import Any, Final, TypeVar, overload
from urllib.parse import unquote

import quorate
import quorate._errors as errors
from quorate._callbacks import guarded
from quorate._config import sets_option
from quorate._converters import Converters
from quorate._library import shown
from quorate._statements import read
from quorate._values import Parameters
from quorate.sqlite3._cursor import Cursor
from quorate.sqlite3._exceptions import ProgrammingError, translated
from quorate.sqlite3._place import Database, place_of

C = TypeVar("C", bound=Cursor)
Made = TypeVar("Made", bound="Connection")

LEGACY_TRANSACTION_CONTROL: Final = -1
"""The value of `autocommit` that leaves transactions to `isolation_level`."""


def _forwarded(name: str) -> Callable[..., Any]:
    """Return a method that calls that of the driver's connection."""

    def method(self: Connection, *arguments: Any, **options: Any) -> Any:
        with translated:
            return getattr(self._open(), name)(*arguments, **options)

    method.__name__, method.__doc__ = name, getattr(quorate.Connection, name).__doc__
    return method


class Connection:
    """A connection with the methods and the transactions of sqlite3; see `connect`."""

    Warning = errors.Warning
    Error = errors.Error
    InterfaceError = errors.InterfaceError
    DatabaseError = errors.DatabaseError
    DataError = errors.DataError
    OperationalError = errors.OperationalError
    IntegrityError = errors.IntegrityError
    InternalError = errors.InternalError
    ProgrammingError = errors.ProgrammingError
    NotSupportedError = errors.NotSupportedError

    # It is in autocommit: this class begins the transactions.
    _native: quorate.Connection | None = None
    # Whether the open transaction is a deferred one in which nothing has run.
    _is_empty = False
    # Whether a BEGIN has failed on which the program relies. Later statements must not be committed by themselves.
    _owes_begin = False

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
        self._native = None
        self._level, self._autocommit = _checked_level(isolation_level), _checked_autocommit(autocommit)
        self._thread = (threading.get_ident(), threading.get_native_id()) if check_same_thread else None
        self._trace: Callable[[str], object] | None = None
        self._converters = Converters(detect_types)
        self.row_factory: Callable[[Any, Any], Any] | None = None
        url, is_read_only = place_of(database, uri)
        # As in sqlite3, a statement takes as long as it needs.
        wanted = {"timeout": "0s", "busy_timeout": max(0.0, float(timeout)), "statement_cache": cached_statements}
        options: dict[str, Any] = {name: value for name, value in wanted.items() if not sets_option(url, name)}
        own = re.findall(r"[?&]on_connect=([^&]*)", url)
        settings = ["PRAGMA foreign_keys = OFF", *["PRAGMA query_only = ON"] * is_read_only, *map(unquote, own)]
        options["on_connect"] = "; ".join(settings)
        with translated:
            native = quorate.connect(url, autocommit=True, convert_types=False, **options)
        try:
            self._changes_before = _total_changes(native)
            native._converters = self._converters
            self._native = native
            self._keep_open()
        except BaseException:
            native.close()
            raise

    def _open(self, in_any_thread: bool = False) -> quorate.Connection:
        native = self._initialized(in_any_thread)
        if native.closed:
            raise ProgrammingError("Cannot operate on a closed database.")
        return native

    def _initialized(self, in_any_thread: bool = False) -> quorate.Connection:
        if self._native is None:
            raise ProgrammingError("Base Connection.__init__ not called.")
        # Under gevent, the first number is that of a greenlet. The second changes with a fork, and takes a system call.
        thread = None if in_any_thread else self._thread
        if thread is not None and thread[0] != threading.get_ident() and thread[1] != threading.get_native_id():
            raise ProgrammingError("the connection was opened in another thread; to share it, pass check_same_thread=False")
        return self._native

    @property
    def isolation_level(self) -> str | None:
        """The mode of the transactions that writes begin, or None if they begin none."""
        self._open()
        return self._level

    @isolation_level.setter
    def isolation_level(self, value: str | None) -> None:
        self._open()
        level = _checked_level(value)
        if level is None:
            self.commit()
        self._level = level

    @property
    def autocommit(self) -> bool | int:
        """True: only statements begin and end transactions. False: one is always open. Or LEGACY_TRANSACTION_CONTROL."""
        self._open()
        return self._autocommit

    @autocommit.setter
    def autocommit(self, value: bool | int) -> None:
        self._open()
        self._autocommit = _checked_autocommit(value)
        if value is True:
            self._end("COMMIT")
        self._keep_open()

    @property
    def text_factory(self) -> Callable[[bytes], Any]:
        """Makes the value of a text from its bytes."""
        return self._converters.text_factory

    @text_factory.setter
    def text_factory(self, value: Callable[[bytes], Any]) -> None:
        self._converters.text_factory = value

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open."""
        return self._open(in_any_thread=True).in_transaction

    @property
    def total_changes(self) -> int:
        """How many rows the connection has inserted, changed or deleted. The count begins anew with a new leader."""
        return max(0, _total_changes(self._open(in_any_thread=True)) - self._changes_before)

    @overload
    def cursor(self) -> Cursor: ...
    @overload
    def cursor(self, factory: Callable[[Connection], C]) -> C: ...
    def cursor(self, factory: Callable[[Connection], Cursor] = Cursor) -> Cursor:
        """Return a new cursor, which `factory` makes."""
        self._open()
        cursor = factory(self)
        if not isinstance(cursor, Cursor):
            raise TypeError(f"the factory must return a Cursor, not {shown(cursor)}")
        if self.row_factory is not None:
            cursor.row_factory = self.row_factory
        return cursor

    def execute(self, sql: str, parameters: Parameters = (), /) -> Cursor:
        """Run one statement on a new cursor, and return the cursor."""
        return Connection.cursor(self).execute(sql, parameters)

    def executemany(self, sql: str, seq_of_parameters: Iterable[Parameters], /) -> Cursor:
        """Run one statement with each set of parameters on a new cursor, and return the cursor."""
        return Connection.cursor(self).executemany(sql, seq_of_parameters)

    def executescript(self, sql_script: str, /) -> Cursor:
        """Run several statements on a new cursor, and return the cursor."""
        return Connection.cursor(self).executescript(sql_script)

    def commit(self) -> None:
        """Commit the open transaction, unless `autocommit` is True."""
        self._finish("COMMIT")

    def rollback(self) -> None:
        """Roll back the open transaction, unless `autocommit` is True."""
        self._finish("ROLLBACK")

    def _finish(self, word: str) -> None:
        self._open()
        if self._autocommit is not True:
            try:
                self._end(word)
            finally:
                self._keep_open()

    def _end(self, word: str) -> None:
        native, self._owes_begin = self._open(), False
        if native.in_transaction:
            self._tell(word)
            with translated:
                native.commit() if word == "COMMIT" else native.rollback()

    def _keep_open(self) -> None:
        native = self._open()
        if self._autocommit is False and not native.in_transaction:
            self._tell("BEGIN")
            with translated:
                self._begin_deferred()

    def _begin_deferred(self) -> None:
        self._owes_begin = True
        self._open().begin("deferred")
        self._owes_begin, self._is_empty = False, True

    def _run(self, execute: Callable[[str, Any], object], sql: str, parameters: object, can_repeat: bool = True) -> None:
        with translated:
            has_begun = self._begin_for(sql)
            try:
                self._send(execute, sql, parameters, can_repeat)
            except errors.IntegrityError:
                self._follow_rollback()
                raise
            except (ProgrammingError, errors.DataError) as error:
                # In sqlite3, a statement that cannot run takes no lock.
                if has_begun and error.outcome != errors.Outcome.UNKNOWN:
                    with suppress(errors.Error):
                        self._open().rollback()
                raise

    def _send(self, execute: Callable[[str, Any], object], sql: str, parameters: object, can_repeat: bool = True) -> None:
        """Run a statement. In SQLite, the first one of a deferred transaction waits for the lock; in dqlite it does not."""
        native = self._open()
        if self._owes_begin:
            self._begin_deferred()
        was_empty = self._is_empty and native.in_transaction
        begins = read(sql, True).command == "BEGIN" and not native.in_transaction
        self._is_empty = begins and not re.search("immediate|exclusive", sql, re.IGNORECASE)
        self._tell(sql)
        if was_empty:
            try:
                if can_repeat:
                    execute(sql, parameters)
                    return
            except errors.OperationalError as error:
                if error.kind != "busy":
                    raise
            self._wait_for_lock()
        execute(sql, parameters)

    def _wait_for_lock(self) -> None:
        """Replace an empty transaction by one that has the lock."""
        native = self._open()
        native.rollback()
        try:
            native.begin("immediate")
        except BaseException:
            self._begin_deferred()
            raise

    def _follow_rollback(self) -> None:
        """End the transaction if a conflict has rolled it back, as `INSERT OR ROLLBACK` asks. The driver would refuse
        further statements until then."""
        native = self._open()
        try:
            if native.in_transaction:
                native._plain_list("SELECT 1", ())
        except errors.Error as error:
            # After any other loss, `commit` has to fail.
            if error.kind == "database" and error.code is None and "nothing of it was applied" in str(error):
                native.rollback()
                self._keep_open()

    def _begin_for(self, sql: str) -> bool:
        """Begin the transaction that a statement needs. Return whether it needed one."""
        native, level = self._open(), self._level
        is_legacy = self._autocommit == LEGACY_TRANSACTION_CONTROL
        if not is_legacy or level is None or not read(sql, True).writes or native.in_transaction:
            return False
        self._tell(f"BEGIN {level}")
        self._is_empty = False
        # The write takes the lock at once in any mode. In this one, it waits for its turn.
        native.begin("exclusive" if level == "EXCLUSIVE" else "immediate")
        return True

    def _run_script(self, cursor: quorate.Cursor, script: bytes) -> None:
        if self._autocommit == LEGACY_TRANSACTION_CONTROL:
            self._end("COMMIT")
        with translated:
            try:
                cursor._run_script(script, lambda sql: self._send(cursor.execute, sql, ()))
            except errors.IntegrityError:
                self._follow_rollback()
                raise

    def _tell(self, sql: str) -> None:
        if self._trace is not None:
            self._trace(sql)

    def set_trace_callback(self, trace_callback: Callable[[str], object] | None) -> None:
        """Call a function with each statement before it is sent. Its parameters are not filled in."""
        self._open()
        self._trace = trace_callback and (lambda sql: guarded(trace_callback, sql))

    def interrupt(self) -> None:
        """End the call that runs on the connection in another thread."""
        self._open(in_any_thread=True).cancel()

    def iterdump(self, *, filter: str | None = None) -> Iterator[str]:
        """Return the statements that create the database, or its objects whose names are LIKE `filter`."""
        self._is_empty = False
        return self._open().iterdump(filter=filter)

    def backup(self, target: Connection | sqlite3.Connection, **options: Any) -> None:
        """Copy what is committed to a connection of Python's own sqlite3, or to an empty database of this module."""
        with translated:
            self._open().backup(target._open() if isinstance(target, Connection) else target, **options)

    serialize = _forwarded("serialize")
    deserialize = _forwarded("deserialize")
    create_function = _forwarded("create_function")
    create_aggregate = _forwarded("create_aggregate")
    create_window_function = _forwarded("create_window_function")
    create_collation = _forwarded("create_collation")
    set_authorizer = _forwarded("set_authorizer")
    set_progress_handler = _forwarded("set_progress_handler")
    enable_load_extension = _forwarded("enable_load_extension")
    load_extension = _forwarded("load_extension")
    blobopen = _forwarded("blobopen")
    getlimit = _forwarded("getlimit")
    setlimit = _forwarded("setlimit")
    getconfig = _forwarded("getconfig")
    setconfig = _forwarded("setconfig")

    def close(self) -> None:
        """Close the connection. An open transaction is rolled back, with a warning if it has written."""
        native = self._initialized()
        if self._autocommit is False and not native.closed:
            self._tell("ROLLBACK")
        with translated:
            native._close(stacklevel=3)

    def __enter__(self) -> Connection:
        self._open()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        is_committed = False
        try:
            if kind is None:
                self.commit()
                is_committed = True
        finally:
            if not is_committed:
                # The original exception is raised, not one from the rollback.
                with suppress(errors.Error):
                    self.rollback()


def _total_changes(native: quorate.Connection) -> int:
    [(changes,)] = native._plain_rows("SELECT total_changes()", ())
    return int(changes)


def _checked_level(level: object) -> str | None:
    if level is None:
        return None
    if not isinstance(level, str):
        raise TypeError(f"isolation_level must be a str or None, not {shown(level)}")
    if level.upper() not in ("", "DEFERRED", "IMMEDIATE", "EXCLUSIVE"):
        raise ValueError("isolation_level string must be '', 'DEFERRED', 'IMMEDIATE', or 'EXCLUSIVE'")
    return level.upper()


def _checked_autocommit(value: object) -> bool | int:
    if not isinstance(value, int) or not (isinstance(value, bool) or value == LEGACY_TRANSACTION_CONTROL):
        raise ValueError("autocommit must be True, False, or LEGACY_TRANSACTION_CONTROL")
    return value


@overload
def connect(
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

    `database` is a connection string of dqlite, which may have options; `:memory:`, for a throwaway database; or a path,
    at which a directory is created in place of sqlite3's file.
    """
    factory: Callable[..., Connection] = arguments[4] if len(arguments) > 4 else options.get("factory", Connection)
    # As in sqlite3, the factory gets the arguments that were given, and no others.
    return factory(database, *arguments, **options)
