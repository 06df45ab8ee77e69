"""A connection of sqlite3 or of the driver, which runs steps."""

from __future__ import annotations

import sqlite3
import zlib
from collections.abc import Sequence
from typing import Any, Literal, NamedTuple


class Step(NamedTuple):
    actor: int
    kind: Literal["read", "open", "fetch", "close", "write", "control"]
    sql: str = ""
    key: int = 0


class Seen(NamedTuple):
    """What a program can tell of a step."""

    error: tuple[int, str] | None
    in_transaction: bool
    result: Any
    size: int
    """The bytes of the result's texts and blobs."""


def brief(values: Sequence[Any]) -> tuple[Any, ...]:
    """Replace long values by their type, length and checksum."""
    return tuple(
        (type(value).__name__, len(value), zlib.crc32(value.encode() if isinstance(value, str) else value))
        if isinstance(value, (str, bytes)) and len(value) > 40
        else value
        for value in values
    )


class Actor:
    """Each kind of step is a method."""

    def __init__(self, module: Any, connection: Any) -> None:
        self.module, self.connection = module, connection
        self.cursor: Any = None
        self.has_written = self.has_lock = False

    def play(self, step: Step) -> Seen:
        self.step, self.size = step, 0
        result, error = None, None
        try:
            result = getattr(self, step.kind)()
        except self.module.Error as raised:
            error = raised.sqlite_errorcode & 0xFF, str(raised)
            # The driver keeps a transaction that SQLite has ended, until the program knows of that.
            if "OR ROLLBACK" in step.sql and error[0] == sqlite3.SQLITE_CONSTRAINT:
                self.connection.rollback()
        is_open, has_run = self.connection.in_transaction, error is None or error[0] == sqlite3.SQLITE_CONSTRAINT
        self.has_written = is_open and (self.has_written or (has_run and step.kind == "write"))
        self.has_lock = is_open and (self.has_lock or self.has_written or (has_run and step.sql == "BEGIN IMMEDIATE"))
        return Seen(error, is_open, result, self.size)

    def _execute(self) -> Any:
        return self.connection.execute(self.step.sql, {"key": self.step.key} if ":key" in self.step.sql else ())

    def _taken(self, rows: list[Any]) -> list[Any]:
        self.size = sum(len(value) for row in rows for value in row if isinstance(value, (str, bytes)))
        return [brief(row) for row in rows]

    def read(self) -> Any:
        cursor = self._execute()
        names = [column[0] for column in cursor.description or ()]
        return self._taken(cursor.fetchall() if names else []), names, cursor.rowcount

    write = control = read

    def open(self) -> Any:
        cursor = self._execute()
        rows, self.cursor = cursor.fetchmany(1), cursor
        return self._taken(rows)

    def fetch(self) -> Any:
        cursor, self.cursor = self.cursor, None
        return self._taken(cursor.fetchall())

    def close(self) -> None:
        self.cursor.close()
        self.cursor = None
