"""Ctrl-C during a call.

Python runs its signal handlers on the main thread, between two steps of Python code; a foreign call is one long step.
So calls of the main thread carry a cancel handle with a callback, which the library uses to ask whether to continue:
when a signal has interrupted the wait for the server, and every half a second. The callback runs the handlers, and an
exception from them ends the call. A call that gets its reply at once hardly ever asks. A connection's call
does not ask within its grace period, so that a handler finds the connection free after a short statement.

The alternative is a helper thread that makes the call while the main thread waits on a lock. It costs a point query
38 % more CPU, this one 3 %. `signal.set_wakeup_fd` belongs to the program.

Under gevent, greenlets take the place of threads here, and none of them asks; see `_gevent`.
"""

from __future__ import annotations

import os
import sys
import threading
import time
import weakref
from collections.abc import Callable, Generator, Iterable
from ctypes import PYFUNCTYPE, byref, c_bool, c_void_p
from sys import _getframe
from time import monotonic
from types import FrameType, MethodType, SimpleNamespace
from typing import TYPE_CHECKING, Any, Protocol

from quorate import _declarations as c
from quorate import _gevent, _hold
from quorate._ending import end
from quorate._errors import Error, OperationalError, invoke, take
from quorate._gevent import thrown
from quorate._library import library, milliseconds
from quorate._owner import CancelHandle

_raised: list[BaseException] = []
get_ident: Callable[[], int] = threading.get_ident
"""Returns the number of this thread, or under gevent of this greenlet."""
_is_fired = PYFUNCTYPE(c_bool, c_void_p)(("quorate_cancel_is_fired", library))
"""Keeps the interpreter's lock, which a busy thread would take for milliseconds."""
# How many seconds the end of the interpreter lets the calls of other threads go on, and how long it waits for cancelled ones.
_END_GRACE = 0.25
_END_TIMEOUT = 1.0
_OF_NO_HANDLE = ("closed", "null_pointer")
_NO_ASKER = SimpleNamespace(gi_running=False)


def _check_signals() -> Generator[bool, object]:
    """Yield true, each time it is asked, if a signal handler raises or has raised an exception.

    This is a generator, because handlers run when Python code is entered: a function would raise before its `try` is
    reached, and a generator is resumed within it.
    """
    answer = False
    while True:
        try:
            while True:
                yield answer or bool(_raised)
                answer = False
        except GeneratorExit:
            return
        except BaseException as error:  # a handler may raise anything
            _raised.append(error)
            answer = True


class _SignalCheck:
    """Runs the signal handlers for calls of the main thread, and holds the cancel handle of these calls."""

    def __init__(self) -> None:
        self.generator: Any = _check_signals()
        """It is running while a signal handler runs that has interrupted a call."""
        next(self.generator)
        self.ask = c.InterruptFn(self.generator.send)
        self.handle = _new_handle(self.ask)

    def unfired_handle(self) -> CancelHandle:
        """Return the handle for the next call. One that was fired stays fired, so it is replaced."""
        if _is_fired(self.handle):
            self.handle = _new_handle(self.ask)
        return self.handle


def _new_handle(ask: object = None) -> CancelHandle:
    handle = CancelHandle()
    if ask is None:
        invoke(library.quorate_cancel_new, byref(handle))
    else:
        invoke(library.quorate_cancel_new_interrupt, ask, None, c.DestroyFn(), byref(handle))
    return handle


def _held(references: Iterable[weakref.ref[ConnectionLock]]) -> list[ConnectionLock]:
    return [lock for reference in references if (lock := reference()) is not None and get_ident() in lock.owners]


class _Main:
    """The main thread. A signal handler that interrupts one of its calls may make calls itself, so there is an asker
    for each depth. Askers live as long as the process, because a handle may be used until its end."""

    def __init__(self) -> None:
        self.thread = None if _gevent.gevent else threading.main_thread().ident
        self.askers = [_SignalCheck()]
        self._ended: list[_SignalCheck] = []

    def asker(self) -> _SignalCheck:
        """Return the asker for the calls that are made now."""
        first = self.askers[0]
        if not first.generator.gi_running and first.generator.gi_frame is not None:
            return first
        for depth, asker in enumerate(self.askers):
            if asker.generator.gi_frame is None:
                # A handler has raised while the generator was noting the exception of another.
                self._ended.append(asker)
                self.askers[depth] = _SignalCheck()
            if not asker.generator.gi_running:
                return self.askers[depth]
        self.askers.append(_SignalCheck())
        return self.askers[-1]


_main = _Main()


def _after_fork() -> None:
    global _main
    # The thread that forked is now the main thread.
    _main = _Main()


