"""The methods with which a program defines SQL functions, on a connection of sqlite3 or of Django."""

from __future__ import annotations

import operator
from collections.abc import Callable
from typing import Any

import quorate
from quorate._library import shown
from quorate.sqlite3._callbacks import Callbacks, Definition, Kind
from quorate.sqlite3._exceptions import translated


class Functions:
    """A base of a connection."""

    def _quorate_callbacks(self) -> tuple[quorate.Connection, Callbacks]:
        """Return the driver's connection, and what runs its statements."""
        raise NotImplementedError

    def create_function(self, name: str, narg: int, func: Callable[..., Any] | None, *, deterministic: bool = False) -> None:
        """Define an SQL function of `narg` arguments, or of any number with -1, for this connection.

        The node calls it back while a statement runs, on the thread of that statement. It may use other connections, but not
        this one. NotSupportedError unless the database is a directory without a cluster, or `:memory:`.
        """
        self.__define(Kind.SCALAR, name, narg, func, deterministic)

    def create_aggregate(self, name: str, n_arg: int, aggregate_class: Callable[[], Any] | None) -> None:
        """Define an aggregate by a class with the methods `step` and `finalize`; see `create_function`."""
        self.__define(Kind.AGGREGATE, name, n_arg, aggregate_class)

    def create_window_function(self, name: str, num_params: int, aggregate_class: Callable[[], Any] | None, /) -> None:
        """Define a window function by a class that also has `value` and `inverse`; see `create_function`."""
        self.__define(Kind.WINDOW, name, num_params, aggregate_class)

    def create_collation(self, name: str, callback: Callable[[str, str], int] | None, /) -> None:
        """Define a collation by a function that compares two texts; see `create_function`. None removes it."""
        if callback is not None and not callable(callback):
            raise TypeError("parameter must be callable")
        self.__define(Kind.COLLATION, name, 2, callback)

    def __define(self, kind: Kind, name: str, arguments: int, function: Any, is_deterministic: bool = False) -> None:
        native, callbacks = self._quorate_callbacks()
        if not isinstance(name, str):
            raise TypeError(f"the name must be a str, not {shown(name)}")
        if "\0" in name:
            raise ValueError("the name contains a NUL")
        with translated:
            callbacks.define(native, Definition(kind, name, operator.index(arguments), bool(is_deterministic), function))
