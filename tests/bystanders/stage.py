"""The database of one program, in the cluster and in plain SQLite, with its connections."""

from __future__ import annotations

import random
from contextlib import ExitStack, closing

from nodes import Nodes
from states import ROWS, Idle
from twins import Twin

# The database in which the cluster shows that it takes writes.
PULSE = "pulse"


class Stage(ExitStack):
    def __init__(self, nodes: Nodes, name: str, trace: list[str]) -> None:
        super().__init__()
        self.nodes, self.name, self.trace = nodes, name, trace
        self.chance = random.Random(0)
        self.bystanders: list[Idle] = []
        self.has_lost_leader = False
        self.lives = 0

    def twin(self, name: str, caches: bool = False) -> Twin:
        file = self.nodes.directory / f"{self.name}.judge"
        return self.enter_context(closing(Twin(name, self.nodes.open(self.name), file, self.trace, caches)))

    def connect(self) -> None:
        """Open the connections that are no bystanders, on the present leader."""
        self.nodes.find_leader()
        self.main = self.twin("main")
        self.pulse = self.enter_context(closing(self.nodes.open(PULSE)))
        self.pulse.run("CREATE TABLE IF NOT EXISTS beats AS SELECT 0 AS a")

    def beat(self) -> None:
        self.trace.append("a write to another database")
        self.pulse.run("UPDATE beats SET a = a + 1")
        self.nodes.check_alive()
        self.trace.pop()

    def create(self) -> None:
        """Each life has as many changes of the schema, but other pages and columns. So a schema that was kept shows."""
        self.lives += 1
        order = 1 if self.lives % 2 else -1
        tables = [f"t (id INTEGER PRIMARY KEY, {', '.join(['a', 'body'][::order])})", "other (a, b)", "audit (a)"]
        numbers = f"WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {ROWS})"
        self.main.run(
            "BEGIN",
            *(f"CREATE TABLE {table}" for table in tables[::order]),
            "CREATE INDEX ta ON t (a)",
            f"INSERT INTO t (id, a, body) {numbers} SELECT i, i * {self.lives}, printf('%02100d', i) FROM n",
            f"INSERT INTO other VALUES ({self.lives}, 'life')",
            "COMMIT",
        )

    def unlock(self) -> None:
        for bystander in self.bystanders:
            bystander.unlock()

    def write(self, twin: Twin, sql: str) -> None:
        """Run a statement beside the bystanders. If it fails, as it does in SQLite, run it again without their write lock."""
        if not twin.attempt(sql):
            self.beat()
            self.unlock()
            if twin.judge.in_transaction:
                twin.run("ROLLBACK", "BEGIN")
            # SQLite itself refuses some statements by a stale schema.
            twin.compare()
            twin.run(sql)
        self.beat()

    def lose_leader(self) -> None:
        self.has_lost_leader = True
        for bystander in self.bystanders:
            bystander.lose_leader()
