"""One statement with many sets of parameters."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from ctypes import byref
from functools import partial
from io import BytesIO
from itertools import chain, islice, repeat
from operator import length_hint
from pickle import Pickler
from typing import Any

from quorate import _declarations as c
from quorate import _interrupt
from quorate._batch import batch_of
from quorate._errors import Error, Outcome, ProgrammingError, mark_unknown
from quorate._interrupt import invoke_interruptible
from quorate._library import library
from quorate._owner import BatchHandle
from quorate._query import PLAIN
from quorate._row_outcomes import RowOutcome, RowOutcomes, RowRange
from quorate._session import Session
from quorate._statements import getter_of, read
from quorate._values import Parameters, as_given

# How many statements are sent to dqlite at once. Other databases have the option `rows_in_flight`.
BATCH = 256
# The same for statements whose results are not read one by one.
_LARGE_BATCH = 1024
# A round trip takes no further row once its values have about so many bytes.
_PART_SIZE = 4 * 1024 * 1024
# The parameters that are sent at once, and what is sent.
_Part = tuple[list[Parameters], BatchHandle | bytes]


class Many:
    """Runs a statement with each set of parameters. Outside of a transaction they form one, if the database has
    transactions."""

    def __init__(self, connection: Session, operation: str) -> None:
        self.connection = connection
        self.operation = operation
        self._all = c.Many(separately=not connection.pool.has_transactions)
        """What the library knows of the round trips so far."""
        self._is_sending = False
        """Whether a round trip is under way, whose error has the outcome of all of them."""
        self._begin = c.BEGIN_NEVER
        self._rest: Iterator[Parameters] = iter(())
        self._has_begun = False
        """Whether any rows were to be sent."""
        self._may_own = connection._autocommit and connection.pool.has_transactions
        """Whether the rows may need a transaction of their own. `rolls_back` says that they have one."""
        self._written_in: tuple[bool, int] | None = None
        """The transaction after the last round trip of an iterator."""
        self._is_split = False
        """Whether the iterator has ended a transaction with some of its rows, perhaps by a commit."""
        self._text = operation.encode()
        self._answers_rows = read(operation, connection.pool._is_dqlite).answers_rows

    @property
    def rows(self) -> int:
        """How many rows were inserted, changed, deleted or returned."""
        return int(self._all.result.rows_affected + self._all.returned)

    @property
    def last_insert_id(self) -> int:
        """The row id of the last row that was inserted."""
        return int(self._all.result.last_insert_id)

    def run(self, seq_of_parameters: Iterable[Parameters]) -> None:
        """Run the statements, several hundred in one round trip."""
        connection, sets, current = self.connection, seq_of_parameters, None
        connection._send_unsent(is_statement=True)
        # No code of the program runs between the rows of a list.
        is_list = type(sets) in (list, tuple)
        self._rest = iter(sets) if is_list else as_given(sets, self.operation, connection.pool._table)
        parts = self._parts(self._rest, not is_list)
        # Otherwise the first rows may begin a transaction while the iterator runs, which no other thread must join.
        if is_list or not self._may_own:
            try:
                current = next(parts, None)
            except BaseException as error:
                if self._has_begun:
                    connection._note_failure(error)
                    self._failed(error, False)
                raise
            finally:
                connection._written = connection._written or self.rows > 0
            if current is None:
                return
        with connection._turn:
            outer, is_written = connection._would_tear, False
            try:
                connection._would_tear = outer or self._would_tear
                current = current or self._next(parts)
                while current is not None:
                    if current[0]:
                        # One statement is a transaction by itself.
                        self._prepare(len(current[0]) > 1)
                        self._write(*current) if is_list else self._write_given(*current)
                    current = self._next(parts)
                if is_written := self._all.rolls_back:
                    connection._do(c.STEP_COMMIT)
            except BaseException as error:
                # A signal handler may raise right after BEGIN, or before COMMIT.
                is_open = self._has_begun and self._may_own and not connection.closed and connection._state().in_transaction
                if is_open or (self._has_begun and not (is_written and isinstance(error, Error))):
                    connection._note_failure(error)
                    self._failed(error, self._all.rolls_back or is_open)
                if self._is_split and isinstance(error, Error):
                    mark_unknown(error)
                    error.rows_written = None
                raise
            finally:
                connection._would_tear = outer
                connection._written = not self._all.rolls_back and (connection._written or self.rows > 0)

    def _prepare(self, may_be_several: bool) -> None:
        """Decide in which transaction the next round trip runs."""
        connection, is_dqlite = self.connection, self.connection.pool._is_dqlite
        if not self._has_begun:
            statement = read(self.operation, is_dqlite)
            wants = may_be_several and (statement.wants_transaction if is_dqlite else not statement.rules_transaction)
            self._may_own = self._may_own and wants and connection._autocommit and not connection._state().in_transaction
            self._has_begun = True
            if self._may_own and connection._do(c.STEP_BEGIN_UNLESS_OPEN, begin=connection._mode):
                self._all.rolls_back, connection._would_tear = True, self._would_tear
        self._begin = c.BEGIN_NEVER if connection._autocommit and not self._all.rolls_back else connection._mode

    def _would_tear(self, is_commit: bool) -> object:
        # A generator may end the transaction itself, between two round trips.
        has_more = length_hint(self._rest, int(self._is_sending))
        if not is_commit:
            return has_more or self._all.rolls_back
        # Asking for the state completes the round trip.
        return self._all.rolls_back and (has_more or (self.connection._state().in_transaction and self._all.failed))

    def _write_early(self, sets: list[Parameters]) -> None:
        self._prepare(True)
        self._write_given(*self._packed(sets))

    def _write_given(self, sets: list[Parameters], part: BatchHandle | bytes) -> None:
        """Like `_write`, for an iterator, which may have ended the transaction of its earlier rows."""
        if self._all.pending and self._written_in != self._transaction():
            self._is_split = self._all.applied = True
        self._write(sets, part)
        self._written_in = self._transaction()

    def _transaction(self) -> tuple[bool, int]:
        state = self.connection._state()
        return state.in_transaction, state.transaction

    def _failed(self, error: BaseException, own: bool) -> None:
        """End the transaction if it is that of this call, and give an error the outcome of the whole call."""
        if not self.connection.pool.has_transactions:
            self._tell_rows(error)
        if not isinstance(error, Error):
            if own:
                with suppress(Error):
                    self.connection._do(c.STEP_ROLL_BACK)
        elif own:
            self.connection._roll_back_after(error)
            error.rows_written = None if error.outcome == Outcome.UNKNOWN else 0
        else:
            if not self._is_sending and library.quorate_many_stays(byref(self._all)):
                mark_unknown(error)
            if not self.connection.pool.has_transactions:
                error.rows_written = self.rows

    def _tell_rows(self, error: BaseException) -> None:
        """Give an exception the outcome of each row, also one of the program's iterator or of a signal handler."""
        outcomes = RowOutcomes((RowRange(1, self._all.statements, RowOutcome.WRITTEN),) if self._all.statements else ())
        if self._is_sending:
            failure = error if isinstance(error, Error) else error.__cause__
            if not isinstance(failure, Error):
                # It is not known how the round trip has ended.
                return
            # Without them, the library has refused the round trip.
            outcomes = failure.row_outcomes or outcomes
        # An exception of the program may accept no attributes.
        with suppress(AttributeError):
            error.row_outcomes = outcomes  # type: ignore[attr-defined]

    def _next(self, parts: Iterator[_Part]) -> _Part | None:
        """Return what the next round trip sends, which has a timeout of its own. If there is none, the end of the
        transaction gets what is left of the last one. The time that the program takes for its rows does not count."""
        turn = self.connection._turn
        used = time.monotonic() - turn.began
        found = None
        try:
            found = next(parts, None)
        finally:
            turn.began = time.monotonic() - (used if found is None else 0)
        return found

    def _write(self, sets: list[Parameters], part: BatchHandle | bytes) -> None:
        try:
            return self._send(part)
        except Error as error:
            # The library does not read all values from a pickle.
            if isinstance(part, BatchHandle) or error.kind != "conversion" or error.outcome != Outcome.NOT_SENT:
                raise
        self._is_sending = False
        return self._send(self._queued(sets))

    def _parts(self, sets: Iterator[Parameters], runs_program: bool = False) -> Iterator[_Part]:
        """Yield what each round trip sends."""
        pool = self.connection.pool
        size = pool._rows_in_flight or BATCH
        # If an error undoes everything, only the first error has to be reported.
        if pool.has_transactions and not self._answers_rows:
            size = max(size, _LARGE_BATCH)
        while True:
            part: list[Parameters] = []
            fill = partial(take, sets, size, part)
            if not (read_ahead(self.connection, part, fill, self._write_early) if runs_program else fill()):
                return
            yield self._packed(part)

    def _packed(self, sets: list[Parameters]) -> _Part:
        return sets, (None if self._answers_rows else _pickled(self._by_position(sets))) or self._queued(sets)

    def _by_position(self, sets: list[Any]) -> list[Any]:
        """Return dicts as tuples, in the order in which SQLite numbers the names. What is wrong is left to `encode`."""
        if not self.connection.pool._is_dqlite or set(map(type, sets)) != {dict}:
            return sets
        with suppress(KeyError):
            if getter := getter_of(self.operation):
                return list(map(getter, sets))
        return sets

    def _queued(self, sets: list[Parameters]) -> BatchHandle:
        return batch_of(zip(repeat(self.operation), sets), self.connection.pool._table, self._all.statements)

    def _send(self, part: BatchHandle | bytes) -> None:
        connection, write = self.connection, library.quorate_session_write
        sets = (None, 0, part) if isinstance(part, BatchHandle) else (part, len(part), None)
        rest = byref(self._all), self._begin, connection._time_left(), connection._turn.handle
        self._is_sending = True
        invoke_interruptible(write, connection._handle, self._text, len(self._text), *sets, *rest)
        self._is_sending = False


