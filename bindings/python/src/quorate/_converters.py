"""Which converter each column of a result has, on a connection with `detect_types`."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Sequence
from typing import Any

from quorate._adapters import PARSE_COLNAMES, PARSE_DECLTYPES, converters
from quorate._decode import Row
from quorate._other_servers import Ask, DerivedTypes

_IN_NAME = re.compile(r"(.*?) ?\[([^\[\]]*)\]", re.DOTALL)


def as_sqlite_text(value: Any) -> str:
    """Return a value as SQLite casts it to TEXT, where a REAL has 15 digits at most and always a point."""
    if not isinstance(value, float):
        return str(value)
    if math.isinf(value):
        return "Inf" if value > 0 else "-Inf"
    digits, mark, exponent = f"{value:.15g}".partition("e")
    return f"{digits}{'' if '.' in digits else '.0'}{mark}{exponent}"


class Converters:
    """The state of `detect_types` and `text_factory` on one connection."""

    def __init__(self, detect_types: int, spell: Callable[[Any], str] = str) -> None:
        """`spell` returns the text that a converter gets for a number or a string."""
        self.detect_types, self._spell = detect_types, spell
        self.text_factory: Callable[[bytes], Any] = str
        self.are_idle = not detect_types
        """Whether the program has asked for neither."""
        self.derived: DerivedTypes | None = None
        """Finds the declared types, if they are needed and the server of the last result has not sent them."""

    def learn(self, sent: Sequence[str] | None) -> None:
        """Record whether a result had declared types. The next leader may be another kind of server."""
        if sent is not None:
            self.derived = None
        elif self.derived is None and self.detect_types & PARSE_DECLTYPES:
            self.derived = DerivedTypes()

    def declared(self, operation: str, sent: Sequence[str] | None, found: Sequence[str] | None, ask: Ask) -> Sequence[str]:
        """Return the declared types of a result, as far as they are needed. `found` is what `derived` gave before it."""
        if not self.detect_types & PARSE_DECLTYPES:
            return ()
        self.learn(sent)
        if self.derived is None:
            return sent or ()
        return self.derived.of(operation, ask) if found is None else found

    def names(self, names: tuple[str, ...]) -> tuple[str, ...]:
        """Return the names of columns without their `[type]`."""
        if not self.detect_types & PARSE_COLNAMES:
            return names
        return tuple(found[1] if (found := _IN_NAME.match(name)) else name for name in names)

    def before(self, make: Callable[[Row], Any], names: Sequence[str], declared: Sequence[str]) -> Callable[[Row], Any]:
        """Return the function that converts the values of a row, and passes them to `make`."""
        chosen = {}
        for index, name in enumerate(names):
            in_name = _IN_NAME.match(name) if self.detect_types & PARSE_COLNAMES else None
            kinds = [in_name[2]] if in_name else []
            kinds += declared[index : index + 1]
            found = [converters[kind.upper()] for kind in kinds if kind.upper() in converters]
            if found:
                chosen[index] = found[0]
        text = self.text_factory
        if not chosen and text is str:
            return make

        def convert(index: int, value: Any) -> Any:
            if index not in chosen:
                return text(value.encode()) if text is not str and isinstance(value, str) else value
            stored = value if value is None or isinstance(value, bytes) else self._spell(value).encode()
            # sqlite3 takes an empty value for NULL here.
            return chosen[index](stored) if stored else None

        return lambda row: make(tuple(map(convert, range(len(row)), row)))
