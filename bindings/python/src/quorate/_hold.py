"""Holding a lock so that no exception can leave it held.

A signal handler may raise between any two steps of Python code, also at the first step of an `__exit__` or a `finally`. So no
Python code is relied on to release the lock. It is held for as long as an object exists, to which only the `with` statement
refers. The interpreter drops that object however the block is left.

No handler runs within a built-in function. So the lock and the record of its owner change in one call of chained built-ins.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from itertools import compress, starmap
from operator import attrgetter, methodcaller
from types import MethodType
from typing import Any

Owners = dict[int, Any]
"""The thread that holds a lock, if there is one, with the lock."""

_release = methodcaller("release")


class _Hold(partial):  # type: ignore[type-arg]
    """Calls a method that is bound to the function which releases the lock. The method's frame, which a traceback may keep,
    does not refer to this object."""

    __slots__ = ()
    __del__: Any = property(attrgetter("func.__self__"))


def acquire(owners: Owners, thread: int, lock: Any, *arguments: object) -> None:
    """Call the lock's `acquire`, and enter the thread if that succeeds."""
    owners.update(compress(((thread, lock),), starmap(lock.acquire, (arguments,))))


def until_dropped(owners: Owners, thread: int, leave: Callable[..., None]) -> Callable[..., None]:
    """Return an `__exit__` that releases the thread's lock when it is dropped. It calls `leave` with a function that releases
    the lock earlier, and its own arguments. No variable may refer to it, since a traceback would keep that."""
    release = partial(next, map(_release, filter(None, map(owners.pop, (thread,), (None,)))), None)
    return _Hold(MethodType(leave, release))
