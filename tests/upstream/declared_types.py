"""A value that does not match a column declared BOOLEAN, DATE, DATETIME or TIMESTAMP aborts the node.

Cause: value_type in query.c asserts what SQLite does not enforce. It also sends NULL in a BOOLEAN as false.
Cure: send such a value with its own type.
"""

from node import may_fail, node, report

with node() as server:
    client = server.connect()
    client.exec("CREATE TABLE t (a BOOLEAN); INSERT INTO t VALUES ('yes')")
    with may_fail():
        client.query("SELECT a FROM t")
    report(server.is_out_of_order())
