"""The calls of the Python binding that make a step, with some features or plainly."""

from __future__ import annotations

import threading
import warnings
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from typing import Any

import quorate
from crowd import in_crowd
from databases import Place, State, dqlite_state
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
    short,
    unmarked,
)

# Programs return connections with open transactions on purpose.
warnings.simplefilter("ignore", quorate.UncommittedWarning)
TOGETHER, SHARED = "steps with writes at the same time", "steps whose writes shared a commit"
# A write that changes nothing.
IDLE_WRITE = "DELETE FROM pace"
# The order of the writes of a Together, by their indexes.
Order = tuple[int, ...]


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


class Calls:
    """Has the pools of one run, and the connections that the program holds."""

    def __init__(self, program: Program, features: Features, place: Place, dial: Any, counts: Counter[str]) -> None:
        self.features, self.place, self.dial, self.counts = features, place, dial, counts
        self.options: dict[str, Any] = place.options | {name: value for name, value in program.options if name != "preset"}
        self.other = quorate.Pool(place.url, **self.options)
        if program.database == "dqlite":
            self.options["group_commit"] = "off"
        self.options["multiplexing"] = "off"
        self.options |= dict(one.split("=") for one in features if not one.startswith(("rows", "pgbouncer")))
        self.pool = self.open()
        self.is_dqlite = program.database == "dqlite"
        self.tried: set[str] = set()
        self.held: dict[str, quorate.Connection] = {}
        if any(isinstance(step, Together) for step in program.steps):
            self.other.exec("CREATE TABLE pace (n)")

    def open(self) -> quorate.Pool:
        return quorate.Pool(self.place.url, dial=self.dial, **self.options)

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

    def connection(self, name: str) -> quorate.Connection:
        if name not in self.held:
            self.held[name] = (self.other if name == STRANGER else self.pool).connection(autocommit=name != MANUAL)
        return self.held[name]

    def answers(self, step: Step, order: Order) -> tuple[Answer, ...]:
        if isinstance(step, Retried):
            return (answer(self.pool.run_transaction, lambda connection: self.all_of(step.writes, connection)),)
        if isinstance(step, Statement):
            is_crowded = step.on == POOL and step.loses is None and self.options["multiplexing"] != "off"
            return (answer(self.crowded if is_crowded else self.statement, step),)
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

    def crowded(self, step: Statement) -> object:
        limit = int(self.options.get("pool_max_conns", 0))
        free = limit - sum(name != STRANGER for name in self.held)
        if free < 1:
            return self.statement(step)
        # Only what may share by the manual is counted: a statement that has run before, with the rows that it has.
        shares_writes = not self.is_dqlite and RECEIPTS not in self.features
        may_share = step.sql in self.tried and (step.call != "exec" if step.only_reads else shares_writes)
        self.tried.add(step.sql)
        return in_crowd(self.pool, limit, free, lambda: self.statement(step), self.counts if may_share else Counter())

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
            answer(holder.rollback)
        after = self.pool.stats()
        groups, grouped = after["groups"] - before["groups"], after["grouped_writes"] - before["grouped_writes"]
        self.counts[TOGETHER] += 1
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
        with ExitStack() as stack:
            pools = self.pool, stack.enter_context(quorate.Pool(f"{self.place.url}-copy", **self.options))
            source, target = (stack.enter_context(closing(pool.connection(autocommit=True))) for pool in pools)
            fill(source, target)
            return dqlite_state(target)

    def reload(self) -> State:
        return self.copied(lambda source, target: target.executescript("\n".join(source.iterdump())))

    def restore(self) -> State:
        return self.copied(lambda source, target: source.backup(target))

    def drop(self) -> None:
        names: list[Any] = self.pool.query("SELECT name FROM sqlite_master WHERE type = 'table' ORDER BY rowid DESC").fetchall()
        for (name,) in names:
            if not name.startswith(("sqlite_", "words_", "x_")):
                self.pool.exec(f"DROP TABLE {name}")
