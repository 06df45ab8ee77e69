"""The events that are one statement, and the connections that run them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from stage import Stage
from states import some_write
from twins import Twin

OBJECTS = {
    "table": ("TABLE", "xtable", "AS SELECT id, a FROM t"),
    "index": ("INDEX", "xindex", "ON t (a, id)"),
    "view": ("VIEW", "xview", "AS SELECT id, a FROM t"),
    "trigger": ("TRIGGER", "xtrigger", "AFTER UPDATE ON t WHEN new.id = 64 BEGIN INSERT INTO audit VALUES (new.a); END"),
    "virtual-table": ("VIRTUAL TABLE", "xvirtual", "USING fts5 (a)"),
}
ALTERATIONS = {
    "add-column": "ADD COLUMN c DEFAULT 7",
    "drop-column": "DROP COLUMN b",
    "rename-column": "RENAME COLUMN b TO c",
    "rename-table": "RENAME TO renamed",
}
NEW_TABLE = ("DROP TABLE IF EXISTS other", "DROP TABLE IF EXISTS renamed", "CREATE TABLE other AS SELECT 1 AS a, 2 AS b")
ACTORS = ("main", "stale", "stale-in-transaction", "cached")


class Statement(NamedTuple):
    sql: str
    # What leads to the schema that the stale connections know, and from there to the one that `sql` meets.
    known: tuple[str, ...] = ()
    missed: tuple[str, ...] = NEW_TABLE


def statements() -> Iterator[tuple[str, Statement]]:
    for name, (kind, subject, definition) in OBJECTS.items():
        create, create_if = (f"CREATE {kind} {clause}{subject} {definition}" for clause in ("", "IF NOT EXISTS "))
        drop, drop_if = (f"DROP {kind.split()[-1]} {clause}{subject}" for clause in ("", "IF EXISTS "))
        gone, new = ((create_if,), (drop,)), ((drop_if,), (create,))
        yield f"create-{name}", Statement(create, *gone)
        yield f"create-{name}-if-not-exists", Statement(create_if, *gone)
        yield f"create-{name}-in-vain", Statement(create_if, *new)
        yield f"drop-{name}", Statement(drop, *new)
        yield f"drop-{name}-if-exists", Statement(drop_if, *new)
        yield f"drop-{name}-in-vain", Statement(drop_if, *gone)
    for name, alteration in ALTERATIONS.items():
        yield name, Statement(f"ALTER TABLE other {alteration}", NEW_TABLE)
    for sql in ("REINDEX", "ANALYZE", "VACUUM"):
        yield sql.lower(), Statement(sql)


class StatementEvent:
    def __init__(self, statement: Statement, actor: str) -> None:
        self.statement, self.actor, self.missed = statement, actor, statement.missed

    def prepare(self, stage: Stage) -> None:
        sql, known, _ = self.statement
        stage.main.run(*known)
        self.twin: Twin = stage.main if self.actor == "main" else stage.twin("actor", caches=self.actor == "cached")
        if self.actor == "cached":
            self.twin.attempt(sql)
            stage.main.run(*known)

    def happen(self, stage: Stage) -> None:
        if self.actor == "stale-in-transaction":
            self.twin.run("BEGIN")
        stage.write(self.twin, self.statement.sql)
        if self.actor == "stale-in-transaction":
            stage.write(self.twin, some_write(stage.chance))
            self.twin.run("COMMIT")


STATEMENT_EVENTS = {
    f"{name}/{actor}": StatementEvent(statement, actor)
    for name, statement in statements()
    for actor in ACTORS
    if (name, actor) != ("vacuum", "stale-in-transaction")
}
