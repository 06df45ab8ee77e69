"""An idle connection to each database of the process.

Django opens a connection for each request. This one keeps the node running between them, and the links to it and the cached
pages for the next. A throwaway database lives as long as it does.
"""

from __future__ import annotations

import atexit
import sqlite3

from quorate._process import PerProcess
from quorate.sqlite3._connection import connect

_kept: PerProcess[dict[str, sqlite3.Connection]] = PerProcess(dict)


def keep(name: str) -> None:
    if name not in (kept := _kept.get()):
        connection = connect(name, check_same_thread=False)
        if kept.setdefault(name, connection) is not connection:
            connection.close()


def release(place: str | None = None) -> None:
    """Close those of a connection string without its options, or all."""
    for name in [*(kept := _kept.get())]:
        if place in (None, name.partition("?")[0]) and (connection := kept.pop(name, None)):
            connection.close()


atexit.register(release)
