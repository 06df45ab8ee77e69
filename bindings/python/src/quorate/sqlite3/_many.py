"""The `executemany` of sqlite3, which keeps the rows before an error and runs none after it.

An iterator is asked for a row only when the one before has run, and while the connection is free. The program can see how far
it has got, and its code may use the connection. With the option `read_ahead`, it counts as a list.

The rows of a list are sent many at once, and a server may go on after one that fails. So such a part is undone, and its rows
are run one by one. So are all rows that may call a function of the program, which must not be called twice, and all
that may roll the transaction back, which a row after the first error must not do.

Outside of a transaction, a part is one of its own, which an interrupt undoes. sqlite3 has committed the rows before the
interrupted one, so these are run again.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from operator import length_hint
from typing import Any

from quorate import _many
from quorate._adapters import adapters
from quorate._declarations import BEGIN_NEVER
from quorate._errors import Error, mark_unknown
from quorate._query import PLAIN, by_position
from quorate._session import attempting
from quorate._statements import Statement
from quorate._values import Parameters, constant_set
from quorate.cursor import Cursor
from quorate.sqlite3._bindings import explain, with_prefixes
from quorate.sqlite3._repeats import repeat
from quorate.sqlite3._session import Session

# Reading these runs no code of the program, and uses nothing up.
_COLLECTIONS = frozenset({list, tuple, set, frozenset, deque, dict, type({}.keys()), type({}.values()), type({}.items())})
_PART = 1024
# Outside of a transaction: the least rows of a part, and the seconds that a larger one should take.
# An interrupt waits as long again.
_SMALL_PART, _PART_TIME = 32, 1.0


class Many:
    """Runs a statement with each set of parameters."""

    def __init__(self, cursor: Cursor, session: Session, text: Statement, check: Callable[[Any], Any]) -> None:
        self._cursor, self._session, self._text, self._check = cursor, session, text, check
        self._rows, self._has_run, self._has_tried = 0, False, False
        self._interrupted: list[Parameters] = []
        # Whether the current part has only tuples of built-in values.
        self._are_plain = False
        self._is_adapted = False
        self._rest: object = ()

    def run(self, sets: Iterable[Parameters]) -> None:
        """Run the statements, and give the cursor the number of all their rows."""
        self._cursor._forget()
        self._cursor._mode = BEGIN_NEVER
        if self._session._progress is not None:
            self._session._progress.restart()
        try:
            if type(sets) not in _COLLECTIONS and self._cursor.connection.pool._reads_ahead:
                sets, self._is_adapted = self._adapted(sets), True
            if self._is_adapted or type(sets) in _COLLECTIONS:
                self._run_collection(sets)
                if not self._has_run:
                    self._session._promise_transaction()
            else:
                self._run_iterator(sets)
        except BaseException as error:
            if isinstance(error, Error) and (self._has_run or self._interrupted):
                mark_unknown(error)
            self._keep_interrupted()
            raise
        self._cursor._forget()
        self._cursor._rowcount = self._rows

    def _run_iterator(self, sets: Iterable[Parameters]) -> None:
        # An iterator need not have `__iter__` itself.
        session, rest = self._session, zip(sets)
        has_begun = session._promise_transaction()
        item = next(rest, None)
        while item is not None:
            one = self._check(item[0])
            try:
                session._send(self._run_one, self._text, one)
            except Error as error:
                if has_begun and not self._has_run:
                    session._is_promised = False
                    session._take_back_begin(error)
                raise
            rows, item = repeat(self._cursor, session, self._text, rest)
            self._rows += rows

    def _run_collection(self, sets: Iterable[Parameters]) -> None:
        session, cursor = self._session, self._cursor
        self._rest = rest = iter(sets)
        least = size = _PART if session._implicit_mode() != BEGIN_NEVER or cursor.connection.in_transaction else _SMALL_PART
        while True:
            part: list[Parameters] = []
            try:
                try:
                    fill, self._are_plain = partial(_many.take, rest, size, part), False
                    # If the iterator uses the connection, as for a rollback, its rows so far come first.
                    if self._is_adapted:
                        taken = _many.read_ahead(cursor.connection, part, fill, self._write, False)
                    else:
                        taken = bool(fill())
                finally:
                    self._adapt(part)
            except Exception:
                if part:
                    self._write(part)
                elif not self._has_tried:
                    session._promise_transaction()
                raise
            if not taken:
                return
            began = time.monotonic()
            if part:
                self._write(part)
            fitting = len(part) * _PART_TIME / max(time.monotonic() - began, 1e-6)
            size = max(least, min(_PART, int(fitting)))

    def _adapt(self, part: list[Parameters]) -> None:
        """Replace each set with what is sent for it. After an error, only those before it are left."""
        self._are_plain = _many.are_plain(part) and not any(kind in PLAIN for kind, _ in adapters)
        if part and not self._are_plain and not self._is_adapted:
            given, part[:] = part[:], []
            _many.read_ahead(self._cursor.connection, part, partial(part.extend, self._adapted(given)), self._write, False)

    def _adapted(self, sets: Iterable[Parameters]) -> Iterator[Parameters]:
        """Yield what is sent for each set, as it is now. An iterator may go on to change it."""
        sql = self._text.sql
        for one in sets:
            one = by_position(sql, one) if type(one) is dict else one
            if (type(one) is tuple or type(one) is list) and not adapters and PLAIN.issuperset(map(type, one)):
                yield tuple(one)
            else:
                yield constant_set(self._cursor._adapted(self._check(one), sql), sql)

    def _write(self, part: list[Parameters]) -> bool:
        self._has_tried = True
        self._session._run(self._cursor, self._run_part, self._text, part, self._are_plain)
        return True

    def _keep_interrupted(self) -> None:
        """Write the rows that an interrupt has undone. It needs a call of its own, which is not cancelled."""
        if not self._interrupted or self._cursor.connection.closed or self._cursor.connection.in_transaction:
            return
        try:
            self._run_part(self._text.sql, self._interrupted)
        except Error as failure:
            # If another connection is in the way, it is as if the interrupt had come before these rows.
            if failure.kind not in ("busy", "constraint"):
                raise
        self._cursor._forget()

    def _run_part(self, sql: str, part: list[Parameters]) -> None:
        connection = self._cursor.connection
        # The adapters have had the rows.
        self._cursor._is_plain = True
        try:
            state = connection._state()
            if not self._has_run and state.in_transaction and (state.is_deferred or not state.transaction):
                # A transaction that has read can no longer wait for the lock.
                self._run_one(sql, part[0])
                part = part[1:]
            # The failure of an INSERT OR ROLLBACK takes the savepoint with it.
            can_undo = len(part) > 1 and "rollback" not in sql.lower()
            if can_undo and not self._session._callbacks.may_be_called(connection, sql) and self._run_together(sql, part):
                for parameters in part if self._cursor._trace else ():
                    self._session._tell(sql, parameters)
                return
            for parameters in part:
                self._run_one(sql, parameters)
        finally:
            self._cursor._is_plain = False

    def _run_one(self, sql: str, parameters: Parameters) -> None:
        try:
            self._cursor.execute(sql, parameters if type(parameters) is tuple else with_prefixes(sql, parameters))
        except Error as error:
            explain(error, sql, parameters)
            raise
        self._count(self._cursor.rowcount, self._cursor.lastrowid or 0)

    def _run_together(self, sql: str, part: list[Parameters]) -> bool:
        """Return false if no row was written."""
        connection = self._cursor.connection
        many = _many.Many(connection, sql)
        with connection._turn:
            is_alone = self._cursor._mode == BEGIN_NEVER and not connection._state().in_transaction
            connection._clear_way()
            outer = connection._would_tear
            try:
                connection._would_tear = outer or (lambda is_commit: not (is_commit or is_alone) and length_hint(self._rest, 1))
                if is_alone:
                    attempting.add(connection)
                if not many.attempt(part, self._are_plain, self._cursor._mode):
                    return False
            except BaseException as error:
                # The exception of a signal handler replaces the driver's.
                failure = error if isinstance(error, Error) else error.__cause__
                if is_alone and isinstance(failure, Error) and failure.kind == "cancelled":
                    self._interrupted = part[: many.succeeded]
                raise
            finally:
                connection._would_tear = outer
                attempting.discard(connection)
        self._count(many.rows, many.last_insert_id)
        return True

    def _count(self, rows: int, rowid: int) -> None:
        if self._text.inserts and rows > 0:
            self._session._last_rowid = rowid
        self._rows, self._has_run = self._rows + rows, True
