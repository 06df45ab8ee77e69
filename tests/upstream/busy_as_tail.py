"""A query that meets the lock fails with "nonempty statement tail" instead of SQLITE_BUSY.

Cause: handle_query_sql_done_cb takes every error before the first step for that one, because exec->tail is not NULL yet.
Cure: report it only where handle_query_work_cb has found a tail.
"""

from node import node, report, wire

with node() as server:
    holder = server.connect()
    holder.exec("CREATE TABLE t (a); BEGIN IMMEDIATE")
    message = ""
    try:
        server.connect().query("INSERT INTO t VALUES (1) RETURNING a")
    except wire.Failure as failure:
        message = str(failure)
    report("tail" in message)
