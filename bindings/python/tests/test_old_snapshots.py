"""A local read that has missed a page of its transaction's snapshot leaves nothing behind."""

from contextlib import closing

import pytest
import quorate

SCHEMA = """
CREATE TABLE t (a, b, c); CREATE INDEX ta ON t (a); CREATE INDEX tb ON t (b, c DESC);
WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 400) INSERT INTO t SELECT i / 3, 1, i FROM n; ANALYZE
"""
# Its row shows which index was chosen.
QUERY = "SELECT c FROM t WHERE a = 5 AND b = 1 LIMIT 1"


@pytest.mark.parametrize("change", ["ANALYZE", "UPDATE t SET c = 0 WHERE c = 1"])
def test_later_queries_are_local_and_have_the_plan_of_the_node(tmp_path, change):
    url = f"dqlite://{tmp_path}/db/main"
    with closing(quorate.connect(url, autocommit=True)) as other:
        other.executescript(SCHEMA)
        with closing(quorate.connect(url, autocommit=True)) as db:
            db.execute("BEGIN DEFERRED")
            of_node = db.execute(QUERY).fetchone()
            other.execute(change)
            assert {db.execute(QUERY).fetchone() for _ in range(140)} == {of_node}
            db.execute("COMMIT")
            before = db.pool.stats()["local_reads"]
            assert {db.execute(QUERY).fetchone() for _ in range(50)} == {of_node}
            assert db.pool.stats()["local_reads"] > before
