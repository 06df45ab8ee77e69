"""The conversions of the option `parameter_types=value`, which are those of psycopg.

The library knows the types of most values. Here lists and documents get theirs, and the values of a COPY their texts.
"""

from __future__ import annotations

import datetime
import decimal
import json
import re
import uuid
from collections.abc import Callable, Iterator
from typing import Any

from quorate._errors import DataError
from quorate._values import Json, Typed, by_type, interval_text, json_text

_JSONB = 3802
# PostgreSQL's numbers of the arrays of a type: without a time zone, and with one.
_ARRAYS: dict[type, tuple[int, int]] = {
    bool: (1000, 1000),
    float: (1022, 1022),
    decimal.Decimal: (1231, 1231),
    **dict.fromkeys((bytes, bytearray, memoryview), (1001, 1001)),
    datetime.datetime: (1115, 1185),
    datetime.date: (1182, 1182),
    datetime.time: (1183, 1270),
    datetime.timedelta: (1187, 1187),
    uuid.UUID: (2951, 2951),
    **dict.fromkeys((dict, Json), (3807, 3807)),
}
# Those of integers, by their bits.
_OF_INTEGERS = {16: 1005, 32: 1007, 64: 1016}
_NEEDS_QUOTES = re.compile(r'\A\Z|\Anull\Z|["{},\\\s]', re.IGNORECASE | re.ASCII)


def _document(value: Any) -> str:
    return json.dumps(json.loads(json_text(value)))


def _literal(values: list[Any]) -> str:
    def element(value: Any) -> str:
        if value is None or isinstance(value, list):
            return "NULL" if value is None else _literal(value)
        if not isinstance(text := text_of(value), str):
            raise DataError(f"a value of type {type(value).__name__} cannot be sent in a list; convert it")
        return '"' + re.sub(r'["\\]', r"\\\g<0>", text) + '"' if _NEEDS_QUOTES.search(text) else text

    return "{" + ",".join(map(element, values)) + "}"


def _span(value: datetime.timedelta) -> str:
    return interval_text(value) if value.days < 0 else str(value).replace(",", "")


_TEXTS: dict[type, Callable[[Any], str]] = {
    str: str.__str__,
    bool: lambda value: "t" if value else "f",
    int: int.__repr__,
    float: float.__repr__,
    **dict.fromkeys((decimal.Decimal, datetime.date, datetime.time), str),
    **dict.fromkeys((bytes, bytearray, memoryview), lambda value: f"\\x{value.hex()}"),
    datetime.timedelta: _span,
    uuid.UUID: lambda value: value.hex,
    Typed: lambda value: value.text,
    list: _literal,
    **dict.fromkeys((dict, Json), _document),
}


def text_of(value: Any) -> Any:
    """Return the text of a value, which the server reads as the type of its column, or else the value itself."""
    # pandas' missing time is a datetime.
    text = None if type(value).__name__ == "NaTType" else _TEXTS.get(type(value)) or by_type(_TEXTS, value)
    return text(value) if text else value


def _leaves(values: list[Any]) -> Iterator[Any]:
    for value in values:
        if isinstance(value, list):
            yield from _leaves(value)
        elif value is not None:
            yield value


def _array(values: list[Any]) -> Typed | str:
    """Return a list with the type of its first element. One of texts has none, like a text."""
    text, first = _literal(values), next(_leaves(values), None)
    if numbers := by_type(_ARRAYS, first):
        return Typed(numbers[getattr(first, "tzinfo", None) is not None], text)
    if not isinstance(first, int):
        return text
    bits = max((one if one >= 0 else ~one).bit_length() + 1 for one in _leaves(values) if isinstance(one, int))
    return Typed(next((number for most, number in _OF_INTEGERS.items() if bits <= most), _ARRAYS[decimal.Decimal][0]), text)


ADAPTERS: dict[type, Callable[[Any], Any]] = {
    list: _array,
    **dict.fromkeys((dict, Json), lambda value: Typed(_JSONB, json_text(value).decode())),
}
"""What applies to a parameter for which the program has no adapter."""
