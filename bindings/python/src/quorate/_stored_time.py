"""Times of dqlite that remember how they are stored."""

from __future__ import annotations

import datetime
import re
from typing import Any, SupportsIndex


class StoredTime(datetime.datetime):
    """A time that dqlite stores in a form that SQLite would not compare rightly with the text of a datetime: as a number,
    with a T or a Z, or with nanoseconds. As a parameter, it is what is stored. A time that is computed from it is not."""

    stored: str | int | None = None

    def __reduce_ex__(self, protocol: SupportsIndex) -> Any:
        return stored_time, (datetime.datetime.combine(self.date(), self.timetz()), self.stored)

    def __repr__(self) -> str:
        return repr(datetime.datetime.combine(self.date(), self.timetz()))


class _Utc(str):
    """The name of the zone of a time that is stored without an offset, as the first `length` characters of its text.

    Such times are common, and serializers such as orjson and PyYAML refuse a subclass of datetime. So the zone has the form."""

    length: int


def _zone(length: int) -> datetime.timezone:
    name = _Utc("UTC")
    name.length = length
    return datetime.timezone(datetime.timedelta(), name)


_ZONES = {length: _zone(length) for length in (10, 16, 19, *range(21, 27))}
_is_short = re.compile(r"\d{4}-\d\d-\d\d( \d\d:\d\d(:[0-5]\d(\.(\d{3}|\d{6}|\d{0,4}[1-9]))?)?)?").fullmatch


def short_form(time: datetime.datetime) -> str | None:
    """Return the text of a time in the form that its zone has, if that loses nothing."""
    name = time.tzname() if type(time.tzinfo) is datetime.timezone else None
    if not isinstance(name, _Utc):
        return None
    text = datetime.datetime.isoformat(time, " ", "microseconds")
    short, rest = text[: name.length], text[name.length :]
    return short if _is_short(short) and not rest.strip(" :.+0") else None


def stored_time(time: datetime.datetime, stored: str | int | None) -> datetime.datetime:
    """Return a time with its stored form. The library's pickles call this function."""
    if isinstance(stored, str) and _is_short(stored):
        return datetime.datetime.combine(time, time.time(), _ZONES[len(stored)])
    made = StoredTime.combine(time.date(), time.timetz())
    made.stored = stored
    return made
