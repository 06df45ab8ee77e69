"""Which rows of an `executemany` can be read ahead, because no program can notice it.

Programs of 0.5 rely on this: outside of a transaction, such rows may refer to later ones by a deferred key. It learns no
further case.
"""

from __future__ import annotations

import gc
import sys
from collections import deque
from itertools import chain, count, repeat
from opcode import opname
from types import CodeType, FunctionType, GeneratorType
from typing import Any

from quorate._query import PLAIN

_SAMPLES: tuple[Any, ...] = ([], (), set(), frozenset(), deque(), {}, {}.keys(), {}.values(), {}.items())
COLLECTIONS = frozenset(map(type, _SAMPLES))
"""Reading these runs no code of the program, and uses nothing up."""
_OVER_DATA = frozenset((*(type(iter(one)) for one in (*_SAMPLES, range(0))), count, repeat))

ALONE = 2 if sys.version_info < (3, 14) else 0
"""What `getrefcount` returns for a variable that is the only reference. From Python 3.14 on, variables are not all counted."""


def is_unseen(iterator: Any) -> bool:
    """Return whether an iterator, to which the program has no reference, neither runs its code nor advances one of its own."""
    sources = [iterator]
    data: list[Any] = []
    while sources:
        one = sources.pop()
        if one is not iterator and sys.getrefcount(one) != ALONE + 1:
            return False
        if type(one) in _OVER_DATA:
            data += gc.get_referents(one)
        elif type(one) is zip:
            sources += one.__reduce__()[1]
        elif type(one) is enumerate:
            # It also keeps a number and a pair.
            sources += [part for part in gc.get_referents(one) if type(part) not in (type, int, tuple)]
        elif type(one) is GeneratorType and _only_computes(one.gi_code):
            # Apart from its function and its names, one that has not begun refers only to its source.
            sources += [part for part in gc.get_referents(one) if type(part) not in (CodeType, FunctionType, str)]
        else:
            return False
    return _are_plain([one for one in data if type(one) is not type])


def _only_computes(code: CodeType) -> bool:
    """Return whether this is a generator expression that reaches nothing but constants and the items of its source."""
    if any(opname[number] in ("STORE_SUBSCR", "STORE_SLICE") for number in code.co_code[::2]):
        return False
    return code.co_name == "<genexpr>" and not (code.co_names or code.co_freevars or CodeType in map(type, code.co_consts))


def _are_plain(values: list[Any], depth: int = 3) -> bool:
    """Return whether no operator or adapter of these values, or of their items, is one of the program."""
    kinds = set(map(type, values)) - PLAIN
    if not kinds or not depth or not kinds <= {list, tuple, set, frozenset, deque, dict}:
        return not kinds
    nested = [one for one in values if type(one) in kinds]
    return _are_plain([*chain(*nested), *chain(*(one.values() for one in nested if type(one) is dict))], depth - 1)
