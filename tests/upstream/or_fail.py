"""INSERT OR FAIL outside of a transaction leaves the database locked, or aborts the node.

Cause: SQLite commits the rows before the conflict, but EXEC_RUNNING in leader.c calls VfsPoll only after a success.
Cure: poll and apply after an error too, and then report the error.
"""

from node import node, report

with node() as server:
    client = server.connect()
    client.exec("CREATE TABLE t (a UNIQUE)")
    client.error("INSERT OR FAIL INTO t VALUES (1), (1)")
    report(server.is_out_of_order())
