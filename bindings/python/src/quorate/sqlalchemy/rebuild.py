"""Alembic's batch mode on dqlite: a table is recreated, filled, and put in the place of the old one.

Foreign keys are off from before the transaction until its end, and are checked before the commit, as SQLite advises
(https://www.sqlite.org/lang_altertable.html, "Making Other Kinds Of Table Schema Changes"). Otherwise a stock server could not
drop a table to which rows refer.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from typing import Any
from weakref import WeakSet

from sqlalchemy.schema import CreateTable

import quorate

# The prefix that Alembic gives the name of the new table.
_PREFIX = "_alembic_tmp_"

# The connections whose transaction has recreated a table.
_open: WeakSet[quorate.Connection] = WeakSet()


def before_ddl(connection: quorate.Connection, ddl: Any) -> None:
    """Switch foreign keys off when a table starts to be recreated, unless a transaction is open already."""
    if isinstance(ddl, CreateTable) and ddl.element.name.startswith(_PREFIX):
        if connection not in _open and not connection.in_transaction:
            connection.execute("PRAGMA foreign_keys = OFF")
        _open.add(connection)


def before_commit(connection: quorate.Connection) -> None:
    """Fail if a transaction without foreign keys leaves references to missing rows that did not exist before it."""
    if connection not in _open:
        return
    check = "PRAGMA foreign_key_check"
    wrong = _count(connection.execute(check))
    if wrong:
        # Other connections still see the state before the transaction.
        new = wrong - _count(connection.pool.query(check))
        if new:
            texts = [f"{number} rows of {table!r} refer to rows of {parent!r}" for (table, parent), number in new.items()]
            raise quorate.IntegrityError(f"FOREIGN KEY constraint failed: {', '.join(texts)} that do not exist")


def _count(violations: Any) -> Counter[tuple[str, str]]:
    return Counter((table, parent) for table, _, parent, _ in violations)


def after_transaction(connection: quorate.Connection) -> None:
    """Switch foreign keys on again."""
    if connection in _open:
        _open.remove(connection)
        # If this fails, the connection is given up, and a new one has them on.
        with suppress(quorate.Error):
            connection.execute("PRAGMA foreign_keys = ON")
