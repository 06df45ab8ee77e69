"""Calls under gevent.

The library waits in poll(2), which would stop all greenlets of the thread. So once gevent has patched the module
`socket`, each function of the library that may wait is replaced by one that makes the call on a helper thread, while
its greenlet waits. The number of these threads has no small limit, unlike that of gevent's own pool: the holder of a
lock needs one more than those who wait for the lock.

An exception that is thrown into the waiting greenlet, by `gevent.Timeout` or `kill`, cancels the call. It is raised
after the call has returned, because the call uses the greenlet's memory and connection.

A query that the local pages answer needs no thread.

The program's callbacks run in greenlets, because a lock that gevent has patched may never be released to another thread.
"""

from __future__ import annotations

import contextvars
import importlib
import os
import re
import sys
from collections.abc import Callable
from ctypes import POINTER, c_int32, c_void_p
from functools import partial
from time import monotonic
from typing import Any

from quorate import _declarations as c
from quorate._ending import end
from quorate._errors import invoke, take
from quorate._library import library
from quorate._owner import CancelHandle, Handle

# Of the functions that can fail, these never wait. Any other one is assumed to.
_NEVER_WAITS = re.compile(
    r"quorate_((app_|node_)?config|sql|cancel|batch|params|error|nodes|dump|report|endpoints|callbacks)_\w+"
    r"|quorate_(pool_(stat|endpoints)|arrow_stream_new|watch_close)"
    r"|quorate_(connection_(node|rows_again)|session_(inspect|query_local))"
)
_MOST_THREADS = 100_000
# In seconds. The pool may have counted on an idle thread that was just ending.
_RECOUNT_AFTER = 1.0
# For how many seconds local queries may keep the other greenlets waiting. One may be polling for what another will write.
_SLICE = 0.005

gevent: Any = None
"""The module, once calls cooperate with it."""
thrown: dict[int, BaseException] = {}
"""The exceptions that have ended a wait and are yet to be raised, by the ids of their greenlets."""
# Of each thread, not greenlet. `hub` is that of the greenlet for which a helper thread works.
_local: Any = None
# The hub of the main thread, once it has made a call, if gevent has patched the locks.
_main_hub: Any = None


class Job[T]:
    """Work that another thread or greenlet does, and whose result or exception is taken once."""

    def __init__(self, work: Callable[[], T], done: Callable[[], object] = tuple) -> None:
        self._work, self._done = work, done
        self._answers: list[T] = []
        self._failures: list[BaseException] = []

    def run(self, passed_on: tuple[type[BaseException], ...] = ()) -> None:
        try:
            self._answers.append(self._work())
        except BaseException as error:
            self._failures.append(error)
            if isinstance(error, passed_on):
                raise
        finally:
            self._done()

    def result(self) -> T:
        if self._failures:
            raise self._failures.pop()
        return self._answers.pop()


def is_patched() -> bool:
    """Return whether gevent has patched the module `socket`."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("socket"))


def install(cancel_connections: Callable[[], bool]) -> None:
    """Make the calls cooperate. `cancel_connections` cancels those that the current greenlet is using, and returns
    whether there are any."""
    global gevent, _local
    for name in ("gevent.thread", "gevent.threadpool"):
        importlib.import_module(name)
    gevent, _local = sys.modules["gevent"], _original("_local")()
    for name, (answer, arguments) in c.FUNCTIONS.items():
        if answer is c_int32 and arguments[-1:] == [POINTER(c_void_p)] and not _NEVER_WAITS.fullmatch(name):
            setattr(library, name, partial(_call, getattr(library, name), cancel_connections))
    library.quorate_session_query = partial(_query, library.quorate_session_query)
    library.quorate_session_query_local = partial(_query_in_slice, library.quorate_session_query_local)


def _query_in_slice(query: Callable[..., int], *arguments: object) -> int:
    return c.STATUS_UNSUPPORTED if monotonic() > getattr(_local, "slice_end", 0) else query(*arguments)


def _query(on_thread: Callable[..., int], connection: object, query: object, begin: int, rest: object, error: object) -> int:
    # A local query changes nothing, so after any failure the statement can take the usual way.
    if not library.quorate_session_query_local(connection, query, rest, None):
        return 0
    status = on_thread(connection, query, begin, rest, error)
    _local.slice_end = monotonic() + _SLICE
    return status


def _original(name: str) -> Any:
    return sys.modules["gevent.monkey"].get_original("_thread", name)


def call_back[T](function: Callable[..., T], *arguments: object, from_any_thread: bool = False) -> T:
    """Call a function of the program for the library. On a helper thread, a new greenlet calls it while the thread waits.
    So it does with `from_any_thread` on a thread of the library, for which nothing may wait without gevent's knowledge."""
    hub = _hub_to_call(from_any_thread) if gevent else None
    if hub is None:
        return function(*arguments)
    done = _original("allocate_lock")()
    job = Job(partial(contextvars.copy_context().run, function, *arguments), done.release)
    done.acquire()
    # gevent passes Ctrl-C on to the main greenlet.
    hub.loop.run_callback_threadsafe(gevent.spawn, job.run, hub.SYSTEM_ERROR)
    done.acquire()
    return job.result()


