"""Generates the steps of several connections, from a seed and from the state of sqlite3's connections after the last step."""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence

import statements as sql
from actors import Actor, Step


class Script:
    def __init__(self, seed: int, actors: Sequence[Actor]) -> None:
        self.random, self.actors = random.Random(seed), actors
        # Few keys and queries, so that reads meet the writes, and run again with their statements and pages cached.
        self.keys = self.random.sample(range(1, sql.ACCOUNTS + 1), 5)
        self.queries = [sql.POINT, *self.random.sample(sql.READS, 8)]
        self.with_temporary_table: set[int] = set()

    def steps(self, turns: int) -> Iterator[Step]:
        weights = {
            self.reads: 24, self.large: 7, self.cursor: 5, self.write: 22, self.transaction: 14,
            self.savepoint: 7, self.schema: 3, self.reads_of_schema: 4, self.checkpoint: 0.7, self.private_state: 0.5,
        }  # fmt: skip
        # SQLite 3.40 finds no table after a ROLLBACK TO if a connection has written before its first read.
        yield from (Step(who, "read", sql.POINT) for who in range(len(self.actors)))
        for turn in self.random.choices(list(weights), list(weights.values()), k=turns):
            who = self.random.randrange(len(self.actors))
            for step in turn(who):
                actor = self.actors[step.actor]
                # SQLite does not define whether a cursor sees its connection's writes. Outside of a transaction, it lends the
                # cursor's snapshot to other statements, which quorate does not for a result that has arrived whole.
                may_stay = actor.connection.in_transaction and (step.kind == "read" or step.sql == "COMMIT")
                if actor.cursor and not may_stay:
                    yield Step(step.actor, "fetch" if self.happens(0.8) else "close")
                step = step._replace(key=self.random.choice(self.keys))
                if step.sql.startswith("CREATE TEMP"):
                    self.with_temporary_table.add(step.actor)
                if step.sql.startswith("ALTER"):
                    # SQLite would report a duplicate column from an outdated schema.
                    yield Step(step.actor, "read", sql.POINT)
                if not self.needs_lock_only_on_node(step):
                    yield step
                if "OR ROLLBACK" in step.sql:
                    # If that undoes a write to FTS5, SQLite 3.40 keeps the old snapshot for one more statement.
                    yield Step(step.actor, "read", sql.POINT)

    def needs_lock_only_on_node(self, step: Step) -> bool:
        """A node takes the write lock for a temporary table too, and before it refuses a VACUUM in a transaction."""
        actor = self.actors[step.actor]
        is_open = actor.connection.in_transaction
        is_temporary = step.kind == "write" and "churn" in step.sql and step.actor in self.with_temporary_table
        may_conflict = is_open or any(other.has_lock for other in self.actors)
        return may_conflict and not actor.has_lock and (is_temporary or (is_open and step.sql == "VACUUM"))

    def happens(self, probability: float) -> bool:
        return self.random.random() < probability

    def writer(self, who: int) -> int:
        """Return the holder of the write lock, if there is one. Few others try, because a refusal takes the node 50 ms."""
        return who if self.happens(0.03) else next((n for n, actor in enumerate(self.actors) if actor.has_lock), who)

    def reads(self, who: int) -> Iterator[Step]:
        for query in self.random.choices(self.queries, k=self.random.randint(1, 4)):
            yield Step(who, "read", query)

    def reads_of_schema(self, who: int) -> Iterator[Step]:
        for query in sql.READS_OF_CHANGING_SCHEMA:
            yield Step(who, "read", query)
        # Whether a statement that no longer compiles takes a snapshot depends on the schema that the connection has cached.
        yield Step(who, "read", sql.POINT)

    def large(self, who: int) -> Iterator[Step]:
        yield Step(who, "read", self.random.choice(sql.LARGE_READS))

    def cursor(self, who: int) -> Iterator[Step]:
        query = self.random.choice(self.random.choice([self.queries, sql.LARGE_READS]))
        # The node sends an error in place of the rows of its message, which sqlite3 would return first.
        yield Step(who, "read" if sql.OVERFLOW in query else "open", query)

    def write(self, who: int) -> Iterator[Step]:
        who = self.writer(who)
        yield Step(who, "write", self.random.choice(sql.WRITES))
        if self.happens(0.7):
            yield from self.reads(who)

    def checkpoint(self, who: int) -> Iterator[Step]:
        yield Step(self.writer(who), "write", sql.CHECKPOINT)

    def schema(self, who: int) -> Iterator[Step]:
        who = self.writer(who)
        for statement in self.random.choice(sql.SCHEMA_CHANGES):
            yield Step(who, "write", statement)
            yield from self.reads_of_schema(who)

    def private_state(self, who: int) -> Iterator[Step]:
        # Only one connection, because it ends its local reads. On a node, a temporary table needs the write lock too.
        if who == 2 and not any(actor.has_lock for actor in self.actors[:who]):
            reads = [Step(who, "read", query) for query in sql.READS]
            yield from (Step(who, "control", word) for word in ("COMMIT", "BEGIN"))
            yield from [*reads, Step(who, "control", self.random.choice(sql.PRIVATE_STATE)), *reads]
            yield Step(who, "control", self.random.choice(["COMMIT", "ROLLBACK"]))

    def transaction(self, who: int) -> Iterator[Step]:
        who = self.writer(who) if self.happens(0.6) else who
        if self.actors[who].connection.in_transaction:
            words = ["COMMIT", "COMMIT", "ROLLBACK"]
        else:
            words = ["BEGIN", "BEGIN DEFERRED", "SAVEPOINT a"] + ["BEGIN IMMEDIATE"] * (self.writer(who) == who)
        yield Step(who, "control", self.random.choice(words))
        if self.happens(0.6):
            yield from self.reads(who)

    def savepoint(self, who: int) -> Iterator[Step]:
        who, name = self.writer(who), self.random.choice("ab")
        if self.happens(0.7):
            yield Step(who, "control", f"SAVEPOINT {name}")
            yield from self.random.choice([self.write, self.write, self.reads, self.schema])(who)
        for word in self.random.choice([["ROLLBACK TO"], ["RELEASE"], ["ROLLBACK TO", "RELEASE"]]):
            yield Step(who, "control", f"{word} {name}")
            yield from self.random.choice([self.reads, self.reads, self.reads_of_schema])(who)
