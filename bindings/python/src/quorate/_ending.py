"""The end of the interpreter.

If a thread of the library calls Python while the interpreter shuts down, the thread is ended immediately, and the
process aborts. So an exit handler first closes everything that has such threads, and revokes the callbacks. It also
closes what runs a node, whose data is then on disk.
"""

from __future__ import annotations

import atexit
import itertools
import threading
from typing import Any, Protocol
from weakref import WeakValueDictionary

from quorate._declarations import DestroyFn
from quorate._library import library
from quorate._process import PerProcess

# How long the end of the interpreter waits for functions of the program that the library is calling, in milliseconds.
_RETURN_TIMEOUT = 2000
# How many seconds a thread that continues is held back before it is told that its pool is closed.
_HELD_BACK = 1.0


class Closable(Protocol):
    def _close_early(self) -> None: ...


class End:
    """The objects that have to be closed before the interpreter ends, and whether that has begun."""

    def __init__(self) -> None:
        self.has_begun = False
        self._is_over = False
        self.functions: dict[int, Any] = {}
        """Functions of the program that the library may still call, by the number that it receives as user data."""
        self.destroy = DestroyFn(self._release)
        """The function with which the library releases each of them."""
        self._numbers = itertools.count()
        self._open: PerProcess[WeakValueDictionary[int, Closable]] = PerProcess(WeakValueDictionary)

    def close_at_exit(self, one: Closable) -> None:
        """Close an object at the end, with its method `_close_early`, unless it no longer exists by then."""
        self._open.get()[next(self._numbers)] = one

    def _release(self, number: int) -> None:
        self.functions.pop(number, None)

    def keeps_handles(self) -> bool:
        """Return whether handles must be left to the end of the process. When the last handle of a pool is freed, a
        thread of the library would call Python to release the program's functions."""
        return self._is_over and bool(self.functions)

    def delay_thread(self) -> None:
        """Hold back a thread that continues after the end. Usually the process has ended before the thread could
        report an error."""
        if threading.current_thread().daemon:
            threading.Event().wait(_HELD_BACK)

    def close_all(self) -> None:
        """Close everything in reverse order of opening: connections, their pool, its node."""
        self.has_begun = True
        try:
            for number in sorted(self._open.get().keys(), reverse=True):
                one = self._open.get().pop(number, None)
                if one is not None:
                    one._close_early()
        finally:
            # A search for the leader may go on for a moment after its pool was closed. A function that does not return
            # in time must not keep the program from ending.
            library.quorate_callbacks_revoke(self.destroy, _RETURN_TIMEOUT, None)
            self._is_over = True


end = End()
atexit.register(end.close_all)
