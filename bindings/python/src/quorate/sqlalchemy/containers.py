"""PostgreSQL's arrays and ranges, with the values that SQLAlchemy's other dialects return."""

from __future__ import annotations

import re
from typing import Any

from sqlalchemy import types as sqltypes
from sqlalchemy.dialects.postgresql import ARRAY, ranges
from sqlalchemy.engine import Dialect

from quorate._own_types import text_of
from quorate.ranges import Multirange, Range
from quorate.sqlalchemy.common import underlying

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
        if isinstance(underlying(self.item_type, dialect), sqltypes.JSON):
            # In a list, the driver could not tell a dimension from a document that is a list.
            return lambda value: text_of(process(value))
        return process

    def result_processor(self, dialect: Dialect, coltype: object) -> Any:
        process = super().result_processor(dialect, coltype)
        return lambda value: process(_read_array(value) if isinstance(value, str) else value)


def _ours(value: Any) -> Any:
    return Range(value.lower, value.upper, value.bounds, value.isempty) if isinstance(value, ranges.Range) else value


def _theirs(value: Any) -> Any:
    if not isinstance(value, Range):
        return value
    bounds: Any = value.bounds
    return ranges.Range(value.lower, value.upper, bounds=bounds) if value else ranges.Range(empty=True)


class _Single:
    """A range. It is sent as text, so that the server reads its bounds as those of its column."""

    def bind_processor(self, dialect: Dialect) -> Any:
        return lambda value: text_of(_ours(value))

    def result_processor(self, dialect: Dialect, coltype: object) -> Any:
        return _theirs


class _Several:
    """Several ranges in one value."""

    def bind_processor(self, dialect: Dialect) -> Any:
        return lambda value: text_of(Multirange(map(_ours, value))) if isinstance(value, (list, tuple)) else value

    def result_processor(self, dialect: Dialect, coltype: object) -> Any:
        # Before SQLAlchemy 2.0.26 it is a list.
        made = getattr(ranges, "MultiRange", list)
        return lambda value: made(map(_theirs, value)) if isinstance(value, list) else value


RANGES: dict[Any, Any] = {
    kind: type(kind.__name__, (behaviour, kind), {"__visit_name__": kind.__visit_name__})
    for name in ("INT4", "INT8", "NUM", "DATE", "TS", "TSTZ")
    for kind, behaviour in ((getattr(ranges, f"{name}RANGE"), _Single), (getattr(ranges, f"{name}MULTIRANGE"), _Several))
}
"""The types of ranges, by SQLAlchemy's."""
