"""Python's sqlite3, on dqlite: `from quorate import sqlite3` in place of `import sqlite3`.

    connection = sqlite3.connect("shop.db")                        # an embedded database
    connection = sqlite3.connect("dqlite://10.0.0.1:9001/shop")    # a cluster

Only `connect` and `Connection` are this module's own, and they only choose quorate's VFS. To make other libraries use them, set
`sys.modules["sqlite3"] = sys.modules["sqlite3.dbapi2"] = sqlite3` before those are imported.
"""

from quorate.sqlite3 import dbapi2 as dbapi2
from quorate.sqlite3.dbapi2 import *  # noqa: F403
