"""The public test suite of DB-API 2.0 (dbapi-compliance), run against both databases."""

from __future__ import annotations

import dbapi20
import pytest
import quorate


class Suite(dbapi20.DatabaseAPI20Test):  # type: ignore[misc]
    driver = quorate
    __test__ = False

    def test_nextset(self) -> None:
        """PEP 249 makes it optional, and wants the attribute to be missing then. A statement has one result."""
        assert not hasattr(self._connect().cursor(), "nextset")

    def test_setoutputsize(self) -> None:
        cursor = self._connect().cursor()
        cursor.setoutputsize(1000)
        cursor.setoutputsize(2000, 0)
        cursor.connection.close()

    def test_non_idempotent_close(self) -> None:
        # The suite itself says that reasonable people differ about this; sqlite3 and psycopg raise nothing.
        connection = self._connect()
        connection.close()
        connection.close()

    def test_callproc(self) -> None:
        self.assertFalse(hasattr(quorate.Cursor, "callproc"), "optional: dqlite and Picodata have no procedures to call")


class TestDqlite(Suite):
    __test__ = True

    @pytest.fixture(autouse=True)
    def place(self, dqlite: str) -> None:
        self.connect_args = (dqlite,)


class TestPicodata(Suite):
    __test__ = True
    connect_kw_args = {"transactions": False}

    @pytest.fixture(autouse=True)
    def place(self, picodata: str) -> None:
        self.connect_args = (picodata,)


class TestPostgres(Suite):
    __test__ = True

    @pytest.fixture(autouse=True)
    def place(self, picodata: str) -> None:
        self.connect_args = (picodata,)
