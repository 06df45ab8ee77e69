"""The programs whose tests run.py runs, and the known causes of their failures."""

from __future__ import annotations

from typing import NamedTuple


class Program(NamedTuple):
    name: str
    package: str
    version: str
    tests: tuple[str, ...]
    """The arguments of pytest."""
    folder: str = "."
    begins_with_file: bool = False
    """Whether each database begins as an empty file, because the tests delete it with `os.unlink`."""
    is_from_debian: bool = False
    loads_sqlite_vec: bool = False

    def __str__(self) -> str:
        return f"{self.package}=={self.version}"


PROGRAMS = [
    Program("Flask's tutorial", "flask", "3.1.3", ("tests",), folder="examples/tutorial"),
    Program("dataset", "dataset", "2.0.0", ("test",)),
    # Without the tests that need the settings and the manual, which its package lacks.
    Program("diskcache", "diskcache", "5.6.4", ("tests", "--ignore-glob=*djangocache.py", "--ignore-glob=*doctest.py")),
    # The tests of its storage in SQLite.
    Program("huey", "huey", "3.5.5", ("huey/tests/test_storage.py", "-k", "TestSqlite"), begins_with_file=True),
    # Its packages on PyPI have no tests.
    Program("peewee", "peewee", "3.17.7", ("tests/__init__.py",), begins_with_file=True, is_from_debian=True),
    Program("sqlite-utils", "sqlite-utils", "4.4", ("tests",)),
    Program("aiosqlite", "aiosqlite", "0.22.1", ("aiosqlite/tests/smoke.py",), begins_with_file=True),
    Program("sqlitedict", "sqlitedict", "2.1.0", ("tests",), begins_with_file=True),
    # The tests of its data layer.
    Program("coverage.py", "coverage", "7.18.1", ("tests/test_data.py", "tests/test_sqlitedb.py")),
    # The tests of its database and its library.
    Program("beets", "beets", "2.14.1", ("test/dbcore", "test/library", "test/test_library.py")),
    Program(
        "langgraph's checkpointer", "langgraph-checkpoint-sqlite", "3.2.0", ("tests", "-p", "no:flaky"), loads_sqlite_vec=True
    ),
]

# By the name of a test and the text of its failure. The first match counts.
CAUSES = {
    "it wants a file": r"[Ii]s a directory|IsADirectoryError",
    # sqlitedict neither opens nor deletes what is not a file.
    "it asks `os.path.isfile`, or removes the folder": r"file \S+ does not exist|Directory not empty|SqliteDictAutocommitTest",
    # coverage.py hashes its database, logs its size, and expects SQLite to read a journal or refuse a file that a test wrote.
    "it reads the file, or writes it or its journal": (
        r"::test_(skipping_duplicates|debug_output_with_debug_option|reading_\w*with_hostile_journal|open_fails_on_bad_db)"
    ),
    "a connection with functions has a thread": r"::test_dead_thread_dbs_are_reaped\n(?s:.*)active_count",
    # Its authors mark these as flaky.
    "it races with the clock": r"test_ttl::\w+\nfailure: (assert|AssertionError)",
    "`set_authorizer`": r"set_authorizer is not supported",
    "ATTACH of another database": r"not authorized: ATTACH",
    "the journal mode is always WAL": r"test_wal::|::test_(enable|disable)_wal",
    "`PRAGMA synchronous` and `mmap_size` are the node's": r"test_core::test_pragmas",
    "a NUL in a text": r"has a NUL",
}
