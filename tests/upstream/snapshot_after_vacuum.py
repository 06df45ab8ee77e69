"""A snapshot or a dump of a database that has just shrunk overwrites the heap.

Cause: VfsAcquireSnapshot allocates its list of pages for the size that the database has with its WAL, and fills it from the
database without the WAL.
Cure: allocate for the larger of the two, or copy only the pages that remain.
"""

from node import may_fail, node, report, wire

with node() as server:
    client, reader = server.connect(), server.connect()
    client.socket.settimeout(30)
    client.exec("CREATE TABLE t AS SELECT zeroblob(8000000) AS a")
    # Its transaction prevents a checkpoint.
    reader.exec("BEGIN")
    reader.query("SELECT count(*) FROM t")
    client.exec("DELETE FROM t")
    client.exec("VACUUM")
    with may_fail():
        client.ask(wire.DUMP, wire.text("test"))
        client.exec("INSERT INTO t VALUES (zeroblob(1000000))")
    report(server.is_out_of_order())
