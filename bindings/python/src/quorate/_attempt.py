"""Writes of dqlite that are sent together, and undone if one of them fails, so that the caller can run them one by one."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from quorate._errors import Error, Outcome, mark_not_applied, mark_unknown
from quorate._guests import Ticket, attempting, is_overtaken
from quorate._session import Session

# The kinds of errors that a row may cause.
_OF_A_ROW = ("constraint", "conversion", "database", "misuse", "unsupported")


class Attempt:
    """It undoes nothing but its own writes: other threads wait for the lock, which the caller holds, and a guest finds them
    undone already."""

    def __init__(self, connection: Session) -> None:
        connection._keep_open_rows()
        self._connection, self._ticket = connection, connection._ticket
        self.is_alone = not connection._has_transaction()
        """Whether it is a transaction of its own."""
        # One that has raised may have left its savepoint, to which no other must return.
        self._savepoint = f"quorate_attempt_{connection._unfinished_attempts}"
        self._changes: int | None = None

    def run(self, write: Callable[[Ticket], object], obstacle: str = "0") -> bool:
        """Return whether the writes were applied; if not, none was. They are not tried if the SQL `obstacle` is true."""
        connection = self._connection
        connection._unfinished_attempts += 1
        connection._undo_attempt = self._give_up
        try:
            if self.is_alone:
                attempting.add(connection)
            is_applied = self._try(write, obstacle)
        except Error:
            connection._undo_attempt = None
            raise
        finally:
            attempting.discard(connection)
        # After the exception of a signal handler, the next call gives up.
        connection._undo_attempt = None
        connection._unfinished_attempts -= 1
        return is_applied

    def _try(self, write: Callable[[Ticket], object], obstacle: str) -> bool:
        connection, ticket, is_ending = self._connection, self._ticket, False
        question = f"SELECT last_insert_rowid() AS a, total_changes() AS b, {obstacle} AS c"
        [(self._rowid, self._changes, is_hindered)] = connection._plain_list(question, ())
        if is_hindered:
            return False
        try:
            if self.is_alone:
                transaction = connection._begin(ticket, None)
                write(ticket)
                is_ending = True
                connection._end_transaction(ticket, "COMMIT", transaction)
            else:
                connection._exec(f"SAVEPOINT {self._savepoint}", ticket)
                write(ticket)
                connection._may_write = True
                connection._exec(f"RELEASE {self._savepoint}", ticket)
        except BaseException as error:
            is_in_doubt = is_ending and getattr(error, "outcome", None) == Outcome.UNKNOWN
            if is_overtaken(ticket, error):
                return False
            if isinstance(error, Error) and error.kind in _OF_A_ROW and not is_in_doubt:
                if self._undo() or self.is_alone or not ticket:
                    return False
            elif self.is_alone and not is_ending:
                # If this fails, the transaction ends with its session.
                with suppress(Error):
                    self._roll_back()
                if isinstance(error, Error):
                    mark_not_applied(error)
            raise
        return True

    def _give_up(self) -> None:
        if self._ticket:
            try:
                self._undo()
            finally:
                self._connection._void_ticket()

    def _undo(self) -> bool:
        """Return false if there was nothing to undo, as after a trigger has ended the whole transaction."""
        connection = self._connection
        if self._changes is None or not self._ticket or not connection._has_transaction():
            return False
        try:
            try:
                [(changes,)] = connection._plain_list("SELECT total_changes()", ())
                self._restore_rowid()
            finally:
                self._roll_back()
        except Error as error:
            if error.kind == "database" or is_overtaken(self._ticket, error):
                return False
            if not self.is_alone:
                mark_unknown(error)
            raise
        connection._uncounted_changes += changes - self._changes
        return True

    def _restore_rowid(self) -> None:
        try:
            self._connection._exec(f"SELECT quorate_set_rowid({self._rowid})", self._ticket)
        except Error as error:
            # Other servers lack it.
            if "no such function" not in str(error):
                raise

    def _roll_back(self) -> None:
        connection, transaction = self._connection, self._connection._transaction
        if not self.is_alone:
            connection._exec(f"ROLLBACK TO {self._savepoint}", self._ticket)
            connection._exec(f"RELEASE {self._savepoint}", self._ticket)
        elif transaction is not None and self._ticket:
            connection._end_transaction(self._ticket, "ROLLBACK", transaction)
