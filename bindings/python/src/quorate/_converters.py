"""Which converter each column of a result has, on a connection with `detect_types`."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Any

from quorate._adapters import PARSE_COLNAMES, PARSE_DECLTYPES, converters
from quorate._decode import Row
from quorate._other_servers import Ask, DerivedTypes

_IN_NAME = re.compile(r"(.*?) ?\[([^\[\]]*)\]", re.DOTALL)


class Converters:
    """The state of `detect_types` on one connection."""

    def __init__(self, detect_types: int) -> None:
        self.detect_types = detect_types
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
        chosen = {index: converters[kind] for index, kind in enumerate(declared) if kind in converters}
        for index, name in enumerate(names) if self.detect_types & PARSE_COLNAMES and "[" in "".join(names) else ():
            if (found := _IN_NAME.match(name)) and found[2].upper() in converters:
                chosen[index] = converters[found[2].upper()]
        if not chosen:
            return make

        def convert(row: Row) -> Any:
            values = list(row)
            for index, converter in chosen.items():
                value = values[index]
                stored = value if value is None or isinstance(value, bytes) else str(value).encode()
                # sqlite3 takes an empty value for NULL here.
                values[index] = converter(stored) if stored else None
            return make(tuple(values))

        return convert
