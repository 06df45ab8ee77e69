"""The connection of PEP 249."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterable
from contextlib import nullcontext, suppress
from ctypes import byref, c_bool, c_size_t, c_void_p
from time import monotonic
from types import TracebackType
from typing import TYPE_CHECKING, Any

import quorate._errors as errors
from quorate import _declarations as c
from quorate._blocks import TransactionBlocks
from quorate._converters import Converters
from quorate._ending import end
from quorate._errors import InterfaceError, NotSupportedError, ProgrammingError, invoke
from quorate._interrupt import ConnectionLock, check_call, invoke_interruptible
from quorate._library import library, milliseconds, text_at
from quorate._owner import ConnectionHandle, Owner, RowsHandle, TransactionHandle
from quorate._query import Query
from quorate._rows import Reader
from quorate._settings import MODES as MODES
from quorate._settings import Settings, number_of
from quorate._sqlite_methods import SqliteMethods
from quorate._statements import Statement, read
from quorate._unread import UnreadRows
from quorate._values import Parameters
from quorate.cursor import Cursor
from quorate.notifications import Notifications
from quorate.rows import RowFactory, tuple_row

if TYPE_CHECKING:
    from quorate.pool import Pool

# How long the end of the interpreter waits for a connection, in seconds.
_END_TIMEOUT = 1.0
# The PostgreSQL function that refuses a prepared statement whose table has changed its columns since. Outside of a
# transaction, the library prepares the statement again.
_OUT_OF_DATE = "RevalidateCachedQuery"
_UNCOMMITTED = "a connection was closed with uncommitted writes, which were rolled back; call commit() or rollback() first"


class Connection(Owner, UnreadRows, Settings, Notifications, SqliteMethods, TransactionBlocks):
    """A connection that was checked out of a pool, until it is closed.

    Threads may share it, each with cursors of its own. A thread that makes a call while another one runs waits for
    its turn, at most for the connection's timeout. What the threads write is one transaction.

    If the database has transactions and `autocommit` is false, a statement begins one, which lasts until `commit` or
    `rollback`. On PostgreSQL every statement does so, even one that reads. A statement that PostgreSQL runs only
    outside of a transaction, such as VACUUM, runs outside if none is open. On dqlite an INSERT, UPDATE, DELETE or
    REPLACE begins one, as with Python's sqlite3, and earlier reads and DDL run outside. Picodata has no transactions:
    there `autocommit` is true, `commit` does nothing, and `rollback` raises NotSupportedError.

    As a context manager, it commits, or rolls back if an exception leaves the block, and is then closed.
    """

    # PEP 249 also expects the exceptions on the connection.
    Warning = errors.Warning
    Error = errors.Error
    InterfaceError = errors.InterfaceError
    DatabaseError = errors.DatabaseError
    DataError = errors.DataError
    OperationalError = errors.OperationalError
    IntegrityError = errors.IntegrityError
    InternalError = errors.InternalError
    ProgrammingError = errors.ProgrammingError
    NotSupportedError = errors.NotSupportedError

    def __init__(
        self,
        pool: Pool,
        *,
        autocommit: bool = False,
        transaction_mode: str | None = None,
        timeout: float | None = None,
        row_factory: RowFactory | None = tuple_row,
        acquire: Callable[[int], ConnectionHandle] | None = None,
    ) -> None:
        # `acquire` checks out the library's connection, within the given number of milliseconds. By default the pool
        # does so.
        self._handle: ConnectionHandle | None = None
        self._set_foreign_keys = False
        # Whether something was applied since the last commit; see `take_written`.
        self._written = False
        self._transaction: TransactionHandle | None = None
        self._open = None
        if transaction_mode is None:
            transaction_mode = pool._transaction_mode
        number_of(transaction_mode)
        self.pool = pool
        self.row_factory = row_factory
        self.transaction_mode = transaction_mode
        self.timeout = timeout
        """The seconds that a call may take; None means the pool's timeout."""
        # The time by which all calls have to end, by the monotonic clock.
        self._until: float | None = None
        self._autocommit = autocommit or not pool.has_transactions
        self._query = Query()
        self._turn = ConnectionLock(self._limit)
        # Whether a statement of the open transaction may have written something, as far as its text tells.
        self._may_write = False
        # Whether it has run a statement without rows, such as SET, LOCK or SAVEPOINT.
        self._has_commands = False
        self._is_deferred = False
        # Whether a statement has begun the open transaction, and not `begin`.
        self._is_implicit = False
        self._converters: Converters | None = None
        # The error of unread rows after which the open transaction can only be rolled back, until the program gets it.
        self._rows_error: errors.Error | None = None
        pool._connection_opens(self)
        try:
            self._handle = (acquire or pool._acquire)(milliseconds(timeout))
        except BaseException:
            with suppress(errors.Error):
                pool._connection_closed(self)
            raise
        pool._close_at_exit(self)

    @property
    def closed(self) -> bool:
        """Whether the connection was closed."""
        return self._handle is None

    @property
    def inherited(self) -> bool:
        """Whether the connection was opened before this process was forked, so that it belongs to the parent."""
        return self.pool.inherited

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open, or was lost and has yet to be rolled back."""
        self._check()
        with self._inside():
            return self._has_transaction()

    @property
    def node(self) -> str:
        """The address of the node at the other end of the connection; empty after a failure."""
        self._check()
        buffer, length = c_void_p(), c_size_t()
        with self._inside():
            invoke(library.quorate_connection_node, self._handle, byref(buffer))
        address = text_at(library.quorate_buffer_data(buffer, byref(length)), length.value)
        library.quorate_buffer_free(buffer)
        return address

    def cursor(self, row_factory: RowFactory | None = None) -> Cursor:
        """Return a new cursor. Its rows are created by `row_factory`, or by that of the connection."""
        self._check()
        return Cursor(self, row_factory)

    def execute(self, operation: str, parameters: Parameters = ()) -> Cursor:
        """Run one statement on a new cursor, and return the cursor."""
        return self.cursor().execute(operation, parameters)

    def executemany(self, operation: str, seq_of_parameters: Iterable[Parameters]) -> Cursor:
        """Run one statement with each set of parameters on a new cursor, and return the cursor."""
        return self.cursor().executemany(operation, seq_of_parameters)

    def begin(self, mode: str | None = None) -> None:
        """Begin a transaction now: `deferred`, `immediate` or `exclusive` (SQLite, "BEGIN TRANSACTION").

        With `immediate`, a connection that meets another one's write waits for it, for at most `busy_timeout`.

        An open transaction that has written nothing continues as this one, with its settings and locks.
        ProgrammingError: it may have written something.
        """
        self._check()
        if not self.pool.has_transactions:
            raise NotSupportedError("Picodata has no transactions")
        number = number_of(mode or self.transaction_mode)
        is_deferred, handle = number == c.TRANSACTION_MODE_DEFERRED, TransactionHandle()
        with self._turn:
            self._keep_open_rows()
            if self._transaction is not None and self._continues(is_deferred):
                self._is_implicit = False
                return
            self._free_transaction()
            begin = library.quorate_connection_begin
            invoke_interruptible(begin, self._handle, number, self._timeout(), self._turn.handle, byref(handle))
            self._transaction, self._is_deferred = handle, is_deferred
            if self._characteristics:
                try:
                    self._run(f"SET TRANSACTION {self._characteristics}").free()
                except BaseException as error:
                    self._free_transaction()
                    if isinstance(error, errors.Error):
                        errors.mark_not_applied(error)
                    raise

    def commit(self) -> None:
        """Commit the transaction. Do nothing if none is open.

        After an error whose outcome is UNKNOWN, everything may have been applied, or nothing.
        """
        self._written = False
        self._end("COMMIT", library.quorate_transaction_commit)
        self._call_notify_handlers()

    def rollback(self) -> None:
        """Roll back the transaction. Do nothing if none is open. NotSupportedError on Picodata, which has no
        transactions."""
        self._check()
        if not self.pool.has_transactions:
            raise NotSupportedError("Picodata has no transactions: what was written stays")
        self._end("ROLLBACK", library.quorate_transaction_rollback)
        self._call_notify_handlers()

    def take_written(self) -> bool:
        """Return whether a database without transactions has applied something since the last `commit` or the last
        call of this method."""
        written, self._written = self._written, False
        return written

    def _end(self, word: str, function: Any) -> None:
        self._check()
        if self._blocks:
            raise ProgrammingError(f"a `transaction` block is open, and its end decides; it allows no {word.lower()}")
        with self._turn:
            if self._open is not None and self._open.reader.awaits_commit:
                self._keep_open_rows()
            if not self._has_transaction():
                self._free_transaction()
                return
            self._keep_open_rows()
            if self._transaction is None and not self._has_transaction():
                # The error of unread rows has ended it.
                return
            try:
                if self._transaction is not None:
                    invoke_interruptible(function, self._transaction, self._timeout(), self._turn.handle)
                else:
                    # The transaction was begun by the text of a statement.
                    self._exec(word)
            finally:
                self._free_transaction()

    def ping(self) -> None:
        """Check that the server replies."""
        self._check()
        with self._inside():
            self._keep_open_rows()
            invoke_interruptible(library.quorate_connection_ping, self._handle, self._timeout(), self._turn.handle)
        self._call_notify_handlers()

    def cancel(self) -> None:
        """End the call that runs on the connection in another thread, or, from a signal handler, in this one. That
        call raises OperationalError of kind `cancelled`, whose outcome tells what became of the statement. If no call
        is running, but rows are being read, the next call that fetches more of them raises this error. Otherwise do
        nothing. This method never blocks, and any thread may call it.
        """
        self._check()
        if not self._turn.cancel() and (opened := self._open) is not None:
            opened.reader.is_cancelled = True

    def close(self) -> None:
        """Return the connection to its pool. An open transaction is rolled back, with an UncommittedWarning if it has
        written. A statement outside of a transaction whose rows are unread runs to its end first, and its error is raised.

        Closing again does nothing. In a forked child, closing does nothing either, because the connection belongs to
        the parent.
        """
        self._close(stacklevel=3)

    def _close(self, stacklevel: int) -> None:
        loses_writes = self._has_uncommitted()
        try:
            self._finish_statement()
            if self._open is not None and self._open.reader.is_exported and not self.inherited:
                with self._inside():
                    self._keep_open_rows()
        finally:
            self._return_to_pool()
        if loses_writes:
            self._warn_of_lost_writes(stacklevel + 1)

    @staticmethod
    def _warn_of_lost_writes(stacklevel: int) -> None:
        # A program that is stopped in the middle of a transaction has made no mistake. Python hides this category unless asked.
        warnings.warn(_UNCOMMITTED, ResourceWarning if end.has_begun else errors.UncommittedWarning, stacklevel)

    def _has_uncommitted(self) -> bool:
        if self._handle is None or not self._may_write or self.inherited:
            return False
        with suppress(errors.Error):
            return self.in_transaction
        return False

    def _return_to_pool(self) -> None:
        if self._handle is None:
            return
        with nullcontext() if self.inherited else self._inside():
            self._give_back_settings()
            handle, self._handle, self._open = self._handle, None, None
            error = c_void_p()
            status = library.quorate_connection_close(handle, byref(error))
            self._free_transaction()
            self._query.free()
            handle.free()
        try:
            if not self.inherited:
                check_call(status, error)
        finally:
            self.pool._connection_closed(self)

    def _close_early(self) -> None:
        # Another thread may be in the middle of a call.
        self.timeout = _END_TIMEOUT
        with suppress(errors.Error):
            self._turn.cancel()
            self.close()

    def __enter__(self) -> Connection:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self.closed:
            return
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
                elif self._transaction is None:
                    # After Ctrl-C, nothing waits for unread rows.
                    self._open = None
                if self.pool.has_transactions:
                    self.rollback()
            finally:
                self.close()

    def _check(self) -> ConnectionHandle:
        if self._handle is None:
            raise InterfaceError("the connection was closed")
        return self._handle

    def _limit(self) -> float | None:
        """Return the seconds that a call may take; None is no limit."""
        return self.pool._timeout if self.timeout is None else self.timeout

    def _timeout(self) -> int:
        """Return the time that is left for the current call. A part of it may have passed while waiting or beginning
        a transaction."""
        if monotonic() - self._turn.began < 0.01 and self._until is None:
            return c.TIMEOUT_DEFAULT if self.timeout is None else milliseconds(self.timeout)
        return self._time_left()

    def _time_left(self) -> int:
        """Like `_timeout`, but as a number that also limits the reading of all results, which the library's default
        does not."""
        now = monotonic()
        gone = now - self._turn.began
        limit = self._limit()
        if self._until is not None:
            limit = max(0.0, self._until - now) if limit is None else min(limit - gone, self._until - now)
            return milliseconds(max(0.0, limit))
        return milliseconds(self.timeout if limit is None else max(0.0, limit - gone))

    def _inside(self) -> ConnectionLock:
        """Return the lock that keeps other threads out."""
        return self._turn

    def _change_user(self) -> None:
        """Tell the library that another pool passes the connection to its next user."""
        with self._inside():
            error = c_void_p()
            check_call(library.quorate_connection_change_user(self._handle, byref(error)), error)

    def _has_transaction(self) -> bool:
        open_, error = c_bool(), c_void_p()
        status = library.quorate_connection_in_transaction(self._handle, byref(open_), byref(error))
        if status:
            check_call(status, error)
        return open_.value

    def _continues(self, is_deferred: bool) -> bool:
        """Return whether the open transaction serves as the one that `begin` is asked for. If not, nothing is lost by
        ending it. ProgrammingError: neither is so."""
        is_dqlite = self.pool._is_dqlite
        # On PostgreSQL a function may write as well. The server numbers a transaction when it first writes.
        question = "SELECT 1" if is_dqlite else "SELECT 1 WHERE txid_current_if_assigned() IS NOT NULL"
        try:
            answer = self._run(question)
            has_row = bool(answer.first or answer.fetch(1))
            answer.close()
        except errors.Error as error:
            if error.kind == "disconnected" and error.node is None:
                # An earlier error has told the program that the transaction was lost.
                return False
            if error.kind != "database":
                raise
            # The transaction has failed, and the program was told.
            has_written, is_usable = self._may_write, False
        else:
            has_written = self._may_write if is_dqlite else has_row
            # A deferred transaction of SQLite has no write lock.
            is_usable = not is_dqlite or is_deferred or not self._is_deferred
        if has_written or (self._has_commands and not is_usable):
            raise ProgrammingError("a transaction is open already and may have changed something; commit or roll it back")
        return is_usable

    def _roll_back_after(self, error: errors.Error) -> None:
        """Roll back the transaction that `begin` has begun, and give an error the outcome of all of it."""
        whole = c_bool()
        with suppress(errors.Error), self._inside():
            with suppress(errors.Error):
                self._keep_open_rows()
            ask = library.quorate_connection_can_roll_back
            invoke_interruptible(ask, self._handle, self._timeout(), self._turn.handle, byref(whole))
            self.rollback()
        (errors.mark_not_applied if whole else errors.mark_unknown)(error)

    def _read(self, operation: str) -> Statement:
        return read(operation, self.pool._is_dqlite)

    def _begins_with(self, operation: str) -> bool:
        """Return whether a statement has to begin a transaction now, outside of autocommit."""
        if self._transaction is not None:
            return False
        statement = self._read(operation)
        wants = statement.wants_transaction if self.pool._is_dqlite else not statement.rules_transaction
        # A BEGIN of the program must not lose the characteristics.
        wants = wants or (bool(self._characteristics) and statement.command in ("BEGIN", "START TRANSACTION"))
        return wants and self.pool.has_transactions and not self._has_transaction()

    def _prepare(self, operation: str) -> bool:
        """Begin a transaction if a statement needs one. Return whether to call `_end_failed_transaction` if the statement
        fails."""
        if self._autocommit or not self._begins_with(operation):
            return False
        self.begin()
        self._is_implicit = True
        return not self.pool._is_dqlite

    def _end_failed_transaction(self, operation: str, error: BaseException) -> bool:
        """End a PostgreSQL transaction whose only statement has failed, and return whether to run that statement once
        more.

        A statement that fails while it reads or defines something leaves nothing behind, so a program may continue
        without a rollback. After an INSERT, UPDATE or DELETE the program has to know of the failure, and the
        transaction stays open.
        """
        once_more = isinstance(error, errors.Error) and (
            # Outside of a transaction, `read_only` would not apply.
            (error.sqlstate == errors.NOT_IN_TRANSACTION and not self._read_only) or error.diag.source_function == _OUT_OF_DATE
        )
        if once_more or not self._read(operation).writes:
            with suppress(errors.Error):
                self.rollback()
        return once_more

    def _after(self, statement: Statement, affected: int) -> None:
        """Record what else a statement without rows may have done: ended the transaction, or switched foreign keys
        off."""
        self._written = self._written or affected > 0 or not statement.writes
        self._may_write, self._has_commands = self._may_write or not statement.only_reads, True
        if self._transaction is None and statement.command in ("BEGIN", "START TRANSACTION"):
            self._may_write = False
        if statement.sets_foreign_keys:
            self._set_foreign_keys = True
        if self._transaction is not None and statement.may_end_transaction and not self._has_transaction():
            self._free_transaction()

    def _note_failure(self, error: BaseException) -> None:
        if self._rows_error is not None and isinstance(error, errors.Error) and error.sqlstate == errors.FAILED_TRANSACTION:
            error.__cause__, self._rows_error = self._rows_error, None
        self._written = self._written or not isinstance(error, errors.Error) or error.outcome == errors.Outcome.UNKNOWN

    def _give_back_settings(self) -> None:
        """Make dqlite enforce foreign keys again, as on a new connection, for the next user of this one."""
        if self._set_foreign_keys and not self.inherited:
            self._set_foreign_keys = False
            # If this fails, the pool gives up the connection.
            with suppress(errors.Error):
                self.rollback()
                self.execute("PRAGMA foreign_keys = ON")

    def __del__(self) -> None:
        if self._handle is not None:
            loses_writes = self._has_uncommitted()
            self._give_back_settings()
            if not end.has_begun:
                # Python prints an error that is raised here.
                self._finish_statement()
            if loses_writes:
                self._warn_of_lost_writes(stacklevel=3)

    def _run(self, operation: str, values: Any = ()) -> Reader:
        turn = self._turn
        turn.rows_handle = turn.handle
        return self._query.run(self._handle, operation, values, self._timeout(), turn.handle)

    def _exec(self, operation: str) -> None:
        """Run a statement without rows. Unlike a query, it may be the ROLLBACK of a transaction that was lost."""
        text, bounds = operation.encode(), (self._timeout(), self._turn.handle)
        run, result = library.quorate_connection_exec, c.Result()
        invoke_interruptible(run, self._handle, text, len(text), None, 0, *bounds, byref(result))

    def _rows_again(self) -> RowsHandle:
        """Return all rows of the last statement once more."""
        handle = RowsHandle()
        invoke(library.quorate_connection_rows_again, self._handle, byref(handle))
        return handle

    def _free_transaction(self) -> None:
        transaction, self._transaction = self._transaction, None
        self._may_write, self._has_commands, self._is_implicit, self._rows_error = False, False, False, None
        if transaction is not None:
            transaction.free()
