"""PRAGMA optimize outside of a transaction aborts the node, or leaves the database locked.

Cause: it writes, although sqlite3_stmt_readonly is true for it. So do the table pragma_optimize and the function optimize of
FTS.
Cure: refuse a write by a connection that is not the active leader.
"""

from node import ENDLESS, may_fail, node, report

with node() as server:
    client = server.connect()
    client.exec(f"CREATE TABLE t AS {ENDLESS} SELECT i FROM n LIMIT 500; CREATE INDEX by_i ON t (i)")
    client.query("SELECT * FROM t WHERE i = 1")
    with may_fail():
        client.query("PRAGMA optimize")
    report(server.is_out_of_order())
