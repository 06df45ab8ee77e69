"""INTERRUPT does not stop the rows of a query.

Cause: conn_write_cb reads the next request only after the last row.
Cure: read while rows are sent.
"""

from node import ENDLESS, node, report, wire

with node() as server:
    client = server.connect()
    client.start_query(f"{ENDLESS} SELECT i FROM n")
    client.send(wire.INTERRUPT, wire.word(0))
    report(all(client.receive().kind == wire.ROWS for _ in range(2000)))
