"""A connection of a module with the interface of sqlite3, which runs steps and records each call of its functions."""

from __future__ import annotations

import time
import zlib
from collections.abc import Sequence
from typing import Any, Literal, NamedTuple

# In seconds: longer than a local query may run, and than a node polls for the answer of a function.
DELAY = 0.015


class Surprise(NamedTuple):
    """What a function does at one of the calls of a step."""

    call: int
    action: Literal["raise", "delay", "commit"]
    statements: tuple[str, ...] = ()
    """What another connection commits."""


class Step(NamedTuple):
    actor: int
    kind: Literal["read", "open", "fetch", "close", "write", "control", "define"]
    sql: str = ""
    key: int = 0
    surprise: Surprise | None = None


class Seen(NamedTuple):
    """What a program can tell of a step."""

    error: tuple[str, str] | None
    in_transaction: bool
    result: Any
    calls: list[Any]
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
    """Each kind of step is a method. `other` is the connection on which its functions commit."""

    def __init__(self, module: Any, connection: Any, other: Any) -> None:
        self.module, self.connection, self.other = module, connection, other
        self.cursor: Any = None
        self.has_functions = self.has_written = self.has_lock = False

    def play(self, step: Step) -> Seen:
        self.step, self.size = step, 0
        self.calls: list[Any] = []
        result, error = None, None
        try:
            result = getattr(self, step.kind)()
        except self.module.Error as raised:
            error = type(raised).__name__, str(raised)
        is_open, has_run = self.connection.in_transaction, error is None or error[0] == "IntegrityError"
        self.has_written = is_open and (self.has_written or (has_run and step.kind == "write"))
        self.has_lock = is_open and (self.has_lock or self.has_written or (has_run and step.sql == "BEGIN IMMEDIATE"))
        return Seen(error, is_open, result, self.calls, self.size)

    def _execute(self) -> Any:
        return self.connection.execute(self.step.sql, {"key": self.step.key})

    def _taken(self, rows: list[Any]) -> list[Any]:
        self.size = sum(len(value) for row in rows for value in row if isinstance(value, (str, bytes)))
        return [brief(row) for row in rows]

    def read(self) -> Any:
        cursor = self._execute()
        return self._taken(cursor.fetchall()), cursor.description, cursor.rowcount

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

    def define(self) -> None:
        """Create or replace the functions. Each call shows which definition it has reached."""
        definition = self.step.key

        def called(name: str, *arguments: Any) -> Any:
            self.calls.append((name, definition, *brief(arguments)))
            if self.step.surprise and self.step.surprise.call == len(self.calls):
                self._spring(self.step.surprise)
            return arguments[0]

        class Sum:
            total = 0

            def step(self, value: int) -> None:
                self.total += called("step", value)

            def inverse(self, value: int) -> None:
                self.total -= called("inverse", value)

            def value(self) -> Any:
                return called("value", self.total)

            def finalize(self) -> Any:
                return called("finalize", self.total)

        self.connection.create_function("plain", -1, lambda *values: called("plain", *values))
        self.connection.create_function("pure", 1, lambda value: called("pure", value), deterministic=True)
        self.connection.create_function("padding", 1, lambda size: "x" * called("padding", size))
        self.connection.create_aggregate("summed", 1, Sum)
        self.connection.create_window_function("moving", 1, Sum)
        self.has_functions = True

    def _spring(self, surprise: Surprise) -> None:
        if surprise.action == "raise":
            raise ValueError("surprise")
        if surprise.action == "delay":
            time.sleep(DELAY)
        for sql in surprise.statements:
            try:
                self.other.execute(sql, {"key": self.step.key}).fetchall()
            except self.module.Error as error:
                self.calls.append(str(error))
