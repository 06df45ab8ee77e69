"""ATTACH of an expression or a parameter is allowed, and ATTACH ':memory:' is not.

Cause: SQLite gives vfsAuthorizer NULL for a name that is not a literal, and that passes.
Cure: refuse NULL, and allow ':memory:'.
"""

from node import node, report

with node() as server:
    report(not server.connect().error("ATTACH 'ot' || 'her' AS other"))
