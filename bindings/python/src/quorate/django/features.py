"""Database features, and the tests in Django's suite that do not apply to this backend."""

from __future__ import annotations

import django
from django.db.backends.sqlite3 import features
from django.utils.functional import cached_property

_CREATION = "backends.sqlite.test_creation.TestDbSignatureTests"
# Each test with a release of Django from which on it exists.
_SKIPS = {
    "The clone of a test database is no file.": {
        f"{_CREATION}.test_get_test_db_clone_settings_name": (5, 2),
        f"{_CREATION}.test_setup_worker_connection_respects_test_database_name": (6, 1),
    },
    "dbshell does not run the program sqlite3 on a file.": {
        "dbshell.test_sqlite.SqliteDbshellCommandTestCase.test_non_zero_exit_status_when_path_to_db_is_path": (5, 2),
    },
    "Django takes each connection of SQLite for usable.": {
        "backends.tests.BackendTestCase.test_is_usable_after_database_disconnects": (5, 2),
    },
    "A transaction that has begun holds the lock of the whole database.": {
        "delete_regress.tests.DeleteLockingTest.test_concurrent_delete": (5, 2),
    },
}


class DatabaseFeatures(features.DatabaseFeatures):
    test_db_allows_multiple_connections = True
    # They expect a plain BEGIN. A later test relies on the connection that the second opens.
    django_test_expected_failures = features.DatabaseFeatures.django_test_expected_failures | {
        "backends.base.test_base.DatabaseWrapperLoggingTests.test_commit_debug_log",
        "backends.sqlite.tests.TestTransactionMode.test_default_transaction_mode",
    }

    @cached_property
    def django_test_skips(self) -> dict[str, set[str]]:
        skips = dict(super().django_test_skips)
        for reason, tests in _SKIPS.items():
            skips[reason] = {test for test, release in tests.items() if release <= django.VERSION[:2]}
        return skips