os.register_at_fork(after_in_child=_after_fork)


def cooperate() -> None:
    """Keep calls from stopping other greenlets, if gevent has patched the program by now."""
    global get_ident
    if _gevent.gevent is None and _gevent.is_patched():
        _gevent.install(_cancel_own_calls)
        get_ident, _main.thread = sys.modules["gevent.thread"].get_ident, None


def _cancel_own_calls() -> bool:
    """Cancel the calls of the connections that this thread or greenlet is using. Return whether there are any."""
    own = _held(_locks.copy())
    for lock in own:
        lock.cancel()
    return bool(own)


# Unlike a WeakSet, it can be copied while other threads change it.
_locks: set[weakref.ref[ConnectionLock]] = set()
cooperate()


def cancel_handle() -> c_void_p | None:
    """Return the cancel handle for a call of this thread."""
    if _gevent.gevent:
        return _new_handle()
    return _main.asker().unfired_handle() if threading.get_ident() == _main.thread else None


def raise_later(error: BaseException) -> bool:
    """Make a call of the main thread end with the exception that a signal handler has raised in a function that the
    library called. Return false on other threads, where no handler runs."""
    if threading.get_ident() != _main.thread:
        return False
    _raised.append(error)
    # A call that receives all the time, such as notices, would ask only after half a second.
    invoke(library.quorate_cancel_fire, _main.asker().handle)
    _cancel_own_calls()
    return True


def raise_pending() -> None:
    """Raise that exception after a call that has succeeded all the same."""
    if _raised and threading.get_ident() == _main.thread:
        raise _take_raised()


def _take_raised() -> BaseException:
    raised = _raised.pop()
    _raised.clear()
    # Its handler has fired the handle of some connection.
    for reference in _locks.copy():
        if (lock := reference()) is not None:
            lock.ready = None
    return raised


class Host(Protocol):
    """The connection of a lock."""

    def _repair(self) -> None:
        """Runs first in the call after one that was cut short."""

    def _admit_guest(self) -> None:
        """Complete the call of the library that a guest has interrupted, or raise."""

    def _explain(self, error: Error) -> None:
        """Raise a better error for a call that has lacked a handle, if there is one."""


