"""The adapters and converters that a program registers, as with sqlite3."""

from __future__ import annotations

import datetime
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

from quorate._errors import ProgrammingError
from quorate._library import shown

PARSE_DECLTYPES: Final = 1
"""Flag for `detect_types`: select a column's converter by its declared type."""
PARSE_COLNAMES: Final = 2
"""Flag for `detect_types`: select a column's converter by the type in its name, as in `AS "name [type]"`."""


class PrepareProtocol:
    """The protocol argument passed to a parameter's `__conform__` method, which returns the value to send."""


adapters: dict[tuple[type, type], Callable[[Any], Any]] = {}
"""The registered adapters, keyed by `(type, PrepareProtocol)`."""
converters: dict[str, Callable[[bytes], Any]] = {}
"""The registered converters, keyed by upper-case type name."""

SQLITE_ADAPTERS: dict[type, Callable[[Any], Any]] = {datetime.datetime: lambda value: value.isoformat(" ")}
"""Where sqlite3 stores a value in another form than this driver: it adds no offset to a naive time."""


def register_adapter[T](kind: type[T], adapter: Callable[[T], Any], /) -> None:
    """Register `adapter` to convert parameters of exactly this type before they are sent, on all connections and databases."""
    if not isinstance(kind, type) or not callable(adapter):
        raise TypeError(f"register_adapter expects a type and a function, not {shown(kind)} and {shown(adapter)}")
    adapters[kind, PrepareProtocol] = adapter


def register_converter(name: str, converter: Callable[[bytes], Any], /) -> None:
    """Register `converter` to convert values of the SQL type `name` from bytes to Python objects, on connections with
    `detect_types`. The name is case-insensitive."""
    if not isinstance(name, str) or not callable(converter):
        raise TypeError(f"register_converter expects a name and a function, not {shown(name)} and {shown(converter)}")
    converters[name.upper()] = converter


def conformed(value: Any) -> Any:
    """Return what a value's own `__conform__` makes of it, or None."""
    found = _ask(value, "__conform__", PrepareProtocol)
    if found is None and "_sqlite3" in sys.modules:
        # The class may be that of a library which knows only sqlite3.
        found = _ask(value, "__conform__", sys.modules["_sqlite3"].PrepareProtocol)
    return found


def _ask(asked: object, method: str, argument: object) -> Any:
    # By PEP 246, a TypeError means the same as None.
    with suppress(TypeError):
        return getattr(asked, method)(argument) if hasattr(asked, method) else None
    return None


def adapt(value: Any, protocol: Any = PrepareProtocol, alternative: Any = ..., /) -> Any:
    """Adapt a value with its registered adapter, the protocol's `__adapt__` or its own `__conform__`. If none of them
    applies, return `alternative`."""
    if (adapter := adapters.get((type(value), protocol))) is not None:
        return adapter(value)
    for asked, method, argument in ((protocol, "__adapt__", value), (value, "__conform__", protocol)):
        if (found := _ask(asked, method, argument)) is not None:
            return found
    if alternative is ...:
        raise ProgrammingError(f"there is no adapter for {shown(value)}")
    return alternative


def _timestamp(stored: bytes) -> datetime.datetime:
    return datetime.datetime.fromisoformat(stored.decode())


register_converter("date", lambda stored: _timestamp(stored).date())
register_converter("timestamp", _timestamp)
