"""Database features, and the tests in Django's suite that do not apply to this backend."""

from __future__ import annotations

import django
from django.db.backends.sqlite3 import features
from django.utils.functional import cached_property

_QUOTES_IN_JSON = "SQLite does not parse escaped double quotes in the JSON path notation"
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
    "A transaction that has begun holds the lock of the whole database.": {
        "delete_regress.tests.DeleteLockingTest.test_concurrent_delete": (5, 2),
    },
    "A client cannot lower the limits of the node's SQLite.": {
        "backends.sqlite.test_features.FeaturesTests.test_max_query_params_respects_variable_limit": (6, 0),
        "backends.sqlite.test_operations.SQLiteOperationsTests.test_bulk_batch_size_respects_variable_limit": (6, 0),
        "backends.sqlite.tests.LastExecutedQueryTest.test_parameter_count_exceeds_variable_or_column_limit": (6, 1),
    },
}


class DatabaseFeatures(features.DatabaseFeatures):
    """Feature flags for the node's SQLite version. Django's own backend checks the SQLite that Python links instead."""

    test_db_allows_multiple_connections = True
    supports_uuid7_function = True

    @cached_property
    def max_query_params(self) -> int:
        most: int = self.connection.server().most_parameters
        return most if django.VERSION >= (6, 0) else min(most, features.DatabaseFeatures.max_query_params)

    @cached_property
    def can_return_columns_from_insert(self) -> bool:
        return bool(self.connection.server().has_returning)

    @cached_property
    def can_return_rows_from_bulk_insert(self) -> bool:
        return bool(self.can_return_columns_from_insert)

    @cached_property
    def can_return_rows_from_update(self) -> bool:
        return bool(self.can_return_columns_from_insert)

    @cached_property
    def can_alter_table_drop_column(self) -> bool:
        return bool(self.connection.get_database_version() >= (3, 35, 5))

    @cached_property
    def supports_aggregate_order_by_clause(self) -> bool:
        return bool(self.connection.get_database_version() >= (3, 44))

    @cached_property
    def django_test_skips(self) -> dict[str, set[str]]:
        skips = dict(super().django_test_skips)
        for reason, tests in _SKIPS.items():
            skips[reason] = {test for test, release in tests.items() if release <= django.VERSION[:2]}
        skips.pop(_QUOTES_IN_JSON, None)
        if self.connection.get_database_version() < (3, 47):
            skips[_QUOTES_IN_JSON] = {"model_fields.test_jsonfield.TestQuerying.test_lookups_special_chars_double_quotes"}
        return skips