class ConnectionLock:
    """Lets one thread at a time use a connection, while others wait, and lets any thread end the call in progress.
    The thread that is inside may enter again. It is taken by `run` or a `with` statement, which cannot leave it held; see
    `_hold`. Whatever else a call leaves behind is put right when the next one begins.

    A *guest* is a call that the program makes in the middle of another call of the same thread: from a signal handler, a
    finalizer or a generator. It has a deadline and a cancel handle of its own."""

    def __init__(self, wait_limit: Callable[[], float | None], host: Host | None = None, grace: float = 0) -> None:
        """`wait_limit` is a method of the connection, which is not kept alive. It returns the seconds that a thread may wait;
        None is no limit. For the first `grace` seconds of a call of the library, signal handlers wait."""
        self.busy = threading.Lock()
        """Held by the thread inside."""
        if _gevent.gevent:
            self.busy = _gevent.gevent.thread.allocate_lock()
        _locks.add(weakref.ref(self, _locks.discard))
        self.began = 0.0
        """The time at which the thread inside began its call, by the monotonic clock."""
        self._wait_limit = weakref.WeakMethod(wait_limit)
        self._host: Callable[[], Host | None] = (lambda: None) if host is None else weakref.ref(host)
        self._grace = milliseconds(grace)
        # The id of the frame that has taken the lock, or that of its innermost guest. For `run`, it is that of its code.
        self._holder = _RUN
        self.ready: tuple[int, Callable[[], object], Callable[[], object], Any] | None = None
        """The thread for which `handle` is right and has not fired, how it takes and releases the lock, and its asker."""
        # What is restored when a guest leaves, by the id of its frame.
        self._visits: dict[int, tuple[CancelHandle | None, float, int]] = {}
        self.afterwards: Callable[[], None] | None = None
        """Is run once, when the thread inside has left."""
        self.is_whole = True
        """Whether no call is under way in a `with` block, and the last one has left nothing to repair."""
        self._process = os.getpid()
        self.owners: _hold.Owners = {}
        self._new_user(get_ident())
        # Each asker of the main thread has a handle that asks. All other threads use one that does not.
        self._handles: dict[_SignalCheck | None, CancelHandle] = {}
        self.handle: CancelHandle | None = None
        """The cancel handle for calls of the thread inside."""

    def _new_user(self, thread: int) -> tuple[int, Callable[[], object], Callable[[], object]]:
        """Return a thread, and the functions with which it takes and releases the lock. They are kept for its next call."""
        self._user = user = thread, _hold.taker(self.owners, thread, self.busy), _hold.releaser(self.owners, thread)
        return user

    @property
    def is_mine(self) -> bool:
        """Whether this thread is inside."""
        return get_ident() in self.owners

    @property
    def is_cancelled(self) -> bool:
        """Whether the call of the thread inside was cancelled."""
        return bool(_is_fired(self.handle))

    def run(self, step: Callable[[Any, Any], object], first: object, second: object) -> bool:
        """Call `step` as in a `with` block, if the lock is free and this thread's last call has left nothing to do. That takes
        a quarter of the time. Otherwise return false."""
        ready, owners = self.ready, self.owners
        if ready is None or owners:
            return False
        thread, take_lock, release, asker = ready
        if thread != get_ident() or asker.gi_running:
            return False
        try:
            try:
                take_lock()
                if self.ready is not ready or not self.is_whole or thread not in owners:
                    return False
                self.began = monotonic()
                try:
                    step(first, second)
                except BaseException as error:
                    self.is_whole = False
                    self._leave(release, type(error), error, None)
                    raise
                if self.ready is not ready or _raised:
                    self._leave(release, None, None, None)
                return True
            finally:
                if thread in owners:
                    release()
        except BaseException:
            # A debugger may raise at any line.
            if thread in owners:
                release()
            raise

    if TYPE_CHECKING:

        def __exit__(self, kind: object, error: object, trace: object) -> None: ...

    else:

        @property
        def __exit__(self) -> Callable[..., None]:
            # The statement fetches this before it calls `__enter__`. The result must get no name here.
            thread = get_ident()
            if thread in self.owners:
                return self._leave_inner
            user, _, release = self._user
            if user != thread:
                _, _, release = self._new_user(thread)
            return _hold.Hold(MethodType(self._leave, release))

    def __enter__(self) -> None:
        thread, owners = get_ident(), self.owners
        if thread in owners:
            self._enter_again(thread)
            return
        if end.last_thread is not None:
            end.delay_thread()
        began = monotonic()
        user, take_lock, _ = self._user
        if user != thread:
            _, take_lock, _ = self._new_user(thread)
        take_lock()
        if thread not in owners:
            self._wait(thread)
        was_whole, self.is_whole, ready = self.is_whole, False, self.ready
        self.began, self._holder = began, id(_getframe(1))
        if ready is None or not was_whole or ready[0] != thread or ready[3].gi_running:
            self._make_ready(thread)
        if not was_whole and thread in owners:
            self._visits.clear()
            if (host := self._host()) is not None:
                host._repair()

    def _make_ready(self, thread: int) -> None:
        self.ready, asker = None, _main.asker() if thread == _main.thread else None
        # Handlers run only where a function begins, a call ends or a loop repeats: not on the way into `finally`.
        if not end.has_begun and asker in (None, _main.askers[0]):
            # Both have the same object for the thread. Comparing two would take a level of recursion.
            take_lock = _hold.taker(self.owners, thread, self.busy)
            release = _hold.quick_releaser(self.owners, thread, self.busy)
            self.ready = thread, take_lock, release, asker.generator if asker else _NO_ASKER
        # In this order, a `cancel` of another thread is either seen here, or takes that back.
        self.handle = self._handle_of(thread)

    def _handle_of(self, thread: int) -> CancelHandle:
        asker = _main.asker() if thread == _main.thread else None
        handle = self._handles.get(asker)
        # A handle that was fired stays fired.
        if handle is None or _is_fired(handle):
            if asker:
                handle = _new_handle(asker.ask)
                invoke(library.quorate_cancel_set_grace, handle, self._grace)
            else:
                handle = _new_handle()
            self._handles[asker] = handle
        return handle

    def complete(self, patience_ms: int = 0) -> bool:
        """Run the call of the library that this thread has interrupted to its end. As in sqlite3, further signal handlers wait
        for that. Return false if it is waiting for code of the program, or outlasts a `patience_ms`."""
        if get_ident() != _main.thread:
            return False
        status = library.quorate_cancel_complete(self.handle, _main.asker().handle, patience_ms, None)
        raise_pending()
        return not status

    def _enter_again(self, thread: int) -> None:
        if _is_called_by(_getframe(2), self._holder) or (host := self._host()) is None:
            return
        host._admit_guest()
        state, guest = (self.handle, self.began, self._holder), id(_getframe(2))
        self.handle, self.began, self._holder, self._visits[guest] = self._handle_of(thread), monotonic(), guest, state

    def _leave_inner(self, kind: object, error: object, trace: object) -> None:
        if self._visits and (state := self._visits.pop(id(_getframe(1)), None)):
            self.handle, self.began, self._holder = state

    def _wait(self, thread: int) -> None:
        # In a forked child there may be no thread left that would release the lock. The library refuses the call
        # there.
        if self._process != os.getpid():
            return
        method = self._wait_limit()
        wait_limit = method() if method else None
        if end.last_thread is not None:
            # The thread inside may never run again.
            wait_limit = _END_TIMEOUT
        timeout = 1 if wait_limit is None else min(wait_limit, threading.TIMEOUT_MAX)
        _hold.acquire(self.owners, thread, self.busy, True, timeout)
        while wait_limit is None and thread not in self.owners:
            if any(_joins_this_thread(sys._current_frames().get(owner)) and owner in self.owners for owner in [*self.owners]):
                text = "deadlock: a signal handler or callback joins this thread amid a call of the connection; join it later"
                raise OperationalError(text, kind="misuse")
            _hold.acquire(self.owners, thread, self.busy, True, timeout)
        if thread not in self.owners:
            cure = "give each thread a connection of its own (Pool.connection)"
            text = f"timeout: another thread has used the connection for {wait_limit:g} s; {cure}"
            raise OperationalError(text, kind="timeout", is_retryable=True)

    def _leave(self, release: Callable[[], object], kind: type[BaseException] | None, error: object, trace: object) -> None:
        thread, afterwards = get_ident(), None
        if thread in self.owners:
            self.is_whole = (kind is None or issubclass(kind, Error)) and not _raised and thread not in thrown
            afterwards, self.afterwards, self._holder = self.afterwards, None, _RUN
        release()
        try:
            if afterwards is not None:
                afterwards()
            if end.last_thread is not None:
                end.delay_thread()
            if thrown and thread in thrown:
                raise thrown.pop(thread)
            if _raised and (kind is None or issubclass(kind, Error)):
                # The reply may have arrived already when a handler raised.
                raise_pending()
            if kind is not None and isinstance(error, Error) and error.kind in _OF_NO_HANDLE and (host := self._host()):
                host._explain(error)
        finally:
            # See check_call.
            del error, trace

    def cancel(self) -> bool:
        """End the call of the thread inside. Return false if there is none."""
        if not self.owners:
            return False
        try:
            self.ready = None
            # This fails only before the first call has its handle.
            library.quorate_cancel_fire(self.handle, None)
        finally:
            self.ready = None
        return True


