"""Picodata's arrays (26.2 and later), which have one dimension."""

from __future__ import annotations

import datetime
import decimal
import uuid
from collections.abc import Callable
from typing import Any

from sqlalchemy import types as sqltypes

_Convert = Callable[[Any], Any]

# The driver returns an array as a JSON document. These make of an element what a column of its type returns.
_READERS: list[tuple[Any, _Convert]] = [
    (sqltypes.Float, float),
    (sqltypes.Numeric, lambda value: decimal.Decimal(str(value))),
    ((sqltypes.DateTime, sqltypes.Date), datetime.datetime.fromisoformat),
]


def _for_each(steps: list[_Convert | None], whole: _Convert) -> _Convert:
    def element(value: Any) -> Any:
        for step in steps:
            if step is not None and value is not None:
                value = step(value)
        return value

    return lambda values: None if values is None else whole(map(element, values))


class Array(sqltypes.ARRAY):  # type: ignore[type-arg]
    """Converts each element as its own type does."""

    def bind_processor(self, dialect: Any) -> Any:
        return _for_each([self.item_type.dialect_impl(dialect).bind_processor(dialect)], list)

    def result_processor(self, dialect: Any, coltype: object) -> Any:
        kind = item = self.item_type.dialect_impl(dialect)
        while isinstance(kind, sqltypes.TypeDecorator):
            kind = kind.impl_instance
        read = next((read for types, read in _READERS if isinstance(kind, types)), None)
        if isinstance(kind, sqltypes.Uuid) and kind.native_uuid:
            read = uuid.UUID
        return _for_each([read, item.result_processor(dialect, coltype)], tuple if self.as_tuple else list)
