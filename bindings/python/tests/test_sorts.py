"""The engine keeps some records of a sort in blocks, and the others apart."""

from __future__ import annotations

import sqlite3
from contextlib import closing

import pytest
import quorate

FILL = """
    CREATE TABLE t AS WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {})
    SELECT i, i / 700 AS part, i * 7919 % 101 AS k, printf('%.*c', i * 31 % 1300, 'x') AS filler FROM n
"""
QUERIES = (
    "SELECT i, filler FROM t ORDER BY k",
    "SELECT k, count(*), max(filler) FROM t GROUP BY k",
    # The index gives the order of the parts, and the sort begins anew for each.
    "SELECT i, filler FROM t INDEXED BY of_part ORDER BY part, k",
    "PRAGMA integrity_check",
)


@pytest.mark.parametrize("rows", [3, 200, 16_000])
def test_records_of_any_size_are_sorted_as_by_sqlite(rows: int) -> None:
    with closing(quorate.connect(":memory:")) as ours, closing(sqlite3.connect(":memory:")) as theirs:
        for db in (ours, theirs):
            db.execute(FILL.format(rows))
            db.execute("CREATE INDEX of_part ON t (part)")
        for query in QUERIES:
            expected = theirs.execute(query).fetchall()
            assert ours.execute(query).fetchone() == expected[0]
            assert ours.execute(query).fetchall() == expected
