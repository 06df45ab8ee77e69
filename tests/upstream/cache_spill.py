"""A write that is larger than the page cache fails or aborts the node once a part of it is rolled back.

Cause: the VFS expects the frames of a transaction to be appended, but SQLite writes over those that it has spilled.
Cure: allow that, or turn cache_spill off.
"""

from node import ENDLESS, node, report

with node() as server:
    client = server.connect()
    client.socket.settimeout(30)
    rows = f"{ENDLESS} INSERT INTO t SELECT zeroblob(100) FROM n LIMIT 50000"
    error = client.error(f"CREATE TABLE t (a); SAVEPOINT s; {rows}; ROLLBACK TO s; INSERT INTO t VALUES (1); RELEASE s")
    report(bool(error) or server.is_out_of_order())
