"""A connection to the cluster and one to plain SQLite, which get the same statements and must give the same answers."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from faults import expect
from session import LOST_LEADER, Session
from shared import wire

SCHEMA = "SELECT type, name, tbl_name, sql FROM sqlite_master WHERE name NOT GLOB 'sqlite_*' ORDER BY name"
# The other tables of SQLite and of its modules depend on the version and the build.
TABLES = "SELECT name FROM sqlite_master WHERE type IN ('table', 'view') AND name NOT GLOB '*_*' ORDER BY name"
IS_ANALYZED = "SELECT 1 FROM sqlite_master WHERE name = 'sqlite_stat1'"


class Error(NamedTuple):
    """The extended code. Messages differ between versions of SQLite."""

    code: int


def contents(run: Callable[[str], list[tuple]]) -> dict[str, list[tuple]]:
    """Return all that a connection sees."""
    found = {"the schema": run(SCHEMA)} | {name: run(f"SELECT * FROM {name} ORDER BY 1") for (name,) in run(TABLES)}
    if run(IS_ANALYZED):
        found["the statistics"] = run("SELECT * FROM sqlite_stat1 WHERE tbl = 't' ORDER BY idx")
    return found


class Twin:
    def __init__(self, name: str, session: Session, file: Path, trace: list[str], caches: bool) -> None:
        self.name, self.session, self.file, self.trace, self.caches = name, session, file, trace, caches
        self.judge = sqlite3.connect(file, timeout=0, isolation_level=None, cached_statements=1000 * caches)
        self.judge.executescript("PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL")
        # Those pragmas have loaded the judge's schema.
        self.session.run(IS_ANALYZED)

    def close(self) -> None:
        self.session.close()
        self.judge.close()

    def note(self, step: str) -> None:
        self.trace.append(f"{self.name}: {step}")

    def on_judge(self, sql: str) -> list[tuple]:
        return self.judge.execute(sql).fetchall()

    def on_node(self, sql: str) -> list[tuple]:
        if self.caches:
            self.session.prepare(sql)
        return self.session.run(sql)

    def is_locked(self) -> bool:
        with closing(sqlite3.connect(self.file, timeout=0)) as probe:
            try:
                probe.execute("BEGIN IMMEDIATE")
            except sqlite3.OperationalError as error:
                return error.sqlite_errorcode == sqlite3.SQLITE_BUSY
        return False

    def attempt(self, sql: str) -> bool:
        """Report whether a statement has succeeded on both sides. Otherwise it has failed alike on both."""
        self.note(sql)
        if sql.startswith(("CREATE", "DROP", "ALTER")):
            # SQLite would judge it by the schema that it has read last. This renews that, and takes no snapshot.
            self.on_judge("PRAGMA writable_schema = RESET")
        try:
            right = self.on_judge(sql)
        except sqlite3.Error as error:
            right = Error(error.sqlite_errorcode)
            self.trace[-1] += f"  -- SQLite: {error}"
        try:
            found = self.on_node(sql)
        except wire.Failure as refusal:
            if refusal.code in LOST_LEADER:
                raise
            found = Error(refusal.code)
            self.trace[-1] += f"  -- node: {refusal.message}"
        # docs/dqlite.md: a statement that may write waits for the lock, also if it would find nothing to do.
        if (found, right) == (Error(sqlite3.SQLITE_BUSY), []) and " EXISTS " in sql and self.is_locked():
            return False
        expect(f"{self.name}: {sql}", found, right)
        return not isinstance(right, Error)

    def run(self, *statements: str) -> None:
        for sql in statements:
            expect(f"the success of {sql}", self.attempt(sql), True)

    def compare(self) -> None:
        self.note("reads everything")
        expect(f"what {self.name} sees", contents(self.on_node), contents(self.on_judge))
