"""Statements that are sent to the server at once."""

from __future__ import annotations

from ctypes import byref

from quorate._closing import Closing
from quorate._errors import Error, invoke
from quorate._library import library
from quorate._owner import BatchHandle
from quorate._values import Parameters, encode


class Batch(Closing):
    """A batch of the library, which this object owns until it is closed."""

    def __init__(self, is_dqlite: bool, before: int = 0) -> None:
        # `before` is the number of statements in earlier batches of the same call.
        self._is_dqlite, self._before = is_dqlite, before
        self.handle = BatchHandle()
        invoke(library.quorate_batch_new, byref(self.handle))

    def queue(self, operation: str, text: bytes, parameters: Parameters) -> None:
        """Add a statement, given both as text and encoded."""
        try:
            values = encode(parameters, operation, self._is_dqlite)
        except Error as error:
            error.args = (f"statement {self._before + len(self) + 1} of the batch: {error}",)
            raise
        invoke(library.quorate_batch_queue, self.handle, text, len(text), values, len(values))

    def __len__(self) -> int:
        count: int = library.quorate_batch_len(self.handle)
        return count

    def clear(self) -> None:
        """Remove all statements."""
        invoke(library.quorate_batch_clear, self.handle)

    def close(self) -> None:
        """Free the batch."""
        self.handle.free()
