"""Work that blocks and accepts no cancel handle."""

from __future__ import annotations

import threading
from collections.abc import Callable
from functools import partial
from typing import TypeVar

from quorate import _gevent, _interrupt
from quorate._ending import end
from quorate._interrupt import _cancel_own_calls, cooperate

T = TypeVar("T")


def run_in_thread(work: Callable[[], T]) -> T:
    """Do work that may block and accepts no cancel handle. An exception from a signal handler ends the wait of the
    main thread, and the work continues without it."""
    cooperate()
    if threading.get_ident() != _interrupt._main.thread or end.has_begun:
        return work()
    answers: list[T] = []
    failures: list[BaseException] = []
    done = threading.Event()

    def run() -> None:
        try:
            _record(work, answers, failures)
        finally:
            done.set()

    try:
        threading.Thread(target=run, name="quorate", daemon=True).start()
    except RuntimeError:
        # Python 3.12 and later start no threads for exit handlers.
        return work()
    done.wait()
    if failures:
        raise failures.pop()
    return answers.pop()


def run_to_end(work: Callable[[], T]) -> T:
    """Do work in which another library makes calls that wait."""
    if not _gevent.gevent:
        return work()
    # gevent would print an exception that leaves the helper thread.
    answers: list[T] = []
    failures: list[BaseException] = []
    result, raised = _gevent.wait_for(partial(_record, work, answers, failures), _cancel_own_calls)
    try:
        if raised is not None:
            raise raised
        result()
        if failures:
            raise failures.pop()
        return answers.pop()
    finally:
        # See check_call.
        del raised
        failures.clear()


def _record(work: Callable[[], T], answers: list[T], failures: list[BaseException]) -> None:
    try:
        answers.append(work())
    except BaseException as error:
        failures.append(error)
