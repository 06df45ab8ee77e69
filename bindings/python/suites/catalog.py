"""The programs whose tests run.py runs, and the known causes of their failures."""

from __future__ import annotations

import os
from typing import NamedTuple


class Program(NamedTuple):
    name: str
    package: str
    version: str
    tests: tuple[str, ...]
    """The arguments of pytest."""
    folder: str = "."
    is_from_debian: bool = False

    def __str__(self) -> str:
        return f"{self.package}=={self.version}"


PROGRAMS = [
    Program("Flask's tutorial", "flask", "3.1.3", ("tests",), folder="examples/tutorial"),
    Program("dataset", "dataset", "2.0.0", ("test",)),
    # Without the tests that need the settings and the manual, which its package lacks.
    Program("diskcache", "diskcache", "5.6.4", ("tests", "--ignore-glob=*djangocache.py", "--ignore-glob=*doctest.py")),
    # The tests of its storage in SQLite.
    Program("huey", "huey", "3.5.5", ("huey/tests/test_storage.py", "-k", "TestSqlite")),
    # Its packages on PyPI have no tests.
    Program("peewee", "peewee", "3.17.7", ("tests/__init__.py",), is_from_debian=True),
    Program("sqlite-utils", "sqlite-utils", "4.4", ("tests",)),
    Program("aiosqlite", "aiosqlite", "0.22.1", ("aiosqlite/tests/smoke.py",)),
    Program("sqlitedict", "sqlitedict", "2.1.0", ("tests",)),
    # The tests of its data layer.
    Program("coverage.py", "coverage", "7.18.1", ("tests/test_data.py", "tests/test_sqlitedb.py")),
    # The tests of its database and its library.
    Program("beets", "beets", "2.14.1", ("test/dbcore", "test/library", "test/test_library.py")),
    Program("langgraph's checkpointer", "langgraph-checkpoint-sqlite", "3.2.0", ("tests", "-p", "no:flaky")),
]

# By the name of a test and the text of its failure. The first match counts.
CAUSES = {
    "it copies the file": r"is a copy of the file",
    "it attaches with `immutable=1`": r"unable to open database: \S+immutable=1",
    "it reads or writes the file or its journal": (
        r"test_create_database|test_integrity_check|test_skipping_duplicates|test_reading_\w*hostile_journal|_on_bad_db"
        r"|test_debug_output_with_debug_option"
    ),
    "it lists or removes the folder": r"does_not_create_file|Directory not empty|There should be \d files matching",
    "`journal_mode` changes nothing": r"test_enable_(disable_)?wal|test_query_(comment_prefixed_)?pragma\n",
    "there is no memory mapping": r"test_core::test_pragmas",
    # Its authors mark these as flaky.
    "it races with the clock": r"test_ttl::\w+\nfailure: (assert|AssertionError)",
}
if os.environ.get("SUITE_PLACE") == "follower":
    CAUSES["it copies or attaches a file of on_follower.py"] = (
        r"::test_attach|_record_is_equivalent|other_db\.file|MigrationTest"
    )
