"""Four slow statements stop every other statement.

Cause: statements run on libuv's pool of four threads, which raft also needs for its files and connections.
dqlite_node_set_pool_thread_count has no effect.
Cure: run statements on threads of their own.
"""

from node import ENDLESS, node, report

with node() as server:
    clients = [server.connect() for _ in range(4)]
    for client in clients:
        client.start_query(f"{ENDLESS} SELECT count(*) FROM n")
    report(server.is_out_of_order())
