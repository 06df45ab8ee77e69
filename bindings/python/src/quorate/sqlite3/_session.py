"""What a connection of sqlite3 shares with its cursors: the driver's connection, and sqlite3's rules for transactions."""

from __future__ import annotations

import re
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final, TypeVar
from weakref import ref

import quorate
import quorate._errors as errors
from quorate import _declarations as c
from quorate import _script
from quorate._adapters import PrepareProtocol, adapters
from quorate._converters import Converters
from quorate._statements import Statement, read
from quorate._values import CONSTANT
from quorate.sqlite3._bindings import expanded
from quorate.sqlite3._blob_row import forget
from quorate.sqlite3._callbacks import Callbacks, acts_for, serving
from quorate.sqlite3._exceptions import ProgrammingError, misuse, translated
from quorate.sqlite3._progress import Progress
from quorate.sqlite3._text import as_sent

LEGACY_TRANSACTION_CONTROL: Final = -1
"""The value of `autocommit` that leaves transactions to `isolation_level`."""

# SQLite has one code for a statement that it cannot compile and for many that fail while they run.
_NOT_COMPILED = re.compile(
    r"no such (table|column|function|collation)|table .* has (no column named|\d+ columns)|near .*: syntax error|incomplete"
)
# SQLite's codes.
_READ_ONLY, _FULL = 8, 13
_MODES = {None: c.BEGIN_NEVER, "IMMEDIATE": c.BEGIN_IMMEDIATE, "EXCLUSIVE": c.BEGIN_EXCLUSIVE}

T = TypeVar("T")
Execute = Callable[[str, Any], object]


def _need_no_code(values: Any) -> bool:
    kinds = map(type, values.values() if type(values) is dict else values if type(values) in (tuple, list) else (...,))
    return all(kind in CONSTANT and (kind, PrepareProtocol) not in adapters for kind in kinds)


