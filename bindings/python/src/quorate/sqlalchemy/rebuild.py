"""Alembic's batch mode on a stock server: a table is recreated, filled, and put in the place of the old one.

Such a server cannot drop a table to which rows refer while it has foreign keys. They are off from before the transaction
until its end, and are checked before the commit, as SQLite advises (https://www.sqlite.org/lang_altertable.html, "Making
Other Kinds Of Table Schema Changes"). The engine needs none of this.
"""

from __future__ import annotations

import re
from collections import Counter
from contextlib import suppress
from typing import Any
from weakref import WeakSet

from sqlalchemy.schema import CreateTable

import quorate

# The prefix that Alembic gives the name of the new table.
_PREFIX = "_alembic_tmp_"

_IS_ENGINE = "SELECT 1 FROM pragma_function_list WHERE name = 'quorate_keep_referring_rows'"
_WITH_ACTIONS = """SELECT k."table" FROM sqlite_master AS m, pragma_foreign_key_list(m.name) AS k
    WHERE m.type = 'table' AND k.on_delete NOT IN ('NO ACTION', 'RESTRICT')"""
_DELETE = re.compile(r"\bDELETE\s+FROM\b", re.IGNORECASE)

# The connections whose transaction runs without foreign keys.
_open: WeakSet[quorate.Connection] = WeakSet()


def before_ddl(connection: quorate.Connection, ddl: Any) -> None:
    """Switch foreign keys off when a table starts to be recreated, unless a transaction is open already."""
    is_rebuild = isinstance(ddl, CreateTable) and ddl.element.name.startswith(_PREFIX)
    if is_rebuild and not connection.in_transaction and not connection.execute(_IS_ENGINE).fetchall():
        connection.execute("PRAGMA foreign_keys = OFF")
        _open.add(connection)


def before_statement(connection: quorate.Connection, sql: str) -> None:
    """Refuse a DELETE whose ON DELETE actions would not run."""
    if _open and connection in _open and _DELETE.search(sql):
        for (table,) in connection.execute(_WITH_ACTIONS).fetchall():
            if re.search(rf"\b{re.escape(table)}\b", sql, re.IGNORECASE):
                raise quorate.NotSupportedError(
                    f"on this server, a transaction that has recreated a table has no foreign keys, so a DELETE from {table!r} "
                    "would leave the rows that refer to it: commit first, as with Alembic's transaction_per_migration"
                )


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
