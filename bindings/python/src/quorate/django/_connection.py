"""The connection and the cursor that Django uses in place of those of sqlite3."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import islice
from typing import Any

from django.db.backends.sqlite3.base import SQLiteCursorWrapper

import quorate
from quorate._description import CursorBase, described
from quorate.django._database import Database
from quorate.django._journal import Request, RowId
from quorate.django._session import Session
from quorate.django._values import CONVERTERS, Row, adapted
from quorate.sqlite3._callbacks import Callbacks
from quorate.sqlite3._exceptions import translated
from quorate.sqlite3._functions import Functions

# SQLITE_LIMIT_COLUMN and SQLITE_LIMIT_VARIABLE_NUMBER, which sqlite3 has from Python 3.11 on.
_COLUMNS, _PARAMETERS = 2, 9
_NO_ROWS: Iterator[Row] = iter(())
_NO_ROWID = RowId(None)


class Connection(Functions):
    """What `django.db.connection.connection` is."""

    def __init__(self, database: Database) -> None:
        with translated:
            self._server = database.server()
            self._session = Session(database)
        self._callbacks = Callbacks()

    def _quorate_callbacks(self) -> tuple[quorate.Connection, Callbacks]:
        return self.native, self._callbacks

    @property
    def native(self) -> quorate.Connection:
        """The connection of the driver. A transaction in which the program uses it is not run again after a failover."""
        with translated:
            self._session.note_change()
        return self._session.native

    @property
    def closed(self) -> bool:
        return self._session.native.closed

    @property
    def broken(self) -> bool:
        return self._session.native.broken

    @property
    def inherited(self) -> bool:
        """Whether the connection belongs to the parent of this process."""
        return self._session.native.pool.inherited

    @property
    def in_transaction(self) -> bool:
        with translated:
            return self._session.in_transaction

    @property
    def isolation_level(self) -> str | None:
        """None if each statement is committed by itself; otherwise a write begins a transaction."""
        return None if self._session.autocommit else ""

    @isolation_level.setter
    def isolation_level(self, level: str | None) -> None:
        if level is None and self.in_transaction:
            self.commit()
        self._session.autocommit = level is None

    def cursor(self) -> Cursor:
        """Return a cursor whose statements have SQLite's own parameters, such as `?`."""
        return Cursor(self._open_session(), self._callbacks)

    def django_cursor(self, streams: bool) -> Cursor:
        """Return a cursor whose statements have `%s` or `%(name)s`."""
        return FormatCursor(self._open_session(), self._callbacks, streams)

    def _open_session(self) -> Session:
        if self._session.native._handle is None:
            raise quorate.ProgrammingError("Cannot operate on a closed database.")
        return self._session

    def execute(self, sql: str, parameters: Any = (), /) -> Cursor:
        return self.cursor().execute(sql, parameters)

    def executemany(self, sql: str, sets: Iterable[Any], /) -> Cursor:
        return self.cursor().executemany(sql, sets)

    def executescript(self, script: str, /) -> Cursor:
        return self.cursor().executescript(script)

    def commit(self) -> None:
        with translated:
            self._session.commit()

    def rollback(self) -> None:
        with translated:
            self._session.rollback()

    def close(self) -> None:
        with translated:
            self._session.close()

    def getlimit(self, category: int, /) -> int:
        if category not in (_COLUMNS, _PARAMETERS):
            raise quorate.NotSupportedError("only the limits of columns and of parameters are known")
        return 2000 if category == _COLUMNS else self._server.most_parameters

    def __getattr__(self, name: str) -> Any:
        """Return another method of sqlite3. The driver has it, or says what to do in its place."""
        if name.startswith("_") or not hasattr(sqlite3.Connection, name):
            raise AttributeError(f"the connection of quorate.django has no attribute {name!r}")
        return getattr(self.native, name)


