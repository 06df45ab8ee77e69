"""The exceptions of PEP 249, and how they are created from the library's errors."""

from __future__ import annotations

import dataclasses
import enum
from ctypes import byref, c_void_p
from json import loads
from typing import Any

from quorate import _declarations as c
from quorate._ending import end
from quorate._library import library
from quorate._owner import BufferHandle
from quorate._row_outcomes import RowOutcome, RowOutcomes, RowRange
from quorate._sqlite_codes import NAMES


class Outcome(enum.IntEnum):
    """Whether a failed statement may have been applied."""

    NOT_SENT = c.OUTCOME_NOT_SENT
    """The statement was not applied: it was never sent completely, so no server can have run it."""
    REJECTED = c.OUTCOME_REJECTED
    """A server reported that it did not apply the statement."""
    UNKNOWN = c.OUTCOME_UNKNOWN
    """The statement may or may not have been applied. Retrying may apply it twice."""

    def __str__(self) -> str:
        """Return the outcome as it is worded in error messages."""
        return self.name.lower().replace("_", " ")


class Warning(Exception):
    """Never raised; PEP 249 requires it."""


class UncommittedWarning(UserWarning):
    """A connection was closed without `commit` or `rollback`, so its uncommitted writes were rolled back."""


@dataclasses.dataclass(frozen=True)
class Diagnostic:
    """The server's description of an error, field by field, with psycopg's names. A field is None if the server does
    not send it.

    PostgreSQL sends all of them. Picodata sends the severity, the SQLSTATE and the message: `message_primary` is the
    innermost error in that message, and `message_detail` is the full message. dqlite sends only the message.
    """

    severity: str | None = None
    """`ERROR`, `FATAL` or `PANIC`; for a notice, `WARNING`, `NOTICE`, `INFO`, `LOG` or `DEBUG`. It is never localized."""
    sqlstate: str | None = None
    message_primary: str | None = None
    """The primary message, without the prefix that it has in `str(error)`."""
    message_detail: str | None = None
    """Further detail about the error. It may contain values from rows."""
    message_hint: str | None = None
    statement_position: str | None = None
    """The position of the error in the statement: a 1-based character index into the SQL that was executed."""
    internal_position: str | None = None
    """The position of the error in `internal_query`, counted in the same way."""
    internal_query: str | None = None
    """An internally generated statement, such as one inside a function. It may contain values from rows."""
    context: str | None = None
    """What the server was doing, innermost first, one entry per line."""
    schema_name: str | None = None
    table_name: str | None = None
    column_name: str | None = None
    datatype_name: str | None = None
    constraint_name: str | None = None
    """The name of the violated constraint. A unique index also counts as a constraint."""
    source_file: str | None = None
    source_line: str | None = None
    source_function: str | None = None

    @property
    def severity_nonlocalized(self) -> str | None:
        """The same as `severity`, which is never localized."""
        return self.severity


class Error(Exception):
    """The base class of all errors of this package.

    Errors from the native library set the attributes below. Errors raised by the Python package itself leave them at
    their defaults, except that `outcome` is set if a statement had already run.
    """

    kind: str = "misuse"
    """The error's category, named after the status codes of the C API, such as `busy`, `timeout`, `no_leader` or
    `constraint`."""
    outcome: Outcome = Outcome.NOT_SENT
    """Whether the failed statement may have been applied."""
    token: str | None = None
    """Set for a write whose outcome is unknown, if the option `exactly_once` is on. You can store this string and pass
    it to `Pool.settle`, in any process, to find out whether the write was applied."""
    is_retryable: bool = False
    """Whether the same call can safely be retried: nothing was applied, and the cause is transient."""
    code: int | None = None
    """The server's numeric error code (dqlite: SQLite's extended result code)."""
    _code_message: str | None = None
    sqlstate: str | None = None
    """The five-character SQLSTATE code, if the server sent one."""
    diag: Diagnostic = Diagnostic()
    """The server's description of the error, field by field: the constraint, the table, the position in the
    statement."""
    node: str | None = None
    """The address of the node that was contacted."""
    rows_written: int | None = None
    """For an `executemany` outside an application's transaction: the number of rows written despite the error. It is 0
    if everything was rolled back, and None for other errors."""
    row_outcomes: RowOutcomes | None = None
    """For an `executemany` on Picodata: which rows were written, which were not, and which may have been."""
    causes: list[tuple[str, Error]]
    """The error of each node, if several were tried."""

    def __init__(self, *args: object, **attributes: Any) -> None:
        super().__init__(*args)
        vars(self).update({"causes": [], **attributes})

    @property
    def sqlite_errorcode(self) -> int | None:
        """The same as `code`, under the name that sqlite3 uses."""
        return self.code

    @property
    def sqlite_errorname(self) -> str | None:
        """SQLite's name for `code`, such as `SQLITE_CONSTRAINT_UNIQUE`. For a rare extended code, it is the name of the
        primary code."""
        return None if self.code is None else NAMES.get(self.code) or NAMES.get(self.code & 0xFF)


