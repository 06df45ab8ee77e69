"""Enters a connection again at each bytecode boundary and each wait of a call, as a signal handler or a finalizer may.

    reentry.py URL STRIDE [CALL[:ACTION]]...

Each run of a call has one guest, at one boundary. With a STRIDE above 1, only every so many boundaries get one. The
same is done for each millisecond in which the library waits, and at the first wait of each of its functions. Both calls
must succeed with their own rows, and each acknowledged write must be stored unless the program has rolled it back.
"""

from __future__ import annotations

import itertools
import os
import sys
import warnings
from collections.abc import Callable
from types import FrameType
from typing import Any
from unittest.mock import patch

import quorate
from quorate import _interrupt
from quorate._library import library

PACKAGE = os.path.dirname(quorate.__file__)
TABLE = f"reentry{os.getpid()}"
INSERT = f"INSERT INTO {TABLE} VALUES (?)"
# More rows than come with the answer.
SERIES = "WITH RECURSIVE n (i) AS (SELECT {0} UNION ALL SELECT i + 1 FROM n WHERE i < {0} + 139) SELECT i FROM n"


def series(first: int) -> list[tuple[int]]:
    return list(zip(range(first, first + 140)))


class Run:
    """The calls and the actions. Those of the guest write the row 9."""

    def __init__(self, db: Any) -> None:
        self.db = db
        self.written: set[int] = set()
        self.unread: list[tuple[Any, int]] = []

    def write(self, number: int) -> None:
        cursor = self.db.execute(INSERT, (number,))
        assert cursor.rowcount == 1 and cursor.lastrowid in (None, number)
        self.written.add(number)

    def call_point(self) -> None:
        assert self.db.execute("SELECT 'outer'").fetchone() == ("outer",)

    def call_local(self) -> None:
        for number in range(2):
            assert self.db.execute("SELECT 0 + ?", (number,)).fetchall() == [(number,)]

    def call_scan(self) -> None:
        assert self.db.execute(SERIES.format(100)).fetchall() == series(100)

    def call_second(self) -> None:
        self.unread.append((self.db.execute(SERIES.format(100)), 100))
        self.call_point()

    def call_write(self) -> None:
        self.write(1)

    def call_commit(self) -> None:
        self.write(1)
        self.db.commit()

    def call_list(self) -> None:
        assert self.db.executemany(INSERT, [(1,), (2,), (3,)]).rowcount == 3
        self.written |= {1, 2, 3}

    def call_iterator(self) -> None:
        assert self.db.executemany(INSERT, zip((1, 2))).rowcount == 2
        self.written |= {1, 2}

    def call_autocommit(self) -> None:
        try:
            self.db.autocommit = True
        except quorate.ProgrammingError as error:
            # The guest has begun a transaction.
            if "while a transaction is open" not in str(error):
                raise
            self.db.commit()
            self.db.autocommit = True
        self.call_list()

    def call_define(self) -> None:
        self.db.execute(f"CREATE INDEX IF NOT EXISTS {TABLE}_n ON {TABLE} (n)")

    def call_close(self) -> None:
        self.db.close()

    def act_read(self) -> None:
        assert self.db.execute("SELECT 'guest'").fetchall() == [("guest",)]

    def act_open(self) -> None:
        self.unread.append((self.db.execute(SERIES.format(500)), 500))

    def act_write(self) -> None:
        self.write(9)

    def act_commit(self) -> None:
        self.write(9)
        self.db.commit()

    def act_rollback(self) -> None:
        try:
            self.db.rollback()
        except quorate.ProgrammingError as error:
            if "executemany that is running" not in str(error):
                raise

    def act_close(self) -> None:
        self.db.close()


