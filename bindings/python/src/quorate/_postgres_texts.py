"""The values that psycopg makes of types which the library returns as the server's text."""

from __future__ import annotations

import datetime
import ipaddress
import re
from collections.abc import Callable
from contextlib import suppress
from decimal import Decimal
from functools import lru_cache, partial
from typing import Any

from quorate._server_types import READERS, or_infinity, read_time, read_timestamp
from quorate._zones import zone_of
from quorate.ranges import Multirange, Range

Read = Callable[[Any], Any]

# A field of a row, with the comma or the parenthesis behind it.
_FIELD = re.compile(r'(?:"((?:[^"]|"")*)"|([^,)]*))[,)]')
# A brace of an array, an element in quotes, or another one.
_PART = re.compile(r'([{}])|"((?:[^"\\]|\\.)*)"|([^,{}]+)', re.DOTALL)
# A range of numbers or times: [1,5) or ["2024-01-01 00:00:00",)
_RANGE = re.compile(r'empty|([\[(])"?([^",]*)"?,"?([^",]*)"?([\])])')


def _row(text: str) -> tuple[str | None, ...]:
    """Parse a row. The server does not say what types its fields have."""
    fields = () if text == "()" else _FIELD.finditer(text, 1)
    return tuple(one[2] or None if one[1] is None else re.sub(r'(["\\])\1', r"\1", one[1]) for one in fields)


def _rows(text: str) -> list[Any]:
    """Parse an array of rows. Its type is a pseudo-type, which the library does not take for an array."""
    lists: list[list[Any]] = [[]]
    for brace, quoted, bare in _PART.findall(text[text.index("{") :]):
        if brace == "{":
            lists.append([])
            lists[-2].append(lists[-1])
        elif brace:
            lists.pop()
        else:
            lists[-1].append(None if bare == "NULL" else _row(bare or re.sub(r"\\(.)", r"\1", quoted)))
    rows: list[Any] = lists[0][0]
    return rows


def _host(text: str) -> Any:
    return ipaddress.ip_interface(text) if "/" in text else ipaddress.ip_address(text)


def _in_zone(zone: str, text: str) -> datetime.datetime:
    time = read_timestamp(text)
    # Its year in UTC may be 0 or 10000.
    with suppress(OverflowError):
        return time.astimezone(zone_of(zone))
    return time


def _ranges(read: Read, text: str) -> Multirange[Any]:
    return Multirange(
        Range(read(lower) if lower else None, read(upper) if upper else None, first + last, empty=not first)
        for first, lower, upper, last in _RANGE.findall(text)
    )


def _range(read: Read, text: str) -> Range[Any]:
    return _ranges(read, text)[0]


def _elements(read: Read, values: list[Any]) -> list[Any]:
    return [_elements(read, one) if type(one) is list else None if one is None else read(one) for one in values]


# What reads a type, by the numbers of that type and of its array in PostgreSQL's pg_type.
_SIMPLE: dict[tuple[int, int], tuple[type, Read]] = {
    (1266, 1270): (datetime.time, read_time),
    (869, 1041): (ipaddress.IPv4Address, _host),
    (650, 651): (ipaddress.IPv4Network, ipaddress.ip_network),
}


@lru_cache(maxsize=16)
def readers_in(zone: str) -> dict[int, tuple[type, Read | None]]:
    """Return the Python type and what makes it, by the number of a column's type, for a session in this time zone."""
    # By the numbers of a range, its array, its multirange, and the array of that.
    bounds: dict[tuple[int, int, int, int], Read] = {
        (3904, 3905, 4451, 6150): int,
        (3926, 3927, 4536, 6157): int,
        (3906, 3907, 4532, 6151): Decimal,
        (3912, 3913, 4535, 6155): or_infinity(datetime.date.fromisoformat),
        (3908, 3909, 4533, 6152): or_infinity(read_timestamp),
        (3910, 3911, 4534, 6153): or_infinity(partial(_in_zone, zone)),
    }
    pairs = dict(_SIMPLE)
    for numbers, bound in bounds.items():
        pairs[numbers[:2]], pairs[numbers[2:]] = (Range, partial(_range, bound)), (Multirange, partial(_ranges, bound))
    # The library makes these values itself.
    found: dict[int, tuple[type, Read | None]] = {number: (kind, None) for number, (kind, _) in READERS.items()}
    for (number, array), (kind, read) in pairs.items():
        found[number], found[array] = (kind, read), (list, partial(_elements, read))
    return found | {2249: (tuple, _row), 2287: (list, _rows)}
