"""The cursor of sqlite3."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Any

import quorate
from quorate import _script
from quorate._declarations import BEGIN_NEVER
from quorate._decode import Row
from quorate._description import CursorBase, described
from quorate._errors import Error
from quorate._library import shown
from quorate._local import read_locally
from quorate._query import by_position
from quorate._rows import Whole
from quorate._values import Parameters
from quorate.rows import RowMaker, maker_of
from quorate.sqlite3._bindings import explain, with_prefixes
from quorate.sqlite3._callbacks import serving
from quorate.sqlite3._exceptions import ProgrammingError, translated
from quorate.sqlite3._many import Many
from quorate.sqlite3._session import Session
from quorate.sqlite3._text import checked_text, known_text

if TYPE_CHECKING:
    # Only the type of the public attribute `connection`. What a cursor needs of its connection is in Session.
    from quorate.sqlite3._connection import Connection

_NO_MAKER: tuple[object, RowMaker] = None, tuple
_new = object.__new__


class Cursor(CursorBase):
    """Runs statements on its connection, and holds the rows of the last one."""

    # Programs subclass it, so its private names are mangled, and no method calls one that they may have replaced.
    __native: quorate.Cursor | None = None
    __column_names: tuple[str, ...] = ()
    __lastrowid: int | None = None
    __maker = _NO_MAKER
    # After a local read, the driver's cursor is made only when it is needed.
    __local: tuple[Whole, list[Row]] | None = None

    def __init__(self, connection: Connection, /) -> None:
        if not isinstance(getattr(connection, "_quorate", None), Session) or connection._quorate._native is None:
            raise TypeError(f"a cursor needs a connection of quorate.sqlite3, not {shown(connection)}")
        self.__native, self.__connection = quorate.Cursor(connection._quorate._open()), connection
        self.__column_names, self.__lastrowid, self.__local = (), None, None
        self.row_factory: Callable[[Any, Any], Any] | None = None

    @property
    def connection(self) -> Connection:
        """The connection of the cursor."""
        return self.__connection

    @property
    def description(self) -> tuple[tuple[Any, ...], ...] | None:
        """A 7-item tuple for each column, with its name and six Nones. None if the last statement returns no rows."""
        return described(self.__column_names) or None

    @property
    def lastrowid(self) -> int | None:
        """The rowid of the connection's most recently inserted row when `execute` last returned, or 0."""
        return self.__lastrowid

    @property
    def rowcount(self) -> int:
        """The number of rows that the last statement inserted, updated or deleted, or -1 for other statements."""
        return -1 if self.__native is None else self.__native.rowcount

    def __open(self) -> quorate.Cursor:
        if (local := self.__local) is not None:
            made = quorate.Cursor(self.__connection._quorate._open())
            made._reader, made._rows, made._make, made._was_used = local[0], local[1], None, True
            self.__native, self.__local = made, None
        native = self.__native
        if native is None:
            raise ProgrammingError("Base Cursor.__init__ not called.")
        self.__connection._quorate._open()
        if native._closed:
            raise ProgrammingError("Cannot operate on a closed cursor.")
        return native

    def execute(self, sql: str, parameters: Parameters = (), /) -> Cursor:
        """Run one statement, and return the cursor."""
        native, session = self.__open(), self.__connection._quorate
        native._trace, native._mode = None, BEGIN_NEVER
        self.__maker = _NO_MAKER
        has_no_rest = native._reader is None or native._reader.is_whole
        if has_no_rest and self.__read_locally(session, native._session, sql, parameters):
            self.__native = None
            return self
        return self.__run(session, native, sql, parameters)

    @staticmethod
    def _quorate_execute(connection: Connection, sql: str, parameters: Parameters = (), /) -> Cursor:
        """Run one statement on a new cursor, and return the cursor."""
        cursor, session = _new(Cursor), connection._quorate
        cursor.__connection, cursor.row_factory = connection, connection.row_factory
        opened = session._open()
        if cursor.__read_locally(session, opened, sql, parameters):
            return cursor
        cursor.__native = native = quorate.Cursor(opened)
        return cursor.__run(session, native, sql, parameters)

    def __read_locally(self, session: Session, opened: Any, sql: str, parameters: Parameters) -> bool:
        is_watched = session._trace or session._progress or session._owes_begin or session._is_promised
        if is_watched or not session._converters.are_idle or session._callbacks.is_cut_off:
            return False
        if type(parameters) is dict and type(sql) is str:
            parameters = by_position(sql, parameters)
        if found := read_locally(opened, sql, parameters):
            whole, rows, _ = found
            self.__local, self.__column_names, self.__lastrowid = (whole, rows), whole.names, session._last_rowid
        return found is not None

    def __run(self, session: Session, native: quorate.Cursor, sql: str, parameters: Parameters) -> Cursor:
        text = known_text(sql) if type(sql) is str else checked_text(sql)
        self.__column_names, rowid = (), None
        try:
            values = parameters if type(parameters) is tuple else with_prefixes(sql, _checked(parameters))
            try:
                native._trace = session._trace and partial(session._tell, sql)
                session._run(native, native.execute, text, values, None)
                rowid = session._note_rowid(native, text) if text.inserts else None
            except Error:
                # Around the statement, the block would cost two calls each time.
                with translated:
                    raise
        except ProgrammingError as error:
            explain(error, sql, parameters)
            raise
        reader, self.__lastrowid = native._reader, session._last_rowid if rowid is None else rowid
        self.__column_names = native._names() if reader is None or session._converters.detect_types else reader.names
        return self

    def executemany(self, sql: str, seq_of_parameters: Iterable[Parameters], /) -> Cursor:
        """Run an INSERT, UPDATE, DELETE or REPLACE with each set of parameters, and return the cursor."""
        native, session = self.__open(), self.__connection._quorate
        text = known_text(sql) if type(sql) is str else checked_text(sql)
        if seq_of_parameters is self and self.__column_names and native._rows:
            raise ProgrammingError("Recursive use of cursors not allowed.")
        native._trace = session._trace and partial(session._tell, sql)
        self.__column_names, self.__maker = (), _NO_MAKER
        if not text.writes:
            raise ProgrammingError("executemany() can only execute DML statements.")
        with translated:
            Many(native, session, text, _checked_set).run(seq_of_parameters)
        if self.__local is not None:
            # The iterator has read on this cursor.
            self.__native, self.__local = native, None
        return self

    def executescript(self, sql_script: str, /) -> Cursor:
        """Run several statements, and return the cursor. Unless `autocommit` is set, an open transaction is committed
        first."""
        native, script = self.__open(), _script.encode(sql_script)
        self.__column_names, native._trace = (), None
        self.__connection._quorate._run_script(native, script)
        return self

    def __make(self, native: quorate.Cursor) -> RowMaker:
        factory = self.row_factory
        if factory is not self.__maker[0]:
            self.__maker = factory, maker_of(factory, native._names(), self, takes_cursor=True)
        return self.__maker[1]

    def fetchone(self) -> Any:
        """Return the next row, or None if there are no more."""
        if (local := self.__local) and self.row_factory is None:
            session = self.__connection._quorate
            if session._open() and session._converters.are_idle and local is self.__local:
                return local[1].pop(0) if local[1] else None
        try:
            # `next` would enter the interpreter once more.
            return Cursor.__next__(self)
        except StopIteration:
            return None

    def fetchmany(self, size: int | None = None) -> list[Any]:
        """Return the next `size` rows (default `arraysize`), or fewer if there are no more."""
        size = self.arraysize if size is None else size
        return self.__fetch(None if size < 0 else size)

    def fetchall(self) -> list[Any]:
        """Return all remaining rows."""
        return self.__fetch(None)

    def __fetch(self, size: int | None) -> list[Any]:
        native = self.__open()
        if not self.__column_names:
            return []
        rows = self.__connection._quorate._receive(native._operation, native._fetch, size)
        return rows if self.row_factory is None else list(map(self.__make(native), rows))

    def __next__(self) -> Any:
        native = self.__native
        if native is None or native._closed:
            native = self.__open()
        session = self.__connection._quorate
        # What `_open` checks, without a call for each row.
        if (session._thread and session._thread[0] != threading.get_ident()) or native._session._handle is None or serving():
            session._open()
        if not self.__column_names:
            raise StopIteration
        rows, at = native._rows, native._next
        if at >= len(rows):
            if native._reader is not None and native._reader.is_whole:
                raise StopIteration
            row = session._receive(native._operation, native.__next__)
        elif session._converters.are_idle or (native._make or native._maker()) is tuple:
            row, native._next = rows[at], at + 1
        else:
            with translated:
                row = next(native)
        return row if self.row_factory is None else self.__make(native)(row)

    def close(self) -> None:
        """Discard the remaining rows. The cursor can no longer be used."""
        if self.__native is None or not self.__native._closed:
            with translated:
                self.__open().close()


def _checked(parameters: Any) -> Any:
    """Return parameters as sqlite3 takes them, for which a text is a sequence too."""
    if not hasattr(parameters, "__getitem__"):
        raise ProgrammingError("parameters are of unsupported type")
    return tuple(parameters) if isinstance(parameters, (str, bytes)) else parameters


def _checked_set(parameters: Any) -> Any:
    """Like `_checked`, but the driver's `executemany` also takes None, and views such as `dict.values()`."""
    is_other = parameters is None or (hasattr(parameters, "__len__") and not isinstance(parameters, (str, bytes)))
    return parameters if is_other else _checked(parameters)
