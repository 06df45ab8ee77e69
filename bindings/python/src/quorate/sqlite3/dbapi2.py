"""The contents of quorate.sqlite3. Libraries also import them from here, as they do from the standard `sqlite3.dbapi2`."""

# `iterdump` imports this by its name, under which it would not be found once this package is in the place of sqlite3.
import sqlite3.dump  # noqa: F401
from sqlite3.dbapi2 import *  # noqa: F403

from quorate.sqlite3._connection import Connection as Connection
from quorate.sqlite3._connection import connect as connect  # type: ignore[no-redef]
