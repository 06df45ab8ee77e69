"""A row is stored as it was when the program gave it, whatever the program does with its objects afterwards."""

from __future__ import annotations

import collections
import json
import sqlite3 as standard
import uuid
from collections.abc import Callable, Iterator
from typing import Any

import pytest
import quorate
from quorate import _adapters

NUMBERS = range(3)


class Adapted:
    n = 0


class Conforming:
    n = 0

    def __conform__(self, protocol: object) -> str:
        return str(self.n)


class Key(uuid.UUID):
    pass


def refilled(make: Callable[[], Any], fill: Callable[[Any, int], object], row: Callable[[Any], Any]) -> Iterator[Any]:
    one = make()
    for n in NUMBERS:
        fill(one, n)
        yield row(one)


def put_first(one: Any, n: int) -> None:
    one[0] = 48 + n


def put_n(one: Any, n: int) -> None:
    one.n = n


# How an object is made and filled, and the type of its column on PostgreSQL.
OF_SQLITE: dict[str, tuple[Callable[[], Any], Callable[[Any, int], object], str]] = {
    "bytearray": (lambda: bytearray(1), put_first, "BYTEA"),
    "memoryview": (lambda: memoryview(bytearray(1)), put_first, "BYTEA"),
    "adapted": (Adapted, put_n, "TEXT"),
    "conforming": (Conforming, put_n, "TEXT"),
}
VALUES = {
    **OF_SQLITE,
    "dict": (lambda: {"a": [0]}, lambda one, n: put_first(one["a"], n), "JSONB"),
    "list": (lambda: [0], put_first, "BIGINT[]"),
    "Json": (lambda: quorate.Json([0]), lambda one, n: put_first(one.value, n), "JSONB"),
    "subclass": (lambda: Key(int=0), lambda one, n: object.__setattr__(one, "int", n), "UUID"),
}


@pytest.fixture(autouse=True)
def adapter(monkeypatch: pytest.MonkeyPatch) -> None:
    for adapters, protocol in (_adapters.adapters, quorate.PrepareProtocol), (standard.adapters, standard.PrepareProtocol):
        monkeypatch.setitem(adapters, (Adapted, protocol), lambda one: str(one.n))


def stored(connection: Any, table: str) -> list[Any]:
    rows = [value for (value,) in connection.execute(f"SELECT v FROM {table}").fetchall()]
    connection.execute(f"DELETE FROM {table}")
    return rows


@pytest.mark.parametrize("kind", VALUES)
def test_many_rows_are_stored_as_single_ones(url: str, table: str, kind: str) -> None:
    make, fill, column = VALUES[kind]
    is_dqlite, insert = url.startswith("dqlite"), f"INSERT INTO {table} VALUES (?)"

    def rows() -> Iterator[Any]:
        return refilled(make, fill, lambda one: (one,))

    with quorate.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (v {'' if is_dqlite else column})")
        for row in rows():
            connection.execute(insert, row)
        wanted = stored(connection, table)
        assert len(set(map(repr, wanted))) == len(NUMBERS)
        connection.executemany(insert, rows())
        assert stored(connection, table) == wanted
        connection.pool.send_batch((insert, row) for row in rows())
        assert stored(connection, table) == wanted


@pytest.mark.parametrize("kind", VALUES)
def test_copy_stores_each_row_as_it_was(picodata: str, table: str, kind: str) -> None:
    make, fill, column = VALUES[kind]
    with quorate.connect(picodata.replace("picodata://", "postgres://"), autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (v {column})")
        with connection.cursor().copy(f"COPY {table} FROM STDIN") as copy:
            for row in refilled(make, fill, lambda one: (one,)):
                copy.write_row(row)
        assert len(set(map(repr, stored(connection, table)))) == len(NUMBERS)


@pytest.mark.parametrize("make", [list, collections.deque, collections.UserList])
def test_a_row_of_any_type_may_be_refilled(dqlite: str, table: str, make: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    # With an adapter, each row is copied for that.
    monkeypatch.undo()
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (v)")
        connection.executemany(f"INSERT INTO {table} VALUES (?)", refilled(lambda: make([0]), put_first, lambda one: one))
        assert stored(connection, table) == [48, 49, 50]


def test_a_mapping_may_be_refilled(dqlite: str, table: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.undo()
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (v)")
        rows = refilled(collections.UserDict, lambda one, n: one.update(v=[n]), lambda one: one)
        connection.executemany(f"INSERT INTO {table} VALUES (:v)", rows)
        assert list(map(json.loads, stored(connection, table))) == [[0], [1], [2]]


def test_an_adapter_is_applied_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(_adapters.adapters, (float, quorate.PrepareProtocol), lambda value: value + 1)
    connection = quorate.connect(":memory:")
    connection.execute("CREATE TABLE t (v UNIQUE)")
    with pytest.raises(quorate.IntegrityError):
        connection.executemany("INSERT INTO t VALUES (?)", [(1.0,), (2.0,), (1.0,)])
    connection.executemany("INSERT INTO t VALUES (?)", [(5.0,), (6.0,)])
    assert stored(connection, "t") == [2, 3, 6, 7]
    connection.rollback()
    connection.close()


def test_a_value_that_cannot_be_sent_fails_although_it_is_mended_later(dqlite: str, table: str) -> None:
    rows = refilled(dict, lambda one, n: one.update(a=object() if n == 1 else n), lambda one: (one,))
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (v)")
        with pytest.raises(quorate.DataError, match="statement 2 of the batch: parameter 1: the value cannot be sent as JSON"):
            connection.executemany(f"INSERT INTO {table} VALUES (?)", rows)
        assert stored(connection, table) == []