def read_ahead(
    connection: Session, part: list[Parameters], fill: Callable[[], object], write: Callable[[list[Any]], None]
) -> bool:
    """Have `fill` add sets to `part`, and return whether there are any. If the program uses the connection meanwhile, `write`
    first gets those so far, which leave `part`. A commit or a statement fails with them."""
    unsent, thread, sent, is_sending = connection._unsent, _interrupt.get_ident(), 0, False
    failures: list[BaseException] = []
    filling: Any = (fill() for _ in range(1))

    def send(is_commit: bool, is_statement: bool) -> None:
        nonlocal sent, is_sending
        if not filling.gi_running:
            # A signal handler has raised on the way out.
            unsent.pop(thread, None)
            return
        with connection._turn:
            if not failures and not is_sending:
                try:
                    is_sending = True
                    if len(part) > sent:
                        write(part[sent:])
                        sent = len(part)
                except BaseException as error:
                    failures.append(error)
                finally:
                    is_sending = False
        if failures and not isinstance(failures[0], Error):
            raise failures[0]
        if failures and (is_commit or is_statement):
            raise ProgrammingError("a row of the running executemany has failed, so this call was not made") from failures[0]

    outer = unsent.get(thread)
    try:
        # No handler runs between the two.
        deque(chain(map(unsent.__setitem__, (thread,), (send,)), filling), 0)
        return bool(part)
    finally:
        unsent.pop(thread, None)
        if outer is not None:
            unsent[thread] = outer
        del part[: None if failures else sent]
        if failures:
            raise failures.pop()


