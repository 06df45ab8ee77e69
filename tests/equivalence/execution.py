"""Runs a program with some features, and records what each step returns and leaves."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field

import quorate
from calls import Answer, Calls, Order, answer
from databases import Place, Server, State, dqlite_state
from features import RECEIPTS, Features, value_of
from losses import LosingProxy
from program import (
    Call,
    Program,
    Rows,
    Statement,
    Step,
    Together,
    Whole,
    lost_request,
)

LOST = "lost answers"
# SQLITE_CONSTRAINT_DATATYPE
WRONG_TYPE = "3091"


@dataclass(frozen=True)
class Record:
    answers: tuple[Answer, ...]
    state: State
    """What is committed after the step."""
    remains: State = ()
    """What the step has changed although it was refused."""


@dataclass
class Trace:
    records: list[Record] = field(default_factory=list)
    damage: list[str] = field(default_factory=list)
    counts: Counter[str] = field(default_factory=Counter)


Ends = Callable[[int, Record], bool]


def changes(before: State, after: State) -> State:
    old, new = Counter(before), Counter(after)
    return (*(f"- {line}" for line in (old - new).elements()), *(f"+ {line}" for line in (new - old).elements()))


def is_left_to_program(step: Step, error: Answer) -> bool:
    """Return whether the program has to try again after a loss: the driver keeps no rows, and repeats no first login."""
    if isinstance(step, Together) or not error.is_refusal:
        return False
    return error.kind == "connect" or (isinstance(step, Rows) and error.kind == "disconnected")


class Executor:
    """Has the servers, which it starts when they are first needed."""

    def __init__(self, start: Callable[[str], Server]) -> None:
        self.server = start
        self.proxy = LosingProxy()

    def run(self, program: Program, patience: float) -> Trace:
        """`patience` is how long a lock is waited for."""
        return self.trace(program, program.features, patience, {}, lambda _number, _record: False)

    def run_plainly(self, program: Program, patience: float, orders: dict[int, Order], ends: Ends) -> Trace:
        """`orders` has the order of the writes of each Together, by its number."""
        return self.trace(program, (), patience, orders, ends)

    def trace(self, program: Program, features: Features, patience: float, orders: dict[int, Order], ends: Ends) -> Trace:
        server, trace = self.server(program.database), Trace()
        with server.place(program, features, patience) as place:
            with closing(Execution(program, features, place, self.proxy, trace.counts)) as execution:
                for number, step in enumerate(program.steps):
                    trace.records.append(execution.record(step, orders.get(number, ())))
                    # A later write may mend an index.
                    if features and isinstance(step, Together):
                        trace.damage += place.damage()
                    if ends(number, trace.records[-1]):
                        return trace
            # Closing a pool is a step too.
            trace.records.append(Record((), place.state()))
            trace.damage += place.damage()
        return trace


class Execution:
    def __init__(self, program: Program, features: Features, place: Place, proxy: LosingProxy, counts: Counter[str]) -> None:
        self.is_dqlite, self.features = program.database == "dqlite", features
        self.place, self.proxy, self.counts = place, proxy, counts
        self.loses = RECEIPTS in features and any(lost_request(step) is not None for step in program.steps)
        proxy.server = place.address
        self.calls = Calls(program, features, place, proxy.dial if self.loses else None, counts)
        # Without a reset, the plain way to give each user a clean session is a new one.
        self.renews_sessions = not features and value_of(program.features, "session_reset") is not None
        self.state = place.state()

    def close(self) -> None:
        self.calls.close()
        self.proxy.reset()

    def record(self, step: Step, order: Order) -> Record:
        connection = self.calls.held.get(step.on)
        transaction = connection if connection and connection.in_transaction else None
        is_write = isinstance(step, Rows) or (isinstance(step, Statement) and not step.only_reads)
        before, inside = self.state, self.uncommitted(transaction) if is_write else None
        if transaction and isinstance(step, Rows):
            answer(transaction.execute, "SAVEPOINT before_rows")
        with self.losing(lost_request(step)):
            answers = self.calls.answers(step, order)
        if self.proxy.triggered and lost_request(step) is not None and is_left_to_program(step, answers[0]):
            answers = self.calls.answers(step, order)
        if transaction and isinstance(step, Rows) and answers[0].kind:
            self.undo_rows(transaction, answers[0])
        if (answers[0].outcome, answers[0].code) == ("UNKNOWN", WRONG_TYPE) and isinstance(step, Statement):
            # docs/dqlite.md says to roll back: SQLite may have deleted the index entries of a row that stays.
            answer(self.calls.call, Call(step.on, "rollback"))
        if self.can_look(step, answers):
            self.state = self.place.state()
        remains: State = ()
        if all(one.is_refusal for one in answers) and not isinstance(step, Whole):
            remains = changes(before, self.state)
            if inside is not None and (after := self.uncommitted(transaction)) is not None:
                remains += changes(inside, after)
        if self.renews_sessions and step.on not in self.calls.held:
            self.calls.pool.reset()
        self.counts.update("errors" if one.kind else "results" for one in answers)
        return Record(answers, self.state, remains)

    def uncommitted(self, transaction: quorate.Connection | None) -> State | None:
        """Return what an open transaction sees. On PostgreSQL an error fails it, and its end shows what remains."""
        if self.is_dqlite and transaction and transaction.in_transaction:
            # The error is that of a transaction which the server has ended.
            with suppress(quorate.Error):
                return dqlite_state(transaction)
        return None

    def can_look(self, step: Step, answers: tuple[Answer, ...]) -> bool:
        """An open transaction may lock a table of PostgreSQL, unless it has just begun. An error may end one of dqlite."""
        if not any(connection.in_transaction for connection in self.calls.held.values()):
            return True
        if self.is_dqlite:
            return any(one.kind for one in answers)
        return isinstance(step, Statement) and step.sql.endswith("AND CHAIN")

    @contextmanager
    def losing(self, request: int | None) -> Iterator[None]:
        if request is None or not self.loses:
            yield
            return
        self.proxy.arm("lose-reply", "", request)
        yield
        self.proxy.rule = None
        # The answer may be one that nobody waits for, such as that to a reset. Its loss must not reach a later step.
        self.calls.pool.reset()
        self.counts[LOST] += self.proxy.triggered

    def undo_rows(self, connection: quorate.Connection, error: Answer) -> None:
        """Go on in a transaction without the rows that have failed. A refusal of all of them is taken at its word."""
        if not (value_of(self.features, "rows") and error.is_refusal) or answer(connection.execute, "SELECT 1").kind:
            answer(connection.execute, "ROLLBACK TO before_rows")
