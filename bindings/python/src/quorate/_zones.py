"""The time zone of a PostgreSQL session, from the value of its setting `TimeZone`."""

from __future__ import annotations

import datetime
import re
from collections.abc import Callable
from functools import lru_cache

_UTC = datetime.UTC
_EPOCH = datetime.datetime(1970, 1, 1)
# The period after which the calendar repeats.
_CYCLE = datetime.timedelta(days=146_097)
# A fixed offset in the notation of POSIX, which counts westwards: SET TIME ZONE 2 is reported as <+02>-02.
_FIXED = re.compile(r"(?:<[^>]*>|[A-Za-z]*)([+-]?)([01]?\d|2[0-3])(?::(\d\d?))?(?::(\d\d?))?")


@lru_cache(maxsize=256)
def zone_of(name: str) -> datetime.tzinfo:
    """Return the zone with this name. As in psycopg, it is UTC if Python does not know the name."""
    if name.removeprefix("Etc/") in ("", "UTC", "GMT"):
        return _UTC
    if fixed := _FIXED.fullmatch(name):
        hours, minutes, seconds = (int(part or 0) for part in fixed.groups()[1:])
        west = datetime.timedelta(hours=hours, minutes=minutes, seconds=seconds)
        return datetime.timezone(west if fixed[1] == "-" else -west)
    # Few programs need these modules.
    import logging
    import zoneinfo

    try:
        return zoneinfo.ZoneInfo(name)
    except (KeyError, OSError, ValueError):
        text = "Python does not know the session's time zone %r, so timestamps come in UTC; install the package tzdata"
        logging.getLogger("quorate").warning(text, name)
        return _UTC


def from_utc(name: str) -> Callable[[datetime.datetime], datetime.datetime]:
    """Return the function that moves a time with that zone from UTC to it."""
    return zone_of(name).fromutc


def far_time(zone: datetime.tzinfo, seconds: int, microseconds: int) -> datetime.datetime:
    """Return a Unix time near the year 1 or 9999. It is in UTC if only that has a year for it. OverflowError: neither has."""
    since = datetime.timedelta(seconds=seconds, microseconds=microseconds)
    nearer = since - _CYCLE if seconds > 0 else since + _CYCLE
    offset = (_EPOCH + nearer).replace(tzinfo=_UTC).astimezone(zone).utcoffset() or datetime.timedelta()
    try:
        return (_EPOCH + (since + offset)).replace(tzinfo=zone)
    except OverflowError:
        return (_EPOCH + since).replace(tzinfo=_UTC)
