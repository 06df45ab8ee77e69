"""Runs a program with some features, and records what each step returns and leaves."""

from __future__ import annotations

import socket
import threading
import warnings
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

import quorate
from databases import HOST, Dqlite, Place, Postgres, State
from features import MANY, RECEIPTS, Features, value_of
from program import (
    MANUAL,
    OTHER,
    POOL,
    STRANGER,
    Batch,
    Call,
    Program,
    Retried,
    Rows,
    Statement,
    Step,
    Together,
    Values,
    Whole,
    lost_request,
    short,
    unmarked,
)
from proxy import Proxy

# Programs return connections with open transactions on purpose.
warnings.simplefilter("ignore", quorate.UncommittedWarning)
PROXY_PORT = 7432
SHARED, LOST = "steps whose writes shared a commit", "lost answers"
# A write that changes nothing.
IDLE_WRITE = "DELETE FROM pace"


@dataclass(frozen=True)
class Answer:
    """A result, or the kind, code and outcome of an error."""

    result: str = ""
    kind: str = ""
    code: str = ""
    outcome: str = ""
    message: str = field(default="", compare=False)

    def __str__(self) -> str:
        return f"{self.outcome} {self.kind} {self.code}: {self.message}" if self.kind else short(self.result)

    @property
    def is_refusal(self) -> bool:
        return self.outcome in ("REJECTED", "NOT_SENT")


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


Order = tuple[int, ...]
Ends = Callable[[int, Record], bool]


def failure(error: quorate.Error) -> Answer:
    return Answer("", error.kind, str(error.sqlstate or error.code or ""), error.outcome.name, str(error))


def answer(action: Callable[..., object], *arguments: object) -> Answer:
    try:
        return Answer(repr(action(*arguments)))
    except quorate.Error as error:
        return failure(error)


def refilled(rows: tuple[Values, ...]) -> Iterator[list[Any]]:
    """Give all rows in one list, as a reader with a buffer does."""
    buffer: list[Any] = []
    for buffer[:] in rows:
        yield buffer


def changes(before: State, after: State) -> State:
    old, new = Counter(before), Counter(after)
    return (*(f"- {line}" for line in (old - new).elements()), *(f"+ {line}" for line in (new - old).elements()))


class Executor:
    """Has the servers, which it starts when they are first needed."""

    def __init__(self, start: Callable[[str], Dqlite | Postgres]) -> None:
        self.server = start
        self.proxy = Proxy(HOST, PROXY_PORT, "", rename=False)

    def run(self, program: Program, patience: float) -> Trace:
        """`patience` is how long a lock is waited for."""
        return self.trace(program, program.features, patience, {}, lambda _number, _record: False)

    def run_plainly(self, program: Program, patience: float, orders: dict[int, Order], ends: Ends) -> Trace:
        """`orders` has the order of the writes of each Together, by its number."""
        return self.trace(program, (), patience, orders, ends)

    def trace(self, program: Program, features: Features, patience: float, orders: dict[int, Order], ends: Ends) -> Trace:
        server, trace = self.server(program.database), Trace()
        with server.place(program, features, patience) as place:
            with closing(Execution(program, features, server, place, self.proxy, trace.counts)) as execution:
                for number, step in enumerate(program.steps):
                    trace.records.append(execution.record(step, orders.get(number, ())))
                    if ends(number, trace.records[-1]):
                        return trace
            # Closing a pool is a step too.
            trace.records.append(Record((), place.state()))
            trace.damage = place.damage()
        return trace


