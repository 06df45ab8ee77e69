"""What a connection shares with its cursors, their COPY and its pool: the library's connection, the turn of the threads, the
deadline of a call, and the open transaction."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from ctypes import byref, c_bool, c_void_p
from time import monotonic
from typing import Any

import quorate._errors as errors
from quorate import _declarations as c
from quorate._blocks import TransactionBlocks
from quorate._converters import Converters
from quorate._documents import Parser
from quorate._ending import LastCall
from quorate._errors import InterfaceError, NotSupportedError, ProgrammingError, invoke
from quorate._guests import Guests, Ticket, attempting, is_overtaken, refusal
from quorate._interrupt import ConnectionLock, check_call, invoke_interruptible
from quorate._library import library, milliseconds
from quorate._owner import ConnectionHandle, Owner, RowsHandle, TransactionHandle
from quorate._query import Query
from quorate._rows import Reader
from quorate._settings import Settings, number_of
from quorate._source import Source
from quorate._statements import Statement, read
from quorate.notifications import Notifications
from quorate.rows import RowFactory, tuple_row

# The PostgreSQL function that refuses a prepared statement whose table has changed its columns since. Outside of a
# transaction, the library prepares the statement again.
_OUT_OF_DATE = "RevalidateCachedQuery"
# SQLite's code for a COMMIT outside of a transaction.
_NO_TRANSACTION = 1
# Its code for a write in a transaction whose snapshot is outdated.
_BUSY_SNAPSHOT = 517
# For how many seconds a signal handler waits for the end of a statement.
_GRACE = 0.1


def _ask_transaction(connection: Session, found: list[bool]) -> None:
    found.append(connection._has_transaction())


class Session(Owner, Guests, Settings, Notifications, TransactionBlocks):
    """The base of Connection. Its names with an underscore are for the whole package, and hidden from programs."""

    def __init__(
        self,
        pool: Source,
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
        # Whether a statement may call a function of the program, which must not happen twice.
        self._calls_back = False
        # The places for the handle of a transaction. The library has filled at most one, and freeing empties it.
        self._begun: list[TransactionHandle] = []
        self._ticket, self._unsent = Ticket(), {}
        # The part of the session's `total_changes()` that is not the program's.
        self._uncounted_changes = 0
        # Whether the open transaction is that of an `executemany` in autocommit.
        self._is_loading = False
        self._open = None
        self._notify_handlers = ()
        if transaction_mode is not None:
            number_of(transaction_mode)
        self.pool = pool
        self.row_factory = row_factory
        self._chosen_mode = transaction_mode
        self.timeout = timeout
        """The timeout for each call, in seconds; None means the pool's timeout."""
        # The time by which all calls have to end, by the monotonic clock.
        self._until: float | None = None
        self._autocommit = autocommit or not pool.has_transactions
        self._query = Query()
        # Without transactions, only a call that is cancelled tells a handler's exception which rows were written.
        self._turn = ConnectionLock(self._limit, self, _GRACE if pool.has_transactions else 0)
        # Whether a statement of the open transaction may have written something, as far as its text tells.
        self._may_write = False
        # Whether it has run a statement without rows, such as SET, LOCK or SAVEPOINT.
        self._has_commands = False
        self._is_deferred = False
        # Whether a statement has begun the open transaction, and not `begin`.
        self._is_implicit = False
        self._converters: Converters | None = None
        self._parse_json: Parser | None = None
        # The error of unread rows after which the open transaction can only be rolled back, until the program gets it.
        self._rows_error: errors.Error | None = None
        pool._connection_opens(self)
        try:
            self._handle = (acquire or pool._acquire)(milliseconds(timeout))
        except BaseException:
            with suppress(errors.Error):
                pool._connection_closed(self)
            raise
        self._void_ticket()
        pool._close_at_exit(self)

    @property
    def _transaction(self) -> TransactionHandle | None:  # type: ignore[override]
        """The transaction that `begin` or a write has begun. One that a BEGIN has begun has no handle."""
        for handle in self._begun:
            if handle:
                return handle
        return None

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
        self._send_unsent()
        found: list[bool] = []
        if self._turn.run(_ask_transaction, self, found):
            return found[0]
        with self._turn:
            return self._has_transaction()

    def begin(self, mode: str | None = None) -> None:
        """Begin a transaction now. `mode` is `deferred`, `immediate` or `exclusive`, as in SQLite's BEGIN TRANSACTION.

        With `immediate`, wait up to `busy_timeout` if another connection is writing.

        If a transaction is already open and has written nothing, it is reused, with its settings and locks. Raise
        ProgrammingError if it may have written something.
        """
        self._check()
        if not self.pool.has_transactions:
            raise NotSupportedError("Picodata has no transactions")
        with self._turn:
            self._with_ticket(self._begin_or_continue, mode)

    def _begin_or_continue(self, ticket: Ticket, mode: str | None) -> None:
        is_deferred = number_of(mode or self.transaction_mode) == c.TRANSACTION_MODE_DEFERRED
        self._keep_open_rows()
        if (transaction := self._transaction) is not None:
            if self._continues(is_deferred) and ticket:
                self._is_implicit = False
                return
            self._abandon_transaction(ticket, transaction)
        self._begin(ticket, mode)

    def _begin_unless_open(self, ticket: Ticket, mode: str | None) -> bool:
        """Return whether a transaction had to be begun."""
        self._keep_open_rows()
        if self._has_transaction():
            return False
        self._drop_ended_transaction()
        self._begin(ticket, mode)
        return True

    def _begin(self, ticket: Ticket, mode: str | None) -> TransactionHandle:
        number, handle = number_of(mode or self.transaction_mode), TransactionHandle()
        if attempting:
            self._clear_way()
        self._forget_transaction(ticket)
        self._begun.append(handle)
        try:
            self._is_sealed = bool(self._characteristics)
            begin = library.quorate_connection_begin
            invoke_interruptible(begin, ticket, number, self._timeout(), self._turn.handle, byref(handle))
            self._is_deferred = number == c.TRANSACTION_MODE_DEFERRED
            if self._characteristics:
                self._run(f"SET TRANSACTION {self._characteristics}")
        except BaseException as error:
            if handle and isinstance(error, errors.Error):
                errors.mark_not_applied(error)
            # A guest may have written in it.
            if ticket or not handle:
                self._free_transaction(handle)
            raise
        finally:
            self._is_sealed = False
        return handle

    def commit(self) -> None:
        """Commit the transaction. Do nothing if none is open.

        If the error's outcome is UNKNOWN, the transaction was either committed completely or not at all.
        """
        self._written = False
        self._end("COMMIT")
        self._call_notify_handlers()

    def _commit_as_sqlite(self) -> None:
        """Commit, but keep the transaction if SQLite refuses and keeps it, as for a deferred foreign key. The library's
        commit would roll it back."""
        self._check()
        with self._turn:
            self._with_ticket(self._commit_or_keep)

    def _commit_or_keep(self, ticket: Ticket) -> None:
        if self._has_transaction():
            self._keep_open_rows()
        if self._blocks or not self._has_transaction():
            self.commit()
            return
        transaction = self._transaction
        try:
            self._exec("COMMIT", ticket)
        except errors.Error as error:
            if error.code == _NO_TRANSACTION:
                # It has ended before, and the statements since then were applied.
                errors.mark_unknown(error)
            is_kept = error.code is not None and error.outcome == errors.Outcome.REJECTED and self._can_go_on()
            if not is_kept and not is_overtaken(ticket, error):
                self._free_transaction(transaction)
            raise
        except BaseException:
            self._free_transaction(transaction)
            raise
        self._free_transaction(transaction)

    def _can_go_on(self) -> bool:
        """Return whether the transaction has outlived an error. The library asks the server before the next statement."""
        with suppress(errors.Error):
            self._exec("SELECT 1 WHERE 0")
            return self._has_transaction()
        return False

    def rollback(self) -> None:
        """Roll back the transaction. Do nothing if none is open. Raise NotSupportedError on Picodata, which has no
        transactions."""
        self._check()
        if not self.pool.has_transactions:
            raise NotSupportedError("Picodata has no transactions: what was written stays")
        self._end("ROLLBACK")
        self._call_notify_handlers()

    def take_written(self) -> bool:
        """Return whether a database without transactions has applied something since the last `commit` or the last
        call of this method."""
        written, self._written = self._written, False
        return written

    def _end(self, word: str) -> None:
        self._check()
        if self._blocks:
            raise ProgrammingError(f"a `transaction` block is open, which allows no {word.lower()}: leave the block instead")
        self._send_unsent(word == "COMMIT")
        with self._turn:
            if self._is_loading and self._turn.visits and word == "ROLLBACK":
                raise refusal("a rollback would undo a part of the executemany that is running: raise an exception to end that")
            self._with_ticket(self._end_if_open, word)

    def _end_if_open(self, ticket: Ticket, word: str) -> None:
        if (opened := self._open) is not None and (opened.reader.awaits_commit or self._has_transaction()):
            # Their error may end the transaction.
            self._keep_open_rows()
        transaction = self._transaction
        if self._has_transaction():
            self._end_transaction(ticket, word, transaction)
        else:
            # A guest may have closed the connection, which commits nothing.
            self._check()
            self._free_transaction(transaction)

    def _end_transaction(self, ticket: Ticket, word: str, transaction: TransactionHandle | None) -> None:
        try:
            if transaction is None:
                self._exec(word, ticket)
            else:
                # The handle is as good as the ticket: a guest that ends the transaction empties it.
                end = library.quorate_transaction_commit if word == "COMMIT" else library.quorate_transaction_rollback
                invoke_interruptible(end, transaction, self._timeout(), self._turn.handle)
        finally:
            self._free_transaction(transaction)

    def _abandon_transaction(self, ticket: Ticket, transaction: TransactionHandle | None) -> None:
        """Roll back a transaction in which nothing was written, unless a guest has come since the ticket was taken."""
        try:
            self._exec("ROLLBACK", ticket)
        except errors.Error as error:
            # After any other failure, freeing the transaction ends it.
            if is_overtaken(ticket, error):
                raise
        self._free_transaction(transaction)

    def _roll_back_unwritten(self) -> bool:
        """End the transaction that a failed statement has begun. Return false if others have written in it meanwhile."""

        def roll_back(ticket: Ticket) -> bool:
            self._keep_open_rows()
            transaction = self._transaction
            if transaction is not None and (self._may_write or self._blocks):
                return False
            if transaction is not None:
                self._abandon_transaction(ticket, transaction)
            return True

        with suppress(errors.Error), self._turn:
            return self._with_ticket(roll_back)
        return False

    def cancel(self) -> None:
        """Cancel the call that is running on this connection in another thread, or in this thread if called from a
        signal handler.

        The cancelled call raises OperationalError of kind `cancelled`, whose outcome says whether the statement may
        have been applied. If no call is running but a result is still being read, the next call that fetches more rows
        raises this error. Otherwise nothing happens. This method never blocks, and any thread may call it.
        """
        self._check()
        if not self._turn.cancel() and (opened := self._open) is not None:
            opened.reader.is_cancelled = True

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

    def _renew_rows(self, began: float | None) -> None:
        """Give the open rows the timeout of a call that began then, since the time before it was the program's. With None,
        that call limits the reading itself."""
        if self._until is None and self._handle is not None:
            left = c.TIMEOUT_DEFAULT
            if self.timeout is not None:
                left = c.TIMEOUT_NONE if began is None else milliseconds(max(0.0, began + self.timeout - monotonic()))
            invoke(library.quorate_connection_renew_timeout, self._handle, left)

    def _keep_open_rows(self, in_memory: bool = False) -> None:
        if (opened := self._open) is not None and opened.reader.has_rest:
            # Rows that are set aside outlive a call that times out.
            are_kept = not in_memory and opened.cursor() is not None and not self._read(opened.operation).writes
            self._renew_rows(None if are_kept else self._turn.began)
        super()._keep_open_rows(in_memory)

    def _discard_rows(self, reader: Reader) -> None:
        if (opened := self._open) is not None and opened.reader is reader:
            self._renew_rows(self._turn.began)
        super()._discard_rows(reader)

    def _inside(self) -> ConnectionLock:
        """Return the lock that keeps other threads out."""
        return self._turn

    def _has_transaction(self) -> bool:
        open_, error = c_bool(), c_void_p()
        status = library.quorate_connection_in_transaction(self._handle, byref(open_), byref(error))
        if status:
            if self._handle is None:
                # A guest has closed the connection. What the call has done until then is no failure.
                errors.take(error, status)
            else:
                check_call(status, error)
        return open_.value

    def _continues(self, is_deferred: bool) -> bool:
        """Return whether the open transaction serves as the one that `begin` is asked for. If not, nothing is lost by
        ending it. ProgrammingError: neither is so."""
        is_dqlite = self.pool._is_dqlite
        # On PostgreSQL a function may write as well. The server numbers a transaction when it first writes.
        question = "SELECT 1" if is_dqlite else "SELECT 1 WHERE txid_current_if_assigned() IS NOT NULL"
        try:
            has_row = self._run(question)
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

    def _parse_json_with(self, parse: Parser) -> None:
        self._parse_json = parse
        self._query.keep_documents()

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

    def _prepare(self, ticket: Ticket, operation: str) -> bool:
        """Begin a transaction if a statement needs one. Return whether to call `_end_failed_transaction` if the statement
        fails."""
        if self._autocommit or not self._begins_with(operation):
            return False
        self._begin_implicit(ticket, None)
        return not self.pool._is_dqlite

    def _begin_implicit(self, ticket: Ticket, mode: str | None) -> None:
        self._begin(ticket, mode)
        self._is_implicit = True

    def _puts_off_lock(self, operation: str) -> bool:
        """Return whether a statement begins a transaction in the default mode, and had better take the lock itself."""
        if self._autocommit or self._chosen_mode is not None or self.pool._names_mode:
            return False
        return self._begins_with(operation) and self._read(operation).writes and self._finishes_results(operation)

    def _write_deferred(self, ticket: Ticket, write: Callable[[], None]) -> None:
        """Begin a transaction whose first write waits for the lock. A failure leaves what it does with BEGIN IMMEDIATE."""
        if not self._begin_unless_open(ticket, "deferred"):
            write()
            return
        self._is_implicit = True
        try:
            write()
        except BaseException as error:
            failure = error if isinstance(error, errors.Error) else error.__cause__
            # After a conflict it has the lock, and OR FAIL keeps rows.
            may_lack_lock = isinstance(failure, errors.Error) and failure.kind != "constraint" and bool(ticket)
            if may_lack_lock and self._roll_back_unwritten() and isinstance(error, errors.Error):
                errors.mark_not_applied(error)
                if error.code == _BUSY_SNAPSHOT:
                    # An older node has kept the snapshot of a result that is too large to finish.
                    self._begin_implicit(ticket, "immediate")
                    write()
                    return
                if error.kind in ("conversion", "database", "misuse", "unsupported"):
                    with suppress(errors.Error):
                        self._begin_implicit(ticket, "immediate")
            raise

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
            return self._roll_back_unwritten() and once_more
        return False

    def _after(self, statement: Statement, affected: int) -> None:
        """Record what else a statement without rows may have done: ended the transaction, or switched foreign keys
        off."""
        self._written = self._written or affected > 0 or not statement.writes
        self._has_commands = True
        if not statement.only_reads:
            self._may_write = True
        if statement.command in ("BEGIN", "START TRANSACTION") and self._transaction is None:
            self._may_write = False
        if statement.sets_foreign_keys:
            self._set_foreign_keys = True
        if statement.may_end_transaction:
            self._drop_ended_transaction()

    def _note_failure(self, error: BaseException) -> None:
        if self._rows_error is not None and isinstance(error, errors.Error) and error.sqlstate == errors.FAILED_TRANSACTION:
            error.__cause__, self._rows_error = self._rows_error, None
        self._written = self._written or not isinstance(error, errors.Error) or error.outcome == errors.Outcome.UNKNOWN

    def _run(self, operation: str) -> bool:
        """Run a statement of the driver's own, and return whether it has a row."""
        cancel = self._turn.rows_handle = self._turn.handle
        reader, rows, _, _ = self._query.run(self._handle, operation, (), self._timeout(), cancel)
        has_row = bool(rows or reader.fetch(1))
        reader.close()
        return has_row

    def _exec(self, operation: str, ticket: Ticket | None = None) -> None:
        """Run a statement without rows. Unlike a query, it may be the ROLLBACK of a transaction that was lost."""
        text, bounds = operation.encode(), (self._timeout(), self._turn.handle)
        run, result = library.quorate_connection_exec, c.Result()
        invoke_interruptible(run, self._handle if ticket is None else ticket, text, len(text), None, 0, *bounds, byref(result))

    def _rows_again(self) -> RowsHandle:
        """Return all rows of the last statement once more."""
        handle = RowsHandle()
        invoke(library.quorate_connection_rows_again, self._handle, byref(handle))
        return handle

    def _free_transaction(self, transaction: TransactionHandle | None) -> None:
        """Free a transaction, which rolls it back unless it has ended. A guest may have begun the next one."""
        ticket = self._ticket
        if transaction is not None:
            transaction.free()
            # A guest may have removed it.
            with suppress(ValueError):
                self._begun.remove(transaction)
        if self._transaction is None:
            self._forget_transaction(ticket)

    def _forget_transaction(self, ticket: Ticket) -> None:
        if ticket:
            self._may_write, self._has_commands, self._is_implicit, self._rows_error = False, False, False, None
            if not ticket:
                # What a guest has noted may just have been overwritten.
                self._may_write = self._has_commands = True

    def _repair(self) -> None:
        """Free what a call has left half done when an exception cut it short. Its traceback may still refer to it."""
        if self._handle is None:
            return
        if self._open is None:
            self._query.free_last_rows()
        self._end_cancelled_rows()
        self._is_sealed = self._is_at_rest = self._is_loading = False
        if (undo := self._undo_attempt) is not None:
            try:
                undo()
            except errors.Error as error:
                # If the transaction is lost, the call that follows is told so, or is its rollback.
                if error.kind not in ("closed", "disconnected"):
                    raise
            self._undo_attempt = None
        # The call that follows gets the error itself.
        with suppress(errors.Error):
            self._drop_ended_transaction()

    def _prepare_end(self) -> LastCall | None:
        raise NotImplementedError

    def _plain_rows(self, operation: str, parameters: tuple[Any, ...]) -> Iterable[tuple[Any, ...]]:
        """Run a query of the driver's own, without the program's adapters, converters and row factory."""
        raise NotImplementedError

    def _plain_list(self, operation: str, parameters: tuple[Any, ...]) -> list[tuple[Any, ...]]:
        return list(self._plain_rows(operation, parameters))
