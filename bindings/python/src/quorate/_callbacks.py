"""Functions of the program that the library calls, and how long they are kept."""

from __future__ import annotations

import errno
import inspect
import itertools
import logging
import socket
import sys
import threading
import traceback
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from ctypes import c_void_p
from functools import partial
from operator import attrgetter
from types import SimpleNamespace
from typing import Any, NamedTuple

from quorate import _declarations as c
from quorate._ending import end
from quorate._errors import invoke
from quorate._gevent import call_back, call_soon
from quorate._interrupt import raise_later
from quorate._library import library, record_of, shown, text_at


class Event(NamedTuple):
    """A change that a pool has noticed in its cluster. Texts that do not apply to the kind are empty."""

    kind: str
    """`leader`, `nodes` (dqlite); `instance_came`, `instance_went`, `instance_moved`, `instance_state`, `instance_role`
    (Picodata)."""
    nodes: int
    """The current number of nodes."""
    address: str
    name: str
    uuid: str
    replicaset: str
    tier: str
    state: str
    """`Online`, `Offline`, `Expelled`."""
    before: str
    """The previous address or state."""
    is_master: bool
    is_leader: bool


class Candidate(NamedTuple):
    """An instance that may serve a call, with its current state."""

    address: str
    name: str
    uuid: str
    replicaset: str
    tier: str
    latency: float | None
    """A moving average of the response time in seconds; None if the instance was never contacted."""
    in_use: int
    """The number of this pool's connections to the instance that are in use."""
    max_conns: int
    is_master: bool
    is_leader: bool


EventFunction = Callable[[Event], object]
BalanceFunction = Callable[[Sequence[Candidate]], int]
LogFunction = Callable[[int, str], object]
DialFunction = Callable[[str, float | None], socket.socket]

_LEVELS = {
    c.LOG_LEVEL_ERROR: logging.ERROR,
    c.LOG_LEVEL_WARN: logging.WARNING,
    c.LOG_LEVEL_INFO: logging.INFO,
    c.LOG_LEVEL_DEBUG: logging.DEBUG,
}
_KINDS = {value: name.removeprefix("EVENT_KIND_").lower() for name, value in vars(c).items() if name.startswith("EVENT_KIND_")}
_numbers = itertools.count(1)


def guarded(function: Callable[..., object], *arguments: object) -> None:
    """Call a function that must not raise. Its exceptions are reported as Python reports those of finalizers."""
    try:
        call_back(function, *arguments)
    except BaseException as error:
        report_ignored(error, function)


def report_ignored(error: BaseException, function: object) -> None:
    """Pass an exception of a function of the program to `sys.unraisablehook`."""
    # Ctrl-C must end the call during which the function was called.
    if isinstance(error, Exception) or not raise_later(error):
        told: Any = SimpleNamespace(exc_type=type(error), exc_value=error, exc_traceback=error.__traceback__, object=function)
        told.err_msg = "Exception ignored in a callback of quorate"
        if sys.unraisablehook is sys.__unraisablehook__:
            # The default hook accepts only what the interpreter itself has created.
            with suppress(Exception):
                print(f"{told.err_msg}: {function!r}", file=sys.stderr)
                traceback.print_exception(told.exc_type, error, told.exc_traceback)
        else:
            sys.unraisablehook(told)


class Entry(threading.local):
    """Calls a function for the library, and keeps what a signal handler raises on the way in.

    Handlers run when Python code is entered. In a plain function, Ctrl-C during a short call would be raised before any
    `try`, and ctypes would print and forget it. So each thread resumes a generator within its `try`, and no Python code
    runs before that.
    """

    __call__: Any = property(attrgetter("enter"))

    def __init__(self, function: Callable[[Any], int]) -> None:
        calls = self._calls(function)
        next(calls)
        self.enter: Callable[[Any], int] = calls.send

    def _calls(self, function: Callable[[Any], int]) -> Generator[int, Any]:
        answer = 0
        while True:
            try:
                while True:
                    argument = yield answer
                    resume = self.enter
                    try:
                        # A finalizer may end another statement meanwhile.
                        self.enter = function
                        answer = function(argument)
                    finally:
                        self.enter = resume
            except GeneratorExit:
                return
            except BaseException as error:
                answer = 0
                if not raise_later(error):
                    report_ignored(error, function)


def with_pointer(function: Callable[[Any], object]) -> Callable[..., int]:
    """Return a callback that enters through an Entry, and calls `function` with its one argument that is no number."""

    def call(argument: Any) -> int:
        if not isinstance(argument, int):
            function(argument)
        return 0

    # `min` passes each argument to the entry, without running Python code itself.
    return partial(min, key=Entry(call))


def check_function(name: str, function: object) -> None:
    """Refuse an object that cannot be called, before the library calls it."""
    if not callable(function):
        raise TypeError(f"{name} must be a function, not {shown(function)}")
    if inspect.iscoroutinefunction(function):
        raise TypeError(f"{name} is never awaited: pass a plain function, which may call asyncio.run_coroutine_threadsafe")


def give(config: c_void_p, setter: Any, function: Any) -> None:
    """Set a function of a configuration, and keep it as long as the library may call it."""
    number = next(_numbers)
    end.functions[number] = function
    invoke(setter, config, function, number, end.destroy)
    if end.last_thread is not None:
        end.revoke()


def set_log(config: c_void_p, log: LogFunction, setter: Any = library.quorate_config_set_log) -> None:
    """Set the function that receives the log messages of a configuration."""
    check_function("log", log)

    def call(_: int, level: int, message: int, length: int) -> None:
        call_soon(guarded, log, _LEVELS.get(level, logging.DEBUG), text_at(message, length))

    give(config, setter, c.LogFn(call))


def set_event(config: c_void_p, event: EventFunction) -> None:
    """Set the function that receives the events of a configuration."""
    check_function("on_event", event)

    def call(_: int, told: Any) -> None:
        one = told.contents
        call_soon(guarded, event, record_of(Event, one, kind=_KINDS.get(one.kind, str(one.kind)), nodes=one.count))

    give(config, library.quorate_config_set_event, c.EventFn(call))


def set_balance(config: c_void_p, balance: BalanceFunction) -> None:
    """Set the function that chooses among the instances."""
    check_function("balance", balance)

    def call(_: int, candidates: Any, length: int) -> int:
        try:
            return call_back(balance, [record_of(Candidate, one) for one in candidates[:length]])
        except BaseException as error:
            report_ignored(error, balance)
            return 0

    give(config, library.quorate_config_set_balance, c.BalanceFn(call))


def set_dial(config: c_void_p, dial: DialFunction, setter: Any = library.quorate_config_set_dial) -> None:
    """Set the function that opens the connections of a configuration."""
    check_function("dial", dial)

    def call(_: int, address: int, length: int, timeout: int) -> int:
        try:
            seconds = None if timeout == c.TIMEOUT_NONE else timeout / 1000
            return call_back(dial, text_at(address, length), seconds).detach()
        except OSError as error:
            return -(error.errno or errno.ETIMEDOUT)
        except BaseException as error:
            report_ignored(error, dial)
            return -errno.ECONNABORTED

    give(config, setter, c.DialFn(call))
