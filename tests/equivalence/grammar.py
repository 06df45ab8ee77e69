"""The order of a program's steps: transactions, savepoints, readers beside a writer. Each database adds its SQL."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import TypeVar

from features import RECEIPTS, value_of
from program import MANUAL, POOL, STRANGER, Batch, Call, Program, Retried, Rows, Statement, Step, Whole, optional

T = TypeVar("T")
# As in docs/exactly-once.md of version 0.2.
RECEIPTS_TABLE = (
    "CREATE TABLE quorate_receipts (id bigint PRIMARY KEY, number bigint NOT NULL, results text NOT NULL, "
    "is_open integer NOT NULL, used bigint NOT NULL)"
)


class Grammar:
    """Makes one program. No step waits for a lock that a later one releases."""

    database: str
    table_of_receipts: str
    """How an administrator creates it, with a place for the CREATE TABLE."""

    def __init__(self, seed: int, features: tuple[str, ...]) -> None:
        self.random, self.features = Random(seed), features
        self.setup: list[str] = []
        self.options: dict[str, str] = {}
        self.can_lose_answers = RECEIPTS in features

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def pick(self, *choices: T) -> T:
        return self.random.choice(choices)

    def maybe(self, probability: float, *texts: str) -> str:
        return optional(self.pick(*texts)) if self.chance(probability) else ""

    def weighted(self, *choices: tuple[float, Callable[[], T]]) -> T:
        _, rule = self.random.choices(choices, [weight for weight, _ in choices])[0]
        return rule()

    def times(self, least: int, most: int) -> range:
        return range(self.random.randint(least, most))

    def has(self, subject: str) -> bool:
        return value_of(self.features, subject) is not None

    def make_schema(self) -> None:
        """Fill `setup` and `options`."""
        raise NotImplementedError

    def write(self) -> Statement:
        raise NotImplementedError

    def read(self) -> Statement:
        raise NotImplementedError

    def change_of_schema(self) -> Statement:
        raise NotImplementedError

    def rows(self, on: str) -> Rows:
        raise NotImplementedError

    def begin(self, only_reads: bool) -> tuple[str, list[str]]:
        """Return the mode of a transaction, and the statements that it begins with."""
        raise NotImplementedError

    def own_rules(self) -> list[tuple[float, Callable[[], list[Step]]]]:
        """Return what only this database has, with weights."""
        raise NotImplementedError

    def last_steps(self) -> list[Step]:
        raise NotImplementedError

    def program(self) -> Program:
        self.make_schema()
        if self.has("multiplexing"):
            self.options["pool_max_conns"] = "10" if self.has("group_commit") else "4"
            if self.options.get("statement_cache") == "0":
                del self.options["statement_cache"]
        if RECEIPTS in self.features and self.chance(0.25):
            self.setup.append(self.table_of_receipts.format(RECEIPTS_TABLE))
        steps: list[Step] = []
        for _ in self.times(3, 7):
            steps += self.weighted(
                (3, lambda: [self.on_pool(self.write())]),
                (2 * self.can_lose_answers, lambda: [self.lost_answer()]),
                (1.5, lambda: [self.on_pool(self.read())]),
                (1.5, lambda: self.held("a", self.statements("a"))),
                (4, lambda: self.held("a", self.transaction("a"))),
                (1, lambda: self.held("a", self.reader("a"))),
                (1.5, self.beside_stranger),
                (0.5, lambda: [Whole("reopen")]),
                (1.5, self.without_autocommit),
                (0.5 + 1.5 * self.can_lose_answers, lambda: [self.retried()]),
                (0.7, lambda: [Batch(tuple(self.pick(self.write, self.write, self.read)() for _ in self.times(2, 4)))]),
                (0.5, lambda: [self.change_of_schema()]),
                (8 * self.has("rows"), lambda: self.held("a", [replace(self.rows("a"), loses=self.lost_request(0, 4))])),
                # A text shares a connection only after it has run alone.
                (20 * self.has("multiplexing"), lambda: [self.on_pool(self.pick(self.write, self.read)())] * 4),
                *self.own_rules(),
            )
        steps += [Call("a", "close"), *self.last_steps()]
        return Program(self.database, self.features, tuple(self.options.items()), tuple(self.setup), tuple(steps))

    def on_pool(self, statement: Statement) -> Statement:
        is_query = statement.call == "query"
        return replace(statement, call=self.pick("query", "query_row", "exec")) if is_query else statement

    def lost_request(self, first: int, last: int) -> int | None:
        return self.random.randint(first, last) if self.can_lose_answers and self.chance(0.6) else None

    def lost_answer(self) -> Statement:
        return replace(self.write(), call="exec", loses=self.pick(0, 1, 1, 2, 2, 3))

    def beside_stranger(self) -> list[Step]:
        """Read while another pool writes."""
        reads: list[Step] = [*self.reader("b"), Call("b", "close")] if self.chance(0.6) else [self.on_pool(self.read())]
        writer = self.within(STRANGER, False, [replace(self.write(), on=STRANGER), *reads])
        return [*[Whole("reopen")] * self.chance(0.3), *writer, Call(STRANGER, "close")]

    def retried(self) -> Retried:
        return Retried(tuple(self.write() for _ in self.times(1, 2)), loses=self.lost_request(0, 5))

    def without_autocommit(self) -> list[Step]:
        only_reads = self.chance(0.4)
        steps = [replace(self.read(), on=MANUAL)] if only_reads else self.statements(MANUAL)
        return [*steps, Call(MANUAL, self.pick("commit", "commit", "rollback"), (), only_reads), Call(MANUAL, "close")]

    def held(self, on: str, steps: list[Step]) -> list[Step]:
        return [*steps, Call(on, "close")] if self.chance(0.7) else steps

    def statements(self, on: str) -> list[Step]:
        return [replace(self.pick(self.write, self.write, self.read)(), on=on) for _ in self.times(1, 3)]

    def within(self, on: str, only_reads: bool, body: list[Step]) -> list[Step]:
        """Return a transaction that the calls of the connection begin and end, or statements do."""
        mode, first = self.begin(only_reads)
        body = [*(Statement(sql, on=on, only_reads=True) for sql in first), *body]
        end = "commit" if self.chance(0.85) else "rollback"
        if self.chance(0.7):
            return [Call(on, "begin", (mode,) if mode else (), only_reads), *body, Call(on, end, (), only_reads)]
        word = self.pick("COMMIT", "END", "commit;", "COMMIT TRANSACTION") if end == "commit" else "ROLLBACK"
        # A COMMIT that fails may leave the transaction open.
        last: list[Step] = [Statement(word, on=on, only_reads=only_reads), Call(on, "rollback")]
        return [Statement(f"BEGIN {mode}".strip(), on=on, only_reads=True), *body, *last]

    def reader(self, on: str) -> list[Step]:
        return self.within(on, True, [replace(self.read(), on=on) for _ in self.times(1, 2)])

    def transaction(self, on: str) -> list[Step]:
        if self.chance(0.1):
            return self.within(on, False, [replace(self.change_of_schema(), on=on), *self.statements(on)])
        return self.within(on, False, self.body(on, 0))

    def body(self, on: str, depth: int) -> list[Step]:
        steps: list[Step] = []
        for _ in self.times(1, 3 - depth):
            steps += self.weighted(
                (5, lambda: [replace(self.write(), on=on)]),
                (1, lambda: [replace(self.read(), on=on)]),
                (2 * (depth < 2), lambda: self.savepoint(on, depth)),
                (1.5, lambda: [*self.reader("b"), Call("b", "close")]),
                (0.5, lambda: [replace(self.read(), on=POOL)]),
                (4 * self.has("rows"), lambda: [self.rows(on)]),
            )
        return steps

    def savepoint(self, on: str, depth: int) -> list[Step]:
        ends = self.pick(["RELEASE"], ["ROLLBACK TO"], ["ROLLBACK TO", "RELEASE"], [])
        first, *last = (Statement(f"{word} s{depth}", on=on, only_reads=True) for word in ["SAVEPOINT", *ends])
        return [first, *self.body(on, depth + 1), *last]
