"""PostgreSQL values whose type the library describes less precisely than Python's types do."""

from __future__ import annotations

import datetime
import json
import re
import uuid
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from quorate._errors import NotSupportedError

# The numbers of the types in PostgreSQL's pg_type.
_TIMESTAMP, _TIME, _TIME_WITH_ZONE, _INTERVAL, _NUMERIC_ARRAY = 1114, 1083, 1266, 1186, 1231
_FLOAT4_ARRAY, _FLOAT8_ARRAY = 1021, 1022

_CLOCK = re.compile(r"(\d\d):(\d\d):(\d\d)(?:\.(\d{1,6}))?(?:([+-])(\d\d)(?::(\d\d))?(?::(\d\d))?)?")
# In the IntervalStyle `postgres` (its manual, "Interval Output"): 1 year 2 mons -3 days +04:05:06.7
_SPAN = re.compile(
    r"(?:([+-]?\d+) years?)? ?(?:([+-]?\d+) mons?)? ?(?:([+-]?\d+) days?)? ?(?:([+-]?)(\d+):(\d\d):(\d\d)(?:\.(\d{1,6}))?)?"
)


def read_time(text: str) -> datetime.time:
    """Parse a time of day. ValueError: it is 24:00:00, which Python's type cannot represent."""
    found = _CLOCK.fullmatch(text)
    if found is None:
        raise ValueError(f"{text!r} is not a time of day")
    hour, minute, second, fraction, sign, *offset = found.groups()
    zone = None
    if sign:
        hours, minutes, seconds = (int(part or 0) for part in offset)
        ahead = datetime.timedelta(hours=hours, minutes=minutes, seconds=seconds)
        zone = datetime.timezone(-ahead if sign == "-" else ahead)
    return datetime.time(int(hour), int(minute), int(second), int((fraction or "").ljust(6, "0")), zone)


def read_interval(text: str) -> datetime.timedelta | str:
    """Parse an interval. A year has 365 days and a month 30, as in psycopg. A text in another IntervalStyle than
    `postgres` is returned as it is."""
    found = _SPAN.fullmatch(text)
    if found is None or not text:
        return text
    years, months, days = (int(part or 0) for part in found.groups()[:3])
    sign, hours, minutes, seconds, fraction = found.groups()[3:]
    clock = datetime.timedelta(
        hours=int(hours or 0),
        minutes=int(minutes or 0),
        seconds=int(seconds or 0),
        microseconds=int((fraction or "").ljust(6, "0")),
    )
    return datetime.timedelta(days=365 * years + 30 * months + days) + (-clock if sign == "-" else clock)


def read_decimals(text: str) -> list[Any]:
    """Parse a JSON array of numbers, at any depth, with all their digits. NaN and infinity are in quotes there."""
    found: list[Any] = json.loads(text.replace('"', ""), parse_float=Decimal, parse_int=Decimal, parse_constant=Decimal)
    return found


_FLOATS = frozenset((float,))


def read_floats(values: list[Any]) -> list[Any]:
    """Convert NaN and infinity in an array of floats, which JSON can hold only as texts."""
    if _FLOATS.issuperset(map(type, values)):
        return values
    return [read_floats(one) if isinstance(one, list) else float(one) if isinstance(one, str) else one for one in values]


READERS: dict[int, tuple[type, Callable[[Any], Any] | None]] = {
    _TIMESTAMP: (datetime.datetime, None),
    _TIME: (datetime.time, read_time),
    _TIME_WITH_ZONE: (datetime.time, read_time),
    _INTERVAL: (datetime.timedelta, read_interval),
    _NUMERIC_ARRAY: (list, read_decimals),
    _FLOAT4_ARRAY: (list, read_floats),
    _FLOAT8_ARRAY: (list, read_floats),
}
"""The Python type, and the function that converts the library's text or list to it if that is needed, by the number of
the column's type. `_postgres_texts` has those for a session of PostgreSQL."""


def read_timestamp(text: str) -> datetime.datetime:
    return datetime.datetime.combine(datetime.date.fromisoformat(text[:10]), read_time(text[11:]))


def or_infinity(read: Callable[[str], Any]) -> Callable[[str], Any]:
    return lambda text: text if text in ("infinity", "-infinity") else read(text)


def _read_bytes(text: str) -> bytes:
    if not text.startswith("\\x"):
        raise ValueError("bytea_output is not hex")
    return bytes.fromhex(text[2:])


# The names and numbers of types, and what reads their text. Times are in the DateStyle ISO.
_OF_TEXT: list[tuple[tuple[int | str, ...], Callable[[str], Any]]] = [
    (("text", "varchar", "character varying", "bpchar", "character", "char", "name", 25, 1043, 1042, 19), str),
    (("int2", "smallint", "int4", "int", "integer", "int8", "bigint", "oid", 21, 23, 20, 26), int),
    (("float4", "real", "float8", "float", "double precision", 700, 701), float),
    (("numeric", "decimal", 1700), Decimal),
    (("bool", "boolean", 16), lambda text: bool(("f", "t").index(text))),
    (("bytea", 17), _read_bytes),
    (("uuid", 2950), uuid.UUID),
    (("json", "jsonb", 114, 3802), json.loads),
    (("date", 1082), or_infinity(datetime.date.fromisoformat)),
    (("timestamp", "timestamp without time zone", _TIMESTAMP), or_infinity(read_timestamp)),
    (("timestamptz", "timestamp with time zone", 1184), or_infinity(read_timestamp)),
    (("time", "time without time zone", "timetz", "time with time zone", _TIME, _TIME_WITH_ZONE), read_time),
    (("interval", _INTERVAL), read_interval),
]


def text_reader(kind: int | str) -> Callable[[str], Any]:
    """Return the function that reads the text of a type, which is given by its name or its number."""
    for names, read in _OF_TEXT:
        if (kind.strip().lower() if isinstance(kind, str) else kind) in names:
            return read
    raise NotSupportedError(f"the type {kind!r} cannot be read from a COPY: name it `text` in set_types, or run a plain query")
