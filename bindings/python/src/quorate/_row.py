"""The class Row. That of sqlite3 takes the names of the columns only from a cursor of its own module."""

from __future__ import annotations

from abc import ABCMeta
from typing import Any

from quorate._standard import sqlite3
from quorate.rows import _sqlite_cursor


class _RowType(ABCMeta):
    """Rows of sqlite3's own class count as Rows too. A subclass can still have an abstract base, such as Mapping."""

    def __instancecheck__(cls, instance: object) -> bool:
        return type.__instancecheck__(sqlite3.Row if cls is Row else cls, instance)

    def __subclasscheck__(cls, subclass: type) -> bool:
        return type.__subclasscheck__(sqlite3.Row if cls is Row else cls, subclass)


class Row(sqlite3.Row, metaclass=_RowType):
    """A row of sqlite3, which can also be made for a cursor of quorate."""

    __slots__ = ()

    def __new__(cls, cursor: Any, values: tuple[Any, ...], /) -> Row:
        if not isinstance(cursor, sqlite3.Cursor) and hasattr(cursor, "description"):
            cursor = _sqlite_cursor(tuple(column[0] for column in cursor.description or ()))
        return super().__new__(cls, cursor, values)

    def __repr__(self) -> str:
        return super().__repr__().replace(f"<{__name__}.Row ", "<sqlite3.Row ", 1)

    # A row factory skips this step unless a subclass has added to it.
    _quorate_new = __new__
