"""The finalizers that Python would run too late.

At its end, Python first collects the objects of the modules that nothing refers to any more. But one function in
`sys.excepthook`, or the class of one logging handler, keeps all objects of its module. Those are finalized after the remaining
modules and the built-ins were emptied, when no driver in Python can work. So just before that, the finalizers that may use a
connection are run. Python promises no order among them, and runs none twice.
"""

from __future__ import annotations

import gc
import sys
from collections import deque
from collections.abc import Iterator
from ctypes import PYFUNCTYPE, py_object, pythonapi
from types import FrameType, FunctionType, ModuleType
from typing import cast

from quorate._owner import Owner

_finalize = PYFUNCTYPE(None, py_object)(("PyObject_CallFinalizer", pythonapi))
_NOT_OF_THE_PROGRAM = {*getattr(sys, "stdlib_module_names", ()), "quorate"}


def _is_of_program(function: object) -> bool:
    return type(function) is FunctionType and str(function.__module__).partition(".")[0] not in _NOT_OF_THE_PROGRAM


def _finalizer_of(kind: type) -> object:
    return next((vars(base)["__del__"] for base in kind.__mro__ if "__del__" in vars(base)), None)


def _used_by(one: object) -> Iterator[object]:
    """Yield what an object refers to. Of a module, that is only what a function of the program names."""
    if type(one) is FunctionType:
        yield from (one.__closure__, one.__defaults__, one.__kwdefaults__)
        if _is_of_program(one):
            yield from (one.__globals__.get(name) for name in one.__code__.co_names)
    elif issubclass(type(one), type):
        yield from (value for base in cast(type, one).__mro__ for value in vars(base).values())
    elif not issubclass(type(one), (ModuleType, FrameType)):
        yield from gc.get_referents(one)


class _Search:
    """Finds how many references lead from an object to a connection or a pool. Later searches skip what earlier ones saw."""

    def __init__(self) -> None:
        self._distances: dict[int, int] = {}
        self._dead_ends: set[int] = set()

    def distance(self, start: object) -> int | None:
        came_from: dict[int, int | None] = {id(start): None}
        waiting = deque([start])
        while waiting:
            one = waiting.popleft()
            distance = 0 if issubclass(type(one), Owner) else self._distances.get(id(one))
            if distance is not None:
                step: int | None = id(one)
                while step is not None:
                    self._distances[step], distance, step = distance, distance + 1, came_from[step]
                return self._distances[id(start)]
            for used in _used_by(one):
                if gc.is_tracked(used) and id(used) not in came_from and id(used) not in self._dead_ends:
                    came_from[id(used)] = id(one)
                    waiting.append(used)
        self._dead_ends.update(came_from)
        return None


def run() -> None:
    """Run the finalizers of the objects that can reach a connection or a pool, the farthest first, and then the package's."""
    objects = gc.get_objects()
    kinds = {id(kind): kind for kind in map(type, objects)}
    own = {key for key, kind in kinds.items() if issubclass(kind, Owner)}
    if not own:
        return
    chosen = own | {key for key, kind in kinds.items() if _is_of_program(_finalizer_of(kind))}
    search = _Search()
    found = [(search.distance(one), one) for one in objects if id(type(one)) in chosen]
    for distance, one in sorted(found, key=lambda pair: -(pair[0] or 0)):
        if distance is not None:
            _finalize(py_object(one))


class _Trigger:
    def __del__(self) -> None:
        run()


def run_before_modules_are_emptied() -> ModuleType:
    """Return a module that has to be kept. Python empties the modules that it could not collect, the newest first."""
    module = sys.modules[f"{__name__}_trigger"] = ModuleType(f"{__name__}_trigger")
    vars(module)["trigger"] = _Trigger()
    return module
