"""The classes that sqlite3 has for errors, where they differ from the driver's."""

from __future__ import annotations

from types import TracebackType

from quorate._errors import DataError, OperationalError, ProgrammingError

# SQLite's code for a statement that it cannot compile or run.
_ERROR = 1


def _as_operational(error: ProgrammingError) -> OperationalError:
    made = OperationalError(*error.args)
    vars(made).update(vars(error))
    return made


class _Translation:
    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if isinstance(error, ProgrammingError) and error.code is not None and error.code & 0xFF == _ERROR:
            raise _as_operational(error).with_traceback(trace) from None
        if isinstance(error, DataError):
            cause = error.__cause__ or (error.__context__ if error.__suppress_context__ else None)
            if isinstance(cause, (OverflowError, UnicodeEncodeError)):
                raise cause from None


translated = _Translation()
"""A context manager that gives an error the class which it has in sqlite3."""
