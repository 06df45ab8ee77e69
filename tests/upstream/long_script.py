"""A text of many statements that write nothing overflows the stack of the node.

Cause: each statement is started from the callback of the one before, where they run on the loop (1.11 to 1.18.2).
Cure: run them in a loop.
"""

from node import node, report

with node() as server:
    client = server.connect()
    client.socket.settimeout(120)
    client.error("BEGIN; ROLLBACK;" * 30000)
    report(server.is_out_of_order())