_RUN = id(ConnectionLock.run.__code__)


def _is_called_by(frame: FrameType | None, caller: int) -> bool:
    """Return whether only code of this package lies between a frame and the holder `caller`."""
    while frame is not None and frame.f_code.co_filename.startswith(_PACKAGE):
        if id(frame.f_code if caller == _RUN else frame) == caller:
            return True
        frame = frame.f_back
    return False


def _joins_this_thread(frame: FrameType | None) -> bool:
    while frame is not None and frame.f_code is not getattr(threading.Thread.join, "__code__", None):
        frame = frame.f_back
    return frame is not None and [*map(frame.f_locals.get, ("self", "timeout"))] == [threading.current_thread(), None]


_PACKAGE = os.path.join(os.path.dirname(_is_called_by.__code__.co_filename), "")


def _end_calls() -> None:
    """Get other threads out of all connections, which finalizers may need."""
    found = (reference() for reference in _locks.copy())
    locks = [lock for lock in found if lock is not None and lock._process == os.getpid()]
    for lock in locks:
        lock.ready = None
    began = monotonic()
    while (used := [lock for lock in locks if lock.owners.keys() - {get_ident()}]) and (
        waited := monotonic() - began
    ) < _END_GRACE + _END_TIMEOUT:
        if waited > _END_GRACE:
            for lock in used:
                lock.cancel()
        time.sleep(0.005)
    for lock in locks:
        # Those of other threads are about to be revoked.
        lock.ready, lock._handles = None, {}


end.end_calls = _end_calls


def check_call(status: int, error: c_void_p) -> None:
    """Raise the exception that a signal handler has raised during a call, or otherwise the error of the call, if
    there is one."""
    if not status:
        return
    failure = take(error, status)
    try:
        if status == c.STATUS_CANCELLED and get_ident() in thrown:
            raise thrown.pop(get_ident()) from failure
        if _raised and threading.get_ident() == _main.thread:
            raise _take_raised() from failure
        raise failure
    finally:
        # An exception that its own traceback refers to would keep the program's connection open until the next garbage
        # collection.
        del failure


def invoke_interruptible(function: Any, *arguments: Any) -> None:
    """Like `invoke`, for a function that blocks. An exception that a signal handler has raised meanwhile replaces the
    function's error."""
    error = c_void_p()
    check_call(function(*arguments, byref(error)), error)
