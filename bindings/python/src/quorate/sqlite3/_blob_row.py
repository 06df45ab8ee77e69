"""Whether a rowid still names the row that a blob has opened. The node follows that row: see `blob_rows.c`."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable
from typing import Any

from quorate._errors import Error
from quorate._statements import quoted

SAME, UNSURE, GONE = range(3)
Ask = Callable[..., list[tuple[Any, ...]]]
# SQLite's code for a function that the node lacks.
_ERROR = 1


class BlobRow:
    """On a node before 0.6.0 it stays the SAME."""

    def __init__(self, ask: Ask, schema: str, table: str, row: int) -> None:
        self._ask, self._schema, self._table, self._row = ask, schema, table, row
        self._number = int.from_bytes(os.urandom(7), "little")
        self.is_followed = True
        self.may_be_new = False
        """Whether the open transaction may have inserted it."""

    def follow(self, others: Iterable[BlobRow]) -> None:
        """Take the row that now has the rowid. The node forgets all but this one and the `others`."""
        table = f"{quoted(self._schema)}.sqlite_master WHERE type = 'table' AND name = ?3 COLLATE NOCASE"
        sql = f"SELECT quorate_blob_follow(?1, ?2, ?3, ?4, (SELECT rootpage FROM {table})), quorate_blob_keep(?5)"
        kept = "".join(f"({one._number})" for one in (self, *others))
        self.may_be_new = bool(self._ask_pair(sql, self._number, self._schema, self._table, self._row, kept)[0])

    def state(self) -> tuple[int | None, int | None]:
        """Return the state, which is None on a new session, and the connection's `changes()` if the node was asked."""
        state, changes = self._ask_pair("SELECT quorate_blob_state(?), changes()", self._number)
        return state if self.is_followed else SAME, changes

    def _ask_pair(self, sql: str, *parameters: object) -> tuple[Any, ...]:
        try:
            if self.is_followed:
                return self._ask(sql, *parameters)[0]
        except Error as error:
            if error.code != _ERROR:
                raise
            self.is_followed = False
        return None, None


def forget(ask: Ask) -> None:
    """Have the node follow no row."""
    try:
        ask("SELECT quorate_blob_keep(?)", ("",))
    except Error as error:
        if error.code != _ERROR:
            raise
