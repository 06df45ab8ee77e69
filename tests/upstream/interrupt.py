"""INTERRUPT does not stop the rows of a query.

Cause: conn_write_cb reads the next request only after the last row.
Cure: read while rows are sent.
"""

from node import ENDLESS, INTERRUPT, ROWS, node, report, word

with node() as server:
    client = server.connect()
    client.start_query(f"{ENDLESS} SELECT i FROM n")
    client.send(INTERRUPT, word(0))
    report(all(client.receive()[0] == ROWS for _ in range(2000)))
