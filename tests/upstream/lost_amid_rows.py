"""A connection that ends amid rows, in a transaction that has written, keeps the lock for ever.

Cause: after a failed write, gateway__close waits for the query, which only the callback of a successful write resumes.
Cure: resume a cancelled query in conn_write_cb whatever the status.
"""

from node import ENDLESS, node, report

with node() as server:
    client = server.connect()
    client.exec("BEGIN; CREATE TABLE t (a)")
    client.start_query(f"{ENDLESS} SELECT i FROM n")
    client.receive()
    client.socket.close()
    report(server.is_out_of_order())
