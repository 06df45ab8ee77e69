"""Scripts: texts of several statements. The library splits them."""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic

from quorate._errors import Error, mark_unknown
from quorate._library import shown
from quorate._session import Session
from quorate._statements import statements


def encode(script: str) -> bytes:
    """Check a script before anything is done for it, and return its bytes."""
    if not isinstance(script, str):
        raise TypeError(f"a script must be a str, not {shown(script)}")
    if "\0" in script:
        raise ValueError("the script contains a NUL")
    return script.encode()


def run(connection: Session, script: bytes, execute: Callable[[str], object]) -> None:
    """Have `execute` run the statements one by one, each to its last row, until one fails. None of them begins a transaction
    unless it says so."""
    has_written = False
    with connection._inside():
        autocommit, connection._autocommit = connection._autocommit, True
        try:
            for place in statements(script, connection.pool._is_dqlite):
                statement = script[place].decode()
                connection._turn.began = monotonic()
                try:
                    execute(statement)
                except Error as error:
                    line = script.count(b"\n", 0, place.start) + 1
                    rest = "; the statements before it have run" if has_written else ""
                    error.args = (f"line {line} of the script: {error}{rest}",)
                    if has_written:
                        mark_unknown(error)
                    raise
                # On PostgreSQL, a query may write through a function.
                has_written = has_written or not connection.pool._is_dqlite or not connection._read(statement).only_reads
        finally:
            connection._autocommit = autocommit
