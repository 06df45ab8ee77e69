"""PostgreSQL's COPY FROM STDIN and COPY TO STDOUT, with psycopg's API."""

from __future__ import annotations

import datetime
import decimal
import re
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from ctypes import byref, c_bool, c_size_t, c_uint64, c_void_p, string_at
from pickle import dumps
from time import monotonic
from typing import Any

from quorate import _declarations as c
from quorate._adapters import adapters
from quorate._decode import UNFIT
from quorate._errors import DataError, Error, NotSupportedError, Outcome, ProgrammingError, invoke
from quorate._library import library, shown
from quorate._own_types import text_of
from quorate._query import PLAIN
from quorate._server_types import text_reader
from quorate._session import Session
from quorate._values import FOR_PICODATA, adapted, encode

_are_plain = PLAIN.issuperset
# The OIDs of the columns for which the library writes a value of this type as the server would read its text.
_NEED_NO_TEXT: dict[type, tuple[int, ...]] = {int: (20, 21, 23, 1700), float: (701,), bool: (16,), bytes: (17,)}
# A COPY remembers no more combinations of such types.
_MOST_SIGNATURES = 1024


def _instant(value: datetime.datetime) -> str:
    if value.utcoffset() is None:
        raise DataError("a binary COPY cannot give a naive datetime the session's time zone; pass an aware one, or use text")
    return value.isoformat()


# By the OID of a column, a further type whose values go into the pickle, as their text.
_AS_TEXT: dict[int, tuple[type, Callable[[Any], str]]] = {
    1082: (datetime.date, datetime.date.isoformat),
    1114: (datetime.datetime, datetime.datetime.isoformat),
    1184: (datetime.datetime, _instant),
    1700: (decimal.Decimal, str),
    2950: (uuid.UUID, str),
}
# The most rows in a pickle, and the size in bytes from which on it gets fewer.
_MAX_ROWS = 1024
_PICKLE_SIZE = 128 * 1024
# The end of a statement whose data has the format `text` without options, and the escapes that the server writes in it.
_DEFAULT_TEXT = re.compile(r"stdout\s*(?:(?:with\s*)?\(\s*format\s+'?text'?\s*\))?[\s;]*\Z", re.IGNORECASE)
_ESCAPE = re.compile(r"\\(.)")
_ESCAPED = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}


