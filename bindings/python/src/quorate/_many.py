"""One statement with many sets of parameters."""

from __future__ import annotations

import re
import time
from collections.abc import Iterable, Iterator
from contextlib import suppress
from ctypes import byref, c_bool
from itertools import chain, islice
from pickle import dumps
from typing import TYPE_CHECKING, Any, Union

from quorate import _declarations as c
from quorate._batch import Batch
from quorate._errors import DataError, Error, Outcome, mark_not_applied
from quorate._interrupt import invoke_interruptible
from quorate._library import library
from quorate._owner import ResultsHandle, RowsHandle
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
        self.rows = 0
        """How many rows were inserted, changed or deleted."""
        self.result = c.Result()
        """The result of the last statement."""
        self._text = operation.encode()
        self._sent = 0
        """How many statements earlier round trips have run."""
        self._applied = False
        """Whether a statement has succeeded, even one that counts no rows."""
        self._answers_rows = read(operation, connection.pool._is_dqlite).answers_rows

    def run(self, seq_of_parameters: Iterable[Parameters]) -> None:
        """Run the statements, several hundred in one round trip."""
        connection, parts = self.connection, self._parts(iter(seq_of_parameters))
        current = next(parts, None)
        if current is None:
            return
        # One statement is a transaction by itself.
        own = len(current[0]) > 1 and connection._autocommit and connection._begins_with(self.operation)
        with connection._inside():
            committing = False
            try:
                if own:
                    connection.begin()
                else:
                    connection._keep_open_rows()
                    connection._prepare(self.operation)
                connection._may_write = True
                while current is not None:
                    self._write(*current)
                    current = self._next(parts)
                connection._written = connection._written or self.rows > 0
                committing = own
                if own:
                    connection.commit()
            except BaseException as error:
                connection._note_failure(error)
                if isinstance(error, Error):
                    self._correct_place(error)
                if own and not committing:
                    with suppress(Error):
                        connection.rollback()
                    if isinstance(error, Error):
                        mark_not_applied(error)
                        error.rows_written = 0
                elif isinstance(error, Error) and not committing:
                    self._report_partial_write(error)
                raise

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
        elif not self._send_pickled(part):
            self._send(self._queued(sets))
        self._sent += len(sets)

    def _correct_place(self, error: Error) -> None:
        """Make an error count the statements from the first one of all, not of its round trip."""
        if self._sent and error.kind in ("misuse", "conversion", "unsupported"):
            text = _PLACE.sub(lambda found: f"{found[1]} {int(found[2]) + self._sent}", str(error), count=1)
            error.args = (text,)

    def _parts(self, sets: Iterator[Parameters]) -> Iterator[_Part]:
        """Yield what each round trip sends."""
        # If an error undoes everything, only the first error has to be reported.
        is_one = self.connection.pool.has_transactions and not self._answers_rows
        while part := list(islice(sets, _LARGE_BATCH if is_one else BATCH)):
            yield part, (_pickled(part) if is_one else None) or self._queued(part)

    def _queued(self, sets: list[Parameters]) -> Batch:
        batch = Batch(self.connection.pool._is_dqlite)
        for parameters in sets:
            batch.queue(self.operation, self._text, parameters)
        return batch

    def _send_pickled(self, pickled: bytes) -> bool:
        """Send a batch whose results are not read one by one, and wait for them, in one call. Return false if nothing was
        sent, because the library does not read one of the values from a pickle."""
        connection, text, result = self.connection, self._text, self.result
        run, timeout, carried = library.quorate_connection_exec_pickle, connection._time_left(), connection._turn.handle
        try:
            invoke_interruptible(
                run, connection._handle, text, len(text), pickled, len(pickled), timeout, carried, byref(result)
            )
        except DataError as error:
            if error.kind != "conversion":
                raise
            return False
        self.rows += result.rows_affected
        return True

    def _send(self, batch: Batch) -> None:
        """Send a batch, and raise the first error among its results."""
        connection = self.connection
        results, failure = ResultsHandle(), None
        send, carried = library.quorate_connection_send_batch, connection._turn.handle
        invoke_interruptible(send, connection._handle, batch.handle, connection._time_left(), carried, byref(results))
        try:
            for _ in range(len(batch)):
                try:
                    self.rows += self._answer(results)
                    self._applied = True
                except Error as error:
                    if connection.pool.has_transactions:
                        raise
                    # The later statements were also sent, and have outcomes of their own.
                    failure = failure or error
                    if error.outcome == Outcome.UNKNOWN:
                        failure.outcome, failure.is_retryable = Outcome.UNKNOWN, False
        finally:
            results.free()
        if failure is not None:
            try:
                raise failure
            finally:
                # See check_call.
                del failure

    def _answer(self, results: ResultsHandle) -> int:
        """Return how many rows the next statement has inserted, changed or deleted."""
        if not self._answers_rows:
            invoke_interruptible(library.quorate_results_exec, results, byref(self.result))
            return int(self.result.rows_affected)
        rows, there, count = RowsHandle(), c_bool(True), 0
        invoke_interruptible(library.quorate_results_query, results, byref(rows))
        try:
            if not library.quorate_rows_columns(rows):
                invoke_interruptible(library.quorate_rows_result, rows, byref(self.result))
                return int(self.result.rows_affected)
            while there:
                invoke_interruptible(library.quorate_rows_next, rows, byref(there))
                count += there.value
            return count
        finally:
            rows.free()

    def _report_partial_write(self, error: Error) -> None:
        """Extend an error to the whole call, if a part of it was written and no rollback undoes that."""
        if self.connection.pool.has_transactions:
            return
        error.rows_written = self.rows
        if self._applied:
            self.connection._written = True
            error.outcome, error.is_retryable = Outcome.UNKNOWN, False
            error.args = (f"{error}; {self.rows} rows of the others were written and cannot be rolled back",)


def _pickled(sets: list[Any]) -> bytes | None:
    """Return the parameters as one pickle, or None if one of them has a type that the library does not read from a
    pickle."""
    kinds = set(map(type, sets))
    if kinds != {tuple}:
        if not kinds <= {tuple, list}:
            return None
        sets = list(map(tuple, sets))
    return dumps(sets, 4) if _PLAIN.issuperset(map(type, chain.from_iterable(sets))) else None
