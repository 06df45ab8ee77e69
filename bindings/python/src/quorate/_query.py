"""The foreign call that runs a statement and also returns its first rows.

Objects that stay the same from call to call, such as the buffer and the places for results, are reused. For a query
that gets its reply at once, creating them would cost more than the call.
"""

from __future__ import annotations

import weakref
from ctypes import addressof, byref, c_void_p, sizeof
from marshal import dumps
from typing import Any

from quorate import _declarations as c
from quorate._decode import Buffer
from quorate._interrupt import check_call
from quorate._library import library
from quorate._owner import CancelHandle, ConnectionHandle, RowsHandle
from quorate._rows import Reader, whole_result

# The maximum number of rows that are returned with a result.
FIRST_ROWS = 64
# ctypes would keep the former array of a member that is set to None.
_NO_VALUES = (c.Value * 1)()

# Longer texts and bytes are not copied for marshal. With so many parameters, the length of all still has 32 bits.
_LARGE = 1 << 14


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


class Query:
    """Runs the statements of a connection. Only one thread at a time may use it.

    A signal handler may raise between any two steps. So the field that records a value is cleared before the value is
    set again.
    """

    def __init__(self) -> None:
        self.count = 0
        """How many statements were run."""
        self._buffer = Buffer()
        self._asked = c.PickledQuery(size=sizeof(c.PickledQuery), max_rows=FIRST_ROWS)
        self._cancel: object = None
        self._timeout: int | None = None
        self._memory: Any = None
        self._error = c_void_p()
        self._last_rows: weakref.ref[RowsHandle] | None = None
        self._renew()

    def _renew(self) -> None:
        """Create a place for the remaining rows of the next result."""
        rest = RowsHandle()
        self._rest = rest, byref(self._asked), byref(rest), byref(self._error)

    def run(
        self, connection: ConnectionHandle | None, operation: str, values: Any, timeout: int, cancel: CancelHandle | None
    ) -> Reader:
        """Run a statement. `values` is the result of `marshalled` or of `encode`."""
        asked, buffer = self._asked, self._buffer
        if cancel is not self._cancel or timeout != self._timeout:
            self._timeout = None
            asked.cancel, asked.timeout_ms, self._cancel = cancel, timeout, cancel
            self._timeout = timeout
        if buffer.memory is not self._memory:
            self._memory = None
            if buffer.size > Buffer.LARGEST:
                buffer.resize(Buffer.USUAL)
            # The library keeps a copy of the first rows, so a large one is left to a fetch.
            asked.buffer, asked.buffer_len = addressof(buffer.memory), min(buffer.size, Buffer.USUAL)
            self._memory = buffer.memory
        rest, query, out_rows, out_error = self._rest
        if rest:
            # A handler raised before the rows could be taken.
            rest.free()
        if type(values) is bytes:
            self.count += 1
            status = library.quorate_connection_query_marshal(connection, query, values, len(values), out_rows, out_error)
        else:
            text = operation.encode()
            asked.sql, asked.sql_len, asked.params, asked.params_len = text, len(text), values or None, len(values)
            self.count += 1
            status = library.quorate_connection_query_pickle(connection, query, out_rows, out_error)
            asked.params = _NO_VALUES
        if status:
            check_call(status, self._error)
        if not rest:
            return whole_result(buffer) or Reader(None, buffer, connection)
        self._last_rows = weakref.ref(rest)
        self._renew()
        return Reader(rest, buffer, connection)

    def forget_last_rows(self) -> None:
        """Leave the rows of the last statement to their reader."""
        self._last_rows = None

    def free_last_rows(self) -> None:
        """Free the rows of the last statement, whether a reader has taken them or not."""
        self.free()
        if self._last_rows is not None and (rows := self._last_rows()) is not None:
            rows.free()

    def free(self) -> None:
        """Free rows that were not taken."""
        self._rest[0].free()
