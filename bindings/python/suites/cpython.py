"""Runs CPython's own tests of sqlite3 on quorate.sqlite3.

    python bindings/python/suites/cpython.py

It needs Python's package `test`. It prints how many tests pass, and fails if one fails for a cause that is not
named here. With SUITE_PLACE=follower, the databases are those of a follower.
"""

from __future__ import annotations

import itertools
import os
import re
import sys
import tempfile
import unittest
import warnings
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.extend(str(Path(__file__).resolve().parents[1] / name) for name in ("src", "tests", "suites/swap"))

from followers import member_of_suite
from on_follower import placed

from quorate import sqlite3

MODULES = ("backup", "dbapi", "dump", "factory", "hooks", "regression", "transactions", "types", "userfunctions")
# By the name of a test and the text of its failure. The first match counts.
CAUSES = {
    "a path must be UTF-8": r"undecodable",
    "it expects an empty directory to be refused": r"test_connection_bad_reinit|test_error_code_on_exception",
    "`connect` also takes its arguments by position": r"test_connect_positional_arguments|_as_positional_arg",
    "a factory gets a URI, and must open that": r"test_factory_database_arg",
    "its child process makes the file with the standard module": r"test_ctx_mgr_rollback_if_commit_failed",
    "it needs a database in memory, whose backup begins again after a write": r"test_modifying_progress",
    "on_follower.py has left an earlier test's file": r"(?s)test_open_unquoted_uri.*os.path.exists.*True is not false",
}


def with_files(connect: Callable[..., Any]) -> Callable[..., Any]:
    """Most of the tests use `:memory:`, which would not reach the VFS."""
    numbers = itertools.count()

    def connect_to_file(database: Any, *arguments: Any, **options: Any) -> Any:
        return connect(f"{next(numbers)}.db" if database == ":memory:" else database, *arguments, **options)

    return connect_to_file


def main() -> int:
    sys.modules["sqlite3"] = sqlite3
    warnings.simplefilter("ignore")
    result = unittest.TestResult()
    with tempfile.TemporaryDirectory() as folder, member_of_suite(True) as member:
        os.environ["SUITE_MEMBER"] = member
        sqlite3.connect = with_files(placed(sqlite3.connect))
        os.chdir(folder)
        unittest.defaultTestLoader.loadTestsFromNames([f"test.test_sqlite3.test_{name}" for name in MODULES]).run(result)
    failed = {getattr(test, "test_case", test).id(): text for test, text in result.errors + result.failures}
    causes: Counter[str | None] = Counter()
    for name, text in failed.items():
        cause = next((cause for cause, pattern in CAUSES.items() if re.search(pattern, f"{name}\n{text}")), None)
        causes[cause] += 1
        print(f"{name}: {cause or text}")
    tried = result.testsRun - len(result.skipped)
    print(f"{tried - len(failed)} of {tried} pass")
    for cause, count in causes.most_common():
        print(f"| {count} | {cause or 'no known cause'} |")
    return int(None in causes)


if __name__ == "__main__":
    sys.exit(main())
