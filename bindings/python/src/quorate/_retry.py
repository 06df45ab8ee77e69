"""Transactions that are run again. The library decides whether, and after which pause."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable
from contextlib import AbstractContextManager

from quorate import _declarations as c
from quorate._errors import Error, mark_unknown, status_of
from quorate._library import check_timeout, library
from quorate._session import Session


def run[S: Session, T](
    open_connection: Callable[[float | None], AbstractContextManager[S]], body: Callable[[S], T], limit: float | None
) -> T:
    """Run `body` on a connection in a transaction, and commit that, all within `limit` seconds."""
    until = None
    if limit is not None:
        check_timeout(limit)
        until = time.monotonic() + limit
    before, attempts = None, itertools.count()
    try:
        while True:
            retries = next(attempts)
            try:
                with open_connection(None if until is None else max(0.0, until - time.monotonic())) as connection:
                    connection._until = until
                    return _attempt(connection, body)
            except Error as error:
                step = library.quorate_retry_next(status_of(error), error.outcome, retries)
                if step == c.RETRY_REPORT_PREVIOUS and before is not None:
                    raise before from error
                pause = library.quorate_retry_pause(retries) / 1e6
                if step != c.RETRY_AGAIN or (until is not None and time.monotonic() + pause >= until):
                    raise
                before = error
            time.sleep(pause)
    finally:
        # See check_call.
        del before


def _attempt[S: Session, T](connection: S, body: Callable[[S], T]) -> T:
    """Run the transaction once. An error has the outcome of all of it."""
    connection.begin()
    begun = connection._state().transaction
    try:
        value = body(connection)
    except Error as error:
        # The body may have ended the transaction itself, and what it did until then stays.
        if connection._state().transaction == begun:
            connection._roll_back_after(error)
        else:
            mark_unknown(error)
        raise
    is_whole = connection._state().transaction == begun
    try:
        connection.commit()
    except Error as error:
        if not is_whole:
            mark_unknown(error)
        raise
    return value
