"""A database of dqlite as SQL statements."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any

from quorate._statements import RECEIPTS_TABLE, quoted

Query = Callable[[str, tuple[Any, ...]], Iterable[tuple[Any, ...]]]

_STATISTICS = "sqlite_stat1"
_OBJECTS = (
    "SELECT type, name, sql FROM main.sqlite_master "
    f"WHERE sql IS NOT NULL AND name LIKE ? AND name <> '{RECEIPTS_TABLE}' ORDER BY rowid"
)
# SQLite's `quote` ends a text at its first NUL, and before 3.42 writes an infinite number as a word.
_LITERAL = (
    "CASE WHEN typeof({0}) = 'text' AND instr({0}, char(0)) "
    "THEN 'CAST(' || quote(CAST({0} AS BLOB)) || ' AS TEXT)' "
    "WHEN typeof({0}) = 'real' AND abs({0}) = 9e999 THEN iif({0} > 0, '9e999', '-9e999') ELSE quote({0}) END"
)


def dump(query: Query, pattern: str | None) -> Iterator[str]:
    """Yield the statements that create the objects whose names are LIKE `pattern`, with their rows."""
    objects = list(query(_OBJECTS, ("%" if pattern is None else pattern,)))
    tables = {name: sql for kind, name, sql in objects if kind == "table" and not name.startswith("sqlite_")}
    virtual = {name: sql for name, sql in tables.items() if sql.startswith("CREATE VIRTUAL TABLE")}
    stored = sorted(tables.keys() - virtual.keys())
    # A row cannot be inserted before the table exists that it refers to.
    has_keys = any(list(query("SELECT 1 FROM pragma_foreign_key_list(?, 'main')", (name,))) for name in stored)
    if has_keys:
        yield "PRAGMA foreign_keys=OFF;"
    yield "BEGIN TRANSACTION;"
    yield from (f"{sql};" for sql in virtual.values())
    has_statistics = any(name == _STATISTICS for _, name, _ in objects)
    for name in sorted([*stored, _STATISTICS]) if has_statistics else stored:
        if name == _STATISTICS:
            # Only ANALYZE can create this table.
            yield 'ANALYZE "sqlite_master";'
            yield from (row for row in _rows(query, name) if f"VALUES('{RECEIPTS_TABLE}'," not in row)
            continue
        if any(name.startswith(f"{owner}_") for owner in virtual):
            # A virtual table has created the tables that hold its data.
            yield tables[name].replace("CREATE TABLE", "CREATE TABLE IF NOT EXISTS", 1) + ";"
            yield f"DELETE FROM {quoted(name)};"
        else:
            yield f"{tables[name]};"
        yield from _rows(query, name)
    yield from (f"{sql};" for kind, _, sql in objects if kind != "table")
    if any(name == "sqlite_sequence" for _, name, _ in objects):
        yield 'DELETE FROM "sqlite_sequence";'
        yield from _rows(query, "sqlite_sequence")
    yield "COMMIT;"
    if has_keys and list(query("PRAGMA foreign_keys", ())) == [(1,)]:
        yield "PRAGMA foreign_keys=ON;"


def _rows(query: Query, table: str) -> Iterator[str]:
    [(encoding,)] = query("PRAGMA encoding", ())
    columns = query("SELECT name FROM pragma_table_xinfo(?, 'main') WHERE hidden = 0", (table,))
    # The names of the result's columns are short, because the server has little room for them.
    literals = [_LITERAL.format(quoted(name)) for (name,) in columns]
    parts = [" || ',' || ".join(literals[start : start + 100]) for start in range(0, len(literals), 100)]
    listed = ", ".join(f"CAST({part} AS BLOB) AS c" for part in parts)
    for row in query(f"SELECT {listed} FROM main.{quoted(table)}", ()):
        values = _decoded(",".encode(encoding).join(row), encoding)
        yield f"INSERT INTO {quoted(table)} VALUES({values if encoding == 'UTF-8' else _portable(values, encoding)});"


def _portable(values: str, encoding: str) -> str:
    """Spell out the texts that are written as bytes, because the dump may be loaded into a database of another encoding."""

    def spelled(found: re.Match[str]) -> str:
        if found[1] is None:
            return found[0]
        text = bytes.fromhex(found[1]).decode(encoding, "surrogatepass").replace("'", "''")
        return "'" + re.sub("[\0\ud800-\udfff]", lambda one: f"'||char({ord(one[0])})||'", text) + "'"

    return re.sub(r"CAST\(X'(\w*)' AS TEXT\)|'[^']*'", spelled, values)


def _decoded(literals: bytes, encoding: str) -> str:
    """Return literals as a text. One that is not valid in the database's encoding is written as its bytes."""
    with suppress(UnicodeDecodeError):
        return literals.decode(encoding)
    keep = "surrogateescape" if encoding == "UTF-8" else "surrogatepass"

    def mended(found: re.Match[str]) -> str:
        stored = found[1].replace("''", "'").encode(encoding, keep)
        return f"CAST(X'{stored.hex()}' AS TEXT)" if re.search("[\ud800-\udfff]", found[1]) else found[0]

    return re.sub(r"'([^']*(?:''[^']*)*)'", mended, literals.decode(encoding, keep))
