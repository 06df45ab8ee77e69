"""The `executemany` of sqlite3, which keeps the rows before an error and runs none after it.

The driver sends many rows at once, and the server goes on after one that fails. So such a part is undone, and its rows are
run one by one. So are all rows that may call a function of the program, which must not be called twice, and all
that may roll the transaction back, which a row after the first error must not do.

Outside of a transaction, a part is one of its own, which an interrupt undoes. sqlite3 has committed the rows before the
interrupted one, so these are run again.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from quorate._adapters import adapters
from quorate._errors import Error, Outcome, mark_unknown
from quorate._many import PlainPart, are_plain, take
from quorate._script import OF_A_ROW
from quorate._values import Parameters, constant_set
from quorate.cursor import Cursor
from quorate.sqlite3._bindings import explain, with_prefixes
from quorate.sqlite3._session import Session

_PART = 1024
# Outside of a transaction: the least rows of a part, and the seconds that a larger one should take.
# An interrupt waits as long again.
_SMALL_PART, _PART_TIME = 32, 1.0
_SAVEPOINT = "quorate_many"
# The triggers and constraints that may end a transaction.
_SCHEMA = " UNION ALL ".join(
    f"SELECT sql FROM {table} WHERE instr(lower(sql), 'rollback')" for table in ("sqlite_master", "sqlite_temp_master")
)
_ROLLBACK = re.compile(r"\brollback\b", re.IGNORECASE)
_BUILT_IN = frozenset((type(None), bool, int, float, str, bytes))


class Many:
    """Runs a statement with each set of parameters."""

    def __init__(self, cursor: Cursor, session: Session, check: Callable[[Any], Any]) -> None:
        self._check = check
        self._cursor, self._session, self._rows, self._has_run = cursor, session, 0, False
        self._schema_rolls_back: bool | None = None
        self._interrupted: list[Parameters] = []
        # Whether all sets so far were tuples of built-in values.
        self._are_plain = True

    def run(self, sql: str, seq_of_parameters: Iterable[Parameters]) -> None:
        """Run the statements, and give the cursor the number of all their rows."""
        # No code of the program runs between the rows of a list, so they are prepared a part at a time.
        is_list = type(seq_of_parameters) in (list, tuple) and not any(kind in _BUILT_IN for kind, _ in adapters)
        sets = iter(seq_of_parameters) if is_list else self._prepared(sql, seq_of_parameters)
        self._cursor._forget()
        least = size = _PART if self._cursor.connection.in_transaction else _SMALL_PART
        try:
            while True:
                part: list[Parameters] = []
                try:
                    take(sets, size, part)
                    if is_list and not are_plain(part):
                        given, part = part, []
                        part.extend(self._prepared(sql, given))
                except Exception:
                    self._run_part(sql, part)
                    raise
                if not part:
                    break
                began = time.monotonic()
                self._run_part(sql, part)
                fitting = len(part) * _PART_TIME / max(time.monotonic() - began, 1e-6)
                size = max(least, min(_PART, int(fitting)))
        except Error as error:
            if self._has_run:
                mark_unknown(error)
            raise
        self._cursor._forget()
        self._cursor._rowcount = self._rows

    def keep_interrupted(self, sql: str, error: BaseException) -> None:
        """Write the rows that the interrupt `error` has undone. It needs a call of its own, which is not cancelled."""
        if not self._interrupted or self._cursor.connection.in_transaction:
            return
        if isinstance(error, Error):
            mark_unknown(error)
        try:
            self._run_part(sql, self._interrupted)
        except Error as failure:
            # If another connection is in the way, it is as if the interrupt had come before these rows.
            if failure.kind not in ("busy", "constraint"):
                raise
        self._cursor._forget()

    def _prepared(self, sql: str, sets: Iterable[Parameters]) -> Iterator[Parameters]:
        for one in sets:
            # The iterator may register an adapter at any row.
            if type(one) is tuple and not adapters:
                for value in one:
                    if type(value) not in _BUILT_IN:
                        break
                else:
                    yield one
                    continue
            self._are_plain = False
            yield constant_set(self._cursor._adapted(self._check(one), sql), sql, True)

    def _run_part(self, sql: str, part: list[Parameters]) -> None:
        # The adapters have had the rows.
        self._cursor._is_plain = True
        try:
            # The failure of an INSERT OR ROLLBACK takes the savepoint with it.
            can_undo = len(part) > 1 and "rollback" not in sql.lower()
            connection = self._cursor.connection
            if can_undo and self._schema_rolls_back is None:
                if connection.in_transaction and (connection._transaction is None or connection._is_deferred):
                    # A transaction that has read can no longer wait for the lock.
                    self._run_each(sql, part[:1])
                    part = part[1:]
                self._schema_rolls_back = any(_ROLLBACK.search(str(text)) for (text,) in connection._plain_list(_SCHEMA, ()))
            can_undo = can_undo and not self._schema_rolls_back
            can_repeat = can_undo and not self._session._callbacks.may_be_called(connection, sql)
            if can_repeat and self._run_together(sql, part):
                for parameters in part if self._cursor._trace else ():
                    self._session._tell(sql, parameters)
                return
            self._run_each(sql, part)
        finally:
            self._cursor._is_plain = False

    def _run_each(self, sql: str, part: list[Parameters]) -> None:
        for parameters in part:
            try:
                self._count(sql, self._cursor.execute(sql, with_prefixes(sql, parameters)))
            except Error as error:
                explain(error, sql, parameters)
                raise

    def _run_together(self, sql: str, part: list[Parameters]) -> bool:
        """Return false if a row has failed, and all were undone."""
        connection = self._cursor.connection
        in_transaction = connection.in_transaction
        if in_transaction:
            connection._savepoint(f"SAVEPOINT {_SAVEPOINT}")
        try:
            self._count(sql, self._cursor.executemany(sql, PlainPart(part) if self._are_plain else part))
        except BaseException as error:
            # The exception of a signal handler replaces the driver's.
            failure = error if isinstance(error, Error) else error.__cause__
            if isinstance(failure, Error) and failure.kind == "cancelled":
                self._interrupted = part[: failure._sets_undone]
                raise
            if not isinstance(error, Exception) or (isinstance(error, Error) and error.kind not in OF_A_ROW):
                raise
            if not in_transaction:
                # The rows were a transaction of their own.
                if isinstance(error, Error) and error.outcome == Outcome.UNKNOWN:
                    raise
                return False
            try:
                connection._undo(_SAVEPOINT)
            except Error as failure:
                # A trigger or a constraint may have ended the whole transaction.
                if failure.kind == "database":
                    raise error from None
                mark_unknown(failure)
                raise
            return False
        if in_transaction:
            connection._savepoint(f"RELEASE {_SAVEPOINT}")
        return True

    def _count(self, sql: str, cursor: Cursor) -> None:
        self._session._note_rowid(cursor, sql)
        self._rows, self._has_run = self._rows + cursor.rowcount, True
