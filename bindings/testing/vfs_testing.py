"""A connection of Python's own sqlite3 through the VFS, for campaigns that are written for the driver."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Sequence
from contextlib import closing
from functools import cache
from typing import Any
from urllib.parse import urlsplit

NOT_LEADER, OUTCOME_UNKNOWN = 10 | 40 << 8, 10 | 41 << 8


@cache
def load() -> None:
    with closing(sqlite3.connect(":memory:")) as loader:
        loader.enable_load_extension(True)
        loader.load_extension(os.environ["QUORATE_LIBRARY"])


def uri_of(url: str) -> str:
    """Return the URI for a connection string."""
    parts = urlsplit(url)
    directory, _, name = parts.path.rpartition("/")
    place = f"{name}?host={parts.netloc}" if parts.netloc else f"{directory}?database={name}"
    return f"file:{place}&vfs=quorate&{parts.query}"


class Error(Exception):
    """It has the cause, and the code as the driver would have it."""

    def __init__(self, error: sqlite3.Error, cause: str) -> None:
        super().__init__(f"{error}: {cause}")
        extended = error.sqlite_errorcode
        self.code = extended if extended in (NOT_LEADER, OUTCOME_UNKNOWN) else extended & 0xFF
        self.is_unknown = extended == OUTCOME_UNKNOWN


class Connection:
    """After an error, it has no transaction."""

    def __init__(self, url: str, busy_timeout: float) -> None:
        load()
        self.url = url
        self.db = sqlite3.connect(uri_of(url), timeout=busy_timeout, uri=True, autocommit=True, check_same_thread=False)

    def execute(self, sql: str, parameters: Sequence[object] = ()) -> list[Any]:
        try:
            return self.db.execute(sql, parameters).fetchall()
        except sqlite3.Error as error:
            (cause,) = self.db.execute("PRAGMA quorate_error").fetchone()
            if self.db.in_transaction:
                self.db.execute("ROLLBACK")
            raise Error(error, cause) from error