class Session:
    """The state of a Connection, which sets the attributes."""

    # It is in autocommit: this class begins the transactions.
    _native: quorate.Connection | None = None
    _converters: Converters
    _level: str | None
    _autocommit: bool | int
    _thread: tuple[int, int] | None = None

    def __init__(self) -> None:
        self._callbacks, self._last_rowid = Callbacks(), 0
        self._trace: Callable[[str], object] | None = None
        self._progress: Progress | None = None
        # Whether a BEGIN has failed on which the program relies. Later statements must not be committed by themselves.
        self._owes_begin = False
        # Whether an `executemany` has had no row yet. Its transaction begins with the next statement.
        self._is_promised = False
        # The threads on which the module is calling the connection's `commit` or `rollback`.
        self._finishing: set[int] = set()
        # The part of the node's `total_changes()` that is not the program's.
        self._uncounted_changes = 0
        self._blobs: set[ref[Any]] = set()
        # Whether the node may follow the rows of blobs, also of closed ones.
        self._follows_rows = False

    def _open(self, in_any_thread: bool = False) -> quorate.Connection:
        native, thread = self._native, self._thread
        # Every call begins here, and usually passes all checks.
        is_own_thread = thread is None or thread[0] == threading.get_ident()
        if is_own_thread and native is not None and native._handle is not None and not serving():
            return native
        native = self._initialized(in_any_thread)
        if native.closed:
            raise ProgrammingError("Cannot operate on a closed database.")
        return native

    def _initialized(self, in_any_thread: bool = False) -> quorate.Connection:
        if self._native is None:
            raise ProgrammingError("Base Connection.__init__ not called.")
        # Under gevent, the first number is that of a greenlet. The second changes with a fork, and takes a system call.
        thread = None if in_any_thread else self._thread
        if self._callbacks.are_defined and not in_any_thread:
            self._check_not_called_back()
        # A function acts for the thread whose statement waits for it.
        if thread and thread[0] != threading.get_ident() and thread[1] != threading.get_native_id() and not acts_for(thread[0]):
            raise misuse(
                "SQLite objects created in a thread can only be used in that same thread. The object was created in thread "
                f"id {thread[0]} and this is thread id {threading.get_ident()}.",
                "the connection was opened in another thread; to share it, pass check_same_thread=False",
            )
        return self._native

    def _check_not_called_back(self) -> None:
        if self._native is not None and self._callbacks in serving():
            raise ProgrammingError("a function cannot use the connection whose statement calls it; use another one")

    def _finish(self, word: str) -> None:
        self._open()
        if self._autocommit is not True:
            try:
                self._end(word)
            finally:
                self._keep_open()

    def _end(self, word: str) -> None:
        native, was_promised, self._owes_begin, self._is_promised = self._open(), self._is_promised, False, False
        if native.in_transaction:
            blobs = self._warn_blobs(word, word == "ROLLBACK")
            self._tell(word)
            with translated:
                native._commit_as_sqlite() if word == "COMMIT" else native.rollback()
            for blob in blobs:
                blob._note_success(word)
        else:
            # A signal handler may have closed the connection, which commits nothing.
            self._open()
            if was_promised:
                self._tell(word)

    def _keep_open(self) -> None:
        if self._autocommit is False and not self._open().in_transaction:
            self._tell("BEGIN")
            with translated:
                self._owes_begin = True
                self._begin_owed("")

    def _begin(self, mode: int) -> bool:
        """Begin a transaction. Return false if another call has just done so."""
        return self._open()._do(c.STEP_BEGIN_UNLESS_OPEN, begin=mode)

    def _implicit_mode(self) -> int:
        """Return how a write begins a transaction."""
        return _MODES.get(self._level, c.BEGIN_UNCHOSEN) if self._autocommit == LEGACY_TRANSACTION_CONTROL else c.BEGIN_NEVER

    def _run(self, cursor: quorate.Cursor, execute: Execute, text: Statement, values: Any, are_plain: bool | None) -> None:
        """The caller translates the errors. `are_plain` is None unless the values are a part of an `executemany`."""
        if self._callbacks.is_cut_off:
            self._callbacks.restore(self._open(), text.sql)
        cursor._mode = mode = self._implicit_mode() if text.writes else c.BEGIN_NEVER
        has_begun, is_single = False, are_plain is None
        if mode != c.BEGIN_NEVER and not self._is_promised and not self._open().in_transaction:
            self._tell(f"BEGIN {self._level}")
            # The statement's own call begins it, unless code of the program runs between the two.
            has_begun = not (self._trace or self._progress) and (_need_no_code(values) if are_plain is None else are_plain)
            has_begun = has_begun or self._begin_for_write(text.sql if is_single else "")
        if self._progress is not None and is_single:
            self._progress.restart()
        try:
            self._send(execute, text, values)
        except errors.Error as error:
            if has_begun:
                self._take_back_begin(error)
            raise

    def _take_back_begin(self, error: errors.Error) -> None:
        """In sqlite3, a statement that cannot run takes no lock."""
        if error.code == _READ_ONLY and self._level in ("", "DEFERRED"):
            self._begin(c.BEGIN_DEFERRED)
        is_malformed = isinstance(error, errors.ProgrammingError) and _NOT_COMPILED.match(error._code_message or "")
        cannot_run = is_malformed or isinstance(error, (ProgrammingError, errors.DataError))
        if cannot_run and error.outcome != errors.Outcome.UNKNOWN and self._native is not None:
            self._is_promised = False
            with suppress(errors.Error):
                self._native._do(c.STEP_ROLL_BACK_UNWRITTEN)

    def _promise_transaction(self) -> bool:
        """Open the transaction of a write that may not come, and so takes no lock yet. Return whether it needs one."""
        if self._implicit_mode() == c.BEGIN_NEVER or self._is_promised or self._open().in_transaction:
            return False
        self._tell(f"BEGIN {self._level}")
        self._is_promised = self._level in ("", "DEFERRED")
        return self._is_promised or self._begin_for_write()

    def _begin_owed(self, sql: str) -> None:
        if self._owes_begin:
            self._begin(c.BEGIN_DEFERRED)
            self._owes_begin = False
        if self._is_promised:
            try:
                self._callbacks.restore(self._open(), sql)
                # With the lock, what the transaction reads first is still current when it writes.
                self._begin(c.BEGIN_DEFERRED) if read(sql, True).rules_transaction else self._begin_for_write()
            except errors.Error as error:
                if error.kind != "busy" or not read(sql, True).only_reads:
                    raise
                self._begin(c.BEGIN_DEFERRED)
            self._is_promised = False

    def _send(self, execute: Execute, text: Statement, parameters: object) -> None:
        sql, blobs = text.sql, []
        if self._blobs:
            blobs = self._warn_blobs(sql, text.may_change, text.rules_transaction or not self._open().in_transaction)
        if self._owes_begin or self._is_promised:
            self._begin_owed(sql)
        assert self._native is not None
        if self._follows_rows and not self._blobs and text.command == "DELETE":
            # Meanwhile, SQLite would empty a table row by row.
            self._follows_rows = False
            forget(self._native._plain_list)
        if self._callbacks.are_defined or text.changes_session:
            execute = partial(self._callbacks.run, self._native, sql, execute)
        if self._progress is not None:
            if self._callbacks.are_defined and self._native._state().is_reading:
                # Otherwise the handler would stop that step of `run`, and with it an earlier result.
                self._native._do(c.STEP_SET_ROWS_ASIDE)
            execute = partial(self._progress.during, execute)
        try:
            execute(sql, parameters)
        except errors.Error as error:
            # A DELETE may have taken rows before a conflict. After one that has not run, a query would take a snapshot, as
            # it would in the transaction that follows a rollback.
            if blobs and isinstance(error, errors.IntegrityError):
                self._look_for_rows(blobs)
            self._follow_rollback(error, sql)
            raise
        if blobs:
            for blob in blobs:
                blob._note_success(sql)
            self._look_for_rows(blobs)

    def _look_for_rows(self, blobs: list[Any]) -> None:
        """Have the blobs do so, within the deadline of the statement that has just run.

        That statement's result comes first, so this gives way to another thread and to the rows of RETURNING. Without an
        answer, nothing new is known."""
        native, blobs = self._native, [blob for blob in blobs if not blob._is_deleted]
        if not blobs or native is None or (native._turn.owners and not native._turn.is_mine):
            return
        began = native._turn.began
        with suppress(errors.Error), native._turn:
            native._turn.began = began
            if not native._state().is_reading:
                blobs[0]._look_for_rows(self, blobs)

    def _warn_blobs(self, sql: str, may_change: bool = True, is_between_transactions: bool = True) -> list[Any]:
        """Return those that have to know how the statement ends."""
        blobs = (reference() for reference in self._blobs.copy())
        return [blob for blob in blobs if blob is not None and blob._note(sql, may_change, is_between_transactions)]

    def _receive(self, sql: str, fetch: Callable[..., T], *arguments: object) -> T:
        """Make a call that may wait for the rows of a statement."""
        try:
            return fetch(*arguments) if self._progress is None else self._progress.during(fetch, *arguments)
        except errors.Error as error:
            with translated:
                if isinstance(error, errors.OperationalError):
                    self._callbacks.note_failure(error)
                    self._follow_rollback(error, sql)
                raise

    def _follow_rollback(self, error: errors.Error, sql: str) -> None:
        """End the transaction where SQLite does: after an interrupted write, a conflict that ROLLBACK resolves, or a full
        database. The driver would refuse further statements until then. After any other loss, `commit` has to fail."""
        statement = read(sql, True)
        changes = not (statement.only_reads or statement.rules_transaction or statement.command == "PRAGMA")
        if changes and error.kind == "cancelled":
            self._follow(c.STEP_ROLL_BACK_INTERRUPTED)
        elif isinstance(error, errors.IntegrityError) or error.code == _FULL:
            self._follow()

    def _follow(self, step: int = c.STEP_ROLL_BACK_UNDONE) -> None:
        # The statement's error comes first.
        with suppress(errors.Error):
            if self._open(in_any_thread=True)._do(step):
                self._warn_blobs("ROLLBACK")
                self._keep_open()

    def _begin_for_write(self, sql: str = "") -> bool:
        """Begin the transaction that a write needs. Return false if another call has just done so."""
        native, mode = self._open(), c.BEGIN_IMMEDIATE if self._implicit_mode() == c.BEGIN_NEVER else self._implicit_mode()
        native._clear_way()
        try:
            return native._do(c.STEP_PREPARE, sql, mode) if sql else self._begin(mode)
        except errors.Error as error:
            if error.code != _READ_ONLY or self._level not in ("", "DEFERRED"):
                raise
            # In sqlite3 it is the statement that fails, and its transaction stays open.
            return self._begin(c.BEGIN_DEFERRED)

    def _run_script(self, cursor: quorate.Cursor, script: bytes) -> None:
        last, cursor._mode = "", c.BEGIN_NEVER

        def run(sql: str) -> None:
            nonlocal last
            last = sql
            self._tell(sql)
            if self._progress is not None:
                self._progress.restart()
            self._send(cursor.execute, text := as_sent(sql), ())
            self._note_rowid(cursor, text)

        if self._autocommit == LEGACY_TRANSACTION_CONTROL:
            self._end("COMMIT")
        with translated:
            try:
                is_watched = self._trace is not None or self._progress is not None or self._callbacks.are_defined
                _script.run(cursor, script, run, may_repeat=not is_watched)
            except errors.Error as error:
                # The error may be that of the last statement's rows, or of the INSERTs that were run together after it.
                self._follow_rollback(error, last)
                raise

    def _note_rowid(self, cursor: quorate.Cursor, text: Statement) -> int | None:
        """Return the id of the row that a statement has inserted, which another call may replace here at once."""
        # Before the first INSERT, the node has the id of the session's last user.
        if text.inserts and cursor.rowcount > 0:
            self._last_rowid = rowid = cursor.lastrowid or 0
            return rowid
        return None

    def _tell(self, sql: str, parameters: object = ()) -> None:
        if self._trace is not None:
            self._trace(expanded(sql, parameters) if parameters else sql)
