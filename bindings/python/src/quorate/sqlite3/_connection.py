"""Opens connections of Python's sqlite3 on the VFS."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any, overload

from quorate._errors import Error, invoke
from quorate._library import library
from quorate.sqlite3._place import Database, Place, place_of
from quorate.sqlite3._vfs import register

# A program may put this package into the place of the standard one.
_Standard, _connect = sqlite3.Connection, sqlite3.connect
_register = cache(register)


class Connection(sqlite3.Connection):
    """A connection of sqlite3, whose first argument means what it means to `connect`."""

    def __init__(self, database: Database, *arguments: Any, **options: Any) -> None:
        with _opening(database, arguments, options) as (place, given):
            super().__init__(place.name, **given)
        _prepare(self, place)


@overload
def connect[Made: sqlite3.Connection](
    database: Database, *arguments: Any, factory: Callable[..., Made], **options: Any
) -> Made: ...
@overload
def connect(database: Database, *arguments: Any, **options: Any) -> Connection: ...
def connect(database: Database, *arguments: Any, **options: Any) -> sqlite3.Connection:
    """Open a connection, with the arguments of sqlite3.

    `database` is a path, a `file:` URI with `uri=True`, or a connection string of dqlite. A new path becomes a small file that
    stands for a data directory beside it. `:memory:` is SQLite's own.
    """
    factory = arguments[4] if len(arguments) > 4 else options.get("factory", Connection)
    if isinstance(factory, type) and issubclass(factory, Connection):
        # As in sqlite3, the factory gets the arguments that were given.
        return factory(database, *arguments, **options)
    with _opening(database, arguments, options) as (place, given):
        connection: sqlite3.Connection = _connect(place.name, **given)
    _prepare(connection, place)
    return connection


@contextmanager
def _opening(database: Database, arguments: tuple[Any, ...], options: dict[str, Any]) -> Iterator[tuple[Place, dict[str, Any]]]:
    """Provide the arguments for sqlite3, and add its cause to the error of the block."""
    names = ("timeout", "detect_types", "isolation_level", "check_same_thread", "factory", "cached_statements", "uri")
    if len(arguments) > len(names) or options.keys() & names[: len(arguments)]:
        raise TypeError("connect() has got too many arguments, or one of them twice")
    given = {**dict(zip(names, arguments)), **options}
    place = place_of(database, given.get("uri", False))
    if place.is_replicated:
        _register()
        given["uri"] = True
    if place.busy_timeout is not None:
        given["timeout"] = place.busy_timeout
    try:
        yield place, given
    except sqlite3.OperationalError as error:
        try:
            invoke(library.quorate_vfs_last_error)
        except Error as cause:
            error.add_note(str(cause))
        raise


def _prepare(connection: sqlite3.Connection, place: Place) -> None:
    if not place.is_replicated or not isinstance(connection, _Standard):
        return
    try:
        if not sqlite3.Cursor(connection).execute("PRAGMA quorate_error").fetchall():
            raise sqlite3.NotSupportedError("the factory has opened a local database: let it pass on `database` and `uri`")
        # As on a node's own connections. By default, some builds of SQLite leave deleted rows in the pages, and so in backups.
        sqlite3.Cursor(connection).execute("PRAGMA main.secure_delete = ON").fetchall()
        if place.on_connect:
            # Some pragmas do nothing in the transaction that `autocommit=False` has begun.
            is_open, run = connection.in_transaction, sqlite3.Cursor(connection).executescript
            run(f"{'COMMIT;' * is_open} {place.on_connect}\n; {'BEGIN' * is_open}")
    except BaseException:
        _Standard.close(connection)
        raise
