"""A statement goes on after its client has gone.

Cause: conn.c does not read from a connection while a request is in progress, so neither a hang-up nor INTERRUPT is noticed.
Cure: watch the socket meanwhile, and call leader_exec_abort at a hang-up. Requests behind the stopped one must not run,
because SQLite has rolled their transaction back.
"""

import time

from node import ENDLESS, node, report

with node() as server:
    client = server.connect()
    client.start_query(f"{ENDLESS} SELECT count(*) FROM n")
    client.socket.close()
    time.sleep(1)
    before = server.seconds_of_work()
    time.sleep(2)
    report(server.seconds_of_work() - before > 0.05)
