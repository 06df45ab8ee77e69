"""Has the driver check the columns of a statement with a local time for rows that have another offset than UTC's.

The dialect sends each time as a text in UTC, so the driver would not know that the program passes local times, and may have
stored them as such with an earlier release.
"""

from __future__ import annotations

import datetime
import time
from collections.abc import Iterable, Iterator
from typing import Any
from weakref import WeakKeyDictionary

from sqlalchemy import Column, DateTime, Table
from sqlalchemy.sql import visitors

import quorate
from quorate.sqlalchemy.common import underlying

# Seconds. A check costs a round trip.
_REST = 1.0
_ANY_LOCAL_TIME = datetime.datetime(2000, 1, 1, 12, tzinfo=datetime.timezone(datetime.timedelta(hours=1)))

# The queries for each compiled statement, and when each is due again on a connection.
_queries: WeakKeyDictionary[Any, set[str]] = WeakKeyDictionary()
_due: WeakKeyDictionary[quorate.Connection, dict[str, float]] = WeakKeyDictionary()


class OfLocalTime(str):
    """The text in UTC of a time that had another offset."""

    __slots__ = ()


def check(connection: quorate.Connection, context: Any, values: Iterable[Any]) -> None:
    """Raise DataError if one of the values is a local time, and a column of the statement has such rows."""
    if OfLocalTime not in map(type, values):
        return
    if (queries := _queries.get(context.compiled)) is None:
        queries = _queries[context.compiled] = set(_queries_of(context.compiled.statement, context.dialect))
    due = _due.setdefault(connection, {})
    for query in queries:
        if time.monotonic() >= due.get(query, 0):
            connection.execute(query, (_ANY_LOCAL_TIME,)).fetchall()
            due[query] = time.monotonic() + _REST


def _queries_of(statement: Any, dialect: Any) -> Iterator[str]:
    written = statement.table.columns if statement.is_dml else ()
    for element in (*written, *visitors.iterate(statement)):
        for column in getattr(element, "base_columns", ()):
            if isinstance(column, Column) and isinstance(column.table, Table):
                kind = underlying(column.type, dialect)
                if isinstance(kind, DateTime) and kind.timezone:
                    names = dialect.identifier_preparer
                    yield f"SELECT 1 FROM {names.format_table(column.table)} WHERE {names.quote(column.name)} < ? LIMIT 0"
