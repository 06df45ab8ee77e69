"""What a connection and a sharding key need of their pool."""

from __future__ import annotations

import os
from ctypes import byref
from typing import Any

from quorate._ending import Closable, end
from quorate._interrupt import cancel_handle, invoke_interruptible
from quorate._library import library
from quorate._owner import ConnectionHandle, Owner, PoolHandle
from quorate._values import Table


class Source(Owner):
    """The base of Pool, which sets the attributes. Its names with an underscore are for the whole package, and hidden from
    programs."""

    has_transactions: bool
    """Whether the database has transactions."""
    _handle: PoolHandle | None
    _process: int
    _is_dqlite: bool
    _runs_here: bool
    """Whether the connection string names a directory, or a node of this process."""
    _url: str
    _name: str
    """The name of the database."""
    _cluster_options: dict[str, Any]
    """The arguments with which a Cluster reaches the same nodes."""
    _timeout: float | None
    """The seconds that a call may take; None is no limit."""
    _transaction_mode: str
    _names_mode: bool
    """Whether the program has chosen that mode."""
    _rows_in_flight: int | None
    _reports: bool
    """Whether a hook gets a report of each statement."""
    _table: Table
    """How the database gets parameters."""
    _is_postgres: bool
    _has_early_answers = False
    _ends_early: bool
    """Whether the pool and its connections have to be closed when the interpreter ends."""

    @property
    def inherited(self) -> bool:
        """Whether the pool was opened before this process was forked, so that it belongs to the parent."""
        return self._process != os.getpid()

    def _acquire(self, timeout: int) -> ConnectionHandle:
        handle = ConnectionHandle()
        invoke_interruptible(library.quorate_pool_acquire, self._handle, timeout, cancel_handle(), byref(handle))
        return handle

    def _close_at_exit(self, one: Closable) -> None:
        """Have the pool, or one of its connections, closed when the interpreter ends, if that is necessary."""
        if self._ends_early:
            end.close_at_exit(one)

    def _connection_opens(self, connection: Owner) -> None:
        """Called before a connection is checked out."""

    def _connection_closed(self, connection: Owner) -> None:
        """Called after a connection was returned, or could not be checked out."""
