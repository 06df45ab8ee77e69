"""Calls under gevent.

The library waits in poll(2), which would stop all greenlets of the thread. So once gevent has patched the module
`socket`, each function of the library that may wait is replaced by one that makes the call on a helper thread, while
its greenlet waits. The number of these threads has no small limit, unlike that of gevent's own pool: the holder of a
lock needs one more than those who wait for the lock.

An exception that is thrown into the waiting greenlet, by `gevent.Timeout` or `kill`, cancels the call. It is raised
after the call has returned, because the call uses the greenlet's memory and connection.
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
from typing import Any, TypeVar

from quorate import _declarations as c
from quorate._ending import end
from quorate._errors import invoke, take
from quorate._library import library
from quorate._owner import CancelHandle, Handle

T = TypeVar("T")

# Of the functions that can fail, these never wait. Any other one is assumed to.
_NEVER_WAITS = re.compile(
    r"quorate_((app_|node_)?config|sql|cancel|batch|params|error|nodes|dump|report|endpoints|callbacks)_\w+"
    r"|quorate_(connection_(in_transaction|node|rows_again)|pool_(stat|endpoints)|arrow_stream_new)"
)
_MOST_THREADS = 100_000
# In seconds. The pool may have counted on an idle thread that was just ending.
_RECOUNT_AFTER = 1.0

gevent: Any = None
"""The module, once calls cooperate with it."""
thrown: dict[int, BaseException] = {}
"""The exceptions that have ended a wait and are yet to be raised, by the ids of their greenlets."""


def is_patched() -> bool:
    """Return whether gevent has patched the module `socket`."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("socket"))


def install(cancel_connections: Callable[[], bool]) -> None:
    """Make the calls cooperate. `cancel_connections` cancels those that the current greenlet is using, and returns
    whether there are any."""
    global gevent
    for name in ("gevent.thread", "gevent.threadpool"):
        importlib.import_module(name)
    gevent = sys.modules["gevent"]
    for name, (answer, arguments) in c.FUNCTIONS.items():
        if answer is c_int32 and arguments[-1:] == [POINTER(c_void_p)] and not _NEVER_WAITS.fullmatch(name):
            setattr(library, name, partial(_call, getattr(library, name), cancel_connections))


def wait_for(work: Callable[[], T], cancel: Callable[[], object]) -> tuple[Callable[[], T], BaseException | None]:
    """Do work on a helper thread, to its end. Return a function that gives its result, and the exception that was thrown
    into the greenlet meanwhile, for which `cancel` was called."""
    hub = gevent.get_hub()
    if end.has_begun or gevent.getcurrent() is hub:
        # Nothing else can run: the interpreter ends, or this is a signal handler or a finalizer in the event loop.
        return work, None
    # After a fork, gevent renews a pool only at the next turn of its loop.
    process, threads = getattr(hub, "quorate_threads", (None, None))
    if threads is None or process != os.getpid():
        threads = gevent.threadpool.ThreadPool(_MOST_THREADS, hub)
        hub.quorate_threads = os.getpid(), threads
    result, first = threads.spawn(contextvars.copy_context().run, work), None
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
