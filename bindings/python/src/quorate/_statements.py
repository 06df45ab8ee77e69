"""The facts about a statement that the binding needs; the library parses the text."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from ctypes import byref, c_size_t
from functools import lru_cache
from operator import itemgetter
from typing import Any

from quorate import _declarations as c
from quorate._errors import Error, invoke
from quorate._library import library

RECEIPTS_TABLE = "quorate_receipts"
"""The table of the option `exactly_once`. It is no part of a program's schema."""

# Commands without rows that write nothing.
_SETTINGS = frozenset(("SET", "RESET", "SAVEPOINT", "RELEASE", "ROLLBACK", "BEGIN", "START TRANSACTION"))
_WRITE_NOTHING = _SETTINGS | {"SHOW", "LOCK", "DECLARE", "FETCH", "MOVE", "CLOSE"}


class Statement:
    """The properties of a statement. If a text has several statements, these are the first one's."""

    def __init__(self, operation: str, is_dqlite: bool) -> None:
        found, text = c.Sql(), _encode(operation)
        invoke(library.quorate_sql_read, text, len(text), _dialect(is_dqlite), byref(found))
        self.command: str = found.command.decode()
        """PostgreSQL's name for what was done, such as `INSERT` or `CREATE TABLE`."""
        self.answers_rows: bool = found.answers_rows
        self.writes: bool = found.changes_rows
        """Whether it inserts, changes or deletes rows."""
        self.only_reads = self.command in _WRITE_NOTHING or (self.answers_rows and not self.writes)
        """Whether it writes nothing, as far as its text tells: a function that it calls may write."""
        self.rules_transaction = self.command in ("BEGIN", "START TRANSACTION", "COMMIT", "ROLLBACK", "RELEASE")
        """Whether it begins or ends a transaction itself."""
        self.wants_transaction = self.writes or self.command == "SAVEPOINT"
        """Whether Python's sqlite3 begins a transaction before it. Without that, a savepoint would begin one that
        only its release ends."""
        self.may_select = self.command in ("SELECT", "CREATE TABLE", "CREATE MATERIALIZED VIEW")
        """Whether PostgreSQL may report a number of selected rows, although it returns none."""


@lru_cache(maxsize=256)
def read(operation: str, is_dqlite: bool) -> Statement:
    """Parse a text by the rules of SQLite or of PostgreSQL."""
    return Statement(operation, is_dqlite)


def parameters(operation: str, is_dqlite: bool, is_pyformat: bool = False) -> list[slice]:
    """Return the positions of the parameters in the encoded text: `:name` and SQLite's others, or `%s` and `%(name)s`."""
    find = library.quorate_sql_pyformat_parameters if is_pyformat else library.quorate_sql_parameters
    return _places(find, _encode(operation), is_dqlite)


def statements(script: bytes, is_dqlite: bool) -> list[slice]:
    """Return the positions of the statements in a script."""
    return _places(library.quorate_sql_statements, script, is_dqlite)


def _places(find: Any, text: bytes, is_dqlite: bool) -> list[slice]:
    spans, count = (c.Span * 4)(), c_size_t()
    while True:
        invoke(find, text, len(text), _dialect(is_dqlite), spans, len(spans), byref(count))
        if count.value <= len(spans):
            return [slice(one.start, one.start + one.length) for one in spans[: count.value]]
        spans = (c.Span * count.value)()


@lru_cache(maxsize=256)
def names(operation: str, is_dqlite: bool) -> frozenset[str]:
    """Return the bare names of the parameters of a statement, such as `:name` or `%(name)s`."""
    text = _encode(operation)
    if "%(" in operation and (found := parameters(operation, is_dqlite, is_pyformat=True)):
        return frozenset(text[place][2:-2].decode() for place in found)
    return frozenset(text[place][1:].decode() for place in parameters(operation, is_dqlite))


@lru_cache(maxsize=256)
def getter_of(operation: str) -> Callable[[Any], tuple[Any, ...]] | None:
    """Return what takes the values from a dict in the order in which SQLite numbers their names, if all parameters have one."""
    text = _encode(operation)
    try:
        marks = dict.fromkeys(text[place].decode() for place in parameters(operation, is_dqlite=True))
    except Error:
        return None
    bare = [mark[1:] for mark in marks]
    # With a percent sign, the option `placeholders` may find others.
    if not marks or "%" in operation or any(mark[0] == "?" or (mark[0] == "$" and mark[1:].isdigit()) for mark in marks):
        return None
    return itemgetter(*bare) if len(bare) > 1 else lambda given: (given[bare[0]],)


def with_texts(operation: str, places: Iterable[slice], texts: Iterable[str | None]) -> str:
    """Return a statement with texts in the places of its parameters. None leaves one as it is."""
    text, parts, copied = _encode(operation), [], 0
    for place, new in zip(places, texts):
        parts += [text[copied : place.start].decode(), new or text[place].decode()]
        copied = place.stop
    return "".join(parts) + text[copied:].decode()


def quoted(name: str) -> str:
    """Return the name of a table or a column as SQL."""
    return '"' + name.replace('"', '""') + '"'


def _dialect(is_dqlite: bool) -> int:
    return c.DIALECT_SQLITE if is_dqlite else c.DIALECT_POSTGRES


def _encode(operation: str) -> bytes:
    # Half of a surrogate pair has no encoding. Such a statement is refused when it is sent.
    return operation.encode(errors="replace")
