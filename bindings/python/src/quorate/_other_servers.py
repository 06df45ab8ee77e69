"""The declared types of columns, from a dqlite server that does not send them: libdqlite, or the engine of an earlier release.

Only those of a query can be found, and not those of RETURNING. Asking reads unread rows into memory, so a connection that
knows of such a server asks before the query.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from contextlib import closing
from itertools import repeat

from quorate._adapters import converters
from quorate._decode import Row, first_word
from quorate._errors import NotSupportedError
from quorate._statements import parameters, quoted, read, statements, with_texts

Ask = Callable[[str, Row], list[Row]]
"""Runs a query on the connection, and returns its rows."""

_MOST_KEPT = 512


class DerivedTypes:
    """The types on any server. Python's own SQLite finds them: it gets empty tables with the columns of those that the query
    names, and describes the query as a view. It runs no text that comes from the server."""

    def __init__(self) -> None:
        self._version: object = None
        self._declared: dict[str, list[str]] = {}

    def of(self, operation: str, ask: Ask) -> Sequence[str]:
        """Return those of a statement. It has to be called for each one that the connection runs."""
        statement = read(operation, True)
        if statement.command not in ("SELECT", "VALUES"):
            if not statement.writes:
                # The version does not tell of temporary tables, and a rollback takes it back.
                self._declared.clear()
            return ()
        version = ask("PRAGMA schema_version", ())
        if version != self._version or len(self._declared) >= _MOST_KEPT:
            self._declared.clear()
            self._version = version
        if operation not in self._declared:
            self._declared[operation] = list(map(first_word, _describe(operation, ask)))
        return self._declared[operation]


def _describe(operation: str, ask: Ask) -> list[str]:
    from quorate._standard import sqlite3

    query = _without_parameters(operation)
    # Each column is declared with its number in this list, which tells it from the type of an expression.
    kinds: list[str] = []
    with closing(sqlite3.connect(":memory:")) as local:
        while True:
            try:
                local.execute(f"CREATE TEMP VIEW IF NOT EXISTS quorate_query AS {query}")
                found = [column[2] for column in local.execute("PRAGMA temp.table_info(quorate_query)")]
                return [kinds[int(kind[1:])] if re.fullmatch(r"q\d+", kind) else "" for kind in found]
            except sqlite3.Error as error:
                reason = str(error)
            name = re.sub(r"^no such table: ((main|temp)\.)?", "", reason)
            columns = ask("SELECT name, type, hidden = 1 FROM pragma_table_xinfo(?)", (name,)) if name != reason else []
            if not columns:
                break
            schema = "temp" if reason.startswith("no such table: temp.") else "main"
            try:
                local.execute(_definition(schema, name, columns, kinds))
            except sqlite3.Error:
                break
    # If the query is wrong, the server says why. If it reads no column that has a converter, its types do not matter.
    ask(f"EXPLAIN QUERY PLAN {query}", ())
    for kind in _types_named_in(query, ask):
        if first_word(kind) in converters:
            raise NotSupportedError(
                f"the declared types of this query cannot be found ({reason}): run it on a connection with PARSE_COLNAMES "
                'alone, and name them in the query: AS "name [type]"'
            )
    return []


def _definition(schema: str, name: str, columns: list[Row], kinds: list[str]) -> str:
    """Return the statement that creates a table with these columns, and add their declared types to `kinds`."""
    shown = [(quoted(column), kind) for column, kind, is_hidden in columns if not is_hidden]
    hidden = [column.lower() for column, _, is_hidden in columns if is_hidden]
    if name.lower() in hidden:
        # Only a table for full-text search has a hidden column of its own name. Its columns have no types.
        module = "fts5" if "rank" in hidden else "fts4"
        return f"CREATE VIRTUAL TABLE {schema}.{quoted(name)} USING {module}({', '.join(column for column, _ in shown)})"
    listed = ", ".join(f"{column} q{number}" for number, (column, _) in enumerate(shown, len(kinds)))
    kinds += [kind for _, kind in shown]
    return f"CREATE TABLE {schema}.{quoted(name)} ({listed})"


def _types_named_in(query: str, ask: Ask) -> list[str]:
    """Return the declared types in all tables and views whose names occur in a text."""
    tables = ask("SELECT name FROM sqlite_master UNION SELECT name FROM sqlite_temp_master", ())
    plain = re.sub(r"[\"'`]", "", query.lower())
    named = [name for (name,) in tables if re.sub(r"[\"'`]", "", name.lower()) in plain]
    return [kind for name in named for (kind,) in ask("SELECT type FROM pragma_table_xinfo(?)", (name,))]


def _without_parameters(operation: str) -> str:
    """Return a query with NULL for each parameter, because a view has none."""
    text = operation.encode(errors="replace")
    first = text[statements(text, True)[0]].decode()
    return with_texts(first, parameters(first, True, "%" in first) or parameters(first, True), repeat(" NULL "))