def call_soon(function: Callable[..., object], *arguments: object) -> None:
    """Call a function, or on a thread of the library leave that to a new greenlet. The thread must not wait for it: a
    finalizer that closes the pool waits for the thread, and no greenlet runs meanwhile."""
    if gevent and _hub_to_call(False) is None and (hub := _hub_to_call(True)) is not None:
        hub.loop.run_callback_threadsafe(gevent.spawn, function, *arguments)
    else:
        function(*arguments)


def _hub_to_call(from_any_thread: bool) -> Any:
    hub = getattr(_local, "hub", _main_hub if from_any_thread else None)
    return None if hub is None or end.has_begun or hub.thread_ident == _original("get_ident")() else hub


def _work_for[T](hub: Any, work: Callable[[], T]) -> T:
    _local.hub = hub
    return work()


def wait_for[T](work: Callable[[], T], cancel: Callable[[], object]) -> tuple[Callable[[], T], BaseException | None]:
    """Do work on a helper thread, to its end. Return a function that gives its result, and the exception that was thrown
    into the greenlet meanwhile, for which `cancel` was called."""
    global _main_hub
    hub = gevent.get_hub()
    if end.has_begun or gevent.getcurrent() is hub:
        # Nothing else can run: the interpreter ends, or this is a signal handler or a finalizer in the event loop.
        return work, None
    # After a fork, gevent renews a pool only at the next turn of its loop.
    process, threads = getattr(hub, "quorate_threads", (None, None))
    if threads is None or process != os.getpid():
        threads = gevent.threadpool.ThreadPool(_MOST_THREADS, hub)
        hub.quorate_threads = os.getpid(), threads
        if hub.main_hub and gevent.monkey.is_module_patched("threading"):
            _main_hub = hub
    result, first = threads.spawn(contextvars.copy_context().run, _work_for, hub, work), None
    try:
        while not result.ready():
            try:
                result.wait(_RECOUNT_AFTER)
                if not result.ready():
                    threads.adjust()
            except BaseException as error:
                if first is None:
                    first = error
                    cancel()
        return result.get, first
    finally:
        # See check_call.
        del first


def _call(function: Any, cancel_connections: Callable[[], bool], *arguments: Any) -> int:
    """Call a function of the library, whose last argument receives an error."""
    found = (one if isinstance(one, CancelHandle) else one.cancel for one in arguments if isinstance(one, Handle))
    handles = [handle for handle in found if handle is not None]
    uses_connection = False

    def cancel() -> None:
        nonlocal uses_connection
        uses_connection = cancel_connections()
        for handle in handles:
            invoke(library.quorate_cancel_fire, handle)

    result, raised = wait_for(partial(function, *arguments), cancel)
    status: int = result()
    places = [getattr(one, "_obj", None) for one in arguments]
    for made in places:
        if handles and isinstance(made, Handle):
            # Rows are read under the cancel handle of their query.
            made.cancel = handles[-1]
    if raised is None:
        return status
    try:
        if uses_connection:
            # The connection first takes note of what the call has done.
            thrown[gevent.thread.get_ident()] = raised
            return status
        raise raised from take(places[-1], status) if status and places[-1] is not None else None
    finally:
        del raised
