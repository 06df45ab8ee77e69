"""What a connection shares with its cursors, their COPY and its pool: the turn of the threads, and the deadline of a call.

The library owns the transaction and the unread rows, and makes each decision about them within one call:
src/ffi/bindings/session.rs. So a signal handler or a finalizer may use the connection between any two steps of this code.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from ctypes import byref, c_bool
from time import monotonic
from typing import Any

import quorate._errors as errors
from quorate import _declarations as c
from quorate import _interrupt
from quorate._converters import Converters
from quorate._documents import Parser
from quorate._ending import LastCall
from quorate._errors import InterfaceError, NotSupportedError, ProgrammingError, invoke
from quorate._interrupt import ConnectionLock, invoke_interruptible
from quorate._library import library, milliseconds
from quorate._owner import ConnectionHandle, Owner
from quorate._query import Query
from quorate._source import Source
from quorate.rows import RowFactory, tuple_row

MODES = {"deferred": c.BEGIN_DEFERRED, "immediate": c.BEGIN_IMMEDIATE, "exclusive": c.BEGIN_EXCLUSIVE}
# For how many seconds a signal handler waits for the end of a statement.
_GRACE = 0.1
# Released programs rely on the refusal of a signal handler during a long statement of PostgreSQL or Picodata.
_PATIENCE_MS = 5000
_NO_MEMORY = (7, 13)  # SQLITE_NOMEM, SQLITE_FULL
# PostgreSQL's code for statements after an error in their transaction.
_FAILED_TRANSACTION = "25P02"


def number_of(mode: str) -> int:
    """Return the library's number for a transaction mode."""
    if not isinstance(mode, str) or mode not in MODES:
        raise ProgrammingError(f"transaction_mode is {mode!r}; it may be {', '.join(MODES)}")
    return MODES[mode]


