"""Runs CPython's own tests of sqlite3 on quorate.sqlite3.

    python bindings/python/suites/cpython.py

It needs Python 3.11 with its package `test`. It prints how many tests pass, and fails if one fails for a cause that is not
named here.
"""

from __future__ import annotations

import os
import re
import shutil
import sys
import tempfile
import unittest
import warnings
from collections import Counter
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "src"))

from quorate import sqlite3

MODULES = ("backup", "dbapi", "dump", "factory", "hooks", "regression", "transactions", "types", "userfunctions")
# By the name of a test and the text of its failure. The first match counts.
CAUSES = {
    "`set_authorizer`": r"set_authorizer is not supported",
    "`getlimit` and `setlimit`": r"[gs]etlimit is not supported",
    "a database is a directory": (
        r"IsADirectoryError|undecodable|test_connection_bad_reinit|test_error_code_on_exception|test_ctx_mgr_rollback_if_commit"
    ),
    "undocumented or deprecated: calling a connection, `__init__` again, `enable_shared_cache`": (
        r"'Connection' object is not callable|test_connection_reinit|enable_shared_cache"
    ),
    "what sqlite3 refuses works: a cursor within its own call, a buffer with gaps, a list that changes": (
        r"test_recursive_cursor|non_contiguous_blob|test_bind_mutating_list"
    ),
    "`backup` copies `main`, in one step": r"BackupTests.test_(database_source_name|modifying_progress|progress)\b",
    "`iterdump` has other statements": r"DumpTests",
    "a text that is not UTF-8": r"test_error_msg_decode_error",
    "a function cannot use its own connection": r"test_table_lock_cursor_non_readonly_select",
    "`PRAGMA count_changes`": r"PRAGMA count_changes",
}


class Result(unittest.TestResult):
    def stopTest(self, test: unittest.TestCase) -> None:
        # A test that could not delete its database must not make the next one fail.
        for path in Path().glob("@test*"):
            shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink()
        super().stopTest(test)


def main() -> int:
    sys.modules["sqlite3"] = sqlite3
    warnings.simplefilter("ignore")
    result = Result()
    with tempfile.TemporaryDirectory() as folder:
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
