"""The results of statements that were run on a pool: rows, or counts."""

from __future__ import annotations

from collections.abc import Iterator
from ctypes import byref, c_void_p
from typing import Any, NamedTuple

from quorate import _declarations as c
from quorate._closing import Closing
from quorate._decode import Buffer
from quorate._errors import Error
from quorate._interrupt import check_call, invoke_interruptible
from quorate._library import library
from quorate._owner import Owner, ResultsHandle, RowsHandle
from quorate._rows import MAX_ROWS, Reader, is_of_row
from quorate.arrow import ArrowRows
from quorate.rows import RowFactory, maker_of


class Result(NamedTuple):
    """The result of a statement without rows."""

    rows_affected: int
    """The number of rows that it inserted, changed or deleted."""
    last_insert_id: int
    """On dqlite, the rowid of the connection's most recently inserted row; 0 if there is none."""

    @classmethod
    def of(cls, native: c.Result) -> Result:
        """Convert the library's result."""
        return cls(native.rows_affected, native.last_insert_id)


class Rows(Owner, ArrowRows, Closing):
    """The rows of a query on a pool. Only one thread at a time may use them.

    A row with a value that Python cannot represent raises a DataError in its place. The next call returns the rows
    after it.
    """

    def __init__(self, reader: Reader, row_factory: RowFactory | None) -> None:
        self._reader: Reader = reader
        self._rows: list[tuple[Any, ...]] = []
        self._next = 0
        self._make = maker_of(row_factory, reader.names, self)

    @property
    def columns(self) -> tuple[str, ...]:
        """The names of the columns."""
        return self._reader.names

    @property
    def description(self) -> tuple[tuple[Any, ...], ...]:
        """A 7-item tuple for each column, with its name and six Nones, for row factories that expect a cursor."""
        return tuple((name, None, None, None, None, None, None) for name in self._reader.names)

    @property
    def result(self) -> Result:
        """The result of the statement, if it returns no rows."""
        return Result(self._reader.rows_affected, self._reader.last_insert_id)

    def __iter__(self) -> Iterator[Any]:
        return self

    def __next__(self) -> Any:
        if self._next >= len(self._rows):
            self._check_not_exported()
            self._next, self._rows = 0, self._reader.fetch(MAX_ROWS)
            if not self._rows:
                raise StopIteration
        row = self._rows[self._next]
        self._next += 1
        return self._make(row)

    def fetchall(self) -> list[Any]:
        """Return all remaining rows.

        Raise DataError if a row has a value that Python cannot represent. That row is skipped, and the next call
        returns the others, including those before it.
        """
        self._check_not_exported()
        rows, self._rows = self._rows[self._next :], []
        self._next = 0
        try:
            while found := self._reader.fetch(MAX_ROWS):
                rows += found
        except Error as error:
            if is_of_row(error):
                self._rows = rows
            raise
        return list(map(self._make, rows))

    def _take_handle(self, reader: Reader) -> RowsHandle:
        handle: RowsHandle | None = reader.take_handle()
        if handle is None:
            raise self._misuse("the rows were fetched already; run the statement again to read them as Arrow")
        return handle

    def close(self) -> None:
        """Stop reading, and return the connection to the pool. Raise the error if a query of dqlite fails after the
        rows that were read."""
        self._stream, error = None, c_void_p()
        if self._reader._handle is not None:
            check_call(library.quorate_rows_close(self._reader.take_handle(), byref(error)), error)
        self._reader.take_handle()


def answers_of(results: ResultsHandle) -> list[Result | list[tuple[Any, ...]] | Error]:
    """Return the result of each statement of a batch, in order. A row that Python cannot represent is replaced by its
    error."""
    answers: list[Result | list[tuple[Any, ...]] | Error] = []
    buffer = Buffer()
    while library.quorate_results_left(results):
        rows = RowsHandle()
        try:
            invoke_interruptible(library.quorate_results_query, results, byref(rows))
            reader = Reader(rows, buffer)
            answers.append(_all_of(reader) if reader.columns else Result(reader.rows_affected, reader.last_insert_id))
        except Error as failure:
            # Its traceback refers to this list, and so to itself; see check_call.
            answers.append(failure.with_traceback(None))
    return answers


def _all_of(reader: Reader) -> list[Any]:
    found: list[Any] = []
    while not reader.done:
        try:
            found += reader.fetch(MAX_ROWS)
        except Error as error:
            if not is_of_row(error):
                raise
            found.append(error.with_traceback(None))
    return found