class Copy:
    """A COPY operation in progress; see `Cursor.copy`. The connection's timeout applies to each call."""

    def __init__(self, connection: Session, operation: str) -> None:
        self.connection = connection
        self._operation, self._has_ended = operation, False
        text, writes, is_binary, columns = operation.encode(), c_bool(), c_bool(), c_size_t()
        outputs = byref(writes), byref(is_binary), byref(columns)
        connection._call(library.quorate_connection_copy, text, len(text), c.COPY_DIRECTION_ANY, outputs=outputs)
        self._writes, self._is_binary, self._columns = writes.value, is_binary.value, columns.value
        self._types = [library.quorate_connection_copy_column_type(connection._handle, index) for index in range(self._columns)]
        self._as_text = [(index, *_AS_TEXT[kind]) for index, kind in enumerate(self._types) if kind in _AS_TEXT]
        self._as_they_are: set[tuple[type, ...]] = set()
        """The types of rows whose values need no conversion."""
        self._rows: list[Sequence[Any]] = []
        self._limit, self._count = 1, 0
        self._lines: Iterator[str] = iter(())
        self._readers: list[Callable[[str], Any]] = []
        self._error: Error | None = None

    def write(self, buffer: bytes | bytearray | memoryview | str) -> None:
        """Write raw data in the COPY statement's format. The data need not end at a row boundary."""
        data = buffer.encode() if isinstance(buffer, str) else buffer if type(buffer) is bytes else bytes(memoryview(buffer))
        self._flush()
        self._call(library.quorate_connection_copy_write, data, len(data))

    def write_row(self, row: Sequence[Any]) -> None:
        """Write a row, whose values are converted to the columns' types. The format must be `binary`, or
        `text` without options. An error in a row may be raised by a later call, or at the end of the `with` block."""
        if type(row) is not tuple:
            if isinstance(row, (str, bytes, Mapping)):
                raise ProgrammingError(f"a row must be a tuple or a list, not {shown(row)}")
            row = tuple(row)
        if adapters:
            row = tuple(adapted(row, "", is_dqlite=False) or ())
        if (kinds := tuple(map(type, row))) in self._as_they_are or _are_plain(map(type, row := self._converted(row, kinds))):
            self._rows.append(row)
            if len(self._rows) >= self._limit:
                self._flush()
        else:
            # The program may change such a value once this call has returned.
            self._flush()
            self._write_values(row)

    def _converted(self, row: tuple[Any, ...], kinds: tuple[type, ...]) -> tuple[Any, ...]:
        """Return a row with texts for those of its values that need one."""
        if _are_plain(kinds) and len(self._as_they_are) < _MOST_SIGNATURES:
            pairs = zip(kinds, self._types)
            if self._is_binary or all(number in _NEED_NO_TEXT.get(kind, (number,)) for kind, number in pairs):
                self._as_they_are.add(kinds)
        if not self._is_binary:
            return tuple(map(text_of, row))
        values = list(row)
        for index, kind, text in self._as_text if len(row) == self._columns else ():
            if kinds[index] is kind:
                values[index] = text(values[index])
        return tuple(values)

    def set_types(self, types: Sequence[int | str]) -> None:
        """Set the column types for `read_row`, as PostgreSQL type names or OIDs. A COPY FROM does not need them: its values
        are converted to the types that their columns have."""
        if len(types) != self._columns:
            raise ProgrammingError(f"{len(types)} types were given, but the COPY has {self._columns} columns")
        if not self._writes:
            self._readers = list(map(text_reader, types))

    def read(self) -> memoryview:
        """Return the next block of data, which has one or more whole rows. It is empty at the end."""
        data, length = c_void_p(), c_size_t()
        self._call(library.quorate_connection_copy_read, outputs=(byref(data), byref(length)))
        return memoryview(string_at(data, length.value))

    def __iter__(self) -> Iterator[memoryview]:
        while block := self.read():
            yield block

    def read_row(self) -> tuple[Any, ...] | None:
        """Return the next row, or None at the end. Its values are strings, unless `set_types` was called. The format must
        be `text` without options."""
        while (line := next(self._lines, None)) is None:
            if not _DEFAULT_TEXT.search(self._operation) or self._is_binary:
                raise NotSupportedError("reading rows requires the text format without options; use `read`, or run the query")
            if not (block := self.read()):
                return None
            self._lines = iter(str(block[:-1], "utf-8").split("\n"))
        fields = line.split("\t") if self._columns else []
        self._count += 1
        texts = tuple(map(_unescaped, fields) if "\\" in line else fields)
        return tuple(map(self._value, range(len(texts)), texts)) if self._readers else texts

    def _value(self, index: int, text: str | None) -> Any:
        try:
            return None if text is None else self._readers[index](text)
        except UNFIT:
            # The value may be a secret.
            text = f"row {self._count}: column {index + 1} cannot be read as the type given to set_types"
            raise DataError(text, kind="conversion", outcome=Outcome.UNKNOWN) from None

    def rows(self) -> Iterator[tuple[Any, ...]]:
        """Return the remaining rows; see `read_row`."""
        return iter(self.read_row, None)

    def _call(self, function: Any, *arguments: Any, outputs: tuple[Any, ...] = ()) -> None:
        if self._has_ended:
            raise self._error or ProgrammingError("the COPY has ended with its `with` block; use it only inside the block")
        # The time that the program takes for its data does not count.
        self.connection._turn.began = monotonic()
        self.connection._call(function, *arguments, outputs=outputs)

    def _flush(self) -> None:
        if not self._rows:
            return
        rows, self._rows, is_written = self._rows, [], c_bool()
        pickled = dumps(rows, 4)
        self._call(library.quorate_connection_copy_write_pickle, pickled, len(pickled), outputs=(byref(is_written),))
        self._limit = max(1, min(2 * self._limit, _MAX_ROWS, len(rows) * _PICKLE_SIZE // len(pickled)))
        if is_written:
            self._count += len(rows)
        else:
            for row in rows:
                self._write_values(row)

    def _write_values(self, row: Sequence[Any]) -> None:
        self._count += 1
        try:
            # The library converts a list for the type of its column only from JSON.
            values = encode(row, "", FOR_PICODATA)
        except (DataError, ProgrammingError) as error:
            error.args = (f"row {self._count}: {str(error).replace('parameter ', 'column ', 1)}",)
            self._error = error
            self._abort()
            raise
        self._call(library.quorate_connection_copy_write_rows, values, len(values), 1)

    def _finish(self) -> int:
        count = c_uint64()
        self._flush()
        self._call(library.quorate_connection_copy_finish, outputs=(byref(count),))
        return count.value

    def _abort(self) -> None:
        """End the COPY, unless it has been finished."""
        self._has_ended, self._limit = True, 1
        if not self.connection.closed:
            invoke(library.quorate_connection_copy_abort, self.connection._handle)


def _unescaped(field: str) -> str | None:
    return None if field == "\\N" else _ESCAPE.sub(lambda found: _ESCAPED.get(found[1], found[1]), field)


class Copying:
    """The part of a cursor that runs COPY."""

    @contextmanager
    def copy(self: Any, statement: str) -> Iterator[Copy]:
        """Run PostgreSQL's `COPY … FROM STDIN` or `COPY … TO STDOUT` for the duration of a `with` block.

            with cursor.copy("COPY item (id, name) FROM STDIN") as copy:
                copy.write_row((1, "brick"))

        When the block exits normally, all rows are applied and `rowcount` is set. If it raises an exception, no rows are
        applied, and an open transaction is aborted. The connection cannot run other statements during the block. Raise
        NotSupportedError on dqlite and Picodata.
        """
        self._check()
        if not isinstance(statement, str):
            raise TypeError(f"a statement must be a str, not {shown(statement)}")
        self._forget()
        connection = self._session
        connection._send_unsent(is_statement=True)
        with connection._turn:
            if not connection._autocommit:
                connection._do(c.STEP_PREPARE, statement, connection._mode)
            copy = Copy(connection, statement)
            try:
                if copy._writes:
                    connection._do(c.STEP_NOTE_WRITE)
                yield copy
                self._rowcount = copy._finish()
            finally:
                copy._abort()
