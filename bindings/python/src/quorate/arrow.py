"""Query results as Arrow streams, which pyarrow, pandas, polars and others read without copying each value.

The stream is created in the library, passed on in a capsule as defined by the Arrow PyCapsule interface
(https://arrow.apache.org/docs/format/CDataInterface/PyCapsuleInterface.html), and read by its consumer.
"""

from __future__ import annotations

import ctypes
import importlib
from collections.abc import Mapping
from contextlib import nullcontext
from ctypes import PYFUNCTYPE, byref, c_char_p, c_void_p, py_object
from types import SimpleNamespace
from typing import Any

from quorate import _declarations as c
from quorate._blocking import run_to_end
from quorate._errors import Error, Outcome, ProgrammingError, invoke
from quorate._interrupt import invoke_interruptible
from quorate._library import library
from quorate._owner import RowsHandle
from quorate._rows import Reader

_NAME = b"arrow_array_stream"
_SCHEMA_NAME = b"arrow_schema"
_make_capsule = PYFUNCTYPE(py_object, c_void_p, c_char_p, c_void_p)(("PyCapsule_New", ctypes.pythonapi))
# Python may call it while an exception is propagating, when no function written in Python could run.
_destructor = ctypes.cast(library.quorate_arrow_capsule_free, c_void_p)

_KINDS = ("bool", "int64", "double", "text", "blob", "timestamp", "date", "uuid", "decimal", "json")
TYPES = {kind: getattr(c, f"TYPE_{kind.upper()}") for kind in _KINDS}


class ArrowRows:
    """The Arrow interface of a cursor and of the rows of a pool."""

    arrow_batch_rows: int = 1 << 16
    """The maximum number of rows in one record batch."""
    arrow_types: Mapping[str, str] = {}
    """Explicit column types, keyed by column name: `int64`, `double`, `text`, `blob`, `bool`, `timestamp`, `date`,
    `uuid`, `decimal` or `json`. The type of any other column is inferred from the values in the first batch."""

    # The rows, between the requests for their schema and for themselves: a capsule, and the address of the stream in
    # it.
    _stream: tuple[Any, c_void_p] | None = None

    _reader: Reader | None

    def _take_reader(self) -> Reader:
        assert self._reader is not None
        return self._reader

    def _take_handle(self, reader: Reader) -> RowsHandle:
        """Return a handle for all rows."""
        raise NotImplementedError

    def _inside(self) -> Any:
        return nullcontext()

    def __arrow_c_stream__(self, requested_schema: object = None) -> Any:
        """Return the rows of the last statement as a capsule with an Arrow stream. None of them may have been fetched
        yet.

        The stream is read within the timeout of the statement, by one thread at a time. It fails if the connection is
        used for something else meanwhile, or if a value does not fit the type that its column had in the first batch
        (see `arrow_types`). A requested schema is ignored, as the interface allows.
        """
        asked, self._stream = self._stream, None
        return (asked or self._open_stream())[0]

    def __arrow_c_schema__(self) -> Any:
        """Return the types of the columns as a capsule with an Arrow schema. The rows can then only be read as Arrow.

        This reads the first batch to infer the types. The next stream that you request starts with that batch.
        """
        if self._stream is None:
            self._stream = self._open_stream()
        schema = c_void_p()
        with self._inside():
            invoke_interruptible(library.quorate_arrow_schema_new, self._stream[1], byref(schema))
        return _make_capsule(schema, _SCHEMA_NAME, _destructor)

    def _misuse(self, text: str) -> Error:
        """Return the error for a wrong use of the result, with the outcome of its statement if one has run."""
        return ProgrammingError(text, outcome=Outcome.NOT_SENT if self._reader is None else self._reader.outcome)

    def _check_not_exported(self) -> None:
        if self._stream is not None:
            raise self._misuse("the rows are being read as Arrow; run the statement again to fetch them one by one")

    def _open_stream(self) -> tuple[Any, c_void_p]:
        """Return a capsule with the rows, and the address of the stream in it."""
        reader = self._take_reader()
        types = (ctypes.c_int32 * reader.columns)()
        for name, kind in self.arrow_types.items():
            if name not in reader.names:
                raise self._misuse(f"arrow_types has {name!r}, and the rows have no such column")
            if kind not in TYPES:
                raise self._misuse(f"the type of {name!r} is {kind!r}; it may be {', '.join(TYPES)}")
            types[reader.names.index(name)] = TYPES[kind]
        stream = c_void_p()
        invoke(library.quorate_arrow_stream_new, byref(stream))
        # From here on it owns the stream, and releases it with itself unless a consumer takes it over.
        capsule = _make_capsule(stream, _NAME, _destructor)
        with self._inside():
            handle = self._take_handle(reader)
            try:
                invoke_interruptible(
                    library.quorate_rows_export_arrow, handle, self.arrow_batch_rows, types, reader.columns, stream
                )
            finally:
                # The stream has taken over the rows.
                handle.free()
        return capsule, stream

    def fetch_arrow_table(self) -> Any:
        """Return all rows of the last statement as a `pyarrow.Table`. This needs pyarrow 14 or later."""
        with self._inside():
            # The first import is slow, and `cancel` reaches only a call that is inside.
            pyarrow = importlib.import_module("pyarrow")
            # pyarrow waits already when it takes the stream, for the first batch.
            capsule = self.__arrow_c_stream__()
            stream = SimpleNamespace(__arrow_c_stream__=lambda requested_schema=None: capsule)
            return run_to_end(lambda: pyarrow.RecordBatchReader.from_stream(stream).read_all())
