"""Tells the other connections of an engine that one of them has changed the schema.

Their prepared statements still have the old types. The driver can repeat a statement that fails for that only if it is the
first of its transaction.
"""

from __future__ import annotations

import re
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

_CHANGES = re.compile(r"\s*(ALTER|DROP|CREATE\s+OR\s+REPLACE)\b", re.IGNORECASE)


class SchemaChanges:
    """The latest change, and the one that each connection knows of. Threads may share it."""

    def __init__(self) -> None:
        self._latest: object = None
        self._known: WeakKeyDictionary[Any, object] = WeakKeyDictionary()
        self._uncommitted: WeakSet[Any] = WeakSet()

    def after_statement(self, connection: Any, statement: str) -> None:
        if _CHANGES.match(statement):
            self._uncommitted.add(connection)
            if not connection.in_transaction:
                self.after_commit(connection)

    def after_commit(self, connection: Any) -> None:
        if connection in self._uncommitted:
            self._uncommitted.discard(connection)
            self._latest = object()

    def before_transaction(self, connection: Any) -> None:
        latest = self._latest
        if self._known.setdefault(connection, latest) is latest or connection.in_transaction:
            return
        autocommit, connection.autocommit = connection.autocommit, True
        try:
            # After any DISCARD the driver prepares its statements again. This one leaves the program's own in place.
            connection.execute("DISCARD PLANS")
        finally:
            connection.autocommit = autocommit
        self._known[connection] = latest