class InterfaceError(Error):
    """The connection or the pool was closed, or belongs to the parent of this process."""


class DatabaseError(Error):
    """A database error. This is the base class of DataError, OperationalError and the other specific errors of PEP 249."""


class DataError(DatabaseError):
    """A value is invalid or out of range for its type."""


class OperationalError(DatabaseError):
    """A failure outside the application's control, such as no leader, a broken connection, a locked database or a timeout."""


class IntegrityError(DatabaseError):
    """The statement violated a constraint."""


class InternalError(DatabaseError):
    """A bug in the library or in the server."""


class ProgrammingError(DatabaseError):
    """The statement or the call is wrong: a missing table, a syntax error, a wrong number of parameters."""


class NotSupportedError(DatabaseError):
    """The server does not support what was requested."""

    kind = "unsupported"


KINDS = {value: name.removeprefix("STATUS_").lower() for name, value in vars(c).items() if name.startswith("STATUS_")}
CLASSES = {kind.__name__: kind for kind in (*Error.__subclasses__(), *DatabaseError.__subclasses__())}


class HasExceptions:
    """The base of a connection, on which PEP 249 also expects the exceptions."""

    Warning = Warning
    Error = Error
    InterfaceError = InterfaceError
    DatabaseError = DatabaseError
    DataError = DataError
    OperationalError = OperationalError
    IntegrityError = IntegrityError
    InternalError = InternalError
    ProgrammingError = ProgrammingError
    NotSupportedError = NotSupportedError


def _read(error: c_void_p | int) -> Error:
    described = BufferHandle()
    described.value = library.quorate_error_for_python(error)
    return _exception(loads(described.text()))


def _exception(found: dict[str, Any]) -> Error:
    ranges = tuple(RowRange(first, last, RowOutcome(outcome)) for first, last, outcome in found["row_outcomes"])
    found.update(
        kind=KINDS.get(found["kind"], str(found["kind"])),
        outcome=Outcome(found["outcome"]),
        diag=Diagnostic(**found["diag"]),
        row_outcomes=RowOutcomes(ranges) if ranges else None,
        causes=[(node, _exception(cause)) for node, cause in found["causes"]],
    )
    return CLASSES[found.pop("class")](found.pop("text"), **found)


def take(error: c_void_p, status: int) -> Error:
    """Create an exception from the library's error, and free the latter."""
    if status == c.STATUS_CLOSED:
        end.delay_thread()
    try:
        return _read(error)
    finally:
        library.quorate_error_free(error)


_MAYBE = " (outcome unknown)"
_STATUSES = {kind: status for status, kind in KINDS.items()}


def status_of(error: Error) -> int:
    """Return the library's number for the kind of an error."""
    return int(_STATUSES.get(error.kind, c.STATUS_MISUSE))


def mark_not_applied(error: Error) -> None:
    """Turn the error of a statement into that of its transaction, which was rolled back as a whole."""
    if error.outcome == Outcome.UNKNOWN:
        error.outcome = Outcome.REJECTED if error.kind in ("constraint", "database") else Outcome.NOT_SENT
        error.args = (str(error).replace(_MAYBE, "", 1),)
        error.is_retryable = library.quorate_status_is_transient(status_of(error))


def mark_unknown(error: Error) -> None:
    """Turn an error into that of a call of which something was applied. A token would tell of only a part of it."""
    error.outcome, error.is_retryable, error.token = Outcome.UNKNOWN, False, None


def conceal(error: Error) -> Error:
    """Word the error of a stream for standard error. The server's message may repeat a value, and stays in `diag`."""
    code = f" (code {error.sqlstate or error.code})" if error.sqlstate or error.code else ""
    error.args = (f"a stream whose rows were not all read has failed: {error.kind}{code}; outcome: {error.outcome}",)
    return error


def invoke(function: Any, *arguments: Any) -> None:
    """Call a function of the library, whose last argument receives an error, and raise that error."""
    error = c_void_p()
    if status := function(*arguments, byref(error)):
        raise take(error, status)
