"""The parameters of a statement as SQLite numbers them: for sqlite3's errors, and for the text that a trace gets."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sized
from functools import lru_cache
from typing import Any, NamedTuple

from quorate._converters import as_sqlite_text
from quorate._errors import Error
from quorate._query import by_position
from quorate._statements import parameters, with_texts


class _Bindings(NamedTuple):
    places: list[tuple[slice, int]]
    """The position of each placeholder in the encoded text, with the number of its parameter, from 1."""
    names: dict[int, str]
    """The names of those that have one, with their prefixes."""
    total: int


@lru_cache(maxsize=256)
def _bindings(sql: str) -> _Bindings:
    text, places, highest = sql.encode(errors="replace"), [], 0
    numbers: dict[str, int] = {}
    for place in parameters(sql, True):
        name = text[place].decode()
        number = int(name[1:] or highest + 1) if name[0] == "?" else numbers.setdefault(name, highest + 1)
        places.append((place, number))
        highest = max(highest, number)
    return _Bindings(places, {number: name for name, number in numbers.items()}, highest)


def _has(given: Mapping[str, Any], name: str) -> bool:
    # A subclass of dict may compute values that it does not contain.
    try:
        given[name]
    except LookupError:
        return False
    return True


def with_prefixes(sql: str, given: Any) -> Any:
    """Return named parameters by position if one name has two prefixes, as in `:a, @a`, which the library refuses."""
    if type(given) is dict:
        given = by_position(sql, given)
    if type(given) is tuple or not isinstance(given, Mapping):
        return given
    _, names, total = _bindings(sql)
    bare = [name[1:] for name in names.values()]
    if len(set(bare)) == len(bare) or len(bare) < total or not all(_has(given, name) for name in bare):
        return given
    return tuple(given[name] for name in bare)


def explain(error: Error, sql: str, given: Any) -> None:
    """Give sqlite3's words to the error for parameters that do not fit a statement."""
    if error.kind == "misuse" and "parameter" in str(error) and (text := _mistake_in(sql, given, str(error))):
        vars(error)["__notes__"], error.args = [str(error)], (text,)


def _mistake_in(sql: str, given: Any, told: str) -> str | None:
    _, names, total = _bindings(sql)
    if found := re.match(r"parameter (\S+): a value of type (\S+) cannot be sent as a parameter", told):
        place = next((number for number, name in names.items() if name[1:] == found[1]), found[1])
        return f"Error binding parameter {place}: type '{found[2]}' is not supported"
    if not isinstance(given, Mapping):
        if not isinstance(given, Sized) or len(given) == total:
            return None
        return (
            f"Incorrect number of bindings supplied. The current statement uses {total}, and there are {len(given)} supplied."
        )
    for number in range(1, total + 1):
        if number not in names:
            return f"Binding {number} has no name, but you supplied a dictionary (which has only names)."
        if not _has(given, names[number][1:]) and not _has(given, names[number]):
            return f"You did not supply a value for binding parameter :{names[number][1:]}."
    return None


def expanded(sql: str, given: Any) -> str:
    """Return a statement with its parameters as literals. A value of none of SQLite's types keeps its placeholder."""
    if not issubclass(type(given), (Mapping, tuple, list)):
        return sql
    places, names, _ = _bindings(sql)
    is_named = isinstance(given, Mapping)
    values = {number: given.get(name[1:], ...) for number, name in names.items()} if is_named else dict(enumerate(given, 1))
    return with_texts(sql, (place for place, _ in places), (_literal(values.get(number, ...)) for _, number in places))


def _literal(value: object) -> str | None:
    if value is None or (isinstance(value, float) and math.isnan(value)):
        return "NULL"
    if isinstance(value, int):
        return str(int(value)) if value.bit_length() <= 64 else None
    if isinstance(value, float):
        return as_sqlite_text(value)
    if isinstance(value, str):
        return "'" + str.replace(value, "'", "''") + "'"
    return f"x'{value.hex()}'" if isinstance(value, (bytes, bytearray, memoryview)) else None
