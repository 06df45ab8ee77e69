"""Rows as Python values.

The library returns rows as a pickle, which the interpreter's own compiled code converts to tuples: a value costs no
call and no step of Python code. That is why the package needs no compiled part. The pickles are made in this process,
and never come from a server. But they contain stored values, so decoding can reach only the constructors listed here.
First rows that need none come in marshal's format, which can call nothing.
"""

from __future__ import annotations

import datetime
import decimal
import io
import json
import marshal
import pickle
import re
import uuid
from collections.abc import Callable, Iterator
from ctypes import c_char
from functools import lru_cache, partial
from types import SimpleNamespace
from typing import Any

from quorate import _declarations as c
from quorate._documents import Unparsed
from quorate._errors import DataError, Error, Outcome
from quorate._postgres_texts import readers_in
from quorate._server_types import READERS
from quorate._zones import far_time, from_utc, zone_of

UNFIT = (OverflowError, ValueError, RecursionError, decimal.InvalidOperation)
"""The exceptions for a value that Python cannot represent: a year after 9999, a document that is nested too deeply,
…"""
MARSHALLED = b")"
"""The first byte of a result that is no pickle."""
Row = tuple[Any, ...]
Readers = dict[int, Callable[[Any], Any]]
Run = list[Row] | Error
"""Consecutive rows, or the error of one that cannot be returned."""

# The Python types for those of the library, for columns without a value that shows the type.
_TYPES: dict[int, type] = {
    c.TYPE_BOOL: bool,
    c.TYPE_INT64: int,
    c.TYPE_DOUBLE: float,
    c.TYPE_TEXT: str,
    c.TYPE_BLOB: bytes,
    c.TYPE_TIMESTAMP: datetime.datetime,
    c.TYPE_DATE: datetime.date,
    c.TYPE_UUID: uuid.UUID,
    c.TYPE_DECIMAL: decimal.Decimal,
    c.TYPE_JSON: dict,
}

Makers = dict[tuple[str, str], Any]
MAKERS: Makers = {
    ("datetime", "datetime"): datetime.datetime,
    ("datetime", "date"): datetime.date,
    ("datetime", "timezone"): datetime.timezone,
    ("datetime", "timezone.utc"): datetime.UTC,
    ("datetime", "timedelta"): datetime.timedelta,
    ("decimal", "Decimal"): decimal.Decimal,
    ("uuid", "UUID"): uuid.UUID,
    ("json", "loads"): json.loads,
    # Unlike the class, it takes no number for a size.
    ("builtins", "bytes"): b"".__add__,
    ("datetime", "time"): datetime.time,
    ("quorate._zones", "zone_of"): zone_of,
    ("quorate._zones", "from_utc"): from_utc,
    ("quorate._zones", "far_time"): far_time,
    ("quorate._decode", "empty_uuid"): partial(object.__new__, uuid.UUID),
    ("uuid", "UUID.int.__set__"): vars(uuid.UUID)["int"].__set__,
    ("uuid", "UUID.is_safe.__set__"): vars(uuid.UUID)["is_safe"].__set__,
    ("uuid", "SafeUUID"): uuid.SafeUUID,
}
"""What a pickle may name; see src/ffi/bindings/pickle/answer.rs."""


class Decoder(pickle.Unpickler):
    makers, is_tolerant = MAKERS, False

    def find_class(self, module: str, name: str) -> Any:
        if (found := self.makers.get((module, name))) is None:
            raise pickle.UnpicklingError(f"no value of a row is made by {module}.{name}")
        if self.is_tolerant and callable(found):
            return _guarded(found)
        # A pickle could also set attributes, which the built-in types do not allow.
        return found if module in ("datetime", "decimal") else partial(found)


