"""One statement with many sets of parameters."""

from __future__ import annotations

import re
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from ctypes import byref
from itertools import chain, islice
from pickle import dumps
from typing import TYPE_CHECKING, Any, Union

from quorate import _declarations as c
from quorate._batch import Batch
from quorate._errors import Error, Outcome, mark_unknown
from quorate._interrupt import invoke_interruptible
from quorate._library import library
from quorate._statements import read
from quorate._values import Parameters

if TYPE_CHECKING:
    from quorate.connection import Connection

# How many statements are sent to the server at once.
BATCH = 256
# The same for statements whose results are not read one by one.
_LARGE_BATCH = 1024
# Where the library's message names one of the statements that were sent at once.
_PLACE = re.compile(r"\b(set|statement) (\d+)(?=: | of the batch: )")
# The types that the library reads from a pickle (src/ffi/pickle.rs).
_PLAIN = frozenset((type(None), bool, int, float, str, bytes))
# The parameters that are sent at once, and what is sent.
_Part = tuple[list[Parameters], Union[Batch, bytes]]


class Many:
    """Runs a statement with each set of parameters. Outside of a transaction they form one, if the database has
    transactions."""

    def __init__(self, connection: Connection, operation: str) -> None:
        self.connection = connection
        self.operation = operation
        self._all = c.Many()
        """What the library knows of the round trips so far."""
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
        connection, parts = self.connection, self._parts(iter(seq_of_parameters))
        current = next(parts, None)
        if current is None:
            return
        # One statement is a transaction by itself.
        own = len(current[0]) > 1 and connection._autocommit and connection._begins_with(self.operation)
        with connection._inside():
            self._all.rolls_back = own
            if own:
                connection.begin()
            try:
                if not own:
                    connection._keep_open_rows()
                    connection._prepare(self.operation)
                connection._may_write = True
                while current is not None:
                    self._write(*current)
                    current = self._next(parts)
            except BaseException as error:
                connection._note_failure(error)
                self._failed(error, own)
                raise
            finally:
                connection._written = connection._written or self.rows > 0
            if own:
                connection.commit()

    def _failed(self, error: BaseException, own: bool) -> None:
        """End the transaction if it is that of this call, and give an error the outcome of the whole call."""
        if not isinstance(error, Error):
            if own:
                with suppress(Error):
                    self.connection.rollback()
        elif own:
            self.connection._roll_back_after(error)
            error.rows_written = None if error.outcome == Outcome.UNKNOWN else 0
        else:
            # The library judges only its own round trip if that was a pickle, and no error of this package.
            may_stay = self._all.statements > 0 and error.sqlstate is None and not error.is_retryable
            if self._all.applied or may_stay:
                mark_unknown(error)
            if not self.connection.pool.has_transactions:
                error.rows_written = self.rows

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

    def _write(self, sets: list[Parameters], part: Batch | bytes) -> None:
        self.connection._keep_open_rows()
        if isinstance(part, Batch):
            self._send(part)
        elif not self._send_pickled(part, len(sets)):
            self._send(self._queued(sets))

    def _parts(self, sets: Iterator[Parameters]) -> Iterator[_Part]:
        """Yield what each round trip sends."""
        # If an error undoes everything, only the first error has to be reported.
        is_one = self.connection.pool.has_transactions and not self._answers_rows
        while part := list(islice(sets, _LARGE_BATCH if is_one else BATCH)):
            yield part, (_pickled(part) if is_one else None) or self._queued(part)

    def _queued(self, sets: list[Parameters]) -> Batch:
        batch = Batch(self.connection.pool._is_dqlite, self._all.statements)
        for parameters in sets:
            batch.queue(self.operation, self._text, parameters)
        return batch

    def _send_pickled(self, pickled: bytes, count: int) -> bool:
        """Send `count` statements whose results are not read one by one, and wait for them, in one call. Return false if
        nothing was sent, because the library does not read one of the values from a pickle."""
        connection, text, result, known = self.connection, self._text, c.Result(), self._all
        run, timeout, carried = library.quorate_connection_exec_pickle, connection._time_left(), connection._turn.handle
        try:
            invoke_interruptible(
                run, connection._handle, text, len(text), pickled, len(pickled), timeout, carried, byref(result)
            )
        except Error as error:
            if error.kind == "conversion" and error.outcome == Outcome.NOT_SENT:
                return False
            if error.kind in ("misuse", "unsupported"):
                # The library counts from the first statement of this round trip.
                error.args = (_PLACE.sub(lambda found: f"{found[1]} {int(found[2]) + known.statements}", str(error), count=1),)
            raise
        known.statements += count
        known.result = c.Result(result.last_insert_id, known.result.rows_affected + result.rows_affected)
        known.applied = known.applied or not connection._has_transaction()
        return True

    def _send(self, batch: Batch) -> None:
        """Send a batch, and raise the first error among its results."""
        connection, send = self.connection, library.quorate_connection_exec_many
        invoke_interruptible(
            send, connection._handle, batch.handle, byref(self._all), connection._time_left(), connection._turn.handle
        )


def _pickled(sets: list[Any]) -> bytes | None:
    """Return the parameters as one pickle, or None if one of them has a type that the library does not read from a
    pickle."""
    kinds = set(map(type, sets))
    if kinds != {tuple}:
        if not kinds <= {tuple, list}:
            return None
        sets = list(map(tuple, sets))
    return dumps(sets, 4) if _PLAIN.issuperset(map(type, chain.from_iterable(sets))) else None
