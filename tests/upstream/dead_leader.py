"""Followers wait for 3 to 6 seconds although their leader has died and refuses connections.

Cause: only the election timeout starts an election, and a short one costs a busy leader its role.
Cure: start an election when the connection to the leader is refused, or offer a call that does.
"""

import time

from node import Client, node, report, wire

with node() as server, node(2) as second, node(3) as third:
    client = Client(server.address)
    client.socket.settimeout(30)
    for number, other in [(2, second), (3, third)]:
        client.ask(wire.ADD, wire.word(number) + wire.text(other.address))
        client.ask(wire.ASSIGN, wire.word(number) + wire.word(0))
    time.sleep(1)
    server.kill()
    time.sleep(2)
    report(Client(second.address).leader().id in (0, 1))
