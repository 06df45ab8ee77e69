"""The foreign call that runs a statement and also returns its first rows.

Objects that stay the same from call to call, such as the buffer and the places for results, are reused. For a query
that gets its reply at once, creating them would cost more than the call. A call takes them for itself, because a
finalizer or a signal handler may run another statement at any step of it.
"""

from __future__ import annotations

from ctypes import addressof, byref, c_void_p, sizeof
from marshal import dumps, loads
from typing import Any

from quorate import _declarations as c
from quorate._decode import MAKERS, MARSHALLED, UNFIT, Buffer, Makers, Row, adapt
from quorate._documents import Unparsed
from quorate._interrupt import check_call
from quorate._library import library
from quorate._owner import CursorHandle
from quorate._rows import CursorReader, Reader, Spare, abandon, whole_of
from quorate._statements import getter_of

# The maximum number of rows that are returned with a result.
FIRST_ROWS = 128
# ctypes would keep the former array of a member that is set to None.
_NO_VALUES = (c.Value * 1)()

# Longer texts and bytes are not copied for marshal. With so many parameters, the length of all still has 32 bits.
_LARGE = 1 << 14
_MOST_LOCAL = 256
PLAIN = frozenset((type(None), bool, int, float, str, bytes))
"""The types that the library reads from marshal and pickle (src/ffi/bindings/pickle.rs)."""


def marshalled(operation: object, parameters: object) -> bytes | None:
    """Return a statement in one buffer, if its parameters are small, have no names, and can be sent as they are. Any other
    one needs `encode`, which also says what is wrong with it."""
    if type(parameters) is list:
        parameters = tuple(parameters)
    elif type(parameters) is not tuple:
        return None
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


def by_position(operation: str, given: dict[str, Any]) -> Any:
    """For dqlite, return a tuple in place of a dict of built-in values, which takes a quicker way. Any other dict stays."""
    try:
        values = getter(given) if (getter := getter_of(operation)) else ()
    except KeyError:
        return given
    return values if values and PLAIN.issuperset(map(type, values)) else given


def _is_utf8(text: str) -> bool:
    try:
        text.encode()
    except UnicodeEncodeError:
        return False
    return True


class _Call:
    """What one call reads and writes. It is not used again if that call is cut short."""

    def __init__(self, makers: Makers) -> None:
        self.asked = c.PickledQuery(size=sizeof(c.PickledQuery), max_rows=FIRST_ROWS)
        self.buffer, self.error = Buffer(makers), c_void_p()
        self.cancel: object = None
        self.timeout: int | None = None
        self.renew(Buffer.FIRST)

    def renew(self, size: int) -> None:
        """Create a place for the remaining rows of the next result, and have a buffer of this size."""
        if self.buffer.size != size:
            self.buffer.resize(size)
        self.asked.buffer, self.asked.buffer_len = addressof(self.buffer.memory), size
        rest = CursorHandle()
        self.places = self.buffer.memory, rest, byref(self.asked), byref(rest), byref(self.error)


class Query:
    """Runs the statements of a connection. Only one thread at a time may use it."""

    def __init__(self) -> None:
        self.count = 0
        """How many statements were run."""
        self.is_cancelled = False
        """Whether the rows of the last one were cancelled while no call was fetching them. The next one ends them."""
        self.local: dict[str, bytes] = {}
        """The texts for `_local`, each as it is marshalled before its parameters."""
        self.calls: list[_Call] = []
        self._spare: Spare = []
        self._makers = MAKERS

    def keep_documents(self) -> None:
        """Leave the JSON of later results unparsed."""
        self._makers, self.calls, self._spare = {**self._makers, ("json", "loads"): Unparsed}, [], []

    def run(self, session: Any, operation: str, values: Any, begin: int, streams: bool) -> tuple[Reader, list[Row], int, int]:
        """Run a statement. `values` is the result of `marshalled` or of `encode`. Return the reader, the first rows, the number
        of affected rows and the last row id."""
        calls, cancel, timeout = self.calls, session._turn.handle, session._timeout()
        try:
            call = calls.pop()
        except IndexError:
            call = _Call(self._makers)
        if cancel is not call.cancel or timeout != call.timeout:
            call.asked.cancel = call.cancel = cancel
            call.asked.timeout_ms = call.timeout = timeout
        self.count, self.is_cancelled = self.count + 1, False
        if type(values) is not bytes:
            asked, text = call.asked, operation.encode()
            asked.sql, asked.sql_len, asked.params, asked.params_len = text, len(text), values or None, len(values)
        else:
            if len(values) > len(call.buffer.memory):
                call.renew(len(values))
                # A large buffer is not kept.
                calls = calls if len(values) <= Buffer.USUAL else []
            call.buffer.memory.raw = values
        memory, rest, query, out_rest, out_error = call.places
        try:
            send = library.quorate_session_stream if streams else library.quorate_session_query
            status = send(session._handle, query, begin, out_rest, out_error)
            if type(values) is not bytes:
                call.asked.sql, call.asked.params = None, _NO_VALUES
            if status:
                check_call(status, call.error)
            reader = CursorReader(session, rest, call.buffer, self._spare) if rest else None
        except BaseException:
            abandon(session, rest)
            raise
        if reader is None:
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
                    calls.append(call)
                    return whole, rows, affected, rowid
            except UNFIT:
                # The reader puts an error in the place of such a row.
                pass
            reader = CursorReader(session, rest, call.buffer, self._spare)
        # The library keeps a copy of the first rows, so a larger one is left to a fetch.
        call.renew(Buffer.USUAL)
        calls.append(call)
        return reader, reader.first, reader.rows_affected, reader.last_insert_id
