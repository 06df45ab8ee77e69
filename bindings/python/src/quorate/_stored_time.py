"""Times of dqlite that remember how they are stored.

The common forms stay plain datetimes in `timezone.utc`: orjson and PyYAML refuse a subclass, and pandas a second kind of UTC.
So a date, and a time without an offset, are known by their identity. Nothing that is computed from them inherits the form.
"""

from __future__ import annotations

import datetime
import re
import sys
from collections.abc import Callable
from typing import Any, SupportsIndex


class StoredTime(datetime.datetime):
    """A time that dqlite stores in a form that SQLite would not compare rightly with the text of a datetime: as a number,
    with a T or a Z, or with nanoseconds. As a parameter, it is what is stored. A time that is computed from it is not."""

    stored: str | int | None = None

    def __reduce_ex__(self, protocol: SupportsIndex) -> Any:
        return stored_time, (datetime.datetime.combine(self.date(), self.timetz()), self.stored)

    def __repr__(self) -> str:
        return repr(datetime.datetime.combine(self.date(), self.timetz()))


class _Objects:
    """A set by identity, which lets go of what nothing else refers to. A datetime has no weak references."""

    _LEAST = 1024

    def __init__(self) -> None:
        self.by_id: dict[int, datetime.datetime] = {}
        self.limit = self._LEAST
        """The size at which to call `sweep`."""

    def sweep(self) -> None:
        # The first has two references, like a time that only the set and this list have. No id is reused while the list lasts.
        held: list[object] = [object()] * 2
        held.extend(self.by_id.copy().values())
        counts = list(map(sys.getrefcount, held))
        for one, count in zip(held, counts):
            if count <= counts[0]:
                self.by_id.pop(id(one), None)
        self.limit = max(self._LEAST, 2 * len(self.by_id))


_is_plain = re.compile(r".{10}( [0-9:.]+)?").fullmatch
_DAYS, _CLOCKS = _Objects(), _Objects()
_BY_LENGTH = {len("2024-03-01"): _DAYS, len("2024-03-01 10:00:00"): _CLOCKS, len("2024-03-01 10:00:00.250000"): _CLOCKS}


def short_form(time: datetime.datetime) -> str | None:
    """Return the text of a time that was read without an offset."""
    if id(time) in _DAYS.by_id:
        return time.date().isoformat()
    return time.isoformat(" ").removesuffix("+00:00") if id(time) in _CLOCKS.by_id else None


def _without_form(time: datetime.datetime) -> datetime.datetime:
    """Return an equal time that gets the driver's form."""
    return time.replace()


def stored_time(time: datetime.datetime, stored: str | int | None) -> datetime.datetime:
    """Return a time with its stored form. The library's pickles call this function."""
    if type(stored) is str and (known := _BY_LENGTH.get(len(stored))) and _is_plain(stored):
        known.by_id[id(time)] = time
        if len(known.by_id) >= known.limit:
            known.sweep()
        return time
    made = StoredTime.combine(time.date(), time.timetz())
    made.stored = stored
    return made


PLAIN_ADAPTERS: dict[type, Callable[[Any], Any]] = dict.fromkeys((datetime.datetime, StoredTime), _without_form)
"""For `rewrite=off`."""
