"""Holding a lock so that no exception can leave it held.

A signal handler may raise between any two steps of Python code, also at the first step of an `__exit__` or a `finally`. So no
Python code is relied on to release the lock. It is held for as long as an object exists, to which only the `with` statement
refers. The interpreter drops that object however the block is left.

No handler runs within a built-in function. So the lock and the record of its owner change in one call of chained built-ins.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from itertools import compress, repeat, starmap
from operator import attrgetter, methodcaller
from types import SimpleNamespace
from typing import Any

Owners = dict[int, Any]
"""The thread that holds a lock, if there is one, with the lock."""

_release = methodcaller("release")
_NOT_HELD = SimpleNamespace(release=tuple)


class Hold(partial):  # type: ignore[type-arg]
    """An `__exit__` that releases a lock when it is dropped. No variable may refer to it, since a traceback would keep that.

    It is made of a method that is bound to a `releaser`. The method's frame does not refer to this object."""

    __slots__ = ()
    __del__: Any = property(attrgetter("func.__self__"))


def acquire(owners: Owners, thread: int, lock: Any, *arguments: object) -> None:
    """Call the lock's `acquire`, and enter the thread if that succeeds."""
    owners.update(compress(((thread, lock),), starmap(lock.acquire, (arguments,))))


def releaser(owners: Owners, thread: int) -> Callable[[], object]:
    """Return a function that releases the lock whenever the thread holds it."""
    # Both calls are equally deep, so no RecursionError falls between them.
    return map(_release, map(methodcaller("pop", thread, _NOT_HELD), repeat(owners))).__next__


def quick_releaser(owners: Owners, thread: int, lock: Any) -> Callable[[], object]:
    """Like `releaser`, for a thread that does hold the lock. Its calls are no deeper than those of `taker`."""
    return map(type(lock).release, map(owners.pop, repeat(thread))).__next__


def taker(owners: Owners, thread: int, lock: Any) -> Callable[[], object]:
    """Return a function that does what `acquire` does, without waiting."""
    entries: dict[bool, Owners] = {True: {thread: lock}, False: {}}
    return map(owners.update, map(entries.__getitem__, map(lock.acquire, repeat(False)))).__next__
