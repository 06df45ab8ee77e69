"""A generated program, as data that can be run, made smaller and printed."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any

# Between these marks is a part of a text that the reducer may leave out. Parts are not nested.
OPTIONAL = re.compile("\x02([^\x03]*)\x03")
POOL = "pool"
# A second pool on the same address, without any feature.
OTHER = "other"
# A connection of that pool.
STRANGER = "stranger"
# A connection without autocommit, on which a statement begins a transaction.
MANUAL = "manual"

Values = tuple[Any, ...]


def optional(text: str) -> str:
    return f"\x02{unmarked(text)}\x03" if text else ""


def unmarked(text: str) -> str:
    return OPTIONAL.sub(r"\1", text)


@dataclass(frozen=True)
class Statement:
    """`on` is POOL, OTHER or the name of a connection, which its first step checks out."""

    sql: str
    values: Values = ()
    on: str = POOL
    call: str = "exec"
    """`exec`, `query` or `query_row`."""
    only_reads: bool = False
    sets_id: bool = False
    """Whether its last id is its own if it changes a row. That of any other statement is an earlier one of its session."""
    loses: int | None = None
    """With `exactly_once`, the answer to this request of the call is lost, counted from 0."""


@dataclass(frozen=True)
class Call:
    """A method of a connection: `begin`, `commit`, `rollback` or `close`."""

    on: str
    method: str
    values: Values = ()
    only_reads: bool = False


@dataclass(frozen=True)
class Batch:
    writes: tuple[Statement, ...]
    on: str = POOL


@dataclass(frozen=True)
class Retried:
    """A transaction that the pool runs again if it is lost. An error of a statement rolls it back."""

    writes: tuple[Statement, ...]
    on: str = POOL
    loses: int | None = None


@dataclass(frozen=True)
class Together:
    """Writes that are made at the same time, each by its own thread."""

    writes: tuple[Statement, ...]
    on: str = POOL
    loses: int | None = None


@dataclass(frozen=True)
class Rows:
    """One statement with many rows of parameters, all or none. `target` is `table (columns)` if COPY can write them."""

    sql: str
    rows: tuple[Values, ...]
    on: str
    target: str = ""
    loses: int | None = None


@dataclass(frozen=True)
class Whole:
    """What tools do with a whole database of dqlite: `reload` its dump, `restore` its backup, or `drop` all tables.

    `reopen` is for any database: the program closes its pool and opens a new one."""

    action: str
    on: str = POOL


Step = Statement | Call | Batch | Retried | Together | Rows | Whole


@dataclass(frozen=True)
class Program:
    database: str
    features: tuple[str, ...]
    """What is turned on in one run, and off in the other."""
    options: tuple[tuple[str, str], ...]
    """Options of the pool in both runs, and `preset`: settings that the administrator gives each session."""
    setup: tuple[str, ...]
    """Statements that an administrator runs before, without any feature."""
    steps: tuple[Step, ...]

    def __str__(self) -> str:
        lines = [f"# {self.database} with {' and '.join(self.features)}"]
        lines += [f"setup({unmarked(sql)!r})" for sql in self.setup]
        lines += [f"option({name}={unmarked(value)!r})" for name, value in self.options]
        return "\n".join(lines + [f"{number}: {shown(step)}" for number, step in enumerate(self.steps)])


def lost_request(step: Step) -> int | None:
    return step.loses if isinstance(step, (Statement, Retried, Together, Rows)) else None


def shown(step: Step) -> str:
    loss = "" if lost_request(step) is None else f"  # the answer to its request {lost_request(step)} is lost"
    if isinstance(step, Statement):
        values = f", {short(step.values)}" if step.values else ""
        return f"{step.on}.{step.call}({unmarked(step.sql)!r}{values}){loss}"
    if isinstance(step, Call):
        return f"{step.on}.{step.method}({', '.join(map(repr, step.values))})"
    if isinstance(step, (Batch, Retried, Together)):
        return "\n       ".join([f"{type(step).__name__.lower()}:{loss}", *map(shown, step.writes)])
    if isinstance(step, Rows):
        return f"{step.on}.rows({unmarked(step.sql)!r}, {short(step.rows)})  # {len(step.rows)} rows{loss}"
    return f"{step.action}()"


def short(value: object) -> str:
    text = repr(value)
    return text if len(text) <= 500 else f"{text[:350]} … {text[-150:]}"
