"""A leader answers queries after its followers' election timeout has passed, when another leader may have changed the data.

Cause: `exec_needs_barrier` in `leader.c` asks no follower, and `tickLeader` in `raft/tick.c` takes up to two timeouts.
Cure: run a query only while a majority has recently confirmed the leader, or after a round of heartbeats.
"""

import time

from node import node, report, wire

ELECTION_TIMEOUT = 3

with node() as server, node(2) as second, node(3) as third:
    client = server.connect()
    client.socket.settimeout(30)
    for number, other in [(2, second), (3, third)]:
        client.ask(wire.ADD, wire.word(number) + wire.text(other.address))
        client.ask(wire.ASSIGN, wire.word(number) + wire.word(0))
    client.exec("CREATE TABLE account AS SELECT 100 AS balance")
    # The leader cannot tell this from a cut network, behind which the two would elect one of themselves.
    second.kill()
    third.kill()
    time.sleep(ELECTION_TIMEOUT + 0.05)
    try:
        report(client.integer("SELECT balance FROM account") == 100)
    except wire.Failure:
        report(False)
