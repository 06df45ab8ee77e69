"""The foreign call that runs a statement and also returns its first rows.

Objects that stay the same from call to call, such as the buffer and the places for results, are reused. For a query
that gets its reply at once, creating them would cost more than the call. A call takes them for itself, because a
finalizer or a signal handler may run another statement at any step of it.
"""

from __future__ import annotations

import weakref
from ctypes import addressof, byref, c_void_p, sizeof
from marshal import dumps, loads
from typing import Any

from quorate import _declarations as c
from quorate._decode import MARSHALLED, UNFIT, Buffer, Decoder, DocumentKeeper, Row, adapt
from quorate._interrupt import check_call
from quorate._library import library
from quorate._owner import CancelHandle, RowsHandle
from quorate._rows import Reader, Spare, whole_of

# The maximum number of rows that are returned with a result.
FIRST_ROWS = 128
# The same for a text whose last result the program has dropped among those.
_FEW_ROWS = 32
# ctypes would keep the former array of a member that is set to None.
_NO_VALUES = (c.Value * 1)()

# Longer texts and bytes are not copied for marshal. With so many parameters, the length of all still has 32 bits.
_LARGE = 1 << 14
_MOST_LOCAL = 256
PLAIN = frozenset((type(None), bool, int, float, str, bytes))
"""The types that the library reads from marshal and pickle (src/ffi/pickle.rs)."""


def marshalled(operation: object, parameters: object) -> bytes | None:
    """Return a statement in one buffer, if its parameters are small, have no names, and can be sent as they are. Any other
    one needs `encode`, which also says what is wrong with it."""
    if type(parameters) is not tuple:
        return marshalled(operation, tuple(parameters)) if type(parameters) is list else None
    if type(operation) is not str or not (operation.isascii() or _is_utf8(operation)) or len(parameters) > _LARGE:
        return None
    for value in parameters:
        kind = type(value)
        if kind is int:
            if value.bit_length() > 63:
                return None
        elif kind is str:
            if len(value) > _LARGE or not (value.isascii() or _is_utf8(value)):
                return None
        elif not (value is None or kind is float or kind is bool or (kind is bytes and len(value) <= _LARGE)):
            return None
    return dumps((operation, parameters), 2)


def _is_utf8(text: str) -> bool:
    try:
        text.encode()
    except UnicodeEncodeError:
        return False
    return True


class _Call:
    """What one call reads and writes. It is not used again if that call is cut short."""

    def __init__(self, decoder: type[Decoder]) -> None:
        self.asked = c.PickledQuery(size=sizeof(c.PickledQuery), max_rows=FIRST_ROWS)
        self.buffer, self.error = Buffer(decoder), c_void_p()
        self.cancel: object = None
        self.timeout: int | None = None
        self.renew(Buffer.FIRST)

    def renew(self, size: int) -> None:
        """Create a place for the remaining rows of the next result, and have a buffer of this size."""
        if self.buffer.size != size:
            self.buffer.resize(size)
        self.asked.buffer, self.asked.buffer_len = addressof(self.buffer.memory), size
        rest = RowsHandle()
        self.places = self.buffer.memory, rest, weakref.ref(rest), byref(self.asked), byref(rest), byref(self.error)


class Query:
    """Runs the statements of a connection. Only one thread at a time may use it."""

    def __init__(self) -> None:
        self.count = 0
        """How many statements were run."""
        self.rows: weakref.ref[RowsHandle] | None = None
        """The remaining rows of the last statement, from the moment at which the library returns them."""
        self.taken: object = None
        """The same, once they are left to their reader."""
        self.dropped: str | None = None
        """The text of the last result that was dropped among its first rows."""
        self.local: dict[str, bytes] = {}
        """The texts for `_local`, each as it is marshalled before its parameters."""
        self.calls: list[_Call] = []
        self._spare: Spare = []
        self._decoder = Decoder

    def keep_documents(self) -> None:
        """Leave the JSON of later results unparsed."""
        self._decoder, self.calls, self._spare = DocumentKeeper, [], []

    def run(
        self, connection: Any, operation: str, values: Any, timeout: int, cancel: CancelHandle | None
    ) -> tuple[Reader, list[Row], int, int]:
        """Run a statement. `values` is the result of `marshalled` or of `encode`. Return the reader, the first rows, the number
        of affected rows and the last row id."""
        calls = self.calls
        try:
            call = calls.pop()
        except IndexError:
            call = _Call(self._decoder)
        if cancel is not call.cancel or timeout != call.timeout:
            call.asked.cancel = call.cancel = cancel
            call.asked.timeout_ms = call.timeout = timeout
        if self.dropped is not None:
            call.asked.max_rows = _FEW_ROWS if operation == self.dropped else FIRST_ROWS
        memory, rest, self.rows, query, out_rows, out_error = call.places
        self.count += 1
        if type(values) is bytes:
            try:
                memory.raw = values
            except ValueError:
                call.renew(len(values))
                memory, rest, self.rows, query, out_rows, out_error = call.places
                memory.raw = values
                # A large buffer is not kept.
                calls = calls if len(values) <= Buffer.USUAL else []
            status = library.quorate_connection_query_plain(connection, query, out_rows, out_error)
        else:
            asked, text = call.asked, operation.encode()
            asked.sql, asked.sql_len, asked.params, asked.params_len = text, len(text), values or None, len(values)
            status = library.quorate_connection_query_plain(connection, query, out_rows, out_error)
            asked.sql, asked.params = None, _NO_VALUES
        if status:
            error = c_void_p(call.error.value)
            self.rows = None
            calls.append(call)
            check_call(status, error)
        if not rest:
            try:
                columns, rows, _, is_local, affected, rowid = loads(memory) if memory[0] == MARSHALLED else call.buffer.load()
                if columns:
                    whole = whole_of(columns)
                    if whole.readers:
                        rows = adapt(rows, whole.readers)
                    elif is_local and type(values) is bytes:
                        if len(self.local) >= _MOST_LOCAL:
                            self.local.clear()
                        self.local[operation] = dumps((operation, None), 2)[:-1]
                    self.rows = None
                    calls.append(call)
                    return whole, rows, affected, rowid
            except UNFIT:
                # The reader puts an error in the place of such a row.
                pass
        reader = Reader(rest or None, call.buffer, connection, self._spare)
        # The library keeps a copy of the first rows, so a larger one is left to a fetch.
        call.renew(Buffer.USUAL)
        calls.append(call)
        return reader, reader.first, reader.rows_affected, reader.last_insert_id

    def forget_last_rows(self) -> None:
        """Leave the rows of the last statement to their reader."""
        self.taken = self.rows

    def free_last_rows(self) -> None:
        """Free the rows of the last statement, unless they were left to their reader."""
        if self.taken is not self.rows and (rows := self.rows and self.rows()):
            rows.free()
