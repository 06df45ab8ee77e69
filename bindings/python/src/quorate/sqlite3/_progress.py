"""The progress handler of sqlite3. The statement runs in the node, so the thread that waits for it calls the handler."""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic
from typing import Any, TypeVar

import quorate
from quorate import _gevent
from quorate.sqlite3._callbacks import report
from quorate.sqlite3._exceptions import NotSupportedError

T = TypeVar("T")

# The order of magnitude of SQLite's speed.
_INSTRUCTIONS_PER_MILLISECOND = 100_000
_LONGEST_INTERVAL = 60_000
# Those of the shortest statement: Init, Goto and one more.
_FEWEST_INSTRUCTIONS = 3


class Progress:
    def __init__(self, native: quorate.Connection, handler: Callable[[], object], instructions: int) -> None:
        if _gevent.gevent:
            raise NotSupportedError("set_progress_handler is not supported under gevent: use gevent.Timeout")
        self._turn, self._handler = native._turn, handler
        # In milliseconds.
        self._interval = min(max(1, instructions // _INSTRUCTIONS_PER_MILLISECOND), _LONGEST_INTERVAL)
        self._due, self._sees_all = 0.0, instructions <= _FEWEST_INSTRUCTIONS
        self._turn.accept_errands()

    def restart(self) -> None:
        """Begin the interval of a new statement."""
        self._due = 0.0 if self._sees_all else monotonic() + self._interval / 1000

    def during(self, call: Callable[..., T], *arguments: Any) -> T:
        """Make a call of the connection, which the handler may cancel."""
        with self._turn:
            outer = self._turn.watch
            try:
                self._turn.watch = self._look
                self._look() if self._sees_all and not self._due and outer is None else self._ask_again()
                return call(*arguments)
            finally:
                self._turn.watch = outer

    def _ask_again(self) -> None:
        self._turn.ask_after(max(0.0, self._due - monotonic()))

    def _look(self) -> None:
        if monotonic() >= self._due:
            self._due = monotonic()
            try:
                stops = bool(self._handler())
            except Exception as error:
                report(error, self._handler)
                stops = True
            if stops:
                self._turn.cancel()
                return
            self._due = monotonic() + self._interval / 1000
        self._ask_again()
