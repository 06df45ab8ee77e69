"""Statements that are sent to the server at once."""

from __future__ import annotations

from collections.abc import Iterable
from ctypes import byref

from quorate._errors import Error, invoke
from quorate._library import library
from quorate._owner import BatchHandle
from quorate._values import Parameters, Table, encode


def batch_of(statements: Iterable[tuple[str, Parameters]], table: Table, before: int = 0) -> BatchHandle:
    """Return a batch of the library. `before` is the number of statements in earlier batches of the same call."""
    batch = BatchHandle()
    invoke(library.quorate_batch_new, byref(batch))
    for number, (operation, parameters) in enumerate(statements, before + 1):
        try:
            text, values = operation.encode(), encode(parameters, operation, table)
        except Error as error:
            error.args = (f"statement {number} of the batch: {error}",)
            raise
        invoke(library.quorate_batch_queue, batch, text, len(text), values, len(values))
    return batch
