"""The log of a database of 1 MB grows by 1 MB with each rewrite, up to 8,192 times.

Cause: the threshold and the trailing of snapshots count entries, and cannot be changed while the node runs.
Cure: add a threshold in bytes.
"""

from node import node, report

with node() as server:
    client = server.connect()
    client.socket.settimeout(60)
    client.exec("CREATE TABLE t AS SELECT 1 AS a")
    for _ in range(100):
        client.exec("UPDATE t SET a = randomblob(1000000)")
    report(sum(file.stat().st_size for file in server.directory.iterdir()) > 100e6)
