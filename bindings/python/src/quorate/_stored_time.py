"""Times of dqlite that remember how they are stored."""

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


def stored_time(time: datetime.datetime, stored: str | int | None) -> StoredTime:
    """Return a time with its stored form. The library's pickles call this function."""
    made = StoredTime.combine(time.date(), time.timetz())
    made.stored = stored
    return made
