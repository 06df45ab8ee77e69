"""If the names of the columns fill 4 KiB, the node sends messages without a row for ever.

Cause: query__batch tests the size of the buffer before its first step.
Cure: put at least one row into each message.
"""

from node import node, report, wire

with node() as server:
    client = server.connect()
    client.start_query(f"SELECT 1 AS {'n' * 5000}")
    report(all(client.receive().body.endswith(wire.MORE_ROWS) for _ in range(100)))
