"""Scripts: texts of several statements. The library splits them."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from itertools import groupby, islice
from time import monotonic
from typing import Any

from quorate._declarations import STEP_TRY_EXEC
from quorate._errors import Error, mark_unknown
from quorate._library import shown
from quorate._session import Session
from quorate._statements import read, statements

# What a dump is made of: a statement that inserts rows, or fails.
_INSERT = re.compile(rb"insert\s+into\b", re.IGNORECASE)
_MORE_THAN_VALUES = re.compile(rb"returning|select|conflict")
# The most statements in a round trip, and the size of one that has its own, in bytes.
_TOGETHER, _LARGE = 200, 16 * 1024


def encode(script: str) -> bytes:
    """Check a script before anything is done for it, and return its bytes."""
    if not isinstance(script, str):
        raise TypeError(f"a script must be a str, not {shown(script)}")
    if "\0" in script:
        raise ValueError("the script contains a NUL")
    return script.encode()


def run(cursor: Any, script: bytes, execute: Callable[[str], object]) -> None:
    """Have `execute` run the statements on a cursor one by one, each to its last row, until one fails. None of them begins
    a transaction unless it says so. INSERTs in a transaction of dqlite are first tried many at a time."""
    connection: Session = cursor._session
    has_written, is_dqlite = False, connection.pool._is_dqlite
    may_repeat = is_dqlite and not connection.pool._reports
    with connection._turn:
        autocommit, connection._autocommit = connection._autocommit, True
        outer, own = connection._would_tear, (0, connection._state().transaction)
        try:
            connection._would_tear = lambda _: (state := connection._state()).in_transaction and state.transaction in own
            for part in _parts(script, statements(script, is_dqlite), may_repeat):
                place = part[0]
                try:
                    connection._turn.began = monotonic()
                    if len(part) > 1 and _run_together(connection, script, part):
                        continue
                    for place in part:
                        statement = script[place].decode()
                        connection._turn.began = monotonic()
                        execute(statement)
                        if cursor._reader is not None:
                            cursor._reader.drop()
                        # On PostgreSQL, a query may write through a function.
                        has_written = has_written or not is_dqlite or not read(statement, is_dqlite).only_reads
                except Error as error:
                    line = script.count(b"\n", 0, place.start) + 1
                    rest = "; the statements before it have run" if has_written else ""
                    error.args = (f"line {line} of the script: {error}{rest}",)
                    if has_written:
                        mark_unknown(error)
                    raise
        finally:
            connection._autocommit, connection._would_tear = autocommit, outer
    cursor._forget()


def _parts(script: bytes, places: list[slice], may_repeat: bool) -> Iterator[list[slice]]:
    """Yield what a round trip may have. The first INSERT of a series takes the lock alone, and the last tells its row id."""

    def is_insert(place: slice) -> bool:
        text = script[place]
        return may_repeat and len(text) < _LARGE and bool(_INSERT.match(text)) and not _MORE_THAN_VALUES.search(text.lower())

    for are_inserts, series in groupby(places, is_insert):
        first, *rest = series
        yield [first]
        between = iter(rest[:-1])
        while part := list(islice(between, _TOGETHER if are_inserts else 1)):
            yield part
        if rest:
            yield rest[-1:]


def _run_together(connection: Session, script: bytes, part: list[slice]) -> bool:
    """Return false if none of the statements was applied. If one fails, the server does not say which."""
    try:
        return connection._do(STEP_TRY_EXEC, b";".join(script[place] for place in part).decode())
    except Error as error:
        error.args = (f"{error}; the failed statement is one of the {len(part)} that start at that line",)
        raise
