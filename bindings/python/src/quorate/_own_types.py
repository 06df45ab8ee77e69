"""Python values as parameters on PostgreSQL, with the types and the texts that psycopg gives them.

The library knows the types of most values. Here collections and documents get theirs, and the values of a COPY their texts.
"""

from __future__ import annotations

import datetime
import decimal
import enum
import ipaddress
import json
import re
import uuid
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from quorate._errors import DataError
from quorate._values import FOR_PICODATA, Json, Sent, Table, by_type, interval_text, json_text, typed, without_library
from quorate.ranges import Multirange, Range

# PostgreSQL's numbers of types. With 0, the server infers the type of an array or a row.
_JSONB, _CIDR, _INFERRED = 3802, 650, 0
_HOSTS, _NETWORKS = (ipaddress.IPv4Address, ipaddress.IPv6Address), (ipaddress.IPv4Network, ipaddress.IPv6Network)
_FLOATS, _DECIMALS = 1022, 1231
# Those of the arrays of a type: without a time zone, and with one.
_ARRAYS: dict[type, tuple[int, int]] = {
    bool: (1000, 1000),
    float: (_FLOATS, _FLOATS),
    decimal.Decimal: (_DECIMALS, _DECIMALS),
    **dict.fromkeys((bytes, bytearray, memoryview), (1001, 1001)),
    datetime.datetime: (1115, 1185),
    datetime.date: (1182, 1182),
    datetime.time: (1183, 1270),
    datetime.timedelta: (1187, 1187),
    uuid.UUID: (2951, 2951),
    **dict.fromkeys((dict, Json), (3807, 3807)),
    **dict.fromkeys(_HOSTS, (1041, 1041)),
    **dict.fromkeys(_NETWORKS, (651, 651)),
}
# Those of integers, by their bits.
_OF_INTEGERS = {16: 1005, 32: 1007, 64: 1016}
# Those of a range and of a multirange, by the number of an array of their bounds. One of integers has none, since the server
# does not cast an int4range to an int8range.
_RANGES = {_DECIMALS: (3906, 4532), 1115: (3908, 4533), 1185: (3910, 4534), 1182: (3912, 4535)}
_NEEDS_QUOTES = re.compile(r'\A\Z|\Anull\Z|["{},\\\s]', re.IGNORECASE | re.ASCII).search
_FIELD_NEEDS_QUOTES = re.compile(r'\A\Z|["(),\\\s]', re.ASCII).search
_BOUND_NEEDS_QUOTES = re.compile(r'\A\Z|["(),\\\s\[\]]', re.ASCII).search


def _document(value: Any) -> str:
    return json.dumps(json.loads(json_text(value)))


def _part(value: Any) -> str:
    if not isinstance(text := text_of(value), str):
        raise DataError(f"a value of type {type(value).__name__} cannot be sent in a list, a tuple or a range; convert it")
    return text


def _element(value: Any) -> str:
    if value is None:
        return "NULL"
    if type(value) is not str and isinstance(value, list) and not isinstance(value, Multirange):
        return _literal(value)
    text = value if type(value) is str else _part(value)
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"' if _NEEDS_QUOTES(text) else text


def _literal(values: list[Any]) -> str:
    return "{" + ",".join(map(_element, values)) + "}"


def _fields(values: Iterable[Any], needs_quotes: Callable[[str], object]) -> str:
    def field(value: Any) -> str:
        text = _part(value)
        return '"' + text.replace("\\", "\\\\").replace('"', '""') + '"' if needs_quotes(text) else text

    return ",".join("" if value is None else field(value) for value in map(without_library, values))


def _range(value: Range[Any]) -> str:
    return value.bounds[0] + _fields((value.lower, value.upper), _BOUND_NEEDS_QUOTES) + value.bounds[1] if value else "empty"


def _span(value: datetime.timedelta) -> str:
    return interval_text(value) if value.days < 0 else datetime.timedelta.__str__(value).replace(",", "")


