"""Inlining of parameters as SQL literals, for servers that accept at most 255 (dqlite before 1.15)."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

from quorate import DataError
from quorate._statements import parameters as places_of
from quorate._statements import with_texts


def inline_parameters(operation: str, parameters: Sequence[Any]) -> str:
    """Return a statement with its parameters in place of each `?`."""
    return with_texts(operation, places_of(operation, is_dqlite=True), map(_literal, parameters))


def _literal(value: Any) -> str:
    """Return a value as an SQLite literal (https://www.sqlite.org/lang_expr.html, "Literal Values")."""
    if value is None:
        return "NULL"
    if isinstance(value, (int, float)):
        # A number that is too large for a double is read as infinity, and SQLite has no NaN.
        if isinstance(value, float) and not math.isfinite(value):
            return "NULL" if math.isnan(value) else f"{'-' if value < 0 else ''}9e999"
        return f"({value + 0!r})"
    if isinstance(value, (bytes, bytearray, memoryview)):
        return f"X'{bytes(value).hex()}'"
    if isinstance(value, str) and "\0" not in value:
        return "'" + value.replace("'", "''") + "'"
    raise DataError(f"a {type(value).__name__} cannot be one of more than 255 parameters; use dqlite 1.15 or later")
