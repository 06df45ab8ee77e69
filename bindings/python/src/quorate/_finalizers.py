"""The finalizers that Python would run too late.

At its end, Python first collects the objects of the modules that nothing refers to any more. But one function in
`sys.excepthook`, or the class of one logging handler, keeps all objects of its module. Those are finalized after the remaining
modules and the built-ins were emptied, when no driver in Python can work. So just before that, the finalizers that may use a
connection are run, and Python runs none twice. The order is Python's: an object comes before those that it holds, and within a
cycle the garbage collector's list decides.

Python's own turn cannot serve instead, whatever the driver. There the finalizer itself lacks `len` and the other built-ins, the
names of a module object that was kept are None, and for the module of a daemon thread it never comes. A commit would be lost
without a message, where sqlite3 makes it. Objects that Python finalizes in time are gone before this looks for any.
"""

from __future__ import annotations

import gc
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from ctypes import PYFUNCTYPE, py_object, pythonapi
from types import CodeType, FrameType, FunctionType, GeneratorType, ModuleType
from typing import cast

from quorate._owner import Owner

_finalize = PYFUNCTYPE(None, py_object)(("PyObject_CallFinalizer", pythonapi))
_NOT_OF_THE_PROGRAM = {*getattr(sys, "stdlib_module_names", ()), "quorate"}


def _is_program(module: object) -> bool:
    return str(module).partition(".")[0] not in _NOT_OF_THE_PROGRAM


def _is_of_program(function: object) -> bool:
    return type(function) is FunctionType and _is_program(function.__module__)


def _finalizer_of(kind: type) -> object:
    return next((vars(base)["__del__"] for base in kind.__mro__ if "__del__" in vars(base)), None)


def _names_of(one: object) -> dict[str, object]:
    """Return the global names of the code that finalizes an object."""
    if type(one) is GeneratorType:
        return one.gi_frame.f_globals if one.gi_frame else {}
    return cast(FunctionType, _finalizer_of(type(one))).__globals__


def _names_in(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for inner in code.co_consts:
        if type(inner) is CodeType:
            yield from _names_in(inner)


def _opens(one: object) -> bool:
    """Return whether a finalizer can open a connection or a pool with this."""
    if type(one) is FunctionType:
        return one.__name__ == "connect" and str(one.__module__).partition(".")[0] == "quorate"
    return type(one) is type and issubclass(one, Owner)


def _used_by(one: object) -> Iterator[object]:
    """Yield what an object refers to. Of a module, that is only what a function of the program names."""
    if type(one) is FunctionType:
        yield from (one.__closure__, one.__defaults__, one.__kwdefaults__)
        if _is_of_program(one):
            names = list(_names_in(one.__code__))
            for value in map(one.__globals__.get, names):
                yield from map(vars(value).get, names) if type(value) is ModuleType else (value,)
    elif type(one) is GeneratorType and one.gi_frame:
        yield from (*gc.get_referents(one), *one.gi_frame.f_locals.values())
    elif issubclass(type(one), type):
        yield from (value for base in cast(type, one).__mro__ for value in vars(base).values())
    elif not issubclass(type(one), (ModuleType, FrameType)):
        yield from gc.get_referents(one)


def _held_by(one: object) -> Iterable[object]:
    """Like `_used_by`, without what its code names."""
    if type(one) is FunctionType:
        return one.__closure__, one.__defaults__, one.__kwdefaults__
    return () if issubclass(type(one), type) else _used_by(one)


def _walk(start: int, following: Callable[[int], Iterable[int]], seen: set[int]) -> Iterator[int]:
    """Yield the nodes that can be reached and were not seen before, each after those that follow it."""
    path: list[tuple[int | None, Iterator[int]]] = [(None, iter((start,)))]
    while path:
        for node in path[-1][1]:
            if node not in seen:
                seen.add(node)
                path.append((node, iter(following(node))))
                break
        else:
            if (finished := path.pop()[0]) is not None:
                yield finished


class _Graph:
    """All that some objects lead to, by ids."""

    def __init__(self, roots: list[object], referents: Callable[[object], Iterable[object]]) -> None:
        self._roots, self._referents = roots, referents
        self.objects = {id(one): one for one in roots}
        self._holders: defaultdict[int, list[int]] = defaultdict(list)
        seen: set[int] = set()
        self._finished = [node for one in reversed(roots) for node in _walk(id(one), self._follow, seen)]

    def _follow(self, node: int) -> Iterator[int]:
        for one in filter(gc.is_tracked, list(self._referents(self.objects[node]))):
            self.objects[id(one)] = one
            self._holders[id(one)].append(node)
            yield id(one)

    def leading_to(self, targets: Iterable[object]) -> set[int]:
        seen: set[int] = set()
        return {node for one in targets for node in _walk(id(one), self._holders.__getitem__, seen)}

    def holders_first(self) -> list[object]:
        """Sort the roots. Those of one cycle, which Kosaraju's algorithm finds, keep their order."""
        seen: set[int] = set()
        starts = enumerate(reversed(self._finished))
        ranks = {node: rank for rank, start in starts for node in _walk(start, self._holders.__getitem__, seen)}
        return sorted(self._roots, key=lambda one: ranks[id(one)])


def run(is_alone: bool) -> None:
    """Run the finalizers of the objects that can reach a connection or a pool, and then the package's.

    With `is_alone`, no other thread keeps an object from Python. Then these are run too, since they may hand on what is
    written: the other finalizers of their modules. So are those of generators."""
    objects = gc.get_objects()
    kinds = {id(kind): kind for kind in map(type, objects)}
    own = {key for key, kind in kinds.items() if issubclass(kind, Owner)}
    chosen = {key for key, kind in kinds.items() if _is_of_program(_finalizer_of(kind))}
    owners = [one for one in objects if id(type(one)) in own]
    generators = (one for one in objects if is_alone and type(one) is GeneratorType)
    waiting = {id(one) for one in generators if _is_program(_names_of(one).get("__name__", "quorate"))}
    roots = [one for one in objects if id(type(one)) in chosen or id(one) in waiting]
    uses = _Graph(roots, _used_by)
    users = uses.leading_to((*owners, *filter(_opens, uses.objects.values())))
    if is_alone:
        modules = {id(_names_of(one)) for one in roots if id(one) in users}
        users |= uses.leading_to(one for one in roots if id(_names_of(one)) in modules)
    # Names can make a cycle of objects of which only one holds the other.
    holds = _Graph([one for one in uses.holders_first() if id(one) in users], _held_by)
    for one in (*holds.holders_first(), *owners):
        _finalize(py_object(one))


class _Trigger:
    def __init__(self) -> None:
        self._is_alone = len(sys._current_frames()) == 1

    def __del__(self) -> None:
        run(self._is_alone)


def run_before_modules_are_emptied() -> ModuleType:
    """Return a module that has to be kept. Python empties the modules that it could not collect, the newest first."""
    module = sys.modules[f"{__name__}_trigger"] = ModuleType(f"{__name__}_trigger")
    vars(module)["trigger"] = _Trigger()
    return module
