"""What a transaction has run and what the program has seen of it, so that it can be run again on a new leader.

Django cannot repeat the code of an `atomic` block. But if the same statements give the same results again, that code would
have done the same, and it can go on in the new transaction.
"""

from __future__ import annotations

import hashlib
import marshal
from collections.abc import Callable, Sequence
from typing import NamedTuple

import quorate
from quorate.django._values import Parameters, Row

# The bytes of statements and parameters that are kept. A larger transaction is not run again.
_LARGEST = 16 << 20


class Request(NamedTuple):
    """A statement, with one set of parameters or with many."""

    sql: str
    parameters: Parameters | list[Parameters]


class RowId:
    """The `lastrowid` of a statement. It may come out differently for as long as the program has not read it."""

    def __init__(self, value: int | None) -> None:
        self.value, self.is_read = value, False


class Result(NamedTuple):
    names: Sequence[str]
    types: Sequence[str]
    rows: list[Row]
    rowcount: int
    rowid: RowId


class _Step(NamedTuple):
    request: Request
    digest: bytes
    rowid: RowId


def is_refusal(error: quorate.Error) -> bool:
    """Return whether an error follows from the statement and the data alone, and has changed nothing."""
    return error.kind in ("constraint", "database") and error.code is not None and error.outcome != quorate.Outcome.UNKNOWN


def _digest(seen: Result | quorate.Error) -> bytes:
    facts = (seen.rows, seen.rowcount) if isinstance(seen, Result) else (seen.code, seen.diag.message_primary)
    # From version 3 on, the bytes depend on which values are the same object.
    return hashlib.sha256(marshal.dumps(facts, 2)).digest()


def _size(request: Request) -> int:
    size = len(request.sql) + 256
    for one in request.parameters if isinstance(request.parameters, list) else (request.parameters,):
        for value in one.values() if isinstance(one, dict) else one:
            size += 32 + len(value) if isinstance(value, (str, bytes)) else 32
    return size


class Journal:
    """The steps of one open transaction."""

    def __init__(self, mode: str | None) -> None:
        self.mode = mode
        self.only_reads = True
        self._steps: list[_Step] | None = []
        self._size = 0

    @property
    def is_complete(self) -> bool:
        return self._steps is not None

    def give_up(self) -> None:
        """Record that the transaction cannot be run again."""
        self._steps, self.only_reads = None, False

    def add(self, request: Request, seen: Result | quorate.Error) -> None:
        if self._steps is None:
            return
        self._size += _size(request)
        if self._size > _LARGEST:
            self.give_up()
        else:
            self._steps.append(_Step(request, _digest(seen), seen.rowid if isinstance(seen, Result) else RowId(None)))

    def replay(self, run: Callable[[Request], Result]) -> bool:
        """Run the steps in a new transaction. Return false as soon as one differs."""
        if self._steps is None:
            return False
        for step in self._steps:
            seen: Result | quorate.Error
            try:
                seen = run(step.request)
            except quorate.Error as error:
                if not is_refusal(error):
                    raise
                seen = error
            rowid = seen.rowid.value if isinstance(seen, Result) else None
            if _digest(seen) != step.digest or (step.rowid.is_read and rowid != step.rowid.value):
                return False
            step.rowid.value = rowid
        return True
