"""Transactions that last for a `with` block, as in psycopg."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from quorate._errors import Error


class TransactionBlocks:
    """The part of a connection that has them."""

    _blocks = 0
    """How many are open."""

    if TYPE_CHECKING:

        @property
        def in_transaction(self) -> bool: ...
        def begin(self) -> None: ...
        def commit(self) -> None: ...
        def rollback(self) -> None: ...
        def _check(self) -> Any: ...
        def _inside(self) -> Any: ...
        def _keep_open_rows(self, in_memory: bool = False) -> None: ...
        def _exec(self, operation: str) -> None: ...

    @contextmanager
    def transaction(self, *, force_rollback: bool = False) -> Iterator[None]:
        """Return a context manager that begins a transaction and commits it at the end of the block. It rolls back instead
        if the block raises an exception or `force_rollback` is true. Within the block, `commit` and `rollback` raise
        ProgrammingError.

        If a transaction is already open, the block uses a savepoint and does not commit. Raise NotSupportedError on
        Picodata.
        """
        savepoint = f"quorate_block_{self._blocks}" if self.in_transaction else None
        if savepoint:
            self._savepoint(f"SAVEPOINT {savepoint}")
        else:
            self.begin()
        self._blocks += 1
        try:
            try:
                yield
            finally:
                self._blocks -= 1
        except BaseException:
            try:
                self._undo(savepoint)
            except Error as error:
                # The original exception is raised, unless the writes of the block could still be committed.
                if savepoint and error.kind not in ("closed", "database", "disconnected"):
                    raise
            raise
        if force_rollback:
            self._undo(savepoint)
        elif savepoint:
            self._savepoint(f"RELEASE {savepoint}")
        else:
            self.commit()

    def _undo(self, savepoint: str | None) -> None:
        if savepoint:
            self._savepoint(f"ROLLBACK TO {savepoint}")
            self._savepoint(f"RELEASE {savepoint}")
        else:
            self.rollback()

    def _savepoint(self, operation: str) -> None:
        """Run a statement that sets, releases or returns to a savepoint."""
        self._check()
        with self._inside():
            self._keep_open_rows()
            self._exec(operation)