class Execution:
    def __init__(
        self,
        program: Program,
        features: Features,
        server: Dqlite | Postgres,
        place: Place,
        proxy: Proxy,
        counts: Counter[str],
    ) -> None:
        self.program, self.features, self.server, self.place = program, features, server, place
        self.proxy, self.counts = proxy, counts
        self.options = place.options | {name: unmarked(value) for name, value in program.options if name != "preset"}
        self.other = quorate.Pool(place.url, **self.options)
        if program.database == "dqlite":
            self.options["group_commit"] = "off"
        self.options.update(one.split("=") for one in features if not one.startswith(("rows", "pgbouncer")))
        self.loses = RECEIPTS in features and any(lost_request(step) is not None for step in program.steps)
        proxy.server = place.address
        self.pool = self.open()
        # Without a reset, the plain way to give each user a clean session is a new one.
        self.renews_sessions = not features and value_of(program.features, "session_reset") is not None
        self.held: dict[str, quorate.Connection] = {}
        if any(isinstance(step, Together) for step in program.steps):
            self.other.exec("CREATE TABLE pace (n)")
        self.state = place.state()

    def open(self) -> quorate.Pool:
        return quorate.Pool(self.place.url, dial=self.dial if self.loses else None, **self.options)

    def close_pool(self) -> None:
        while self.held:
            self.held.popitem()[1].close()
        self.pool.close()

    def reopen(self) -> None:
        self.close_pool()
        self.pool = self.open()

    def close(self) -> None:
        self.close_pool()
        self.other.close()
        self.proxy.reset()

    def dial(self, _address: str, timeout: float | None) -> socket.socket:
        return socket.create_connection((HOST, PROXY_PORT), timeout)

    def connection(self, name: str) -> quorate.Connection:
        if name not in self.held:
            self.held[name] = (self.other if name == STRANGER else self.pool).connection(autocommit=name != MANUAL)
        return self.held[name]

    def uncommitted(self, on: str) -> State | None:
        """Return what an open transaction sees. On PostgreSQL an error fails it, and the commit shows what remains."""
        if isinstance(self.server, Dqlite) and on in self.held and self.held[on].in_transaction:
            # The error is that of a transaction which the server has ended.
            with suppress(quorate.Error):
                return self.server.state(lambda sql: self.held[on].execute(sql).fetchall())
        return None

    def can_look(self, answers: tuple[Answer, ...]) -> bool:
        """An open transaction may lock a table of PostgreSQL. One of dqlite may have ended with an error."""
        is_open = any(connection.in_transaction for connection in self.held.values())
        return not is_open or (isinstance(self.server, Dqlite) and any(one.kind for one in answers))

    def record(self, step: Step, order: Order) -> Record:
        only_reads = isinstance(step, Statement) and step.only_reads
        inside = self.uncommitted(step.on) if isinstance(step, (Statement, Rows)) and not only_reads else None
        before = self.state
        has_savepoint = isinstance(step, Rows) and step.on in self.held and self.held[step.on].in_transaction
        if has_savepoint:
            answer(self.held[step.on].execute, "SAVEPOINT before_rows")
        with self.losing(lost_request(step)):
            answers = self.answers(step, order)
        if has_savepoint and answers[0].kind:
            self.undo_rows(self.held[step.on], answers[0])
        if self.can_look(answers):
            self.state = self.place.state()
        remains: State = ()
        if all(one.is_refusal for one in answers) and not isinstance(step, Whole):
            remains = changes(before, self.state)
            if inside is not None and (after := self.uncommitted(step.on)) is not None:
                remains += changes(inside, after)
        if self.renews_sessions and not self.held:
            self.pool.reset()
        self.counts.update("errors" if one.kind else "results" for one in answers)
        return Record(answers, self.state, remains)

    @contextmanager
    def losing(self, request: int | None) -> Iterator[None]:
        if request is None or not self.loses:
            yield
            return
        self.proxy.arm("lose-reply", "", request)
        yield
        self.proxy.rule = None
        self.counts[LOST] += self.proxy.triggered

    def undo_rows(self, connection: quorate.Connection, error: Answer) -> None:
        """Go on in a transaction without the rows that have failed. A refusal of all of them is taken at its word."""
        if not (value_of(self.features, "rows") and error.is_refusal) or answer(connection.execute, "SELECT 1").kind:
            answer(connection.execute, "ROLLBACK TO before_rows")

    def answers(self, step: Step, order: Order) -> tuple[Answer, ...]:
        if isinstance(step, Retried):
            return (answer(self.pool.run_transaction, lambda connection: self.all_of(step.writes, connection)),)
        if isinstance(step, Statement):
            return (answer(self.statement, step),)
        if isinstance(step, Call):
            return (answer(self.call, step),)
        if isinstance(step, Batch):
            return self.batch(step)
        if isinstance(step, Rows):
            return (answer(self.rows, step),)
        if isinstance(step, Whole):
            return (answer(getattr(self, step.action)),)
        if value_of(self.features, "group_commit"):
            return self.together(step.writes)
        by_index = {index: answer(self.write, step.writes[index]) for index in order}
        return tuple(by_index[index] for index in sorted(by_index))

    def statement(self, step: Statement, connection: quorate.Connection | None = None) -> object:
        sql = unmarked(step.sql)
        if connection is None and step.on in (POOL, OTHER):
            pool = self.pool if step.on == POOL else self.other
            if step.call == "query":
                return pool.query(sql, step.values).fetchall()
            if step.call == "query_row":
                return pool.query_row(sql, step.values)
            return self.counted(step, *pool.exec(sql, step.values))
        cursor = (connection or self.connection(step.on)).execute(sql, step.values)
        return cursor.fetchall() if cursor.description else self.counted(step, cursor.rowcount, cursor.lastrowid)

    def all_of(self, statements: tuple[Statement, ...], connection: quorate.Connection) -> list[object]:
        return [self.statement(statement, connection) for statement in statements]

    @staticmethod
    def counted(step: Statement, count: int, last_id: int | None) -> object:
        return {"count": count, "id": last_id} if step.sets_id and count > 0 else {"count": count}

    def call(self, step: Call) -> None:
        if step.method == "begin":
            self.connection(step.on).begin(*step.values)
        elif step.on in self.held:
            connection = self.held.pop(step.on) if step.method == "close" else self.held[step.on]
            getattr(connection, step.method)()

    def batch(self, step: Batch) -> tuple[Answer, ...]:
        try:
            results = self.pool.send_batch([(unmarked(write.sql), write.values) for write in step.writes])
        except quorate.Error as error:
            return (failure(error),) * len(step.writes)

        def converted(write: Statement, result: Any) -> Answer:
            if isinstance(result, quorate.Error):
                return failure(result)
            return Answer(repr(result if isinstance(result, list) else self.counted(write, *result)))

        return tuple(map(converted, step.writes, results))

    def write(self, step: Statement, before: Callable[[], None] = lambda: None) -> object:
        """Run one of the writes of Together, on a connection of its own if it needs one."""
        with ExitStack() as stack:
            try:
                is_new = step.on != POOL and step.on not in self.held
                connection = stack.enter_context(closing(self.pool.connection(autocommit=True))) if is_new else None
            finally:
                before()
            return self.statement(step, connection)

    def together(self, writes: tuple[Statement, ...]) -> tuple[Answer, ...]:
        """The writes gather while a transaction has the lock. Two idle ones come first: one runs alone, and one is company."""
        everyone = [Statement(IDLE_WRITE), Statement(IDLE_WRITE), *writes]
        before, futures = self.pool.stats(), []
        with ThreadPoolExecutor(len(everyone)) as threads, closing(self.pool.connection(autocommit=True)) as holder:
            # If a transaction of the program has the lock, that does as well.
            answer(holder.begin, "immediate")
            for write in everyone:
                started = threading.Event()
                futures.append(threads.submit(answer, self.write, write, started.set))
                started.wait()
            holder.rollback()
        after = self.pool.stats()
        groups, grouped = after["groups"] - before["groups"], after["grouped_writes"] - before["grouped_writes"]
        self.counts["steps with writes at the same time"] += 1
        self.counts[SHARED] += grouped > groups
        return tuple(future.result() for future in futures[2:])

    def rows(self, step: Rows) -> int:
        connection, sql, how = self.connection(step.on), unmarked(step.sql), value_of(self.features, "rows")
        if MANY in self.features:
            return connection.executemany(sql, refilled(step.rows) if len(step.rows) == 5 else step.rows).rowcount
        if how:
            cursor = connection.cursor()
            with cursor.copy(f"COPY {step.target} FROM STDIN (FORMAT {how.removeprefix('copy-')})") as copy:
                for row in step.rows:
                    copy.write_row(row)
            return cursor.rowcount
        if step.target:
            # One statement, as COPY is: its foreign keys are checked at its end.
            more = sql.rpartition(" VALUES")[2]
            values = [value for row in step.rows for value in row]
            return connection.execute(sql + f",{more}" * (len(step.rows) - 1), values).rowcount
        return self.singly(connection, sql, step)

    @staticmethod
    def singly(connection: quorate.Connection, sql: str, step: Rows) -> int:
        def count(cursor: quorate.Cursor) -> int:
            return len(cursor.fetchall()) if cursor.description else cursor.rowcount

        if connection.in_transaction or len(step.rows) == 1:
            return sum(count(connection.execute(sql, row)) for row in step.rows)
        connection.begin()
        try:
            total = sum(count(connection.execute(sql, row)) for row in step.rows)
            connection.commit()
        except quorate.Error as error:
            connection.rollback()
            if error.outcome == quorate.Outcome.UNKNOWN:
                error.outcome = quorate.Outcome.REJECTED
            raise
        return total

    def copied(self, fill: Callable[[quorate.Connection, quorate.Connection], object]) -> State:
        assert isinstance(self.server, Dqlite)
        with ExitStack() as stack:
            pools = self.pool, stack.enter_context(quorate.Pool(f"{self.place.url}-copy", **self.options))
            source, target = (stack.enter_context(closing(pool.connection(autocommit=True))) for pool in pools)
            fill(source, target)
            return self.server.state(lambda sql: target.execute(sql).fetchall())

    def reload(self) -> State:
        return self.copied(lambda source, target: target.executescript("\n".join(source.iterdump())))

    def restore(self) -> State:
        return self.copied(lambda source, target: source.backup(target))

    def drop(self) -> None:
        names: list[Any] = self.pool.query("SELECT name FROM sqlite_master WHERE type = 'table' ORDER BY rowid DESC").fetchall()
        for (name,) in names:
            if not name.startswith(("sqlite_", "words_", "x_")):
                self.pool.exec(f"DROP TABLE {name}")
