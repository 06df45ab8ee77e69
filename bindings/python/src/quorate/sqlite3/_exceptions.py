"""Errors with the classes and the texts that they have in sqlite3."""

from __future__ import annotations

import re
from types import TracebackType

import quorate._errors as errors
from quorate._standard import sqlite3


# What is raised is also of the class of Python's own sqlite3, which libraries such as pandas catch.
class InterfaceError(errors.InterfaceError, sqlite3.InterfaceError): ...  # type: ignore[misc]


class DatabaseError(errors.DatabaseError, sqlite3.DatabaseError): ...  # type: ignore[misc]


class DataError(errors.DataError, sqlite3.DataError): ...  # type: ignore[misc]


class OperationalError(errors.OperationalError, sqlite3.OperationalError): ...  # type: ignore[misc]


class IntegrityError(errors.IntegrityError, sqlite3.IntegrityError): ...  # type: ignore[misc]


class InternalError(errors.InternalError, sqlite3.InternalError): ...  # type: ignore[misc]


class ProgrammingError(errors.ProgrammingError, sqlite3.ProgrammingError): ...  # type: ignore[misc]


class NotSupportedError(errors.NotSupportedError, sqlite3.NotSupportedError): ...  # type: ignore[misc]


_CLASSES: dict[type, type[errors.Error]] = {base: globals()[name] for name, base in errors.CLASSES.items()}

# SQLite's codes for which the driver has another class: a statement that it cannot compile or run, and a rowid that is no
# integer.
_BY_CODE: dict[int, type[errors.Error]] = {1: OperationalError, 20: IntegrityError}
# For what a signal handler or another thread closes during a call.
_CLOSED = {
    "the connection was closed": "Cannot operate on a closed database.",
    "the cursor was closed": "Cannot operate on a closed cursor.",
}
_INTERRUPT, _TOO_BIG = 9, 18
# SQLite's messages for a function that has raised OverflowError or MemoryError. The node reports them with the code 1.
TOO_BIG, NO_MEMORY = "string or blob too big", "out of memory"


def _as_in_sqlite3(error: errors.Error) -> errors.Error:
    kind, text = _CLASSES[type(error)], str(error)
    if error.code is not None:
        kind = _BY_CODE.get(error.code & 0xFF, kind) if error.kind == "database" else kind
        # Programs compare SQLite's message, and show it to their users.
        text = re.sub(rf"{re.escape(error.node)}: [a-z ]+: ", "", text, count=1) if error.node else text
        text = text.partition("; roll the transaction back")[0]
    if kind is InterfaceError and text in _CLOSED:
        kind, text = ProgrammingError, _CLOSED[text]
    is_too_big = error._code_message == TOO_BIG
    made = (DataError if is_too_big else kind)(text, **vars(error))
    if is_too_big:
        made.code = _TOO_BIG
    if error.kind == "cancelled":
        made.args, made.code = ("interrupted",), _INTERRUPT
    elif error.kind in ("database", "constraint", "busy") and error._code_message:
        made.args = (error._code_message,)
    if str(made) != text:
        # From Python 3.11 on, a traceback shows what the driver has added.
        vars(made)["__notes__"] = [text]
    return made


def misuse(text: str, cure: str) -> ProgrammingError:
    """Return an error with sqlite3's text, and a note."""
    return ProgrammingError(text, __notes__=[cure])


class _Translation:
    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if kind not in _CLASSES or not isinstance(error, errors.Error):
            return
        cause = error.__cause__ or (error.__context__ if error.__suppress_context__ else None)
        if kind is errors.DataError and isinstance(cause, OverflowError) and "64 bits" in str(cause):
            raise OverflowError("Python int too large to convert to SQLite INTEGER") from None
        if kind is errors.DataError and isinstance(cause, (OverflowError, UnicodeEncodeError)):
            raise cause from None
        if error._code_message == NO_MEMORY and isinstance(cause, MemoryError):
            raise MemoryError from cause
        raise _as_in_sqlite3(error).with_traceback(trace) from error.__cause__


translated = _Translation()
"""A context manager that gives an error the class and the text which it has in sqlite3."""
