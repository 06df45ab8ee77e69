"""Row factories, which determine the form of a row."""

from __future__ import annotations

import atexit
import inspect
import re
import sys
import weakref
from collections import namedtuple
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import lru_cache, partial
from typing import Any

from quorate._errors import NotSupportedError
from quorate._statements import quoted

RowMaker = Callable[[tuple[Any, ...]], Any]
RowFactory = Callable[[Sequence[str]], RowMaker] | Callable[[Any, Any], Any]
"""A callable that receives the column names and returns a function that builds a row from its values. As in sqlite3, it
may instead receive the cursor and the values and return the row, as `sqlite3.Row` does."""


def tuple_row(columns: Sequence[str]) -> RowMaker:
    """Create rows as tuples. This is the default."""
    return tuple


def dict_row(columns: Sequence[str]) -> RowMaker:
    """Create rows as dicts from column names to values. If several columns have the same name, the last one wins."""
    names = tuple(columns)
    return lambda values: dict(zip(names, values))


@lru_cache(maxsize=128)
def _named(columns: tuple[str, ...]) -> Any:
    # Characters that are not allowed in a Python name become `_`. Names that are still invalid, or repeated,
    # become `_0`, `_1`, …
    row: Any = namedtuple("Row", [re.sub(r"\W", "_", name) for name in columns], rename=True)  # type: ignore[misc]
    kind: Any = row
    # pickle finds no class that was made while the program runs.
    kind.__reduce__ = lambda values: (_restore, (columns, tuple(values)))
    return kind._make


def _restore(columns: tuple[str, ...], values: tuple[Any, ...]) -> Any:
    return _named(columns)(values)


def named_row(columns: Sequence[str]) -> RowMaker:
    """Create rows as named tuples. Characters that Python does not allow in a name become `_`. A column whose name is
    still invalid, or a duplicate, is named `_` followed by its position."""
    maker: RowMaker = _named(tuple(columns))
    return maker


# What psycopg's factories do, by their names. They themselves need a cursor of psycopg.
_OF_PSYCOPG: dict[str, Callable[[Sequence[str]], RowMaker]] = {
    "tuple_row": tuple_row,
    "dict_row": dict_row,
    "namedtuple_row": named_row,
    "scalar_row": lambda columns: lambda values: values[0],
}
_takes_cursor: weakref.WeakKeyDictionary[Any, bool] = weakref.WeakKeyDictionary()
_modules: dict[str, Any] = {}


def _sqlite() -> Any:
    """Return the extension of sqlite3, if it is imported. Finalizers at exit find `sys.modules` empty."""
    if (found := sys.modules.get("_sqlite3")) is not None:
        _modules["_sqlite3"] = found
    return _modules.get("_sqlite3")


atexit.register(_sqlite)


def maker_of(factory: Any, columns: Sequence[str], cursor: object) -> RowMaker:
    """Return the function that creates rows for any kind of factory."""
    takes_cursor = False
    if factory is None:
        return tuple
    if isinstance(factory, type) and _sqlite() and issubclass(factory, _sqlite().Row):
        if (direct := _row_maker(factory, tuple(columns))) is not None:
            return direct
        takes_cursor = True
    if getattr(factory, "__module__", None) == "psycopg.rows":
        if factory.__name__.rstrip("_") in ("class_row", "kwargs_row"):
            instead = "lambda names: lambda values: make(**dict(zip(names, values)))"
            raise NotSupportedError(f"this row factory needs a psycopg cursor; write row_factory={instead}")
        factory = _OF_PSYCOPG.get(factory.__name__, factory)
    is_own = factory is tuple_row or factory is dict_row or factory is named_row
    if is_own or not (takes_cursor or _is_of_sqlite3(factory)):
        maker: RowMaker = factory(columns)
        return maker
    # The cursor holds the function, and would not be freed with its last reference.
    held = weakref.ref(cursor)
    return lambda values: factory(held(), values)


def _row_maker(kind: Any, columns: tuple[str, ...]) -> RowMaker | None:
    """Return the function that makes rows of a subclass of sqlite3's Row, or None if its code gets the program's cursor."""
    if not hasattr(kind, "_quorate_new"):
        return partial(kind, _sqlite_cursor(columns))
    is_plain = kind.__new__ is kind._quorate_new and kind.__init__ is object.__init__
    return partial(_sqlite().Row.__new__, kind, _sqlite_cursor(columns)) if is_plain else None


def _is_of_sqlite3(factory: Any) -> bool:
    """Return whether a factory needs two arguments."""
    with suppress(KeyError, TypeError):
        return _takes_cursor[factory]
    found = False
    # Some built-in functions have no signature, and some objects no hash.
    with suppress(TypeError, ValueError):
        arguments = inspect.signature(factory).parameters.values()
        needed = [one for one in arguments if one.default is one.empty and one.kind <= one.POSITIONAL_OR_KEYWORD]
        found = len(needed) == 2
        _takes_cursor[factory] = found
    return found


@lru_cache(maxsize=128)
def _sqlite_cursor(columns: tuple[str, ...]) -> Any:
    """Return a cursor of sqlite3 with these columns, from which a `sqlite3.Row` takes their names."""
    with closing(_sqlite().connect(":memory:")) as connection:
        if not columns:
            return connection.cursor()
        return connection.execute("SELECT " + ", ".join(f"NULL AS {quoted(name)}" for name in columns) + " WHERE 0")
