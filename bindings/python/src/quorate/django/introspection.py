"""Introspection that hides the driver's internal tables."""

from __future__ import annotations

from typing import Any

from django.db.backends.sqlite3 import introspection

from quorate._statements import RECEIPTS_TABLE


class DatabaseIntrospection(introspection.DatabaseIntrospection):
    def get_table_list(self, cursor: Any) -> list[Any]:
        return [table for table in super().get_table_list(cursor) if table.name != RECEIPTS_TABLE]
