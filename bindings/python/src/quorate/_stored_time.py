"""Times of dqlite that remember how they are stored.

The common forms stay plain datetimes in `timezone.utc`: orjson and PyYAML refuse a subclass, and pandas a second kind of UTC.
The library marks a date, and a time without an offset, with `fold=1`, which has no other meaning in UTC.
"""

from __future__ import annotations

import datetime
from typing import Any, SupportsIndex


class StoredTime(datetime.datetime):
    """A time that dqlite stores in a form that SQLite would not compare rightly with the text of a datetime: as a number,
    with a T or a Z, or with nanoseconds. As a parameter, it is what is stored. A time that is computed from it is not."""

    stored: str | int | None = None

    def __reduce_ex__(self, protocol: SupportsIndex) -> Any:
        return stored_time, (datetime.datetime.combine(self.date(), self.timetz()), self.stored)

    def __repr__(self) -> str:
        return repr(datetime.datetime.combine(self.date(), self.timetz()))


_MIDNIGHTS: dict[datetime.datetime, datetime.datetime] = {}
"""The one object for each day that is stored with `00:00:00`, which `fold` cannot tell from a date."""


def short_form(time: datetime.datetime) -> str | None:
    """Return the text of a time that was read without an offset."""
    is_plain = type(time) is datetime.datetime and time.tzinfo is datetime.timezone.utc
    if not is_plain or not (time.fold or _MIDNIGHTS.get(time) is time):
        return None
    text = time.isoformat(" ").removesuffix("+00:00")
    return text.removesuffix(" 00:00:00") if time.fold else text


def stored_time(time: datetime.datetime, stored: str | int | None) -> datetime.datetime:
    """Return a time with its stored form. The library's pickles call this function."""
    if isinstance(stored, str) and stored.endswith(" 00:00:00"):
        return _MIDNIGHTS.setdefault(time, time)
    made = StoredTime.combine(time.date(), time.timetz())
    made.stored = stored
    return made
