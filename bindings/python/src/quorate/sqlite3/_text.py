"""What the text of a statement means to sqlite3. Programs repeat their statements, so each is looked at once."""

from __future__ import annotations

import re
from functools import lru_cache

from quorate._library import shown
from quorate._statements import Statement, read, statements
from quorate.sqlite3._exceptions import misuse

# SQLite answers with the current journal mode if it cannot change it. The driver would refuse the statement.
_SETS_JOURNAL = re.compile(r"""\s*(PRAGMA\s+(?:main\.)?journal_mode)\s*[=(]\s*['"]?\w+['"]?\s*\)?[\s;]*""", re.IGNORECASE)


def as_sent(sql: str) -> Statement:
    journal = _SETS_JOURNAL.fullmatch(sql)
    return read(journal[1] if journal else str.__str__(sql), True)


def checked_text(sql: object) -> Statement:
    """Return the statement that a program has passed, or raise sqlite3's error for it."""
    if not isinstance(sql, str):
        raise TypeError(f"a statement must be a str, not {shown(sql)}")
    # A last `/*` after a statement is a comment to sqlite3, and two operators to SQLite.
    if sql.endswith("/*") and sql[:-2].rstrip().endswith(";"):
        sql = sql[:-2]
    if ";" in sql and len(statements(sql.encode(), True)) > 1:
        raise misuse("You can only execute one statement at a time.", "run several with executescript")
    if "\0" in sql:
        raise misuse("the query contains a null character", "pass such a value as a parameter")
    return as_sent(sql)


known_text = lru_cache(maxsize=256)(checked_text)
"""The same for exactly a str. Another object may have no hash, or an equality of its own."""
