"""The interface of Python's sqlite3, on dqlite: `from quorate import sqlite3` in place of `import sqlite3`.

    connection = sqlite3.connect("shop.db")                        # a directory with a database of dqlite
    connection = sqlite3.connect(":memory:")                       # a throwaway database
    connection = sqlite3.connect("dqlite://10.0.0.1:9001/shop")    # a cluster

To make other libraries use it, set `sys.modules["sqlite3"] = sqlite3` before they are imported.

Where quorate's own connections differ from those of sqlite3, these follow sqlite3: `with` does not close, an invalid
statement raises OperationalError, values are returned as they are stored, and foreign keys are off until a pragma
switches them on. docs/python-porting.md lists the features that are unavailable with a server.
"""

from quorate.sqlite3 import dbapi2 as dbapi2
from quorate.sqlite3.dbapi2 import *  # noqa: F403
from quorate.sqlite3.dbapi2 import __all__ as __all__
from quorate.sqlite3.dbapi2 import __getattr__ as __getattr__
