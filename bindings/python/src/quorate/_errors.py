"""The exceptions of PEP 249, and how they are created from the library's errors."""

from __future__ import annotations

import dataclasses
import enum
from ctypes import byref, c_int32, c_size_t, c_void_p
from typing import Any

from quorate import _declarations as c
from quorate._ending import end
from quorate._library import library, text_at
from quorate._row_outcomes import RowOutcomes, of_error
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


_FIELDS = {
    "severity": c.FIELD_SEVERITY,
    "statement_position": c.FIELD_POSITION,
    "internal_position": c.FIELD_INTERNAL_POSITION,
    "internal_query": c.FIELD_INTERNAL_QUERY,
    "context": c.FIELD_WHERE,
    "schema_name": c.FIELD_SCHEMA,
    "table_name": c.FIELD_TABLE,
    "column_name": c.FIELD_COLUMN,
    "datatype_name": c.FIELD_DATA_TYPE,
    "constraint_name": c.FIELD_CONSTRAINT,
    "source_file": c.FIELD_FILE,
    "source_line": c.FIELD_LINE,
    "source_function": c.FIELD_ROUTINE,
}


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

    def __init__(self, *args: object) -> None:
        super().__init__(*args)
        self.causes = []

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

_BY_STATUS: dict[int, type[Error]] = {
    c.STATUS_CONFIG: ProgrammingError,
    c.STATUS_MISUSE: ProgrammingError,
    # For an error without a code from the server.
    c.STATUS_DATABASE: DatabaseError,
    c.STATUS_CONVERSION: DataError,
    c.STATUS_NO_ROWS: DataError,
    c.STATUS_CLOSED: InterfaceError,
    c.STATUS_CONSTRAINT: IntegrityError,
    c.STATUS_UNSUPPORTED: NotSupportedError,
    c.STATUS_FORKED: InterfaceError,
    c.STATUS_INTERNAL: InternalError,
    c.STATUS_NULL_POINTER: InternalError,
    c.STATUS_BUFFER_TOO_SMALL: InternalError,
    c.STATUS_PROTOCOL: InternalError,
}
# The classes of SQLSTATE (PostgreSQL's manual, appendix A). Picodata uses XX000 for nearly everything.
_BY_SQLSTATE: dict[str, type[Error]] = {
    "0A": NotSupportedError,
    "22": DataError,
    "23": IntegrityError,
    "42": ProgrammingError,
    "XX": DatabaseError,
}
# SQLite's primary result codes (sqlite3.h): error, internal, corrupt, too big, mismatch, range, not a database.
_BY_SQLITE_CODE: dict[int, type[Error]] = {
    1: ProgrammingError,
    2: InternalError,
    11: InternalError,
    18: DataError,
    20: DataError,
    25: ProgrammingError,
    26: InternalError,
}


def _class_of(status: int, code: int | None, sqlstate: str | None) -> type[Error]:
    if status == c.STATUS_DATABASE:
        if sqlstate is not None:
            return _BY_SQLSTATE.get(sqlstate[:2], OperationalError)
        if code is not None:
            return _BY_SQLITE_CODE.get(code & 0xFF, OperationalError)
    return _BY_STATUS.get(status, OperationalError)


# Names of the C interface in the library's own messages, and what a Python program uses instead.
_WORDS = {
    "use last_insert_id": "use cursor.lastrowid",
    "run several with quorate_pool_exec, or in a batch": "run them one by one, or with pool.send_batch or executescript",
    "; run several in a batch": "; run them one by one, or with pool.send_batch or executescript",
    "with quorate_connection_copy": "with cursor.copy",
    "the connection is used from two threads at once; one thread at a time may use it, its rows and its transaction": (
        "the connection is in the middle of a call; a callback, a signal handler or an Arrow reader must use another connection"
    ),
    "insert rows with a batch": "insert rows with executemany",
}


def _in_python(text: str) -> str:
    for theirs, ours in _WORDS.items():
        text = text.replace(theirs, ours)
    return text


def _read(error: int) -> Error:
    length = c_size_t()
    number = c_int32()
    status = library.quorate_error_status(error)
    code = number.value if library.quorate_error_code(error, byref(number)) else None

    def read(address: int | None) -> str | None:
        return text_at(address, length.value) if address else None

    sqlstate = read(library.quorate_error_sqlstate(error, byref(length)))
    text = library.quorate_error_text(error, byref(length))
    words, primary = text_at(text, length.value), read(library.quorate_error_message(error, byref(length)))
    # The message of an error with a code comes from the server and stays as it is.
    has_code = code is not None or sqlstate is not None
    made = _class_of(status, code, sqlstate)(words if has_code else _in_python(words))
    made.kind = KINDS.get(status, str(status))
    number_of_outcome = library.quorate_error_outcome(error)
    made.outcome = Outcome(number_of_outcome) if number_of_outcome in (0, 1) else Outcome.UNKNOWN
    made.is_retryable = library.quorate_error_is_retryable(error)
    made.token = read(library.quorate_error_token(error, byref(length)))
    made.row_outcomes = of_error(error)
    made.code, made._code_message = code, read(library.quorate_error_code_message(error, byref(length)))
    made.sqlstate = sqlstate
    fields: dict[str, str | None] = {}
    if sqlstate is not None:
        for name, field in _FIELDS.items():
            fields[name] = read(library.quorate_error_field(error, field, byref(length)))
    made.diag = Diagnostic(
        sqlstate=sqlstate,
        message_primary=primary if has_code else _in_python(primary or ""),
        message_detail=read(library.quorate_error_detail(error, byref(length))),
        message_hint=read(library.quorate_error_hint(error, byref(length))),
        **fields,
    )
    made.node = read(library.quorate_error_node(error, byref(length)))
    for index in range(library.quorate_error_causes(error)):
        place = text_at(library.quorate_error_cause_node(error, index, byref(length)), length.value)
        made.causes.append((place, _read(library.quorate_error_cause(error, index))))
    return made


def take(error: c_void_p, status: int) -> Error:
    """Create an exception from the library's error, and free the latter."""
    if status == c.STATUS_CLOSED:
        end.delay_thread()
    if not error:
        made = _BY_STATUS.get(status, OperationalError)(KINDS.get(status, f"status {status}"))
        made.kind = KINDS.get(status, str(status))
        return made
    try:
        return _read(error.value or 0)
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


def after_run(error: Error, outcome: Outcome) -> Error:
    """Return an error of this package with the outcome of the statement that has run before it arose."""
    error.outcome = outcome
    return error


def check(status: int, error: c_void_p) -> None:
    """Raise the library's error, if there is one."""
    if status:
        raise take(error, status)


def invoke(function: Any, *arguments: Any) -> None:
    """Call a function of the library, whose last argument receives an error, and raise that error."""
    error = c_void_p()
    check(function(*arguments, byref(error)), error)