def interrupted(call: Callable[[], None], action: Callable[[], None], at: int, errors: list[Exception]) -> str | None:
    """Make a call with a guest at a boundary. Return that place, or None if the call has fewer."""
    steps, place = itertools.count(), None

    def trace(frame: FrameType, event: str, _: object) -> Any:
        nonlocal place
        # The library calls back if the server is slow; see `interrupted_wait`.
        if place or _interrupt._main.askers[0].generator.gi_running or not frame.f_code.co_filename.startswith(PACKAGE):
            return None
        frame.f_trace, frame.f_trace_opcodes, frame.f_trace_lines = trace, True, False
        if event == "opcode" and next(steps) == at:
            place = f"{frame.f_code.co_filename}:{frame.f_lineno}"
            try:
                action()
            except Exception as error:
                # Like a finalizer's, it does not reach the call beneath.
                errors.append(error)
        return trace

    # Python 3.12 reports opcodes only if a frame has asked for them before.
    sys._getframe().f_trace_opcodes = True
    sys.settrace(trace)
    try:
        call()
    except Exception as error:
        errors.append(error)
    finally:
        sys.settrace(None)
    return place


def interrupted_wait(call: Any, action: Callable[[], None], at: int, errors: list[Exception]) -> str | None:
    """Like `interrupted`, where the library lets signal handlers run."""
    db, steps, place = call.__self__.db, itertools.count(), None

    def ask_after(milliseconds: int) -> None:
        library.quorate_cancel_ask(db._turn.handle, milliseconds, None)

    def profile(frame: FrameType, event: str, _: object) -> None:
        nonlocal place
        if place or event != "call" or frame.f_code is not _interrupt._check_signals.__code__:
            return
        if next(steps) == at:
            place = "a wait"
            try:
                action()
            except Exception as error:
                errors.append(error)
        else:
            ask_after(1)

    def asking(name: str) -> Callable[[], Any]:
        timeout = getattr(db, name)
        return lambda: ask_after(0) or timeout()

    timeouts = {name: asking(name) for name in ("_timeout", "_time_left", "_rows_timeout")}
    with patch.multiple(db, **timeouts):
        sys.setprofile(profile)
        try:
            call()
        except Exception as error:
            errors.append(error)
        finally:
            sys.setprofile(None)
    return place


def judge(run: Run, call: str, action: str, errors: list[Exception], other: Any) -> None:
    is_closed = "close" in (call, action)
    for error in errors:
        if not (is_closed and isinstance(error, quorate.Error) and "closed" in str(error)):
            raise error
    if not is_closed:
        assert all(cursor.fetchall() == series(first) for cursor, first in run.unread)
        run.db.rollback() if action == "rollback" else run.db.commit()
    stored = {number for (number,) in other.execute(f"SELECT n FROM {TABLE} WHERE n > 0")}
    if stored:
        other.execute(f"DELETE FROM {TABLE} WHERE n > 0")
    if action == "rollback" and call in ("commit", "iterator"):
        # It may come before the write or after it.
        assert stored <= run.written
    elif call in ("autocommit", "commit") and errors:
        assert stored <= {1, 2, 3}
    elif (is_closed or action == "rollback") and call not in ("autocommit", "commit"):
        assert stored == (run.written if action == "commit" and not errors else set())
    else:
        assert stored == run.written, (stored, run.written)


def main(url: str, stride: str, *chosen: str) -> None:
    warnings.simplefilter("ignore", quorate.UncommittedWarning)
    guests = {interrupted: 0, interrupted_wait: 0}
    calls, actions = ([one.partition("_")[2] for one in vars(Run) if one.startswith(kind)] for kind in ("call_", "act_"))
    other, db = quorate.connect(url, autocommit=True), None
    other.executescript(f"CREATE TABLE {TABLE} (n INTEGER PRIMARY KEY); INSERT INTO {TABLE} VALUES (0)")
    for number, (interrupt, call, action) in enumerate(itertools.product(guests, calls, actions)):
        if chosen and not {call, f"{call}:{action}"} & set(chosen):
            continue
        step = int(stride) if interrupt is interrupted else 1
        for at in itertools.count(7 * number % step, step):
            run, errors = Run(db or quorate.connect(url)), list[Exception]()
            place = interrupt(getattr(run, f"call_{call}"), getattr(run, f"act_{action}"), at, errors)
            db = None if {call, action} & {"close", "autocommit"} else run.db
            try:
                judge(run, call, action, errors, other)
            except Exception as error:
                raise AssertionError(f"{call}:{action} at step {at}, {place}") from error
            if db is None:
                run.db.close()
            if place is None:
                break
            guests[interrupt] += 1
    print(*guests.values())


if __name__ == "__main__":
    main(*sys.argv[1:])
