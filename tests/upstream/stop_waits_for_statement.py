"""dqlite_node_stop does not end while a statement runs.

Cause: leader_exec_abort and leader__close call sqlite3_progress_handler on the loop, which waits for the mutex that
sqlite3_step holds.
Cure: install the handler before the step, and let it read an atomic flag. It must return 0 unless sqlite3_stmt_busy, because
SQLite also calls it after a commit.
"""

import time

from node import ENDLESS, node, report

with node() as server:
    client = server.connect()
    client.start_query(f"{ENDLESS} SELECT count(*) FROM n")
    time.sleep(1)
    server.terminate()
    time.sleep(3)
    report(server.poll() is None)