class Session(Owner):
    """The base of Connection. Its names with an underscore are for the whole package, and hidden from programs."""

    _handle: ConnectionHandle | None = None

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
        # Whether something was applied since the last commit; see `take_written`.
        self._written = False
        # For each thread whose `executemany` is reading ahead, what sends those rows.
        self._unsent: dict[int, Callable[[bool, bool], None]] = {}
        # During a call of several round trips, tells whether a commit (true) or a rollback would tear it apart.
        self._would_tear: Callable[[bool], object] | None = None
        # Whether a call waits for a notification, and was cancelled only to admit a guest.
        self._is_waiting = self._goes_on = False
        # How many blocks of `transaction` are open.
        self._blocks = 0
        self._mode_name = pool._transaction_mode if transaction_mode is None else transaction_mode
        self._mode = number_of(self._mode_name) if transaction_mode is not None or pool._names_mode else c.BEGIN_UNCHOSEN
        self.pool = pool
        self.row_factory = row_factory
        self.timeout = timeout
        """The timeout for each call, in seconds; None means the pool's timeout."""
        # The time by which all calls have to end, by the monotonic clock.
        self._until: float | None = None
        self._autocommit = autocommit or not pool.has_transactions
        self._query = Query()
        # Without transactions, only a call that is cancelled tells a handler's exception which rows were written.
        self._turn = ConnectionLock(self._limit, self, _GRACE if pool.has_transactions else 0)
        self._converters: Converters | None = None
        self._parse_json: Parser | None = None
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
        self._send_unsent()
        return bool(self._state().in_transaction)

    def begin(self, mode: str | None = None) -> None:
        """Begin a transaction now. `mode` is `deferred`, `immediate` or `exclusive`, as in SQLite's BEGIN TRANSACTION.

        With `immediate`, wait up to `busy_timeout` if another connection is writing.

        If a transaction is already open and has written nothing, it is reused, with its settings and locks. Raise
        ProgrammingError if it may have written something.
        """
        self._check()
        if not self.pool.has_transactions:
            raise NotSupportedError("Picodata has no transactions")
        self._send_unsent(is_statement=True)
        before = begun = 0
        # A signal handler may raise any error once BEGIN has run, also while the turn is given up.
        try:
            with self._turn:
                before = self._state().transaction
                try:
                    self._do(c.STEP_BEGIN, begin=number_of(mode) if mode else self._mode)
                    begun = self._state().transaction
                except BaseException:
                    self._take_back(lambda number: number != before)
                    raise
        except BaseException:
            if begun not in (0, before):
                self._take_back(lambda number: number == begun)
            raise

    def _take_back(self, is_own: Callable[[int], bool]) -> None:
        """End the transaction of a `begin` that raises. In autocommit, the writes of a signal handler have to stay."""
        with suppress(errors.Error), self._turn:
            now = self._state()
            if now.transaction and is_own(now.transaction) and not now.is_implicit:
                self._do(c.STEP_COMMIT if self._autocommit else c.STEP_ROLL_BACK)

    def _has_open(self, transaction: int) -> bool:
        return not self.closed and not self.inherited and self._state().transaction == transaction != 0

    def commit(self) -> None:
        """Commit the transaction. Do nothing if none is open.

        If the error's outcome is UNKNOWN, the transaction was either committed completely or not at all.
        """
        self._written = False
        self._end(c.STEP_COMMIT)

    def rollback(self) -> None:
        """Roll back the transaction. Do nothing if none is open. Raise NotSupportedError on Picodata, which has no
        transactions."""
        self._check()
        if not self.pool.has_transactions:
            raise NotSupportedError("Picodata has no transactions: what was written stays")
        self._end(c.STEP_ROLL_BACK)

    def _end(self, step: int) -> None:
        self._check()
        word = "rollback" if step == c.STEP_ROLL_BACK else "commit"
        if self._blocks:
            raise ProgrammingError(f"a `transaction` block is open, which allows no {word}: leave the block instead")
        self._send_unsent(word == "commit")
        if self._turn.is_mine and self._would_tear is not None and self._would_tear(word == "commit"):
            raise ProgrammingError(f"a {word} would split the script or executemany that is running: end it by an exception")
        self._do(step)

    @contextmanager
    def transaction(self, *, force_rollback: bool = False) -> Iterator[None]:
        """Return a context manager that begins a transaction and commits it at the end of the block. It rolls back instead
        if the block raises an exception or `force_rollback` is true. Within the block, `commit` and `rollback` raise
        ProgrammingError.

        If a transaction is already open, the block uses a savepoint and does not commit. Raise NotSupportedError on
        Picodata.
        """
        savepoint = f"quorate_block_{self._blocks}" if self.in_transaction else None
        # A signal handler must not commit while this waits for the lock.
        self._blocks += 1
        try:
            self._do(c.STEP_EXEC, f"SAVEPOINT {savepoint}") if savepoint else self.begin()
        except BaseException:
            self._blocks -= 1
            raise
        is_ending, number = False, 0
        try:
            try:
                number = self._state().transaction
                yield
            finally:
                self._blocks -= 1
            if force_rollback:
                self._undo(savepoint)
            is_ending = True
            if savepoint:
                self._do(c.STEP_EXEC, f"RELEASE {savepoint}")
            elif not force_rollback:
                self.commit()
        except BaseException as first:
            # PostgreSQL refuses RELEASE after an error in the block.
            is_refused = isinstance(first, errors.Error) and first.sqlstate == _FAILED_TRANSACTION
            # A signal handler may raise before the commit is sent, or the rollback.
            if is_ending and (not is_refused if savepoint else not self._has_open(number)):
                raise
            if is_ending and is_refused:
                self._note_failure(first)
            try:
                try:
                    self._undo(savepoint)
                except BaseException as second:
                    if not isinstance(second, errors.Error) or (second.kind != "timeout" and self._has_open(number)):
                        self._undo(savepoint)
                    raise
                if savepoint:
                    self._do(c.STEP_EXEC, f"RELEASE {savepoint}")
            except errors.Error as error:
                # The original exception is raised, unless the writes of the block could still be committed.
                if savepoint and (error.kind not in ("closed", "database", "disconnected") or error.code in _NO_MEMORY):
                    raise
            if is_ending and is_refused and first.__cause__:
                raise first.__cause__ from None
            raise

    def _undo(self, savepoint: str | None) -> None:
        self._do(c.STEP_EXEC, f"ROLLBACK TO {savepoint}") if savepoint else self.rollback()

    def _roll_back_after(self, error: errors.Error) -> None:
        """Roll back the transaction that `begin` has begun, and give an error the outcome of all of it."""
        is_whole = False
        with suppress(errors.Error):
            is_whole = self._do(c.STEP_ROLL_BACK_ATTEMPT)
        (errors.mark_not_applied if is_whole else errors.mark_unknown)(error)

    def take_written(self) -> bool:
        """Return whether a database without transactions has applied something since the last `commit` or the last
        call of this method."""
        written, self._written = self._written, False
        return written

    def cancel(self) -> None:
        """Cancel the call that is running on this connection in another thread, or in this thread if called from a
        signal handler.

        The cancelled call raises OperationalError of kind `cancelled`, whose outcome says whether the statement may
        have been applied. If no call is running but a result is still being read, the next call that fetches more rows
        raises this error. Otherwise nothing happens. This method never blocks, and any thread may call it.
        """
        self._check()
        self._goes_on = False
        if not self._turn.cancel():
            self._query.is_cancelled = True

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

    def _rows_timeout(self) -> int:
        """Like `_timeout`, for a fetch. The pool's timeout is for each of its waits."""
        return c.TIMEOUT_DEFAULT if self.timeout is None and self._until is None else self._time_left()

    def _do(self, step: int, sql: str = "", begin: int = c.BEGIN_NEVER) -> bool:
        """Have the library take a step, and return its answer."""
        text, answer = sql.encode(), c_bool()
        # That step prepares the connection for any other call, also for those rows.
        if self._unsent and step != c.STEP_END_CANCELLED_ROWS:
            self._send_unsent()
        with self._turn:
            self._call(library.quorate_session_step, step, begin, text, len(text), outputs=(byref(answer),))
        return answer.value

    def _call(self, function: Any, *arguments: Any, outputs: tuple[Any, ...] = ()) -> None:
        """Call a function of the library that waits, within the bounds of the current turn."""
        invoke_interruptible(function, self._check(), *arguments, self._timeout(), self._turn.handle, *outputs)

    def _state(self) -> c.SessionState:
        """Return what the library knows. It is all false once a signal handler has closed the connection."""
        state, turn = c.SessionState(), self._turn
        if (turn.owners and not turn.is_mine) or library.quorate_session_inspect(self._handle, byref(state), None):
            with self._turn, suppress(*() if self.inherited else (InterfaceError,)):
                invoke(library.quorate_session_inspect, self._check(), byref(state))
        return state

    def _send_unsent(self, is_commit: bool = False, is_statement: bool = False) -> None:
        """Run the rows that an iterator has given to `executemany`, before it uses the connection."""
        if self._unsent and (send := self._unsent.get(_interrupt.get_ident())):
            send(is_commit, is_statement)

    def _is_interrupted(self) -> bool:
        """Return whether this thread is in the middle of a call of the library on the connection."""
        inspect = library.quorate_session_inspect
        return self._turn.is_mine and inspect(self._handle, byref(c.SessionState()), None) == c.STATUS_MISUSE

    def _admit_guest(self) -> None:
        if not self._is_interrupted():
            return
        # No notification would arrive in the transaction that a guest begins.
        if self._is_waiting and self._autocommit and not self._turn.is_cancelled:
            self._goes_on = self._turn.cancel()
        patience = 0 if self.pool._is_dqlite else _PATIENCE_MS
        if (self._is_waiting and not self._turn.is_cancelled) or not self._turn.complete(patience):
            raise ProgrammingError(
                "the connection is in the middle of a call that cannot end before this one, and nothing was done; "
                "use another connection, or set a flag and act when that call has returned"
            )

    def _explain(self, error: errors.Error) -> None:
        if self._handle is None:
            raise InterfaceError("the connection was closed", outcome=error.outcome) from None

    def _repair(self) -> None:
        self._would_tear = None
        # The call that follows gets an error itself.
        with suppress(errors.Error):
            self._do(c.STEP_END_CANCELLED_ROWS)

    def _note_failure(self, error: BaseException) -> None:
        self._written = self._written or not isinstance(error, errors.Error) or error.outcome == errors.Outcome.UNKNOWN
        if isinstance(error, errors.Error) and error.sqlstate == _FAILED_TRANSACTION:
            try:
                self._do(c.STEP_REPORT_ROWS)
            except errors.Error as earlier:
                # A traceback or a context would keep the connection alive.
                earlier.__context__, error.__cause__ = None, earlier.with_traceback(None)

    def _parse_json_with(self, parse: Parser) -> None:
        self._parse_json = parse
        self._query.keep_documents()

    def _prepare_end(self) -> LastCall | None:
        raise NotImplementedError

    def _plain_rows(self, operation: str, parameters: tuple[Any, ...]) -> Iterable[tuple[Any, ...]]:
        """Run a query of the driver's own, without the program's adapters, converters and row factory."""
        raise NotImplementedError

    def _plain_list(self, operation: str, parameters: tuple[Any, ...]) -> list[tuple[Any, ...]]:
        return list(self._plain_rows(operation, parameters))