class Cursor(CursorBase):
    """Runs statements, and holds the rows of the last one."""

    def __init__(self, session: Session, callbacks: Callbacks, streams: bool = False) -> None:
        self._session, self._streams, self._is_closed = session, streams, False
        self._callbacks, self._rowid = callbacks, _NO_ROWID
        self._forget()

    def _forget(self) -> None:
        self.rowcount = -1
        self._names: Sequence[str] = ()
        self._rows = _NO_ROWS

    @property
    def description(self) -> tuple[tuple[Any, ...], ...] | None:
        return described(CONVERTERS.names(tuple(self._names))) or None

    @property
    def lastrowid(self) -> int | None:
        self._rowid.is_read = True
        return self._rowid.value

    def _check(self) -> None:
        if self._is_closed or self._session.native._handle is None:
            raise quorate.ProgrammingError(f"Cannot operate on a closed {'cursor' if self._is_closed else 'database'}.")

    def _run(self, request: Request) -> Cursor:
        self._check()
        self._forget()
        streamed = self._session.stream(request) if self._streams and not self._callbacks.are_defined else None
        if streamed is None:
            result = self._callbacks.run(self._session.native, request.sql, self._session.run, request)
            self._names, types, found, self.rowcount, self._rowid = result
            rows = iter(found)
        else:
            self._names, types, rows = streamed
        convert = CONVERTERS.before(tuple, self._names, types) if self._names else tuple
        self._rows = rows if convert is tuple else map(convert, rows)
        return self

    def execute(self, sql: str, parameters: Any = (), /) -> Cursor:
        try:
            return self._run(Request(sql, adapted(parameters)))
        except quorate.Error:
            # Around the statement, the block would cost two calls each time.
            with translated:
                raise

    def executemany(self, sql: str, sets: Iterable[Any], /) -> Cursor:
        with translated:
            return self._run(Request(sql, list(map(adapted, sets))))

    def executescript(self, script: str, /) -> Cursor:
        """Commit an open transaction, as sqlite3 does, and run several statements."""
        with translated:
            self._check()
            self._forget()
            self._session.commit()
            self._session.note_change()
            self._callbacks.run(self._session.native, script, self._session.native.executescript, script)
        return self

    def fetchmany(self, size: int | None = None) -> list[Row]:
        return self._fetch(self.arraysize if size is None else size)

    def fetchall(self) -> list[Row]:
        return self._fetch(None)

    def fetchone(self) -> Row | None:
        return next(self, None)

    def __next__(self) -> Row:
        try:
            self._check()
            return next(self._rows)
        except quorate.Error:
            with translated:
                raise

    def _fetch(self, size: int | None) -> list[Row]:
        try:
            self._check()
            return list(islice(self._rows, size))
        except quorate.Error:
            with translated:
                raise

    def close(self) -> None:
        self._rows, self._is_closed = _NO_ROWS, True


class FormatCursor(Cursor):
    """A cursor with Django's styles of parameters."""

    convert_query = SQLiteCursorWrapper.convert_query

    def _converted(self, sql: str, parameters: object) -> str:
        if type(parameters) in (tuple, list) and type(sql) is str:
            return _with_marks(sql)
        return str(self.convert_query(sql, param_names=list(parameters) if isinstance(parameters, Mapping) else None))

    def execute(self, sql: str, params: Any = None) -> Cursor:
        return Cursor.execute(self, sql) if params is None else Cursor.execute(self, self._converted(sql, params), params)

    def executemany(self, sql: str, param_list: Iterable[Any]) -> Cursor:
        with translated:
            sets = list(map(adapted, param_list))
            return self._run(Request(self._converted(sql, sets and sets[0]), sets))


@lru_cache(maxsize=256)
def _with_marks(sql: str) -> str:
    """Return a statement with `?` for `%s`. Later caches find the same object without hashing or comparing its text."""
    return str(SQLiteCursorWrapper.convert_query(None, sql))
