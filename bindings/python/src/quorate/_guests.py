"""Calls that the program makes in the middle of another call on the same connection; see `ConnectionLock`.

Such a guest may come between any two steps of Python code. Three rules keep it apart from the call beneath:

1. It finds the connection at rest. The rows of that call are set aside in the library, where their reader finds them, and
   an `Attempt` is undone. When it leaves, its own rows are set aside.
2. The library knows whether a transaction is open. Its handle is listed before the library fills it.
3. A call that acts on what it has seen of the transaction passes a *ticket* to the library: a copy of the connection's address.
   A guest that changes the transaction sets the ticket to NULL. The library then does nothing, and the call looks again.

If the library is waiting beneath for the answer to a statement, a guest first completes that statement. During any other wait
it is refused. In both cases `close` takes effect when that call returns.
"""

from __future__ import annotations

from collections.abc import Callable
from ctypes import byref, c_bool, c_void_p
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Any, TypeVar

from quorate import _declarations as c
from quorate import _interrupt
from quorate._errors import Error, InterfaceError, Outcome, ProgrammingError
from quorate._interrupt import invoke_interruptible, raise_pending
from quorate._library import library
from quorate._owner import ConnectionHandle, TransactionHandle
from quorate._source import Source
from quorate._unread import UnreadRows

T = TypeVar("T")

# How often a call looks again before it gives up.
_MOST_TRIES = 100
attempting: set[Guests] = set()
"""The connections whose `Attempt` holds the write lock without the program's knowledge."""


class Ticket(c_void_p):
    handle: ConnectionHandle | None
    """Keeps the connection alive for a call that is running when the ticket is set to NULL."""


def is_overtaken(ticket: Ticket, error: BaseException) -> bool:
    """Return whether a call has failed only because a guest has come first."""
    return not ticket and isinstance(error, Error) and error.kind == "null_pointer"


def refusal(text: str) -> ProgrammingError:
    error = ProgrammingError(text)
    error.kind = "misuse"
    return error


class Guests(UnreadRows):
    """The part of a connection that admits them."""

    pool: Source
    _ticket: Ticket
    _unsent: dict[int, Callable[[bool], None]]
    """For each thread whose `executemany` is reading ahead, what sends those rows."""
    _may_write: bool
    _is_sealed = False
    """Whether the server would allow no other statement before the next one of the current call."""
    _is_at_rest = False
    """Whether the current call is itself calling the program, between two statements."""
    _unfinished_attempts = 0
    _undo_attempt: Callable[[], None] | None = None

    if TYPE_CHECKING:

        def _check(self) -> ConnectionHandle: ...
        def _free_transaction(self, transaction: TransactionHandle | None) -> None: ...

    def _refuses_guests(self) -> bool:
        """Return whether this thread has interrupted a call at a moment at which nothing else can run."""
        if self._handle is None or not self._turn.is_mine:
            return False
        status = library.quorate_connection_in_transaction(self._handle, byref(c_bool()), None)
        return self._is_sealed or status == c.STATUS_MISUSE

    def _complete_statement(self) -> bool:
        turn = self._turn
        # A statement waits for its errand.
        if self._is_sealed or turn.is_on_errand:
            return False
        if turn.undisturbed(lambda cancel: library.quorate_connection_complete(self._handle, cancel, None)):
            return False
        raise_pending()
        turn.began = monotonic()
        return True

    def _admit_guest(self) -> Callable[[], None]:
        if self._refuses_guests() and not self._complete_statement():
            raise refusal(
                "the connection is waiting for the server in the call that this one has interrupted, and nothing was done; "
                "use another connection, or set a flag and act when that call has returned"
            )
        if self._is_at_rest:
            self._is_at_rest = False
            return partial(setattr, self, "_is_at_rest", True)
        query, ticket = self._query, self._ticket
        if self._handle is not None and (rows := query.rows and query.rows()):
            set_aside = partial(invoke_interruptible, library.quorate_rows_set_aside, rows, self._timeout())
            try:
                # An own node parks them. Another server may send them for ever.
                self._turn.undisturbed(set_aside) if self.pool._runs_here else set_aside(self._turn.handle)
                rows.is_aside = True
            except Error as error:
                # Rows that have ended are in nobody's way.
                if error.kind not in ("misuse", "null_pointer"):
                    raise
        before, beneath = self._standing(), (self._open, query.rows, query.taken, self._undo_attempt)
        undo, self._undo_attempt, self._open = self._undo_attempt, None, None

        def leave() -> None:
            try:
                if self._open is not None:
                    self._keep_open_rows()
            finally:
                if self._handle is not None:
                    self._open, query.rows, query.taken, self._undo_attempt = beneath
                    if ticket is self._ticket and self._standing() != before:
                        self._void_ticket()

        try:
            if undo is not None:
                undo()
            self._drop_ended_transaction()
        except BaseException:
            leave()
            raise
        return leave

    def _send_unsent(self, is_commit: bool = False) -> None:
        if self._unsent and (send := self._unsent.get(_interrupt.get_ident())):
            send(is_commit)

    def _clear_way(self) -> None:
        """Before a write, undo the attempts that this thread has interrupted on other connections to the database."""
        place = self.pool._url.partition("?")[0]
        for other in attempting.copy():
            is_near = other is not self and other.pool._url.partition("?")[0] == place
            if is_near and other._turn.is_mine and not other._refuses_guests():
                with other._turn:
                    pass

    def _at_rest(self, function: Callable[..., T], *arguments: Any) -> T:
        """Call code of the program, which may leave rows open and change the transaction."""
        try:
            self._is_at_rest = True
            return function(*arguments)
        finally:
            self._is_at_rest = False

    def _standing(self) -> tuple[object, ...]:
        return self._transaction, self._has_transaction(), self._may_write

    def _void_ticket(self) -> None:
        handle = self._handle
        new = Ticket(None if handle is None else handle.value)
        new.handle = handle
        old, self._ticket = self._ticket, new
        old.value = None

    def _drop_ended_transaction(self) -> None:
        if (transaction := self._transaction) is not None and not self._has_transaction():
            self._free_transaction(transaction)

    def _with_ticket(self, step: Callable[..., T], *arguments: Any) -> T:
        """Call `step` with a ticket and the arguments, and again if a guest overtakes it. The caller holds the lock."""
        for _ in range(_MOST_TRIES):
            ticket = self._ticket
            self._check()
            try:
                return step(ticket, *arguments)
            except Error as error:
                if not is_overtaken(ticket, error):
                    raise
        raise refusal("signal handlers or finalizers keep ending the transaction of this call; give them another connection")

    def _explain(self, error: Error) -> None:
        if self._handle is None:
            raise _closed(error.outcome) from None


def _closed(outcome: Outcome) -> InterfaceError:
    error = InterfaceError("the connection was closed")
    error.outcome = outcome
    return error
