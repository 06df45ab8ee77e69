"""The type objects and constructors of PEP 249."""

from __future__ import annotations

import datetime
import decimal
import uuid

Date = datetime.date
Time = datetime.time
Timestamp = datetime.datetime
Binary = bytes


def DateFromTicks(ticks: float) -> datetime.date:
    """Return the local date for a Unix timestamp."""
    return datetime.date.fromtimestamp(ticks)


def TimeFromTicks(ticks: float) -> datetime.time:
    """Return the local time of day for a Unix timestamp."""
    return datetime.datetime.fromtimestamp(ticks).time()


def TimestampFromTicks(ticks: float) -> datetime.datetime:
    """Return the local time for a Unix timestamp."""
    return datetime.datetime.fromtimestamp(ticks).astimezone()


class TypeObject:
    """A PEP 249 type object. It compares equal to each Python type that the values of a column may have."""

    def __init__(self, name: str, *types: type) -> None:
        self.name = name
        self.types = frozenset(types)

    def __eq__(self, other: object) -> bool:
        return other in self.types if isinstance(other, type) else self is other

    def __hash__(self) -> int:
        return hash(self.name)

    def __repr__(self) -> str:
        return self.name


STRING = TypeObject("STRING", str, uuid.UUID, dict, list)
BINARY = TypeObject("BINARY", bytes)
NUMBER = TypeObject("NUMBER", bool, int, float, decimal.Decimal)
DATETIME = TypeObject("DATETIME", datetime.datetime, datetime.date, datetime.time)
ROWID = TypeObject("ROWID", int)
