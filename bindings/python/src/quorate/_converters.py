"""Which converter each column of a result has, on a connection with `detect_types`."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping, Sequence
from functools import partial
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


class RawText:
    """A TEXT value that is not UTF-8, until its row is made."""

    __slots__ = ("stored",)

    def __init__(self, stored: bytes) -> None:
        self.stored = stored


def _with_bytes(make: Callable[[Row], Any], row: Row) -> Any:
    return make(tuple(one.stored if type(one) is RawText else one for one in row) if RawText in map(type, row) else row)


class Converters:
    """The state of `detect_types` and `text_factory` on one connection."""

    def __init__(self, detect_types: int, spell: Callable[[Any], str] = str, known: Mapping[str, Any] = converters) -> None:
        """`spell` returns the text that a converter gets for a number or a string."""
        self.detect_types, self._spell, self._known = detect_types, spell, known
        self.text_factory: Callable[[bytes], Any] = str
        self.are_idle = not detect_types
        """Whether the program has asked for neither."""
        self.derived: DerivedTypes | None = None
        """Finds the declared types, if they are needed and the server of the last result has not sent them."""
        self.has_raw_texts = False
        """Whether rows may have a RawText."""

    def raw_text(self, stored: bytes) -> RawText:
        """Make the value of a TEXT that is not UTF-8. The program may still choose its `text_factory`."""
        self.has_raw_texts, self.are_idle = True, False
        return RawText(stored)

    def plain(self, make: Callable[[Row], Any]) -> Callable[[Row], Any]:
        """Like `before`, for rows to which neither converters nor the factory apply."""
        return partial(_with_bytes, make) if self.has_raw_texts else make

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
        known, text = self._known, self.text_factory
        chosen = {index: known[kind] for index, kind in enumerate(declared) if kind in known}
        for index, name in enumerate(names) if self.detect_types & PARSE_COLNAMES and "[" in "".join(names) else ():
            if (found := _IN_NAME.match(name)) and found[2].upper() in known:
                chosen[index] = known[found[2].upper()]
        if not chosen and text is str:
            return self.plain(make)
        make = self.plain(make) if text is str else make
        places = [index for index in range(len(names)) if index in chosen or text is not str]

        def convert(row: Row) -> Any:
            values = list(row)
            for index in places:
                value = values[index]
                if type(value) is RawText:
                    values[index] = chosen.get(index, text)(value.stored)
                elif index in chosen:
                    stored = value if value is None or isinstance(value, bytes) else self._spell(value).encode()
                    # sqlite3 takes an empty value for NULL here.
                    values[index] = chosen[index](stored) if stored else None
                elif isinstance(value, str):
                    values[index] = text(value.encode())
            return make(tuple(values))

        return convert
