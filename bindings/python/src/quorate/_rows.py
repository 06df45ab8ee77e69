"""The rows of one statement, fetched many at a time."""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from ctypes import byref, c_bool, c_int64, c_void_p
from functools import lru_cache
from typing import Any

from quorate import _declarations as c
from quorate._decode import UNFIT, Buffer, Columns, Row, Run, adapt, columns_of, runs
from quorate._errors import Error, OperationalError, Outcome, take
from quorate._interrupt import check_call
from quorate._library import library
from quorate._owner import CursorHandle

# The maximum number of rows that one foreign call fetches.
MAX_ROWS = 4096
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
    """The number of rows, once the last one has arrived; -1 if it never will."""
    rows_affected = last_insert_id = 0
    outcome = Outcome.UNKNOWN
    """The outcome of an error that arises now that the statement has run."""

    def __init__(self, handle: Any, buffer: Buffer, spare: Spare | None = None) -> None:
        """Each fetch borrows a buffer from `spare`, and `buffer` has the first rows. Without that, the reader owns `buffer`."""
        self._handle, self._makers = handle, buffer.makers
        self._spare = [buffer] if spare is None else spare
        self.layout: Columns
        if spare is None:
            self.outcome = Outcome(library.quorate_rows_outcome(handle))
            check_call(*self._fill(buffer, 0))
        self.first = self._take_in(buffer)
        """The rows that arrived with the result. `fetch` does not return them."""
        self._first_count = self._count
        self.columns = self.layout.count
        """The number of columns; 0 for a statement that returns no rows."""
        self.names: tuple[str, ...] = self.layout.names
        """The names of the columns."""
        self.is_whole = self.done
        """Whether `first` has all rows. Unlike `done`, it may be read while another thread uses the connection."""

    @property
    def is_empty(self) -> bool:
        """Whether the result has no rows, given that none has come with the answer."""
        return self._handle is None and self._count == 0

    @property
    def untouched(self) -> bool:
        """Whether only the first rows have arrived, so that all can still be read in another way."""
        return self._count == self._first_count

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
                self._hold(self._interrupted())
                self._free()
                raise
            if status:
                if status == c.STATUS_CONVERSION and self._pass_over():
                    self._hold(take(error, status))
                    return []
                self._failed(status)
                try:
                    check_call(status, error)
                except BaseException as raised:
                    # After the exception of a signal handler, the rows so far would look like all.
                    if not isinstance(raised, Error):
                        self._hold(self._interrupted())
                    raise
            if buffer.size <= Buffer.LARGEST or self._handle is not None:
                self._spare.append(buffer)
            if found or self._handle is None or self._held is not None:
                return found
            # The buffer had no room for the next row, and the next one has.

    def _interrupted(self) -> Error:
        text = "fetching the rows was interrupted; run the statement again"
        return OperationalError(text, kind="cancelled", outcome=self.outcome)

    def _borrow(self) -> Buffer:
        try:
            buffer = self._spare.pop()
        except IndexError:
            buffer = Buffer(self._makers)
        if buffer.size < self._room:
            buffer.resize(self._room)
        return buffer

    def _fill(self, buffer: Buffer, rows: int) -> tuple[int, c_void_p]:
        """Have the library put rows into the buffer."""
        error, memory = c_void_p(), buffer.memory
        status = library.quorate_rows_fetch_pickle(self._handle, rows, memory, len(memory), byref(error))
        return status, error

    def _take_in(self, buffer: Buffer) -> list[Row]:
        """Read what the library has put into the buffer."""
        try:
            pickled, found, done, needed, self.rows_affected, self.last_insert_id = buffer.load()
            if not pickled:
                # There was no room for the names of the columns.
                buffer.resize(needed)
                check_call(*self._fill(buffer, 0))
                return self._take_in(buffer)
            rows = found = adapt(found, columns_of(pickled).readers)
        except UNFIT:
            (pickled, rows, done, needed, _, _), found = buffer.load(is_tolerant=True), []
            for run in runs(rows, columns_of(pickled), self._count, self.outcome):
                self._hold(run)
        self.layout = columns = columns_of(pickled)
        self._count += len(rows)
        if done or not columns.count:
            self.done, self.total = self._held is None, self.total or self._count
            self._free()
        else:
            self._room = max(needed, buffer.size, Buffer.USUAL if found else 0)
        return found  # type: ignore[no-any-return]

    def _pass_over(self) -> bool:
        """Skip the row that the library could not return. Return false if there is none."""
        there = c_bool()
        # The error of the row comes first.
        library.quorate_rows_next(self._handle, byref(there), None)
        self._count += there.value
        return there.value

    def _failed(self, status: int) -> None:
        self.done = self._held is None
        if status == c.STATUS_MISUSE:
            # Another call may be using the handle.
            self._handle = None
        self._free()

    def _free(self) -> None:
        """Return the connection to its pool, although a traceback may refer to the handle."""
        handle, self._handle = self._handle, None
        if handle is not None:
            handle.free()

    def take_handle(self) -> Any:
        """Hand over the handle for the rows after the first ones. The reader is then at its end."""
        # A fetch may be waiting beneath a signal handler, or on another thread. So a handle is freed with its last reference.
        handle, self._handle = self._handle, None
        self.first, self._held, self._first_count, self.done = [], None, -1, True
        return handle


class CursorReader(Reader):
    """Reads a result of a Session, whose lock the caller holds. The library knows where the rows are, and what ends them."""

    def __init__(self, session: Any, handle: CursorHandle, buffer: Buffer, spare: Spare) -> None:
        self._session = session
        outcome = library.quorate_cursor_outcome(handle) if handle else library.quorate_connection_rows_outcome(session._handle)
        self.outcome = Outcome(outcome)
        super().__init__(handle or None, buffer, spare)

    def _fill(self, buffer: Buffer, rows: int) -> tuple[int, c_void_p]:
        session, error, memory = self._session, c_void_p(), buffer.memory
        ends = session._rows_timeout(), session._turn.handle, byref(error)
        return library.quorate_cursor_fetch(session._handle, self._handle, rows, memory, len(memory), *ends), error

    def _pass_over(self) -> bool:
        self._count += 1
        return True

    def _failed(self, status: int) -> None:
        self.count()

    def _free(self) -> None:
        handle, self._handle = self._handle, None
        if not self.done:
            abandon(self._session, handle)

    def count(self) -> bool:
        """Learn `total` and `last_insert_id`. Return false if the rows are still on their connection."""
        handle, total, rowid = self._handle, c_int64(), c_int64()
        if not library.quorate_cursor_counts(handle, byref(total), byref(rowid)):
            return handle is None
        self.total, self.last_insert_id = total.value, rowid.value
        return True


def abandon(session: Any, handle: CursorHandle | None) -> None:
    """End rows whose call an exception has cut short, so that the next statement does not wait for them."""
    if handle and not library.quorate_cursor_counts(handle, None, None):
        with suppress(Error):
            session._do(c.STEP_ABANDON_ROWS)


class Whole(Reader):
    """Stands for the results of some columns whose rows have all come with the answer, as those of most statements do. It has
    no state, so that they can share it."""

    def __init__(self, columns: Columns) -> None:
        self._handle, self.layout, self.readers = None, columns, columns.readers
        self.columns, self.names = columns.count, columns.names
        self.done = self.is_whole = True


@lru_cache(maxsize=512)
def whole_of(pickled: bytes) -> Whole:
    return Whole(columns_of(pickled))
