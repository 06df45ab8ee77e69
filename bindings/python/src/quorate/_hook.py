"""The statement hook and the log of slow statements of a configuration."""

from __future__ import annotations

import contextvars
import itertools
import logging
from ctypes import c_void_p
from functools import partial
from typing import Any

from quorate import _declarations as c
from quorate._callbacks import Entry, LogFunction, check_function, give, guarded, set_log, with_pointer
from quorate._config import seconds
from quorate._library import library
from quorate.reports import StatementHook, report_of

default: StatementHook | None = None
"""The hook of pools that are given none."""

# The contexts of the statements that have begun, by the number that the library keeps for each.
_contexts: dict[int, contextvars.Context] = {}
_numbers = itertools.count(1)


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


_begin_function = c.BeginFn(Entry(_begin))


def set_reporting(config: c_void_p, hook: StatementHook | None, log: LogFunction | None) -> bool:
    """Set the hook of a configuration, and send its slow statements to `logging` unless the program has a function `log`.
    Return whether the library may now call Python."""
    hook = default if hook is None else hook
    if hook is not None:
        check_function("on_statement", hook)
        give(config, _set_hook, c.HookFn(with_pointer(partial(guarded, _deliver, hook))))
    logs_slow = log is None and bool(seconds(config, "log_slow"))
    if logs_slow:
        set_log(config, logging.getLogger("quorate").log)
    return hook is not None or logs_slow


def _set_hook(config: c_void_p, *arguments: Any) -> int:
    return int(library.quorate_config_set_statement_hook(config, _begin_function, *arguments))
