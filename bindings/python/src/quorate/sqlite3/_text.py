"""What the text of a statement means to sqlite3. Programs repeat their statements, so each is looked at once."""

from __future__ import annotations

import re
from functools import lru_cache

from quorate._library import shown
from quorate._statements import changes_session, read, statements
from quorate.sqlite3._exceptions import misuse

# SQLite answers with the current journal mode if it cannot change it. The driver would refuse the statement.
_SETS_JOURNAL = re.compile(r"""\s*(PRAGMA\s+(?:main\.)?journal_mode)\s*[=(]\s*['"]?\w+['"]?\s*\)?[\s;]*""", re.IGNORECASE)


class Text:
    """One statement, as it is sent."""

    __slots__ = ("changes_session", "inserts", "is_query", "may_change", "sql", "writes")

    def __init__(self, sql: str) -> None:
        statement, journal = read(sql, True), _SETS_JOURNAL.fullmatch(sql)
        self.sql: str = journal[1] if journal else sql
        self.writes = statement.writes
        self.may_change = not statement.only_reads or statement.command == "ROLLBACK"
        self.inserts = statement.command in ("INSERT", "REPLACE")
        self.changes_session = changes_session(self.sql, True)
        self.is_query = statement.command == "SELECT" and not (self.may_change or self.changes_session)


def checked_text(sql: object) -> Text:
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
    return Text(sql)


known_text = lru_cache(maxsize=256)(checked_text)
"""The same for exactly a str. Another object may have no hash, or an equality of its own."""
