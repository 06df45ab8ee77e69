"""The short way for the later rows of an iterator. It has only those steps of `execute` that a row of built-in values needs
while nothing but the library watches its statement."""

from __future__ import annotations

from collections.abc import Iterator
from marshal import dumps
from typing import Any

from quorate._adapters import adapters
from quorate._errors import Error
from quorate._query import PLAIN, by_position
from quorate._session import attempting
from quorate._statements import Statement
from quorate.cursor import Cursor
from quorate.sqlite3._session import Session


def repeat(cursor: Cursor, session: Session, text: Statement, rest: Iterator[tuple[Any]]) -> tuple[int, tuple[Any] | None]:
    """Run a statement that has just run on the cursor with more rows, up to one that needs the usual way. Return the number of
    changed rows, and that item of `rest`."""
    connection, callbacks, sql, total = cursor._session, session._callbacks, text.sql, 0
    if cursor._reader is None or cursor._reader.columns or text.changes_session:
        return 0, next(rest, None)
    head, are_plain = dumps((sql, None), 2)[:-1], PLAIN.issuperset
    in_turn, write = connection._turn.run, connection._query.write
    for item in rest:
        # The iterator may have changed each of these.
        if session._blobs or session._progress or cursor._trace or callbacks.are_defined or adapters or attempting:
            return total, item
        if session._owes_begin or session._is_promised or connection._unsent or cursor._operation is not sql or cursor._closed:
            return total, item
        (row,) = item
        row = tuple(row) if type(row) is list else by_position(sql, row) if type(row) is dict else row
        if type(row) is not tuple or not are_plain(map(type, row)):
            return total, item
        exchange: list[Any] = [head + dumps(row, 2)]
        try:
            in_turn(write, connection, exchange)
        except BaseException as error:
            cursor._forget()
            connection._note_failure(error)
            if isinstance(error, Error):
                session._follow_rollback(error, sql)
            raise
        if len(exchange) == 1:
            return total, item
        if (rows := exchange[-2]) > 0:
            total, connection._written = total + rows, True
            if text.inserts:
                session._last_rowid = exchange[-1]
    return total, None
