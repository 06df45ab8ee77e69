"""Transactions that are retried if nothing of them was applied and the cause is transient."""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, TypeVar

from quorate._errors import Error, Outcome, mark_not_applied
from quorate._library import check_timeout

if TYPE_CHECKING:
    from quorate.connection import Connection

T = TypeVar("T")

# Seconds between two attempts: the first pause, and the longest.
_PAUSES = (0.002, 0.1)
# Errors that are caused by another transaction or by a new leader. After other errors, the next attempt would fail
# the same way.
_AGAIN = ("busy", "not_leader", "disconnected")


def run(open_connection: Callable[[float | None], Connection], body: Callable[[Connection], T], limit: float | None) -> T:
    """Run `body` on a connection in a transaction, and commit that, all within `limit` seconds."""
    until = None
    if limit is not None:
        check_timeout(limit)
        until = time.monotonic() + limit
    pause, before = _PAUSES[0], None
    try:
        while True:
            left = None if until is None else max(0.0, until - time.monotonic())
            try:
                with open_connection(left) as connection:
                    connection._until = until
                    return _attempt(connection, body)
            except _Again as again:
                before = again.error
            except Error as error:
                # If there were earlier attempts, the error that ended them is the cause.
                if before is not None and error.kind in ("timeout", "pool_timeout") and error.outcome != Outcome.UNKNOWN:
                    raise before from error
                raise
            if until is not None and time.monotonic() + pause >= until:
                raise before
            time.sleep(pause * random.uniform(0.5, 1))
            pause = min(2 * pause, _PAUSES[1])
    finally:
        # See check_call.
        del before


class _Again(Exception):
    def __init__(self, error: Error) -> None:
        self.error = error


def _attempt(connection: Connection, body: Callable[[Connection], T]) -> T:
    with _repeated():
        connection.begin()
    begun = connection._transaction
    try:
        value = body(connection)
    except Error as error:
        # The body may have ended the transaction itself, and what it did afterwards stays.
        if connection._transaction is not begun:
            error.outcome, error.is_retryable = Outcome.UNKNOWN, False
            raise
        with suppress(Error):
            connection.rollback()
        mark_not_applied(error)
        with _repeated():
            raise
    with _repeated():
        connection.commit()
    return value


@contextmanager
def _repeated() -> Iterator[None]:
    """Mark errors after which nothing was applied and the next attempt may succeed."""
    try:
        yield
    except Error as error:
        if error.kind in _AGAIN and error.outcome != Outcome.UNKNOWN:
            raise _Again(error) from None
        raise
