"""The statement hook and the log of slow statements of a configuration."""

from __future__ import annotations

import contextvars
import itertools
import logging
import threading
from collections.abc import Callable, Generator
from ctypes import c_void_p
from functools import partial
from operator import attrgetter
from typing import Any

from quorate import _declarations as c
from quorate._callbacks import LogFunction, _report, check_function, give, guarded, set_log
from quorate._config import seconds
from quorate._interrupt import raise_later
from quorate._library import library
from quorate.reports import StatementHook, report_of

default: StatementHook | None = None
"""The hook of pools that are given none."""

# The contexts of the statements that have begun, by the number that the library keeps for each.
_contexts: dict[int, contextvars.Context] = {}
_numbers = itertools.count(1)


class _Entry(threading.local):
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

    def _calls(self, function: Callable[[Any], int]) -> Generator[int, Any, None]:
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
                    _report(error, function)


def _begin(_: object) -> int:
    number = next(_numbers)
    _contexts[number] = contextvars.copy_context()
    return number


def _deliver(hook: StatementHook, native: Any) -> None:
    context = _contexts.pop(native.contents.context, None)
    report = report_of(native)
    try:
        if context is None:
            hook(report)
        else:
            context.run(hook, report)
    finally:
        report._native = None


def _end(hook: StatementHook, argument: Any) -> int:
    if not isinstance(argument, int):
        guarded(_deliver, hook, argument)
    return 0


_begin_function = c.BeginFn(_Entry(_begin))


def set_reporting(config: c_void_p, hook: StatementHook | None, log: LogFunction | None) -> bool:
    """Set the hook of a configuration, and send its slow statements to `logging` unless the program has a function `log`.
    Return whether the library may now call Python."""
    hook = default if hook is None else hook
    if hook is not None:
        check_function("on_statement", hook)
        # `min` passes the user data and then the report to the entry, without running Python code itself.
        give(config, _set_hook, c.HookFn(partial(min, key=_Entry(partial(_end, hook)))))
    logs_slow = log is None and bool(seconds(config, "log_slow"))
    if logs_slow:
        set_log(config, logging.getLogger("quorate").log)
    return hook is not None or logs_slow


def _set_hook(config: c_void_p, *arguments: Any) -> int:
    return int(library.quorate_config_set_statement_hook(config, _begin_function, *arguments))
