"""What the cursors share: the columns of `description`, and the plain parts of PEP 249."""

from __future__ import annotations

import datetime
import decimal
from collections.abc import Iterable, Iterator
from itertools import repeat
from typing import Any, NamedTuple

from quorate._decode import Row
from quorate._documents import Unparsed
from quorate._rows import Reader
from quorate.types import DATETIME, NUMBER, STRING, TypeObject

# polars would take the class alone for a number without decimals, or for a time without a time zone.
_OF_SEVERAL: dict[type, TypeObject] = {decimal.Decimal: NUMBER, datetime.datetime: DATETIME}


class Description(NamedTuple):
    """One column of `Cursor.description`, with the field names of PEP 249."""

    name: str
    type_code: Any
    display_size: None = None
    internal_size: None = None
    precision: None = None
    scale: None = None
    null_ok: None = None


# Pickles name it.
Description.__module__ = "quorate.cursor"


class CursorBase:
    """What PEP 249 asks of all cursors alike."""

    arraysize: int = 1

    def __iter__(self: Any) -> Iterator[Any]:
        return self  # type: ignore[no-any-return]

    def setinputsizes(self, sizes: Any) -> None:
        """Do nothing, as PEP 249 allows."""

    def setoutputsize(self, size: Any, column: Any = None) -> None:
        """Do nothing, as PEP 249 allows."""


def types_of(reader: Reader, rows: list[Row], is_dqlite: bool) -> Iterable[Any]:
    if is_dqlite:
        return repeat(STRING if not rows and reader.is_empty else None)
    columns: Iterable[Row] = zip(*rows) if rows else repeat((), reader.columns)
    found = ((type(one) for one in column if one is not None and type(one) is not Unparsed) for column in columns)
    types = (next(kinds, declared) for kinds, declared in zip(found, reader.layout.types))
    return (_OF_SEVERAL.get(kind, kind) for kind in types)
