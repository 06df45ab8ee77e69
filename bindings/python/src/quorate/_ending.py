"""The end of the interpreter.

A program may use its connections in exit handlers and in finalizers, so nothing is closed before those have run:

1. After the last exit handler, the calls of other threads are ended, and the callbacks are revoked. A thread that calls Python
   from the library any later is ended immediately, and the process aborts.
2. The interpreter drops the modules, which runs the program's finalizers; see `_finalizers`. The main thread can make calls.
3. When it empties `sys`, after all other modules, what runs a node is closed. The node's data is then on disk.
"""

from __future__ import annotations

import atexit
import itertools
import sys
import threading
from collections.abc import Callable
from typing import Any, Protocol
from weakref import WeakValueDictionary

from quorate import _finalizers
from quorate._declarations import DestroyFn
from quorate._library import library
from quorate._process import PerProcess

# How long the end of the interpreter waits for functions of the program that the library is calling, in milliseconds.
_RETURN_TIMEOUT = 2000
# How many seconds a thread that continues is held back.
_HELD_BACK = 1.0

LastCall = Callable[[], object]
"""Closes something in step 3. By then the names of any module may be None, so it uses none. It must not refer to an object of
the program either, whose finalizer would not run in step 2."""


class Closable(Protocol):
    def _prepare_end(self) -> LastCall | None:
        """Do what needs other threads, and return what is left to do."""


class _LastCalls(list[LastCall]):
    def __del__(self) -> None:
        while self:
            self.pop()()


class End:
    """The objects that have to be closed when the interpreter ends, and how far that has come."""

    def __init__(self) -> None:
        self.has_begun = False
        """Whether the exit handlers are running, or have run."""
        self.last_thread: int | None = None
        """From step 1 on, the thread that ends the interpreter."""
        self.functions: dict[int, Any] = {}
        """Functions of the program that the library may still call, by the number that it receives as user data."""
        self.destroy = DestroyFn(self._release)
        """The function with which the library releases each of them."""
        self.end_calls: Callable[[], None] = lambda: None
        """Ends the calls that other threads are making on connections."""
        self._numbers = itertools.count()
        self._open: PerProcess[WeakValueDictionary[int, Closable]] = PerProcess(WeakValueDictionary)

    def close_at_exit(self, one: Closable) -> None:
        """Close an object at the end, unless it no longer exists by then."""
        if self.last_thread is None:
            self._open.get()[next(self._numbers)] = one
        else:
            self._prepare(one)

    def _prepare(self, one: Closable) -> None:
        if (call := one._prepare_end()) is not None:
            vars(sys).setdefault("quorate_last_calls", _LastCalls()).append(call)

    def _release(self, number: int) -> None:
        self.functions.pop(number, None)

    def delay_thread(self) -> None:
        """Hold back a thread that continues after the exit handlers. Usually the process has ended before the thread could
        make another call, or report an error."""
        # From step 2 on no other thread runs, and gevent has another number for this one.
        if not sys.is_finalizing() and self.last_thread not in (None, threading.get_ident()):
            threading.Event().wait(_HELD_BACK)

    def revoke(self) -> None:
        """Keep the library from calling the program's functions, and release them."""
        # A function that does not return in time must not keep the program from ending.
        if not library.quorate_callbacks_revoke(self.destroy, _RETURN_TIMEOUT, None):
            # They refer to the names of their modules, and so to objects whose finalizers have yet to run.
            self.functions.clear()

    def after_exit_handlers(self) -> None:
        """Do step 1. Objects are closed in reverse order of opening: connections, their pool, its node."""
        self.last_thread = threading.get_ident()
        try:
            self.end_calls()
            for _, one in sorted(self._open.get().items()):
                self._prepare(one)
        finally:
            self._trigger = _finalizers.run_before_modules_are_emptied()
            self.revoke()


class _ExitHandler:
    """Handlers that were registered before this one run after it. But `atexit` drops them all only after the last has run."""

    def __call__(self) -> None:
        end.has_begun = True

    def __del__(self) -> None:
        # multiprocessing drops the handlers in a child without running them.
        if end.has_begun:
            end.after_exit_handlers()


end = End()
atexit.register(_ExitHandler())
