"""A transaction that a node with `storage=disk` replicates in parts, and the judge of its atomicity.

Each edition of the table `sheet` replaces all its rows in one statement, and each row fills a page.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

# 9 MB: a first part, a last one, and one between them.
ROWS = 2200
TABLE = "CREATE TABLE IF NOT EXISTS sheet (id INTEGER PRIMARY KEY, edition INTEGER, total INTEGER, filling TEXT)"
SUMMARY = """SELECT count(*), coalesce(max(total), 0), coalesce(min(edition), 0), coalesce(max(edition), 0),
    count(*) FILTER (WHERE filling = printf('%03900d', edition)) FROM sheet"""


class Torn(Exception):
    """A database has only a part of an edition."""


def write(edition: int, rows: int = ROWS) -> str:
    """Return the statement for an edition. It may be repeated, and undoes no later one. No edition may have fewer rows."""
    return f"""WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < {rows})
        INSERT INTO sheet SELECT id, {edition}, {rows}, printf('%03900d', {edition}) FROM ids WHERE true ON CONFLICT DO UPDATE
        SET edition = excluded.edition, total = excluded.total, filling = excluded.filling WHERE edition < excluded.edition"""


def edition_of(summary: Sequence[int]) -> int:
    """Return the edition by the row of SUMMARY, or 0 before the first."""
    rows, total, oldest, newest, sound = summary
    if not rows == total == sound or oldest != newest:
        raise Torn(f"sheet has {rows} of {total} rows, {sound} of them sound, from the editions {oldest} to {newest}")
    return newest


def edition_in(database: sqlite3.Connection) -> int:
    has_table = database.execute("SELECT 1 FROM sqlite_master WHERE name = 'sheet'").fetchone()
    return edition_of(database.execute(SUMMARY).fetchone()) if has_table else 0


def edition_in_file(path: Path) -> int:
    with closing(sqlite3.connect(path)) as database:
        return edition_in(database)
