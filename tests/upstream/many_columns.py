"""A row of 33 or more columns can overrun the buffer of a connection. It shows surely under valgrind.

Cause: tuple_encoder__init clears the header of a row before buffer__advance has made room for it.
Cure: swap the two.
"""

from node import ENDLESS, may_fail, node, report

with node() as server:
    with may_fail():
        for length in range(0, 1200, 8):
            columns = ", ".join(["1"] * 127)
            client = server.connect()
            client.query(f"{ENDLESS} SELECT iif(i = 1, zeroblob({length}), 1), {columns} FROM n LIMIT 20")
            client.socket.close()
    report(server.is_out_of_order())