def take(sets: Iterator[Parameters], most: int, part: list[Parameters]) -> list[Parameters]:
    """Move the sets of one round trip into `part`, and return it. It has two if there are two. Measuring each value would take
    longer than sending it, so the last of a few sets stands for them."""
    size, step = 0, 2
    while size < _PART_SIZE and (before := len(part)) < most:
        part.extend(islice(sets, min(step, most - before)))
        if len(part) == before:
            break
        last: Any = part[-1]
        values = last.values() if isinstance(last, dict) else last if isinstance(last, (tuple, list)) else ()
        each = sum(len(value) for value in values if isinstance(value, (str, bytes, bytearray, memoryview)))
        size += each * (len(part) - before)
        step = min(2 * step, 64, 1 + (_PART_SIZE - size) // (each + 1))
    return part


def _pickled(sets: list[Any]) -> bytes | None:
    """Return the parameters as one pickle, or None if one of them has a type that the library does not read from a
    pickle."""
    kinds = set(map(type, sets))
    if kinds != {tuple}:
        if not kinds <= {tuple, list}:
            return None
        sets = list(map(tuple, sets))
    return _dumps(sets) if PLAIN.issuperset(map(type, chain.from_iterable(sets))) else None


def _dumps(sets: list[Any]) -> bytes:
    pickler = Pickler(written := BytesIO(), 4)
    # Looking for objects that occur twice would take half of the time.
    pickler.fast = True
    pickler.dump(sets)
    return written.getvalue()
