"""JSON documents of PostgreSQL for a parser of the program, which gets the server's text."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Sequence
from itertools import repeat
from typing import Any

Parser = Callable[[str], Any]

# PostgreSQL's numbers for `json` and `jsonb`, and for their arrays.
_DOCUMENTS, _ARRAYS = (114, 3802), (199, 3807)
_NEXT = re.compile(r"[^\s,]")
_SKIPPER = json.JSONDecoder(parse_int=str, parse_float=str)


class Unparsed:
    """What the library returns as JSON, which includes arrays of any type."""

    __slots__ = ("text",)

    def __init__(self, text: str) -> None:
        self.text = text


def parsing(make: Callable[[Any], Any], numbers: Sequence[int], parse: Parser) -> Callable[[Any], Any]:
    """Return the function that parses the documents of a row, and passes it to `make`."""
    return lambda row: make(tuple(map(_parsed, row, numbers, repeat(parse))) if Unparsed in map(type, row) else row)


def _parsed(value: Any, number: int, parse: Parser) -> Any:
    """Return a value of a column whose type has this number."""
    if type(value) is not Unparsed:
        return value
    if number in _ARRAYS:
        return [None if text == "null" else parse(text) for text in _elements(value.text)]
    return parse(value.text) if number in _DOCUMENTS else json.loads(value.text)


def _elements(array: str) -> Iterator[str]:
    end = 1
    while (found := _NEXT.search(array, end)) and found[0] != "]":
        _, end = _SKIPPER.raw_decode(array, found.start())
        yield array[found.start() : end]
