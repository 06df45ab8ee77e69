"""The rows of one statement, fetched many at a time."""

from __future__ import annotations

import sys
from collections import deque
from contextlib import suppress
from ctypes import byref, c_bool, c_size_t, c_void_p
from functools import lru_cache
from time import monotonic

from quorate import _declarations as c
from quorate._decode import UNFIT, Buffer, Columns, Row, Run, adapt, columns_of, runs
from quorate._errors import Error, OperationalError, Outcome, take
from quorate._interrupt import check_call, invoke_interruptible
from quorate._library import library
from quorate._owner import CancelHandle, ConnectionHandle, RowsHandle
from quorate._statements import read

# The maximum number of rows that one foreign call fetches.
MAX_ROWS = 4096
# How many bytes of rows are received at once to learn whether their statement is committed.
_READ_AHEAD = 1 << 20
Spare = list[Buffer]
"""Buffers that no call is using."""


def is_of_row(error: Error) -> bool:
    """Return whether an error concerns a single row, so that others may follow."""
    return error.kind == "conversion"


class Reader:
    """Reads the result of a statement. It owns the library's handle for the remaining rows, and frees it after the
    last one was read."""

    _count = 0
    """The number of rows that have arrived."""
    _first_count = 0
    """The number of rows that arrived with the result; -1 if they can no longer be read in another way."""
    _room = 0
    """The size of the buffer that the next fetch needs."""
    _held: deque[Run] | None = None
    """Rows that have arrived but were not requested yet."""
    done = False
    """Whether there is nothing left to fetch."""
    total: int | None = None
    """The number of rows, once the last one has arrived."""
    rows_affected = last_insert_id = 0
    is_cancelled = False
    """Whether the reading was cancelled while no call was fetching rows. The next one ends it."""
    outcome = Outcome.UNKNOWN
    """The outcome of an error that arises now that the statement has run."""
    is_exported = False
    """Whether an Arrow stream has taken over the rows."""
    is_aside = False
    """Whether the rows have left their connection, which may have to fetch more of them."""
    is_parked = False
    """Whether a rest was left to the node then."""
    is_final = False
    """Whether the statement may write outside of a transaction, and had not ended when it returned its first rows."""

    def __init__(
        self, handle: RowsHandle | None, buffer: Buffer, filled_by: ConnectionHandle | None = None, spare: Spare | None = None
    ) -> None:
        """Create a reader. If the connection `filled_by` has put the first rows into the buffer, `handle` is for the
        remaining ones. Each fetch borrows a buffer from `spare`. Without that, the reader owns `buffer`."""
        self._handle = handle
        self._decoder = buffer.decoder
        self._spare = [buffer] if spare is None else spare
        self._columns: Columns
        if handle is not None:
            self.outcome = Outcome(library.quorate_rows_outcome(handle))
        if filled_by is None:
            check_call(*self._fill(buffer, 0))
        self.first = self._take_in(buffer, filled_by)
        """The rows that arrived with the result. `fetch` does not return them."""
        if filled_by is not None:
            self._first_count = self._count
        self.columns = self._columns.count
        """The number of columns; 0 for a statement that returns no rows."""
        self.names: tuple[str, ...] = self._columns.names
        """The names of the columns."""
        self.is_whole = self.done
        """Whether `first` has all rows. Unlike `done`, it may be read while another thread uses the connection."""

    @property
    def declared(self) -> tuple[type, ...]:
        """The types that the server declares for the columns."""
        return self._columns.types

    @property
    def type_numbers(self) -> tuple[int, ...]:
        """PostgreSQL's numbers for those types."""
        return self._columns.numbers

    @property
    def type_names(self) -> tuple[str, ...] | None:
        """The first words of SQLite's declared types, in upper case; None unless the server has sent them."""
        return self._columns.type_names

    @property
    def is_native(self) -> bool:
        """Whether the rows come in the engine's native protocol, where closing them costs neither session nor transaction."""
        return self._columns.type_names is not None

    @property
    def is_empty(self) -> bool:
        """Whether the result has no rows, given that none has come with the answer."""
        return self._handle is None and self._count == 0

    @property
    def untouched(self) -> bool:
        """Whether only the first rows have arrived, so that all can still be read in another way."""
        return self._count == self._first_count

    @property
    def awaits_commit(self) -> bool:
        """Whether the statement is committed, or fails, only after rows that have yet to arrive."""
        return self.is_final and self._handle is not None and not self.is_aside

    def read_ahead(self, operation: str, is_dqlite: bool, timeout: int) -> None:
        """Have the library receive the rows of a statement outside of a transaction, unless it is known to write
        nothing, and raise the error that ends them. The text decides only how many rows are worth the memory."""
        if self._handle is None or self.outcome != Outcome.UNKNOWN:
            return
        ended, limit = c_bool(), sys.maxsize if read(operation, is_dqlite).writes else _READ_AHEAD
        try:
            invoke_interruptible(library.quorate_rows_read_ahead, self._handle, limit, timeout, None, byref(ended))
        except BaseException:
            self.free()
            raise
        self.is_final = not ended.value

    def fetch(self, rows: int) -> list[Row]:
        """Return up to `rows` rows. The list is empty only if there are no more.

        DataError: the next row has a value that Python cannot represent. The next call returns the rows after it.
        """
        if self._held is None:
            if self.done:
                return []
            found = self._receive(rows)
            if found or self._held is None:
                return found
        return self._release(rows)

    def peek(self, rows: int) -> list[Row]:
        """Return up to `rows` rows with which the next call of `fetch` begins. The list is empty if there are no
        more, or if the next one is an error."""
        if self._held is None and not self.done:
            found = self._receive(rows)
            if found:
                self._hold(found)
        first = self._held[0] if self._held else []
        return first if isinstance(first, list) else []

    def poll(self, timeout: int) -> int:
        """Return how many rows can be fetched at once, after a wait for some. It is 0 only if that time was too short."""
        ready, began = c_size_t(), monotonic()
        # The fetch reports an error.
        if self._held is not None or library.quorate_rows_poll(self._handle, timeout, byref(ready), None):
            return MAX_ROWS
        return ready.value or (MAX_ROWS if monotonic() - began < timeout / 2000 else 0)

    def keep(self) -> Error | None:
        """Receive all remaining rows, for later calls of `fetch`. An error that ends them is kept in their place, and
        returned."""
        self._first_count = -1
        while self._handle is not None:
            try:
                found = self._receive(MAX_ROWS)
            except Error as error:
                # Its traceback would keep the reader alive, with its rows.
                self._hold(error.with_traceback(None))
                return error
            except BaseException as raised:
                # A signal handler has raised. Without an error, the rows before would look like all.
                if self._handle is None and isinstance(raised.__cause__, Error):
                    self._hold(raised.__cause__)
                raise
            if found:
                self._hold(found)
        return None

    @property
    def has_rest(self) -> bool:
        """Whether the library has more rows."""
        return self._handle is not None

    def set_aside(self, timeout: int) -> Error | None:
        """Like `keep`, but leave a large rest to the node or to a file. If this raises, they may still be on the connection."""
        self._first_count, self.is_cancelled = -1, False
        invoke_interruptible(library.quorate_rows_set_aside, self._handle, timeout, None)
        self.is_aside, ended = True, c_bool()
        try:
            invoke_interruptible(library.quorate_rows_read_ahead, self._handle, 0, timeout, None, byref(ended))
        except Error as error:
            return error.with_traceback(None)
        self.is_parked = self.is_native and not ended.value
        return None

    @property
    def has_left(self) -> bool:
        """Like `is_aside`, also if a guest has done that."""
        return self.is_aside or getattr(self._handle, "is_aside", False)

    @property
    def needs_connection(self) -> bool:
        """Whether the next row is still on the node, after `set_aside`."""
        return self._held is None and bool(library.quorate_rows_needs_connection(self._handle))

    def resume(self, timeout: int, cancel: CancelHandle | None) -> None:
        """Receive the next of those rows. An error that ends them is raised by the `fetch` that reaches it."""
        with suppress(Error):
            invoke_interruptible(library.quorate_rows_read_ahead, self._handle, 1, timeout, cancel, byref(c_bool()))

    def drop(self) -> None:
        """Receive and discard all remaining rows."""
        while self._handle is not None:
            self._receive(MAX_ROWS)
        self._held, self.done = None, True

    def _hold(self, run: Run) -> None:
        if self._held is None:
            self._held = deque()
        self._held.append(run)
        self.done = False

    def _release(self, rows: int) -> list[Row]:
        """Return up to `rows` of the rows that are held."""
        held, self._first_count = self._held, -1
        assert held is not None
        run = held.popleft()
        rest = [] if isinstance(run, Error) else run[rows:]
        if rest:
            held.appendleft(rest)
        elif not held:
            self._held, self.done = None, self._handle is None
        if isinstance(run, Error):
            try:
                raise run
            finally:
                # See check_call.
                del run
        return run[:rows]

    def _receive(self, rows: int) -> list[Row]:
        """Return up to `rows` rows from the server. The list is also empty if one of them cannot be returned: then
        all are held."""
        while True:
            try:
                buffer = self._borrow()
                status, error = self._fill(buffer, max(1, min(rows, MAX_ROWS)))
                found = [] if status else self._take_in(buffer)
            except BaseException:
                # The rows of this call may be lost, so those after them are not returned.
                lost = OperationalError("fetching the rows was interrupted; run the statement again")
                lost.kind, lost.outcome = "cancelled", self.outcome
                self._hold(lost)
                self.free()
                raise
            if status:
                if status == c.STATUS_CONVERSION and self._pass_over():
                    self._hold(take(error, status))
                    return []
                if status == c.STATUS_MISUSE:
                    # Another call may be using the handle; see `close`.
                    self._handle = None
                self.done = self._held is None
                self.free()
                check_call(status, error)
            if buffer.size <= Buffer.LARGEST or self._handle is not None:
                self._spare.append(buffer)
            if found or self._handle is None or self._held is not None:
                return found
            # The buffer had no room for the next row, and the next one has.

    def _borrow(self) -> Buffer:
        try:
            buffer = self._spare.pop()
        except IndexError:
            buffer = Buffer(self._decoder)
        if buffer.size < self._room:
            buffer.resize(self._room)
        return buffer

    def _fill(self, buffer: Buffer, rows: int) -> tuple[int, c_void_p]:
        """Have the library put rows into the buffer."""
        error, memory = c_void_p(), buffer.memory
        status = library.quorate_rows_fetch_pickle(self._handle, rows, memory, len(memory), byref(error))
        return status, error

    def _take_in(self, buffer: Buffer, filled_by: ConnectionHandle | None = None) -> list[Row]:
        """Read what the library has put into the buffer."""
        try:
            pickled, found, done, needed, self.rows_affected, self.last_insert_id = buffer.load()
            if not pickled:
                # There was no room for the names of the columns.
                buffer.resize(needed)
                check_call(*self._fill(buffer, 0))
                return self._take_in(buffer)
            self._columns = columns = columns_of(pickled)
            if columns.readers:
                found = adapt(found, columns.readers)
            self._count += len(found)
        except UNFIT:
            if filled_by is not None:
                self.outcome = Outcome(library.quorate_connection_rows_outcome(filled_by))
            columns, found, done, needed = self._take_in_runs(buffer)
        if done or not columns.count:
            self.done, self.total = self._held is None, self._count
            if self._handle is not None:
                self.free()
        else:
            self._room = max(needed, buffer.size, Buffer.USUAL if found else 0)
        return found  # type: ignore[no-any-return]

    def _take_in_runs(self, buffer: Buffer) -> tuple[Columns, list[Row], bool, int]:
        answer, found = runs(buffer, self._count, self.outcome)
        self._columns = columns = columns_of(answer.columns)
        self._count += len(answer.rows)
        for run in found:
            self._hold(run)
        return columns, [], answer.done, answer.needed

    def _pass_over(self) -> bool:
        """Skip the row that the library could not return. Return false if there is none."""
        there, error = c_bool(), c_void_p()
        status = library.quorate_rows_next(self._handle, byref(there), byref(error))
        if status:
            take(error, status)
        self._count += there.value
        return there.value

    def close(self) -> None:
        """End the reading early, and raise the error that the server reports."""
        self._held, self._first_count, self.done = None, -1, True
        # A fetch may be waiting beneath a signal handler, or on another thread. So the handle is freed with its last reference.
        handle, self._handle = self._handle, None
        # An error that was met on the way aside is that of rows which nobody has asked for.
        if handle is not None and not self.is_aside:
            error = c_void_p()
            status = library.quorate_rows_close(handle, byref(error))
            del handle
            check_call(status, error)

    def take_handle(self) -> RowsHandle | None:
        """Hand over the handle for the rows after the first ones. The reader is then at its end."""
        handle, self._handle, self.is_exported = self._handle, None, True
        self.first, self._held, self._first_count, self.done = [], None, -1, True
        return handle

    def free(self) -> None:
        """Free the handle."""
        handle, self._handle = self._handle, None
        if handle is not None:
            handle.free()


class Whole(Reader):
    """Stands for the results of some columns whose rows have all come with the answer, as those of most statements do. It has
    no state, so that they can share it."""

    def __init__(self, columns: Columns) -> None:
        self._handle, self._columns, self.readers = None, columns, columns.readers
        self.columns, self.names = columns.count, columns.names
        self.done = self.is_whole = True

    def close(self) -> None:
        pass


@lru_cache(maxsize=512)
def whole_of(pickled: bytes) -> Whole:
    return Whole(columns_of(pickled))
