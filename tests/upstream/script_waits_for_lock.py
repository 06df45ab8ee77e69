"""The second statement of a text waits for the lock without a time limit, even if it does not need it.

Cause: leader_exec queues it without a timer, and exec_dequeue serves only the holder of the lock.
Cure: let it take the way of a first statement.
"""

from node import node, report

with node() as server:
    holder = server.connect()
    holder.exec("BEGIN IMMEDIATE")
    report("timed out" in server.connect().error("BEGIN; ROLLBACK"))
