"""Python's own SQLite, whatever a program has put into `sys.modules["sqlite3"]`.

This is the extension beneath that package. Importing the package would also leave its `dbapi2` in `sys.modules`, where a
program that has replaced the package would find it.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import sqlite3 as sqlite3
else:
    import _sqlite3 as sqlite3

    Sequence.register(sqlite3.Row)
