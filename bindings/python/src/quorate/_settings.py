"""The attributes that programs set on the connections and cursors of sqlite3 and psycopg. Each does here what it does
there, or raises."""

from __future__ import annotations

import enum
from typing import NoReturn

from quorate import _declarations as c
from quorate._errors import NotSupportedError, ProgrammingError
from quorate._library import shown
from quorate._session import MODES, Session

# The value of sqlite3's `autocommit` that leaves the decision to `isolation_level`.
_LEGACY_TRANSACTION_CONTROL = -1


class IsolationLevel(enum.IntEnum):
    """The isolation levels of PostgreSQL, with the same values as in psycopg."""

    READ_UNCOMMITTED = 1
    READ_COMMITTED = 2
    REPEATABLE_READ = 3
    SERIALIZABLE = 4


class Refused:
    """An attribute of another driver that does not exist here, and cannot be set."""

    def __init__(self, instead: str) -> None:
        self._instead = instead

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, instance: object, owner: type | None = None) -> Refused:
        if instance is None:
            return self
        raise AttributeError(f"quorate has no {self._name}: {self._instead}")

    def __set__(self, instance: object, value: object) -> NoReturn:
        raise NotSupportedError(f"{self._name} cannot be set: {self._instead}")


def _refusal(name: str) -> ProgrammingError:
    return ProgrammingError(f"{name} cannot be changed while a transaction is open; commit or roll it back")


class Settings(Session):
    """The settings of a connection."""

    _isolation_level: IsolationLevel | None = None
    _read_only: bool | None = None
    _deferrable: bool | None = None

    cursor_factory = Refused("use row_factory to change the type of rows")
    server_cursor_factory = Refused("use cursor.stream, which reads rows as they arrive")
    prepare_threshold = Refused("statements are prepared unless the connection string has statement_cache=0")
    prepared_max = Refused("use the option statement_cache of the connection string")
    total_changes = Refused("add up rowcount, or use the module quorate.sqlite3")
    set_trace_callback = Refused("pass on_statement to connect, or use the module quorate.sqlite3")
    readonly = Refused("use read_only instead")

    @property
    def transaction_mode(self) -> str:
        """How transactions begin on dqlite: `deferred`, `immediate` or `exclusive`."""
        return self._mode_name

    @transaction_mode.setter
    def transaction_mode(self, value: str) -> None:
        # The library refuses an unknown one when a transaction begins.
        self._mode_name, self._mode = value, MODES.get(value, -1)

    @property
    def autocommit(self) -> bool:
        """Whether each statement runs in its own transaction. It cannot be set while one is open."""
        return self._autocommit

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        self._check()
        if value == _LEGACY_TRANSACTION_CONTROL:
            raise NotSupportedError("autocommit is True or False; False begins transactions as LEGACY_TRANSACTION_CONTROL does")
        if not value and not self.pool.has_transactions:
            raise NotSupportedError("Picodata has no transactions: autocommit is always on")
        with self._turn:
            self._check_idle("autocommit")
            before, self._autocommit = self._autocommit, value
            if value and self.in_transaction:
                # A signal handler has just begun it, and later statements would wait for its commit.
                self._autocommit = before
                raise _refusal("autocommit")

    @property
    def isolation_level(self) -> IsolationLevel | str | None:
        """The transaction mode (dqlite) or isolation level (PostgreSQL).

        On dqlite it works as in sqlite3: None means autocommit, and `DEFERRED`, `IMMEDIATE` or `EXCLUSIVE` is the mode
        of implicit transactions. On PostgreSQL it works as in psycopg: it is the IsolationLevel of subsequent
        transactions, or None for the server's default. On Picodata it is always None.
        """
        if self.pool._is_dqlite:
            return None if self._autocommit else self.transaction_mode.upper()
        return self._isolation_level

    @isolation_level.setter
    def isolation_level(self, value: int | str | None) -> None:
        self._check_idle("isolation_level")
        if not self.pool._is_dqlite:
            if value is not None and (isinstance(value, bool) or value not in list(IsolationLevel)):
                raise ProgrammingError(
                    f"isolation_level is {shown(value)}; it may be a quorate.IsolationLevel, or None for the server's "
                    "default. For autocommit, set autocommit"
                )
            self._characterize("isolation_level", None if value is None else IsolationLevel(int(value)))
        elif value is None:
            self.autocommit = True
        elif isinstance(value, str) and (mode := value.lower() or "deferred") in MODES:
            self.autocommit, self.transaction_mode = False, mode
        else:
            raise ProgrammingError(
                f"isolation_level is {shown(value)}; on dqlite, whose transactions are all serializable, it may be "
                "DEFERRED, IMMEDIATE, EXCLUSIVE, or None for autocommit"
            )

    @property
    def read_only(self) -> bool | None:
        """Whether subsequent PostgreSQL transactions are read-only; None is the server's default. As in psycopg, it
        does not apply to the statements that autocommit runs outside of a transaction."""
        return self._read_only

    @read_only.setter
    def read_only(self, value: bool | None) -> None:
        self._characterize("read_only", None if value is None else bool(value))

    @property
    def deferrable(self) -> bool | None:
        """Whether subsequent PostgreSQL transactions are DEFERRABLE; None is the server's default. If such a
        transaction is also serializable and read-only, it waits for a snapshot that cannot cause a serialization
        failure."""
        return self._deferrable

    @deferrable.setter
    def deferrable(self, value: bool | None) -> None:
        self._characterize("deferrable", None if value is None else bool(value))

    @property
    def text_factory(self) -> type[str]:
        """Always `str`, the type of returned TEXT values. No other value can be set."""
        return str

    @text_factory.setter
    def text_factory(self, value: object) -> None:
        if value is not str:
            raise NotSupportedError("text_factory can only be str; convert the values in a row_factory")

    def set_autocommit(self, value: bool) -> None:
        """Set `autocommit`."""
        self.autocommit = value

    def set_isolation_level(self, value: int | str | None) -> None:
        """Set `isolation_level`."""
        self.isolation_level = value

    def set_read_only(self, value: bool | None) -> None:
        """Set `read_only`."""
        self.read_only = value

    def set_deferrable(self, value: bool | None) -> None:
        """Set `deferrable`."""
        self.deferrable = value

    def _check_idle(self, name: str) -> None:
        """Refuse a setting that would split the open transaction, or seem to apply to it."""
        if self.in_transaction:
            raise _refusal(name)

    def _characterize(self, name: str, value: IsolationLevel | bool | None) -> None:
        """Set a characteristic of PostgreSQL's transactions ("SET TRANSACTION" in its manual)."""
        self._check_idle(name)
        if self.pool._is_dqlite or not self.pool.has_transactions:
            if value:
                instead = "run PRAGMA query_only = 1 to refuse writes" if self.pool._is_dqlite else "Picodata has none"
                raise NotSupportedError(f"{name} is a setting of PostgreSQL's transactions; {instead}")
            return
        if value == getattr(self, name):
            return
        setattr(self, f"_{name}", value)
        parts = []
        if self._isolation_level is not None:
            parts.append(f"ISOLATION LEVEL {self._isolation_level.name.replace('_', ' ')}")
        if self._read_only is not None:
            parts.append("READ ONLY" if self._read_only else "READ WRITE")
        if self._deferrable is not None:
            parts.append("DEFERRABLE" if self._deferrable else "NOT DEFERRABLE")
        self._do(c.STEP_CHARACTERIZE, ", ".join(parts))
