"""Work that blocks and accepts no cancel handle."""

from __future__ import annotations

import threading
from collections.abc import Callable

from quorate import _gevent, _interrupt
from quorate._ending import end
from quorate._interrupt import _cancel_own_calls, cooperate


def run_in_thread[T](work: Callable[[], T]) -> T:
    """Do work that may block and accepts no cancel handle. An exception from a signal handler ends the wait of the
    main thread, and the work continues without it."""
    cooperate()
    if threading.get_ident() != _interrupt._main.thread or end.has_begun:
        return work()
    done = threading.Event()
    job = _gevent.Job(work, done.set)
    try:
        threading.Thread(target=job.run, name="quorate", daemon=True).start()
    except RuntimeError:
        # Python 3.12 and later start no threads for exit handlers.
        return work()
    done.wait()
    return job.result()


def run_to_end[T](work: Callable[[], T]) -> T:
    """Do work in which another library makes calls that wait."""
    if not _gevent.gevent:
        return work()
    # gevent would print an exception that leaves the helper thread.
    job = _gevent.Job(work)
    result, raised = _gevent.wait_for(job.run, _cancel_own_calls)
    try:
        if raised is not None:
            raise raised
        result()
        return job.result()
    finally:
        # See check_call.
        del raised
        job._failures.clear()
