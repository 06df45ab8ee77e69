"""The statements and transactions of one connection, which go on after the loss of a leader."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from time import monotonic
from typing import TypeVar

import quorate
from quorate._other_servers import AskedTypes, ask_types
from quorate._statements import Statement, read
from quorate.django._database import Database
from quorate.django._journal import Journal, Request, Result, RowId, is_refusal
from quorate.django._values import Row

T = TypeVar("T")

_BEGIN = re.compile(r"\s*BEGIN(?:\s+(DEFERRED|IMMEDIATE|EXCLUSIVE))?(?:\s+TRANSACTION)?[\s;]*", re.IGNORECASE)
# The commands that leave the schema and the settings of the connection as they are.
_PLAIN = frozenset(("SELECT", "INSERT", "UPDATE", "DELETE", "BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE"))
_DIFFERS = "the transaction was run again on the new leader and met other data, so it was rolled back"


def _is_loss(error: quorate.Error) -> bool:
    return error.kind in ("disconnected", "not_leader")


class Session:
    """A connection of the pool. It raises the driver's own errors."""

    def __init__(self, database: Database) -> None:
        self.database = database
        # As of the last query. The next leader may be another kind of server.
        self._gets_types = database.server().sends_types
        self.native = database.connect()
        self.autocommit = True
        self._types = database.types
        self._journal: Journal | None = None
        # After another command, a new connection may behave differently: it enforces foreign keys, for one.
        self._is_plain = True
        # Why the transaction of the program has ended here, until the program rolls it back.
        self._lost: quorate.Error | None = None

    @property
    def in_transaction(self) -> bool:
        return self._lost is not None or self.native.in_transaction

    def run(self, request: Request) -> Result:
        """Run a statement, and receive all its rows."""
        statement = read(request.sql, True)
        if self._lost is not None and statement.command == "ROLLBACK" and not re.search(r"(?i)\bTO\b", request.sql):
            self.rollback()
            return Result((), (), [], -1, RowId(None))
        self._check()
        if statement.command == "BEGIN" and (found := _BEGIN.fullmatch(request.sql)) and not self.in_transaction:
            self._begin(found[1] and found[1].lower())
            return Result((), (), [], -1, RowId(None))
        if statement.wants_transaction and not self.autocommit and not self.in_transaction:
            self._begin(None)
        if statement.command not in _PLAIN:
            self.note_change()
        elif statement.command == "ROLLBACK":
            self._forget_types()
        try:
            return self._run_recorded(request, statement)
        finally:
            if statement.may_end_transaction and self._journal is not None and not self.in_transaction:
                self._journal = None

    def _run_recorded(self, request: Request, statement: Statement) -> Result:
        journal, began = self._journal, monotonic()
        if journal is not None and statement.writes:
            journal.only_reads = False
        try:
            try:
                result = self._send(request)
            except quorate.Error as error:
                is_query = statement.command == "SELECT"
                # The library has retried any other statement outside of a transaction.
                if journal is None and not statement.answers_rows and not isinstance(request.parameters, list):
                    raise
                result = self._recover(error, lambda: self._send(request), began, is_query)
        except BaseException as error:
            if journal is not None:
                if isinstance(error, quorate.Error) and is_refusal(error):
                    journal.add(request, error)
                else:
                    journal.give_up()
            raise
        if journal is not None:
            journal.add(request, result)
        return result

    def _send(self, request: Request) -> Result:
        cursor, (sql, parameters) = self.native.cursor(), request
        if isinstance(parameters, list):
            return Result((), (), [], cursor.executemany(sql, parameters).rowcount, RowId(None))
        names = cursor.execute(sql, parameters)._names()
        if not names:
            return Result((), (), [], cursor.rowcount, RowId(cursor.lastrowid))
        types, rows = cursor._type_names(), cursor.fetchall()
        self._gets_types = types is not None
        if types is None:
            can_ask = rows and read(sql, True).command == "SELECT"
            types = self._types.of(sql, names, self.native._plain_list) if can_ask else ()
        count = cursor.rowcount
        return Result(names, types, rows, count, RowId(None if count < 0 else cursor.lastrowid))

    def stream(self, request: Request) -> tuple[Sequence[str], Sequence[str], Iterator[Row]] | None:
        """Run a query whose rows are received as they are read. Return None where `run` has to do it."""
        sql, parameters = request
        if isinstance(parameters, list) or read(sql, True).command != "SELECT" or self.in_transaction:
            return None

        def start() -> tuple[Sequence[str], Sequence[str], Iterator[Row]]:
            asked = None if self._gets_types else ask_types(sql, self.native._plain_list)
            cursor = self.native.execute(sql, parameters)
            types = cursor._type_names()
            self._gets_types = types is not None
            return cursor._names(), types or asked or ask_types(sql, self.native._plain_list), cursor

        began = monotonic()
        try:
            return start()
        except quorate.Error as error:
            return self._recover(error, start, began, is_query=True)

    def note_change(self) -> None:
        """Record that a statement may change the schema, or a setting of the connection."""
        self._check()
        self._is_plain = False
        self._forget_types()
        if self._journal is not None:
            self._journal.give_up()

    def _forget_types(self) -> None:
        if not self._is_plain:
            self.database.types.clear()
            # Other connections do not see this one's schema.
            self._types = AskedTypes()

    def _begin(self, mode: str | None) -> None:
        began = monotonic()
        try:
            self.native.begin(mode)
        except quorate.Error as error:
            self._recover(error, lambda: self.native.begin(mode), began, is_query=True)
        self._journal = Journal(mode)

    def commit(self) -> None:
        self._check()
        journal, began = self._journal, monotonic()
        try:
            self.native._commit_as_sqlite()
        except quorate.Error as error:
            if journal is None:
                raise
            # It does not matter whether a transaction was committed that has only read, unless it may have read lost commits.
            if not (journal.only_reads and _is_loss(error)) or self.native.pool._has_early_answers:
                self._recover(error, self.native._commit_as_sqlite, began, is_query=False)
        finally:
            self._lost = None
            # A refused commit has changed nothing, so the steps of a transaction that stays open can still be run again.
            if not self.native._state().transaction:
                self._journal = None
            self._forget_types()

    def rollback(self) -> None:
        self._journal, self._lost = None, None
        self._forget_types()
        self._roll_back()

    def _roll_back(self) -> None:
        try:
            self.native.rollback()
        except quorate.Error as error:
            # A transaction ends with its connection and its leader.
            if not _is_loss(error):
                raise

    def close(self) -> None:
        try:
            if not self.native.closed and not self.native.inherited:
                self.rollback()
        finally:
            self.native.close()

    def _check(self) -> None:
        if self._lost is not None:
            text = "the transaction was lost, and nothing of it was applied; roll it back"
            raise quorate.OperationalError(text, kind="disconnected") from self._lost

    def _recover(self, error: quorate.Error, call: Callable[[], T], began: float, is_query: bool) -> T:
        """Make a call again that has failed with the leader and was not applied, after the steps of its transaction.
        Otherwise raise its error. All of that has the time of one call."""
        limit, disconnects = self.native.pool._timeout, 0

        def in_time() -> None:
            self.native.timeout = None if limit is None else max(0.0, began + limit - monotonic())

        def send(request: Request) -> Result:
            in_time()
            return self._send(request)

        try:
            while True:
                # The statement may be what ends its server, and would end every other one.
                disconnects += error.kind == "disconnected"
                is_late = limit is not None and monotonic() >= began + limit
                if disconnects > 1 or is_late or not self._may_repeat(error, is_query):
                    raise error
                try:
                    in_time()
                    if self._journal is not None and not self._replay(self._journal, error, send):
                        break
                    in_time()
                    return call()
                except quorate.Error as next_error:
                    error = next_error
        finally:
            self.native.timeout = None
        error.args = (f"{error}; {_DIFFERS}",)
        raise error

    def _may_repeat(self, error: quorate.Error, is_query: bool) -> bool:
        if not _is_loss(error) or not self._is_plain:
            return False
        if self._journal is not None:
            return self._journal.is_complete and (error.is_retryable or self._lost is not None)
        return (error.is_retryable or is_query) and not self.native.in_transaction

    def _replay(self, journal: Journal, loss: quorate.Error, send: Callable[[Request], Result]) -> bool:
        """Replace a lost transaction by one in the same state. Return false if the data does not allow that."""
        self._lost = loss
        self._roll_back()
        try:
            self.native.begin(journal.mode)
            if journal.replay(send):
                self._lost = None
        finally:
            if self._lost is not None:
                # The time may be up, and the lock must not be kept.
                self.native.timeout = None
                self._roll_back()
        return self._lost is None
