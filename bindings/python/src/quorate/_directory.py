"""The pool that the connections to a directory share."""

from __future__ import annotations

import threading
from typing import Any
from weakref import WeakSet

from quorate._blocking import run_in_thread
from quorate._ending import LastCall
from quorate._errors import OperationalError, invoke
from quorate._library import library, milliseconds
from quorate._owner import ConnectionHandle, Owner, PoolHandle
from quorate.pool import Pool
from quorate.stats import read_stat


class DirectoryPool(Pool):
    """A pool that lets go of its directory when its last connection is closed, and opens it again when it is needed.

    A closed connection still refers to its pool, which would keep the node running in a directory that the program
    goes on to copy or remove.
    """

    def __init__(self, url: str, **options: Any) -> None:
        self._options = options
        # A signal handler may use the pool while its thread holds the lock.
        self._lock = threading.RLock()
        self._connections: WeakSet[Owner] = WeakSet()
        self._opened: PoolHandle | None = None
        super().__init__(url, **options)

    @property
    def _handle(self) -> PoolHandle | None:
        if self.inherited:
            return self._opened
        with self._lock:
            if self._opened is None:
                self._opened = Pool(self._url, **self._options)._handle
            return self._opened

    @_handle.setter
    def _handle(self, handle: PoolHandle | None) -> None:
        self._opened = handle

    def _acquire(self, timeout: int) -> ConnectionHandle:
        used = self._handle
        try:
            return super()._acquire(timeout)
        except OperationalError as error:
            if error.kind != "node":
                raise
        # The directory was removed under another connection. This one is for the directory that is there now.
        with self._lock:
            if self._opened is used:
                self._opened = None
        return super()._acquire(timeout)

    def _connection_opens(self, connection: Owner) -> None:
        if not self.inherited:
            with self._lock:
                self._connections.add(connection)

    def _connection_closed(self, connection: Owner) -> None:
        if self.inherited:
            return
        with self._lock:
            self._connections.discard(connection)
            if self._connections:
                return
            handle, self._opened = self._opened, None
        # Rows of the pool itself keep the library's pool until they are closed.
        if handle is not None and read_stat(handle, "in_use") == 0:
            run_in_thread(lambda: invoke(library.quorate_pool_close, handle, milliseconds(None)))

    def _prepare_end(self) -> LastCall | None:
        return None if self._opened is None else super()._prepare_end()
