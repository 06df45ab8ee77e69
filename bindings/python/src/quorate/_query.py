"""The foreign call that runs a statement and also returns its first rows.

Objects that stay the same from call to call, such as the text and the places for results, are reused. For a query
that gets its reply at once, creating them would cost more than the call.
"""

from __future__ import annotations

import weakref
from ctypes import byref, c_void_p, sizeof
from typing import Any

from quorate import _declarations as c
from quorate._decode import Buffer
from quorate._interrupt import check_call
from quorate._library import library
from quorate._owner import CancelHandle, ConnectionHandle, RowsHandle
from quorate._rows import Reader

# The maximum number of rows that are returned with a result.
FIRST_ROWS = 64
# ctypes would keep the former array of a member that is set to None.
_NO_VALUES = (c.Value * 1)()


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
        self._operation: str | None = None
        self._values: Any = None
        self._bounds: tuple[CancelHandle | None, int] | None = None
        self._memory: Any = None
        self._error = c_void_p()
        self._last_rows: weakref.ref[RowsHandle] | None = None
        self._renew()

    def _renew(self) -> None:
        """Create a place for the remaining rows of the next result."""
        rest = RowsHandle()
        self._rest = rest, (byref(self._asked), byref(rest), byref(self._error))

    def run(
        self, connection: ConnectionHandle | None, operation: str, values: Any, timeout: int, cancel: CancelHandle | None
    ) -> Reader:
        """Run a statement with an array of values."""
        asked, buffer = self._asked, self._buffer
        if operation is not self._operation:
            self._operation, text = None, operation.encode()
            asked.sql, asked.sql_len = text, len(text)
            self._operation = operation
        if values is not self._values:
            self._values = None
            asked.params, asked.params_len = values or None, len(values)
            self._values = values
        if (cancel, timeout) != self._bounds:
            self._bounds = None
            asked.cancel, asked.timeout_ms = cancel, timeout
            self._bounds = cancel, timeout
        if buffer.memory is not self._memory:
            self._memory = None
            if buffer.size > Buffer.LARGEST:
                buffer.resize(Buffer.USUAL)
            asked.buffer, asked.buffer_len = buffer.address, buffer.size
            self._memory = buffer.memory
        rest, places = self._rest
        if rest:
            # A handler raised before the rows could be taken.
            rest.free()
        self.count += 1
        status = library.quorate_connection_query_pickle(connection, *places)
        if status:
            check_call(status, self._error)
        if not rest:
            return Reader(None, buffer, connection)
        self._last_rows = weakref.ref(rest)
        self._renew()
        return Reader(rest, buffer, connection)

    def forget_values(self) -> None:
        """Release the last values."""
        self._values = None
        self._asked.params, self._asked.params_len = _NO_VALUES, 0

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
