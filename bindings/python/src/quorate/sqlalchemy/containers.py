"""PostgreSQL's arrays and ranges. The driver returns most of what they contain as text, and these types return the values
that SQLAlchemy's other dialects return."""

from __future__ import annotations

import datetime
import decimal
import math
import re
import uuid
from collections.abc import Callable, Iterator
from typing import Any

from sqlalchemy import types as sqltypes
from sqlalchemy.dialects.postgresql import ARRAY, base, ranges
from sqlalchemy.engine import Dialect

from quorate._own_types import text_of
from quorate._server_types import read_interval, read_time, read_timestamp
from quorate._values import moment_text
from quorate.sqlalchemy.common import underlying

Change = Callable[[Any], Any]


def _read_bytes(text: str) -> bytes:
    return bytes.fromhex(text.removeprefix("\\x"))


def _if_possible(read: Change) -> Change:
    """Keep the text of a value that Python cannot represent, such as `infinity`."""

    def changed(text: str) -> Any:
        try:
            return read(text)
        except ValueError:
            return text

    return changed


def _finite(value: Any) -> Any:
    return str(value) if isinstance(value, float) and not math.isfinite(value) else value


_READ: dict[type, Change] = {
    sqltypes.Date: _if_possible(datetime.date.fromisoformat),
    sqltypes.DateTime: _if_possible(read_timestamp),
    sqltypes.Time: _if_possible(read_time),
    base.INTERVAL: read_interval,
    sqltypes.Uuid: uuid.UUID,
    sqltypes.LargeBinary: _read_bytes,
}
_WRITE: dict[type, Change] = {
    # JSON, in which the driver receives the array, has no such number.
    sqltypes.Float: _finite,
    sqltypes.Numeric: _finite,
}


def _of_type(kind: Any, changes: dict[type, Change]) -> Change | None:
    return next((change for one, change in changes.items() if isinstance(kind, one)), None)


def _each(change: Change | None, value: Any) -> Any:
    """Change each element of an array of any depth."""
    if change is None or value is None:
        return value
    return [_each(change, one) for one in value] if isinstance(value, (list, tuple)) else change(value)


_PART = re.compile(r'"(?:[^"\\]|\\.)*"|[{}]|[^{},]+', re.DOTALL)


def _read_array(text: str) -> Any:
    """Parse an array as PostgreSQL writes it. The driver returns that text if the elements are not of a built-in type."""
    lists: list[list[Any]] = [[]]
    for part in _PART.findall(text, text.index("{")):
        if part == "{":
            lists.append([])
        elif part == "}":
            lists[-2].append(lists.pop())
        else:
            lists[-1].append(re.sub(r"\\(.)", r"\1", part[1:-1]) if part[0] == '"' else None if part == "NULL" else part)
    return lists[0][0]


class Array(ARRAY[Any]):
    """An array whose elements have the Python types of its SQLAlchemy type."""

    def bind_processor(self, dialect: Dialect) -> Any:
        process: Any = super().bind_processor(dialect)
        item = underlying(self.item_type, dialect)
        if isinstance(item, sqltypes.JSON):
            # In a list, the driver could not tell a dimension from a document that is a list.
            return lambda value: text_of(process(value))
        write = _of_type(item, _WRITE)
        return lambda value: _each(write, process(value))

    def result_processor(self, dialect: Dialect, coltype: object) -> Any:
        process = super().result_processor(dialect, coltype)
        item = underlying(self.item_type, dialect)
        read = _of_type(item, _READ) if getattr(item, "native_uuid", True) else None
        return lambda value: process(_each(read, _read_array(value) if isinstance(value, str) else value))


# As PostgreSQL writes a range of numbers or times: [1,5) or ["2024-01-01 00:00:00",)
_RANGE = re.compile(r'empty|([\[(])"?([^",]*)"?,"?([^",]*)"?([\])])')


def _range_text(value: Any) -> Any:
    if not isinstance(value, ranges.Range):
        return value
    if value.isempty:
        return "empty"
    lower, upper = map(_bound_text, (value.lower, value.upper))
    return f"{value.bounds[0]}{lower},{upper}{value.bounds[1]}"


def _bound_text(value: Any) -> str:
    if value is None:
        return ""
    return moment_text(value) if isinstance(value, datetime.datetime) else str(value)


def _read_ranges(text: str, read: Change) -> Iterator[ranges.Range[Any]]:
    for found in _RANGE.finditer(text):
        first, lower, upper, last = found.groups()
        if first is None:
            yield ranges.Range(empty=True)
        else:
            bounds: Any = first + last
            yield ranges.Range(read(lower) if lower else None, read(upper) if upper else None, bounds=bounds)


class _Single:
    """A range, which the driver sends and returns as text."""

    read_bound: Change

    def bind_processor(self, dialect: Dialect) -> Any:
        return _range_text

    def result_processor(self, dialect: Dialect, coltype: object) -> Any:
        return lambda text: None if text is None else next(_read_ranges(text, self.read_bound))


class _Several(_Single):
    """Several ranges in one value."""

    def bind_processor(self, dialect: Dialect) -> Any:
        return lambda value: f"{{{','.join(map(_range_text, value))}}}" if isinstance(value, (list, tuple)) else value

    def result_processor(self, dialect: Dialect, coltype: object) -> Any:
        # Before SQLAlchemy 2.0.26 it is a list.
        made = getattr(ranges, "MultiRange", list)
        return lambda text: None if text is None else made(_read_ranges(text, self.read_bound))


def _with(behaviour: type, kind: Any, read: Change) -> Any:
    names = {"read_bound": staticmethod(read), "__visit_name__": kind.__visit_name__}
    return type(kind.__name__, (behaviour, kind), names)


_BOUNDS: dict[str, Change] = {
    "INT4": int,
    "INT8": int,
    "NUM": decimal.Decimal,
    "DATE": _READ[sqltypes.Date],
    "TS": _READ[sqltypes.DateTime],
    "TSTZ": _READ[sqltypes.DateTime],
}
RANGES: dict[Any, Any] = {
    kind: _with(behaviour, kind, read)
    for name, read in _BOUNDS.items()
    for kind, behaviour in ((getattr(ranges, f"{name}RANGE"), _Single), (getattr(ranges, f"{name}MULTIRANGE"), _Several))
}
"""The types of ranges, by SQLAlchemy's."""
