"""Which converter each column of a result has, on a connection with `detect_types`.

dqlite does not send the declared types of columns. Python's own SQLite finds them: it gets empty tables with the columns
of those that the query names, and describes the query as a view. It runs no text that comes from the server.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import Any

from quorate._adapters import PARSE_COLNAMES, PARSE_DECLTYPES, converters
from quorate._errors import NotSupportedError
from quorate._statements import parameters, quoted, read, statements

Ask = Callable[[str, tuple[Any, ...]], list[tuple[Any, ...]]]
"""Runs a query on the connection, and returns its rows."""
Row = tuple[Any, ...]

_MOST_KEPT = 256
_IN_NAME = re.compile(r"(.*?) ?\[([^\[\]]*)\]", re.DOTALL)


class Converters:
    """The state of `detect_types` and `text_factory` on one connection."""

    def __init__(self, detect_types: int) -> None:
        self.detect_types = detect_types
        self.text_factory: Callable[[bytes], Any] = str
        self._version: object = None
        self._declared: dict[str, list[str]] = {}

    def declared(self, operation: str, ask: Ask) -> Sequence[str]:
        """Return the declared type of each column of a statement that is about to run, as far as they are needed."""
        if not self.detect_types & PARSE_DECLTYPES:
            return ()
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
            self._declared[operation] = _describe(operation, ask)
        return self._declared[operation]

    def names(self, names: Sequence[str]) -> Sequence[str]:
        """Return the names of columns without their `[type]`."""
        if not self.detect_types & PARSE_COLNAMES:
            return names
        return tuple(found[1] if (found := _IN_NAME.match(name)) else name for name in names)

    def before(self, make: Callable[[Row], Any], names: Sequence[str], declared: Sequence[str]) -> Callable[[Row], Any]:
        """Return the function that converts the values of a row, and passes them to `make`."""
        chosen = {}
        for index, name in enumerate(names):
            in_name = _IN_NAME.match(name) if self.detect_types & PARSE_COLNAMES else None
            kinds = [in_name[2]] if in_name else []
            kinds += [re.split(r"[ (]", kind)[0] for kind in declared[index : index + 1]]
            found = [converters[kind.upper()] for kind in kinds if kind.upper() in converters]
            if found:
                chosen[index] = found[0]
        text = self.text_factory
        if not chosen and text is str:
            return make

        def convert(index: int, value: Any) -> Any:
            if index not in chosen:
                return text(value.encode()) if text is not str and isinstance(value, str) else value
            stored = value if value is None or isinstance(value, bytes) else str(value).encode()
            # sqlite3 takes an empty value for NULL here.
            return chosen[index](stored) if stored else None

        return lambda row: make(tuple(map(convert, range(len(row)), row)))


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
        if re.split(r"[ (]", kind)[0].upper() in converters:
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
    text, parts, copied = first.encode(), [], 0
    for place in parameters(first, True, "%" in first) or parameters(first, True):
        parts.append(text[copied : place.start])
        copied = place.stop
    return b" NULL ".join([*parts, text[copied:]]).decode()
