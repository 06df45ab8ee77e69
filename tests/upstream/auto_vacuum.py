"""PRAGMA auto_vacuum as the first statement of a database is accepted and has no effect.

Cause: the first page is written when the database is opened.
Cure: document that a VACUUM has to follow, or refuse it.
"""

from node import node, report

with node() as server:
    client = server.connect()
    client.exec("PRAGMA auto_vacuum = FULL; CREATE TABLE t (a)")
    report(client.integer("PRAGMA auto_vacuum") == 0)
