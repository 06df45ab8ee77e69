"""After another connection has changed a table, SELECT * returns the old columns once.

Cause: query__batch writes the names before the first step, in which SQLite notices the new schema.
Cure: step first.
"""

from node import node, report, wire

with node() as server:
    reader, writer = server.connect(), server.connect()
    reader.exec("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
    writer.exec("ALTER TABLE t ADD COLUMN b")
    report(reader.query("SELECT * FROM t")[:8] == wire.word(1))
