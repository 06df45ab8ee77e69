"""The pool that the connections of `connect` to a server share."""

from __future__ import annotations

from typing import Any
from weakref import WeakSet

from quorate._owner import Owner
from quorate.pool import Pool


class SharedPool(Pool):
    """A pool that tells when its last connection was closed.

    A closed connection still refers to its pool. A later `connect` must not get that pool: it belongs to the cluster that it
    has found, which may have been restored since.
    """

    has_served = False
    """Whether `connect` has returned a connection of it."""

    def __init__(self, url: str, **options: Any) -> None:
        self._connections: WeakSet[Owner] = WeakSet()
        super().__init__(url, **options)

    @property
    def has_ended(self) -> bool:
        """Whether it has had connections, and all of them are closed."""
        return self.has_served and not self._connections

    def _connection_opens(self, connection: Owner) -> None:
        self._connections.add(connection)

    def _connection_closed(self, connection: Owner) -> None:
        self._connections.discard(connection)