_TEXTS: dict[type, Callable[[Any], str]] = {
    str: str.__str__,
    bool: lambda value: "t" if value else "f",
    int: int.__repr__,
    float: float.__repr__,
    **dict.fromkeys((decimal.Decimal, datetime.date, datetime.datetime, datetime.time, *_HOSTS, *_NETWORKS), str),
    **dict.fromkeys((bytes, bytearray, memoryview), lambda value: f"\\x{value.hex()}"),
    datetime.timedelta: _span,
    uuid.UUID: lambda value: value.hex,
    enum.Enum: lambda value: value.name,
    list: lambda values: _literal(_plain(values)),
    tuple: lambda values: f"({_fields(values, _FIELD_NEEDS_QUOTES)})",
    Range: _range,
    Multirange: lambda ranges: "{" + ",".join(map(_range, ranges)) + "}",
    **dict.fromkeys((dict, Json), _document),
}
_KNOWN = frozenset((type(None), *_TEXTS.keys() - {list}))


def text_of(value: Any) -> Any:
    """Return the text of a value, which the server reads as the type of its column, or else the value itself."""
    if (text := _TEXTS.get(type(value))) is None and value is not None:
        text = by_type(_TEXTS, value := without_library(value))
    return text(value) if text else value


def _plain(values: list[Any]) -> list[Any]:
    """Return a list without the types of numpy and pandas."""
    if _KNOWN.issuperset(map(type, values)):
        return values
    return [_plain(one) if type(one) is list else one for one in map(without_library, values)]


def _leaves(values: list[Any]) -> Iterator[Any]:
    for value in values:
        if isinstance(value, list) and not isinstance(value, Multirange):
            yield from _leaves(value)
        elif value is not None:
            yield value


def _of_integers(values: list[int]) -> int:
    bits = max(max(values), ~min(values)).bit_length() + 1
    return next((number for most, number in _OF_INTEGERS.items() if bits <= most), _DECIMALS)


def _type_of_array(values: list[Any]) -> int:
    """Return the type that holds all of these elements. Strings have none."""
    samples = {type(one): one for one in values}.values()
    integers = [one for one in samples if isinstance(one, int) and not isinstance(one, bool)]
    if integers and len(integers) == len(samples):
        return _of_integers(values)
    found = {by_type(_ARRAYS, one) for one in samples if not any(one is other for other in integers)}
    if found <= {_ARRAYS[float], _ARRAYS[decimal.Decimal]} and found:
        return _DECIMALS if _ARRAYS[decimal.Decimal] in found else _FLOATS
    if len(found) != 1 or integers or (numbers := found.pop()) is None:
        return _INFERRED
    return numbers[numbers[0] != numbers[1] and any(one.tzinfo is not None for one in values)]


def _array(values: list[Any]) -> Sent:
    # The text of these needs no Python code for each element.
    if (kinds := set(map(type, values))) in ({int}, {float}):
        return typed(_of_integers(values) if int in kinds else _FLOATS, "{" + ",".join(map(repr, values)) + "}")
    if kinds == {str}:
        return typed(_INFERRED, _literal(values) if any(map(_NEEDS_QUOTES, values)) else "{" + ",".join(values) + "}")
    values = _plain(values)
    return typed(_type_of_array(list(_leaves(values))), _literal(values))


def _ranges(value: Range[Any] | Multirange[Any]) -> Sent:
    each = value if isinstance(value, Multirange) else [value]
    bounds = [bound for one in each for bound in (one.lower, one.upper) if bound is not None]
    numbers = _RANGES.get(_type_of_array(bounds))
    return typed(numbers[each is value], text_of(value)) if numbers else FOR_PICODATA[str](text_of(value))


FOR_POSTGRES: Table = {
    **FOR_PICODATA,
    list: _array,
    tuple: lambda values: typed(_INFERRED, text_of(values)),
    enum.Enum: lambda value: FOR_PICODATA[str](value.name),
    **dict.fromkeys((Range, Multirange), _ranges),
    **dict.fromkeys((dict, Json), lambda value: typed(_JSONB, json_text(value).decode())),
    **dict.fromkeys(_NETWORKS, lambda value: typed(_CIDR, str(value))),
}
