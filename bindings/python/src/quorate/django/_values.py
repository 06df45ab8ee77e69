"""Parameters and rows, converted by the adapters and converters of Python's sqlite3, where Django registers its own."""

from __future__ import annotations

import json
import re
import sqlite3
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from time import monotonic
from typing import Any, Union

import quorate

Row = tuple[Any, ...]
Parameters = Union[Row, dict[str, Any]]

_PLAIN = frozenset((type(None), bool, int, float, str, bytes))
_TYPE_IN_NAME = re.compile(r"(.*?) ?\[([^\[\]]*)\]", re.DOTALL)
# After this comment, the engine sends the declared type of each column behind its name (`extensions.h`).
WANTS_TYPES, _TYPE_SEPARATOR = "/* with declared types */", "\x1f"
# The seconds for which the types are kept that another server was asked for. Another process may change the type of a column.
_KEPT_FOR = 1.0
_MOST_KEPT = 512


def adapted(parameters: Iterable[Any] | Mapping[str, Any]) -> Parameters:
    """Return a copy of the parameters that cannot change, and that has only values of SQLite."""
    if isinstance(parameters, Mapping):
        return {name: _adapted(value) for name, value in parameters.items()}
    return tuple([value if type(value) in _PLAIN else _adapted(value) for value in parameters])


def _adapted(value: Any) -> Any:
    if type(value) not in _PLAIN:
        value = sqlite3.adapt(value, sqlite3.PrepareProtocol, value)
    if value is None or isinstance(value, (int, float, str, bytes)):
        return value
    try:
        return bytes(memoryview(value))
    except TypeError:
        cure = "convert it, or add an adapter with sqlite3.register_adapter"
        raise quorate.ProgrammingError(f"a parameter of type {type(value).__name__!r} is not supported; {cure}") from None


def literal(value: Any) -> str:
    """Return a parameter as SQL, for Django's log of queries."""
    value = _adapted(value)
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    if isinstance(value, bytes):
        return f"X'{value.hex().upper()}'"
    return "NULL" if value is None else repr(int(value) if isinstance(value, int) else float(value))


def bare_name(name: str) -> str:
    """Return the name of a column without its `[type]`."""
    found = _TYPE_IN_NAME.match(name)
    return found[1] if found else name


def _first_word(kind: str) -> str:
    return re.split("[ (]", kind)[0].upper()


@lru_cache(_MOST_KEPT)
def split_types(columns: tuple[str, ...]) -> tuple[Sequence[str], Sequence[str] | None]:
    """Return the names of the columns of a query with `WANTS_TYPES`, and their types if the server has sent them."""
    parts = [column.rpartition(_TYPE_SEPARATOR) for column in columns]
    if not all(separator for _, separator, _ in parts):
        return columns, None
    return tuple(name for name, _, _ in parts), tuple(_first_word(kind) for _, _, kind in parts)


def declared_types(connection: quorate.Connection, query: str) -> list[str]:
    """Ask the node for the first word of each column's declared type, in upper case."""
    (answer,) = connection.execute("SELECT declared_types(?)", (query,)).fetchone()
    return [_first_word(kind or "") for kind in json.loads(answer)]


class DeclaredTypes:
    """The declared types of recent queries, for a server that does not send them."""

    def __init__(self) -> None:
        self._kept: dict[tuple[str, Sequence[str]], tuple[float, list[str]]] = {}

    def of(self, connection: quorate.Connection, query: str, names: Sequence[str]) -> list[str]:
        """Return those of a query that has just given columns of these names."""
        now, kept = monotonic(), self._kept.get((query, names))
        if kept is None or kept[0] < now:
            if len(self._kept) >= _MOST_KEPT:
                self._kept = {}
            kept = self._kept[query, names] = now + _KEPT_FOR, declared_types(connection, query)
        return kept[1]

    def clear(self) -> None:
        self._kept = {}


def converter(names: Sequence[str], types: Sequence[str]) -> Callable[[Row], Row] | None:
    """Return the function that converts a row, if any column has a converter."""
    registered = sqlite3.converters
    chosen = {index: registered[kind] for index, kind in enumerate(types) if kind in registered}
    for index, name in enumerate(names):
        if "[" in name and (found := _TYPE_IN_NAME.match(name)) and found[2].upper() in registered:
            chosen[index] = registered[found[2].upper()]
    if not chosen:
        return None

    def convert(row: Row) -> Row:
        values = list(row)
        for index, function in chosen.items():
            value = values[index]
            stored = value if value is None or isinstance(value, bytes) else str(value).encode()
            # sqlite3 takes an empty value for NULL here.
            values[index] = function(stored) if stored else None
        return tuple(values)

    return convert
