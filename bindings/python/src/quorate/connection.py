"""The DB-API (PEP 249) Connection class."""

from __future__ import annotations

import gc
import sys
import warnings
import weakref
from collections.abc import Iterable
from contextlib import ExitStack, nullcontext, suppress
from ctypes import byref, c_bool, c_void_p
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any

import quorate._errors as errors
from quorate import _declarations as c
from quorate._ending import LastCall, end
from quorate._errors import invoke
from quorate._interrupt import check_call, invoke_interruptible
from quorate._library import library
from quorate._owner import BufferHandle, ConnectionHandle
from quorate._session import MODES as MODES
from quorate._sqlite_methods import SqliteMethods
from quorate._values import Parameters
from quorate.cursor import Cursor
from quorate.notifications import Notifications
from quorate.rows import RowFactory, tuple_row

if TYPE_CHECKING:
    # Only the type of the public attribute `pool`. What a connection needs of its pool is in Source.
    from quorate.pool import Pool

# How long the end of the interpreter waits for a stream with unread rows, in seconds.
_END_TIMEOUT = 1.0
_UNCOMMITTED = "a connection was closed with uncommitted writes, which were rolled back; call commit() or rollback() first"


class Connection(SqliteMethods, Notifications, errors.HasExceptions):
    """A connection checked out of a pool. Closing it returns it to the pool.

    Threads may share it, each with cursors of its own. A thread that makes a call while another one runs waits for its
    turn, at most for the connection's timeout. All threads share the connection's transaction.

    If the database has transactions and `autocommit` is false, a statement implicitly begins one, which lasts until
    `commit` or `rollback`. On PostgreSQL every statement does so, even one that reads. A statement that PostgreSQL runs
    only outside of a transaction, such as VACUUM, runs outside if none is open. On dqlite an INSERT, UPDATE, DELETE or
    REPLACE begins one, as with Python's sqlite3, and earlier reads and DDL run outside. Picodata has no transactions:
    there `autocommit` is true, `commit` does nothing, and `rollback` raises NotSupportedError.

    As a context manager, it commits, or rolls back if the block raises an exception, and is then closed.
    """

    pool: Pool

    @property
    def node(self) -> str:
        """The address of the connected node; empty after a failure."""
        buffer = BufferHandle()
        with self._turn:
            invoke(library.quorate_connection_node, self._check(), byref(buffer))
        return buffer.text()

    @property
    def broken(self) -> bool:
        """Whether the connection has lost a session that cannot be replaced, so that each statement fails."""
        is_lost = c_bool()
        if not self.closed:
            with self._turn:
                invoke(library.quorate_connection_is_lost, self._check(), byref(is_lost))
        return is_lost.value

    def cursor(self, row_factory: RowFactory | None = None) -> Cursor:
        """Return a new cursor. Its rows are created by `row_factory`, or by the connection's row factory."""
        if self._handle is None:
            self._check()
        return Cursor(self, row_factory)

    def execute(self, operation: str, parameters: Parameters = ()) -> Cursor:
        """Run one statement on a new cursor, and return the cursor."""
        return self.cursor().execute(operation, parameters)

    def executemany(self, operation: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Run one statement with each set of parameters on a new cursor, and return the cursor."""
        return self.cursor().executemany(operation, seq_of_parameters)

    def executescript(self, script: str) -> Cursor:
        """Run several statements on a new cursor, and return the cursor; see `Cursor.executescript`."""
        return self.cursor().executescript(script)

    def _plain_rows(self, operation: str, parameters: tuple[Any, ...]) -> Iterable[tuple[Any, ...]]:
        cursor = self.cursor(tuple_row)
        cursor._is_plain = True
        return cursor.execute(operation, parameters)

    def ping(self) -> None:
        """Check that the server replies."""
        with self._turn:
            self._call(library.quorate_connection_ping)
        self._call_notify_handlers()

    def close(self) -> None:
        """Return the connection to its pool. An open transaction is rolled back, with an UncommittedWarning if it has
        written. If a stream outside a transaction still has unread rows, it first runs to completion, and any error
        from it is raised.

        Closing again does nothing. In a forked child, closing does nothing either, because the connection belongs to
        the parent. If a signal handler closes the connection while a statement waits, that statement ends first.
        """
        self._close(stacklevel=3)

    def _close(self, stacklevel: int) -> None:
        self._end_waits()
        if self._handle is None:
            return
        if self._is_interrupted():
            self._turn.afterwards, self._handle = partial(self._close_afterwards, self._handle), None
            self._turn.ready = None
            return
        with nullcontext() if self.inherited else self._turn:
            loses_writes = self._has_uncommitted()
            try:
                self._finish_statement(c.STEP_FINISH_STREAM)
            finally:
                self._return_to_pool()
        if loses_writes:
            self._warn_of_lost_writes(stacklevel + 1)

    def _close_afterwards(self, handle: ConnectionHandle) -> None:
        with self._turn:
            self._handle = handle
            self._do(c.STEP_END_CANCELLED_ROWS)
            self._close(stacklevel=1)

    @staticmethod
    def _warn_of_lost_writes(stacklevel: int) -> None:
        # A program that is stopped in the middle of a transaction has made no mistake. Python hides this category unless asked.
        warnings.warn(_UNCOMMITTED, ResourceWarning if end.has_begun else errors.UncommittedWarning, stacklevel)

    def _has_uncommitted(self) -> bool:
        with suppress(errors.Error):
            return not self.inherited and bool(self._state().may_write)
        return False

    def _finish_statement(self, step: int = c.STEP_FINISH_ROWS) -> None:
        """Let a statement outside of a transaction reach its commit, and discard its unread rows."""
        if not self.inherited and self._state().awaits_commit:
            self._do(step)

    def _return_to_pool(self) -> None:
        handle, self._handle = self._handle, None
        if handle is None:
            return
        error = c_void_p()
        status = library.quorate_connection_close(handle, byref(error))
        # A call beneath this one may still have the handle, so it is freed with its last reference.
        del handle
        try:
            if not self.inherited:
                check_call(status, error)
        finally:
            self.pool._connection_closed(self)

    def _prepare_end(self) -> LastCall | None:
        if self._handle is None or self._turn.owners:
            return None
        timeout, self.timeout = self.timeout, _END_TIMEOUT
        try:
            self._finish_statement()
        except errors.Error as error:
            # An exception would keep the other connections from being closed.
            with suppress(OSError, ValueError):
                print(f"quorate: {errors.conceal(error)}", file=sys.stderr)
        finally:
            self.timeout = timeout
        # If the program drops the connection, its locks are released at once.
        close, handle = library.quorate_connection_close, weakref.ref(self._handle)
        return lambda: close(handle(), None)

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if self.closed:
            return
        self._end_waits()
        if kind is None:
            try:
                self._finish_statement()
                self.commit()
            finally:
                self.close()
            return
        # The original exception is raised, not one from the rollback. What was not committed ends with the
        # connection.
        with suppress(errors.Error):
            try:
                if issubclass(kind, Exception):
                    self._finish_statement()
                elif not self.inherited and not self._state().transaction:
                    # After Ctrl-C, nothing waits for unread rows.
                    self._do(c.STEP_ABANDON_ROWS)
                if self.pool.has_transactions:
                    self.rollback()
            finally:
                self.close()

    def _change_user(self) -> None:
        """Tell the library that another pool passes the connection to its next user."""
        with self._turn:
            invoke_interruptible(library.quorate_connection_change_user, self._handle)

    def __del__(self) -> None:
        if self._handle is None:
            return
        if end.last_thread is not None:
            # The finalizer of an object of the program may still commit.
            if self._has_uncommitted():
                self._warn_of_lost_writes(stacklevel=3)
        elif gc.is_finalized(self) and self._has_uncommitted():
            # Only the garbage collector sets that mark before the call. Another finalizer of the cycle may still commit.
            if not _collected:
                gc.callbacks.append(_after_collection)
            _collected.append(self)
        else:
            self._abandon()

    def _abandon(self) -> None:
        loses_writes = self._has_uncommitted()
        try:
            self._finish_statement()
        except errors.Error as error:
            # Python prints an error that is raised here.
            errors.conceal(error)
            raise
        if loses_writes:
            self._warn_of_lost_writes(stacklevel=4)


# Connections with uncommitted writes that the running garbage collection has found.
_collected: list[Connection] = []


def _after_collection(phase: str, details: object) -> None:
    gc.callbacks.remove(_after_collection)
    with ExitStack() as connections:
        while _collected:
            connections.callback(_collected.pop()._abandon)
