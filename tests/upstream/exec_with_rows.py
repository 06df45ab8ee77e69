"""EXEC of a write that returns a row aborts the node, or leaves the database locked.

Cause: the statement is reset after its error, which commits, and nothing replicates that. PRAGMA count_changes and
incremental_vacuum lead here too.
Cure: step to the end, or roll back.
"""

from node import node, report

with node() as server:
    client = server.connect()
    client.exec("CREATE TABLE t (a)")
    client.error("INSERT INTO t VALUES (1) RETURNING a")
    report(server.is_out_of_order())
