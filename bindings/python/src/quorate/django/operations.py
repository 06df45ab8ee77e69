"""Operations that depend on the node's SQLite rather than on the one that Python links."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from django.db.backends.sqlite3 import operations

from quorate import ProgrammingError
from quorate.django._values import literal


class DatabaseOperations(operations.DatabaseOperations):
    def bulk_batch_size(self, fields: Sequence[Any], objs: Sequence[Any]) -> int:
        size: int = super().bulk_batch_size(fields, objs)
        # For one field, Django 5.2 takes 500 whatever the limit is.
        return min(size, self.connection.features.max_query_params) if fields else size

    def force_group_by(self) -> list[str]:
        return ["GROUP BY TRUE"] if self.connection.get_database_version() < (3, 39) else []

    def _quote_params_for_last_executed_query(self, params: Iterable[Any]) -> tuple[str, ...]:
        # Django would send a query for each one that it logs, even in a transaction that has failed.
        return tuple(map(_shown, params))


def _shown(value: Any) -> str:
    try:
        return literal(value)
    except ProgrammingError:
        # The statement has failed with this error, which Django raises after it has logged the statement.
        return repr(value)
