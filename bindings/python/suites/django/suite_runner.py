"""Runs those of Django's tests that may use a database, and writes the result of each to the file SUITE_RESULTS."""

import json
import os
import unittest
from pathlib import Path

from django.test import SimpleTestCase
from django.test.runner import DiscoverRunner
from django.test.utils import iter_test_cases

# Their tests are about the backend, even those that may not query it.
WHOLE_APPS = ("backends", "dbshell", "migrations", "test_runner", "test_utils")


def is_wanted(test):
    if test.id().partition(".")[0] in WHOLE_APPS or not isinstance(test, SimpleTestCase):
        return True
    return bool(test.databases)


class Result(unittest.TextTestResult):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.passed = []

    def addSuccess(self, test):
        super().addSuccess(test)
        self.passed.append(test)


class Runner(DiscoverRunner):
    def get_resultclass(self):
        return Result

    def load_tests_for_label(self, label, discover_kwargs):
        tests = filter(is_wanted, iter_test_cases(super().load_tests_for_label(label, discover_kwargs)))
        if only := os.environ.get("SUITE_ONLY"):
            names = set(json.loads(Path(only).read_text()))
            tests = (test for test in tests if test.id() in names)
        found = list(tests)
        self.names = [*getattr(self, "names", ()), *(test.id() for test in found)]
        return unittest.TestSuite(found)

    def suite_result(self, suite, result, **options):
        # A test has no result of its own if its class could not be set up, or was skipped there.
        results = {name: ["skipped", "its class did not run"] for name in self.names}
        for test, reason in result.skipped:
            whole = getattr(test, "test_case", test)
            # A test passes if all its subtests do that are not skipped.
            results[whole.id()] = ["skipped", str(reason)] if whole is test else ["passed", ""]
        results.update({test.id(): ["passed", ""] for test in result.passed})
        results.update({test.id(): ["skipped", "expected to fail"] for test, _ in result.expectedFailures})
        results.update({test.id(): ["failed", "expected to fail"] for test in result.unexpectedSuccesses})
        for test, text in result.failures + result.errors:
            results[getattr(test, "test_case", test).id()] = ["failed", text]
        Path(os.environ["SUITE_RESULTS"]).write_text(json.dumps(results))
        return 0