class Buffer:
    """Memory that the library fills with rows. A call owns it until it has decoded them."""

    # In bytes. Larger buffers are not faster, and do not stay in the processor's cache.
    FIRST, USUAL = 1 << 14, 1 << 17
    # A buffer that has grown past this size is replaced at the next statement.
    LARGEST = 1 << 22

    def __init__(self, makers: Makers = MAKERS) -> None:
        self.makers = makers
        self.resize(self.FIRST)
        # An unpickler works on what `peek` returns, without a copy, and calls `read` only to skip that. Any other file would
        # copy the whole buffer for one row. A pickle that asks for more gets a number or None, and fails.
        self._unread: dict[None, Any] = {}
        self._file: Any = SimpleNamespace(peek=partial(self._unread.pop, None), read=self._unread.get, readline=bytes)

    def load(self, is_tolerant: bool = False) -> Any:
        """Return the items of a result; see src/ffi/bindings/pickle.rs. With `is_tolerant`, its rows are for `runs`."""
        if self.memory[0] == MARSHALLED:
            return marshal.loads(self.memory)
        self._unread[None] = self.memory
        decoder = Decoder(self._file)
        decoder.makers, decoder.is_tolerant = self.makers, is_tolerant
        return decoder.load()

    def resize(self, size: int) -> None:
        """Replace the memory with a new buffer of `size` bytes."""
        # It is the only state: a signal handler may raise between two assignments, and leave an address of freed memory.
        self.memory: Any = (c_char * size)()

    @property
    def size(self) -> int:
        return len(self.memory)


def first_word(declared: str) -> str:
    """Return the part of a declared type that chooses its converter, in upper case."""
    return re.split("[ (]", declared)[0].upper()


class Columns:
    """The columns of a result set."""

    def __init__(self, found: list[tuple[str, int, int]], declared: tuple[str, ...] | None, zone: str | None = None) -> None:
        """`zone` is that of a session of PostgreSQL."""
        known = READERS if zone is None else readers_in(zone)
        self.count = len(found)
        self.type_names = None if declared is None else tuple(map(first_word, declared))
        """The first words of the declared types. Only the engine sends them, in its native protocol."""
        self.names = tuple(name for name, _, _ in found)
        self.numbers = tuple(number for _, _, number in found)
        self.types = tuple(known[number][0] if number in known else _TYPES.get(kind, str) for _, kind, number in found)
        """The types that the server declares, for columns without a value that shows the type."""
        readers = {index: known[number][1] for index, (_, _, number) in enumerate(found) if number in known}
        self.readers: Readers = {index: reader for index, reader in readers.items() if reader is not None}
        """The functions that convert what the library returns as a text or a list, by the position of the column."""


def adapt(rows: list[Row], readers: Readers) -> list[Row]:
    """Convert the texts and lists in some columns to their Python types."""
    if not rows or not readers:
        return rows
    columns: list[Any] = list(zip(*rows))
    for index, reader in readers.items():
        values = [json.loads(value.text) if type(value) is Unparsed else value for value in columns[index]]
        columns[index] = [reader(value) if isinstance(value, (str, list)) else value for value in values]
    return list(zip(*columns))


@lru_cache(maxsize=512)
def columns_of(pickled: bytes) -> Columns:
    """Return the columns that a result set describes. Few programs have many different ones, and each result
    describes its own."""
    reader: Any = Decoder(io.BytesIO(pickled))
    found = reader.load()
    memo = reader.memo.copy()
    return Columns(found, memo.get(0), memo.get(1))


def _guarded(make: Callable[..., Any]) -> Callable[..., Any]:
    def made(*arguments: Any) -> Any:
        try:
            return make(*arguments)
        except UNFIT as error:
            # Its traceback and its context would keep the rows alive, and their connection.
            return ValueError(str(error))

    return made


def _fault(value: Any) -> Exception | None:
    """Return the error that stands for a value, or for an element of an array."""
    if type(value) is list:
        return next(filter(None, map(_fault, value)), None)
    return value if isinstance(value, Exception) else None


def runs(rows: list[Row], columns: Columns, before: int, outcome: Outcome) -> Iterator[Run]:
    """Yield the rows between those with a value that Python cannot represent, and the error of each of the latter. `before`
    is the number of earlier rows, and `outcome` that of the statement."""
    run: list[Row] = []
    readers = {index: _guarded(reader) for index, reader in columns.readers.items()}
    for number, row in enumerate(adapt(rows, readers), before + 1):
        index, error = next(((index, one) for index, one in enumerate(map(_fault, row)) if one), (0, None))
        if error is None:
            run.append(row)
            continue
        if run:
            yield run
        run = []
        text = f'row {number}: column {index} ("{columns.names[index]}"): Python cannot hold the value ({error})'
        yield DataError(f"{text}; convert it in SQL, e.g. with CAST(… AS TEXT)", kind="conversion", outcome=outcome)
    if run:
        yield run
