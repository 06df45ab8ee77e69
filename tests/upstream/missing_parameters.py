"""A statement runs with NULL for the parameters that a request lacks.

Cause: bind__params does not compare their number with sqlite3_bind_parameter_count.
Cure: refuse the request.
"""

from node import node, report

with node() as server:
    report(not server.connect().error("CREATE TABLE t (a); INSERT INTO t VALUES (?)"))
