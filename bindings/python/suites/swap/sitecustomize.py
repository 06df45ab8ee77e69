"""Gives a program, and each Python that it starts, quorate.sqlite3 as its sqlite3."""

import os
import sys
from pathlib import Path
from typing import Any

try:
    from quorate import sqlite3
except Exception as error:
    # Python would only print an exception of this file, and the tests would pass on its own sqlite3.
    sys.exit(f"quorate.sqlite3 cannot be imported: {error}")

sys.modules["sqlite3"] = sqlite3

if os.environ.get("SUITE_BEGINS_WITH_FILE"):
    connect = sqlite3.connect

    def connect_to_file(database: Any, *arguments: Any, **options: Any) -> Any:
        """Create an empty file first, so that the tests can delete their database as a file."""
        path = os.fsdecode(database)
        if path and ":" not in path and not os.path.lexists(path) and os.path.isdir(os.path.dirname(path) or "."):
            Path(path).touch()
        return connect(database, *arguments, **options)

    sqlite3.connect = sqlite3.dbapi2.connect = connect_to_file
