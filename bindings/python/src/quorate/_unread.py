"""Rows that a connection has not read to their end when it has to do something else."""

from __future__ import annotations

import threading
import weakref
from collections.abc import Callable
from contextlib import suppress
from time import monotonic
from typing import TYPE_CHECKING, NamedTuple

import quorate._errors as errors
from quorate import _interrupt
from quorate._errors import invoke
from quorate._interrupt import ConnectionLock, invoke_interruptible
from quorate._library import library
from quorate._owner import ConnectionHandle, TransactionHandle
from quorate._query import Query
from quorate._rows import MAX_ROWS, Reader
from quorate._statements import Statement, selects_from_target

# In milliseconds, well within the grace period of signal handlers.
_POLL_TIME = 20


class _Unread(NamedTuple):
    """The rows that a connection is reading."""

    reader: Reader
    cursor: weakref.ref[object]
    """Whose rows they are. It is not kept alive, because it would keep the connection alive."""
    operation: str
    alone: bool
    """Whether the statement is all that the open transaction has done."""


class UnreadRows:
    """The part of a connection that keeps or discards them."""

    timeout: float | None
    _open: _Unread | None
    _parked: tuple[tuple[weakref.ref[Reader], str], ...] = ()
    """The results whose rest may still be on the node, with their queries."""
    _handle: ConnectionHandle | None = None
    _transaction: TransactionHandle | None
    _turn: ConnectionLock
    _query: Query
    _rows_error: errors.Error | None

    if TYPE_CHECKING:

        @property
        def inherited(self) -> bool: ...
        def _inside(self) -> ConnectionLock: ...
        def _timeout(self) -> int: ...
        def _limit(self) -> float | None: ...
        def _renew_rows(self, began: float | None) -> None: ...
        def _has_transaction(self) -> bool: ...
        def _read(self, operation: str) -> Statement: ...
        def _end_failed_transaction(self, operation: str, error: BaseException) -> bool: ...

    def _finish_statement(self) -> None:
        """Let a statement outside of a transaction reach its commit, and discard its unread rows."""
        opened = self._open
        if opened is not None and opened.reader.awaits_commit and not self.inherited:
            with self._inside():
                self._discard_rows(opened.reader)

    def _keep_open_rows(self, in_memory: bool = False) -> None:
        """Let a cursor keep its unread rows, and their error, before the connection does something else. The rows of a
        cursor that no longer exists are discarded. With `in_memory`, none are left to the node."""
        opened, self._open = self._open, None
        if opened is None:
            return
        reader = opened.reader
        if reader.is_final and reader.is_exported:
            self._discard(opened, lambda: invoke_interruptible(library.quorate_connection_finish_query, self._handle))
            return
        if opened.cursor() is None:
            if reader.is_native and reader.untouched and reader.has_rest:
                self._query.dropped = opened.operation
            # With another server, the library may give up a connection with much left to read, and lose the transaction.
            self._discard(opened, reader.close if reader.is_native or not self._has_transaction() else reader.drop)
            return
        # The rows of a write are counted for `rowcount`.
        if reader.has_rest and not in_memory and not self._read(opened.operation).writes:
            self._query.forget_last_rows()
            self._open = opened
            error = reader.set_aside(self._timeout())
            self._open = None
            if reader.is_parked:
                self._forget_ended_results()
                self._parked += ((weakref.ref(reader), opened.operation),)
        else:
            error = reader.keep()
        try:
            if error is not None:
                self._ended_by(error, opened)
        finally:
            del error

    def _forget_ended_results(self) -> None:
        self._parked = tuple(one for one in self._parked if (reader := one[0]()) and reader.has_rest)

    def _finishes_results(self, write: str) -> bool:
        """Return whether results wait on the node, and it has to finish them all before a write. In a deferred transaction it
        does so without the write lock. But an older node finishes them before any deferred BEGIN, so other writes have none."""
        if self._open is None and not self._parked:
            return False
        with self._inside():
            self._keep_open_rows()
            self._forget_ended_results()
            return bool(self._parked) and all(selects_from_target(query, write) for _, query in self._parked)

    def _resume_rows(self, reader: Reader) -> None:
        """Receive more of the rows that were set aside, if their cursor has fetched all others."""
        if reader.needs_connection:
            self._keep_open_rows()
            reader.resume(self._timeout(), self._turn.handle)

    def _await_rows(self, reader: Reader, began: float) -> int:
        """Wait for rows in short calls, between which a signal handler can commit. Return how many to fetch."""
        if not self._has_transaction() or threading.get_ident() != _interrupt._main.thread:
            return MAX_ROWS
        # The pool's timeout is for each wait.
        began = monotonic() if self.timeout is None else began
        while not (ready := reader.poll(_POLL_TIME)):
            if (limit := self._limit()) is not None and monotonic() - began >= limit:
                invoke(library.quorate_connection_renew_timeout, self._handle, 0)
                return 1
            self._renew_rows(began)
        return ready

    def _end_cancelled_rows(self) -> None:
        """End rows whose call an exception has cancelled, so that the next statement does not fail for them."""
        if self._open is not None and library.quorate_cancel_is_fired(self._turn.rows_handle):
            with suppress(errors.Error), self._inside():
                self._keep_open_rows()

    def _discard_rows(self, reader: Reader) -> None:
        """End rows that their cursor no longer needs."""
        opened = self._open
        if opened is None or opened.reader is not reader:
            reader.close()
            return
        self._open = None
        self._discard(opened, reader.close)

    def _discard(self, opened: _Unread, discard: Callable[[], None]) -> None:
        try:
            discard()
        except errors.Error as error:
            self._ended_by(error, opened)

    def _ended_by(self, error: errors.Error, opened: _Unread) -> None:
        """Handle an error that has ended unread rows before something else is done. It is raised only if the program has
        to know of it now."""
        self._rows_failed(opened, error)
        if opened.reader.is_final:
            # The call that raises it is another one, and to retry that would not run this statement again.
            error.is_retryable = False
            error.args = (f"{error}; this error is from the previous statement, whose rows were not all read",)
        if opened.reader.is_final or error.kind == "cancelled" or self._read(opened.operation).writes:
            try:
                raise error
            finally:
                # See check_call.
                del error
        if self._transaction is not None:
            # A traceback would keep the connection alive.
            self._rows_error = error.with_traceback(None)

    def _reading(self, reader: Reader, cursor: object, operation: str, alone: bool) -> None:
        self._open = _Unread(reader, weakref.ref(cursor), operation, alone)

    def _rows_failed(self, opened: _Unread, error: errors.Error) -> None:
        """Handle an error from the server that has ended the rows."""
        if opened.alone:
            self._end_failed_transaction(opened.operation, error)
