"""Runs the steps of a program on a module with the interface of sqlite3, and names the paths that they have reached."""

from __future__ import annotations

import re
import threading
from collections.abc import Iterator
from typing import Any, NamedTuple

from programs import ENDLESS_SLOT, PRAGMAS, SCHEMA, Step

# So many instructions of SQLite take a few milliseconds, and the programs' statements that end have fewer.
HANDLER_INTERVAL = 500_000


class Seen(NamedTuple):
    """What a program can tell of a step."""

    result: Any
    error: tuple[str, str, str | None] | None
    in_transaction: bool


class Player:
    """One connection and its cursors. Each kind of step is a method."""

    def __init__(self, module: Any, database: str, options: dict[str, Any]) -> None:
        for name in ("BOOLEAN", "TIMESTAMP"):
            module.register_converter(name, lambda stored, name=name: (name, stored))
        self.module, self.connection = module, module.connect(database, **options)
        self.cursors: dict[int, Any] = {}
        self.connection.executescript(SCHEMA)
        self.connection.create_function("same", 1, lambda value: value)

    def play(self, step: Step) -> Seen:
        result, error = None, None
        try:
            result = getattr(self, step[0])(*step[1:])
        except self.module.Error as raised:
            error = type(raised).__name__, str(raised), getattr(raised, "sqlite_errorname", None)
        return Seen(result, error, self.connection.in_transaction)

    def execute(self, sql: str, parameters: tuple[Any, ...]) -> Any:
        cursor = self.connection.execute(sql, parameters)
        # `lastrowid` is defined after an INSERT that has succeeded.
        rowid = cursor.lastrowid if sql.startswith("INSERT") and cursor.rowcount > 0 else None
        return cursor.fetchall(), cursor.description, cursor.rowcount, rowid

    def returning(self, sql: str, parameters: tuple[Any, ...], end: str) -> Any:
        cursor = self.connection.execute(sql, parameters)
        if end == "all":
            return sorted(cursor.fetchall(), key=lambda row: row[0]), cursor.rowcount
        has_row = cursor.fetchone() is not None
        if end == "close":
            cursor.close()
        return has_row

    def many(self, sql: str, rows: list[tuple[Any, ...]]) -> Any:
        return self.connection.executemany(sql, rows).rowcount

    def open(self, slot: int, sql: str, _size: str) -> Any:
        self.drop(slot)
        self.cursors[slot] = self.connection.execute(sql)
        return self.cursors[slot].description

    def fetch(self, slot: int, count: int | None) -> Any:
        if slot not in self.cursors or count == 0:
            return None
        # A cursor that has failed is not used again.
        cursor = self.cursors.pop(slot)
        rows = cursor.fetchall() if count is None else [cursor.fetchone()] if count == 1 else cursor.fetchmany(count)
        self.cursors[slot] = cursor
        return rows

    def close(self, slot: int) -> bool:
        cursor = self.cursors.pop(slot, None)
        if cursor is not None:
            cursor.close()
        return cursor is not None

    def drop(self, slot: int) -> bool:
        return self.cursors.pop(slot, None) is not None

    def interrupt(self, _kind: str, sql: str, by: str) -> Any:
        def from_thread() -> None:
            thread = threading.Thread(target=self.connection.interrupt)
            thread.start()
            thread.join()

        self.connection.set_progress_handler(from_thread if by == "thread" else lambda: True, HANDLER_INTERVAL)
        try:
            return self.connection.execute(sql).fetchall()
        finally:
            self.connection.set_progress_handler(None, 0)

    def commit(self) -> None:
        self.connection.commit()

    def rollback(self) -> None:
        self.connection.rollback()

    def state(self) -> Any:
        queries = [f"PRAGMA {name}" for name in PRAGMAS if name != "cache_size"]
        queries += ["SELECT * FROM item ORDER BY id", "SELECT name FROM sqlite_temp_master", "SELECT name FROM sqlite_master"]
        queries += ["SELECT cache_size FROM pragma_cache_size WHERE cache_size IN (50, 900)"]
        return [self.connection.execute(query).fetchall() for query in queries]


def paths(step: Step, seen: Seen, was_in_transaction: bool, slots: set[int]) -> Iterator[str]:
    """Name what a step has done, by what sqlite3 has answered. `slots` are those of the cursors that were open."""
    open_cursors = len(slots)
    kind, place = step[0], "in a transaction" if was_in_transaction else "outside of a transaction"
    if kind == "interrupt" and seen.error and seen.error[1] == "interrupted":
        yield f"interrupted {step[1]}, {place}"
        yield f"interrupt by a {step[3]}"
    elif kind == "open":
        yield f"{step[3]} result, {place}"
    elif kind in ("close", "drop") and seen.result:
        yield f"cursor ended by {kind}, {place}"
    elif kind == "fetch" and (seen.result or seen.error):
        yield "error amid rows" if seen.error else "fetch beside another cursor" if open_cursors > 1 else "fetch"
    elif kind in ("execute", "returning", "many"):
        yield from _statement_paths(step, seen, place)
        if open_cursors:
            yield "statement beside an open cursor"
        if ENDLESS_SLOT in slots:
            yield f"statement beside an endless result, {place}"
    if seen.error and was_in_transaction and not seen.in_transaction:
        yield "error that ends the transaction"


def _statement_paths(step: Step, seen: Seen, place: str) -> Iterator[str]:
    kind, sql = step[:2]
    if seen.error:
        if seen.error[0] == "IntegrityError":
            resolution = re.search(r"OR (FAIL|ROLLBACK)", sql)
            yield f"conflict with {resolution[1] if resolution else 'ABORT'}, {place}"
            yield f"conflict in {kind}"
        return
    if found := re.match(r"PRAGMA|SAVEPOINT|RELEASE|ROLLBACK TO|CREATE TEMP|INSERT INTO scratch", sql):
        yield found[0]
    if kind == "returning":
        yield f"RETURNING, ended by {step[3]}"
    text = repr(seen.result)
    for path, sign in {"NUL in a text": "a\\x00b", "converter": "('TIMESTAMP', ", "odd time": "1700000000.25"}.items():
        if sign in text:
            yield f"{path} in {kind}"
