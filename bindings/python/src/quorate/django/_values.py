"""Parameters and rows, converted by the adapters and converters of Python's sqlite3, where Django registers its own."""

from __future__ import annotations

import re
import sqlite3
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Union

import quorate

Row = tuple[Any, ...]
Parameters = Union[Row, dict[str, Any]]

_PLAIN = frozenset((type(None), bool, int, float, str, bytes))
_TYPE_IN_NAME = re.compile(r"(.*?) ?\[([^\[\]]*)\]", re.DOTALL)


def adapted(parameters: Iterable[Any] | Mapping[str, Any]) -> Parameters:
    """Return a copy of the parameters that cannot change, and that has only values of SQLite."""
    if type(parameters) is tuple and _PLAIN.issuperset(map(type, parameters)):
        return parameters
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


def converter(names: Sequence[str], types: Sequence[str]) -> Callable[[Row], Row] | None:
    """Return the function that converts a row, if any column has a converter."""
    registered = sqlite3.converters
    if registered.keys().isdisjoint(types) and "[" not in "".join(names):
        return None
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
