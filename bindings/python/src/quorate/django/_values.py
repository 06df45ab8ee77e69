"""Parameters and rows, converted by the adapters and converters of Python's sqlite3, where Django registers its own."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Mapping
from typing import Any

import quorate
from quorate._converters import Converters
from quorate._query import PLAIN

Row = tuple[Any, ...]
Parameters = Row | dict[str, Any]

CONVERTERS = Converters(quorate.PARSE_DECLTYPES | quorate.PARSE_COLNAMES, known=sqlite3.converters)


def adapted(parameters: Iterable[Any] | Mapping[str, Any]) -> Parameters:
    """Return a copy of the parameters that cannot change, and that has only values of SQLite."""
    if type(parameters) is tuple and PLAIN.issuperset(map(type, parameters)):
        return parameters
    if isinstance(parameters, Mapping):
        return {name: _adapted(value) for name, value in parameters.items()}
    return tuple([value if type(value) in PLAIN else _adapted(value) for value in parameters])


def _adapted(value: Any) -> Any:
    if type(value) not in PLAIN:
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
