"""Gives a program, and each Python that it starts, quorate.sqlite3 as its sqlite3."""

import sys

try:
    from on_follower import placed

    from quorate import sqlite3
except Exception as error:
    # Python would only print an exception of this file, and the tests would pass on its own sqlite3.
    sys.exit(f"quorate.sqlite3 cannot be imported: {error}")

sqlite3.connect = placed(sqlite3.connect)
sys.modules["sqlite3"] = sys.modules["sqlite3.dbapi2"] = sqlite3
