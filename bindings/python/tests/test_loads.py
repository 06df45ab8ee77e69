"""The ways by which many rows arrive, beside sqlite3."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from itertools import product

import pytest
import quorate
from quorate._many import take

SCHEMA = "CREATE TABLE {t} (id INTEGER PRIMARY KEY, k UNIQUE {conflict}, v)"


@pytest.mark.parametrize(("conflict", "fails_at"), list(product(["", "ON CONFLICT ROLLBACK"], [None, 0, 1, 150, 201, 499])))
def test_a_script_of_inserts_ends_where_sqlite3_ends_it(dqlite, table, conflict, fails_at):
    lines = [f"INSERT INTO {table} (k, v) VALUES ({-1 if n == fails_at else n}, 'a;b');" for n in range(500)]
    script = "\n".join([f"BEGIN; INSERT INTO {table} VALUES (7, -1, 0); DELETE FROM {table} WHERE 0;", *lines])
    found = []
    for connection in (sqlite3.connect(":memory:"), quorate.connect(dqlite, autocommit=True)):
        with closing(connection):
            connection.execute(SCHEMA.format(t=table, conflict=conflict))
            try:
                connection.executescript(script)
                ending = connection.execute("SELECT last_insert_rowid()").fetchone()
            except (sqlite3.IntegrityError, quorate.IntegrityError) as error:
                ending = "UNIQUE constraint failed" in str(error)
                if conflict:
                    connection.rollback()
            found.append((ending, connection.in_transaction, connection.execute(f"SELECT * FROM {table}").fetchall()))
            connection.rollback()
    assert found[0] == found[1]


def test_the_error_of_a_script_of_inserts_names_its_line(dqlite, table):
    lines = [f"INSERT INTO {table} (k) VALUES ({n % 300});" for n in range(400)]
    with closing(quorate.connect(dqlite, autocommit=True)) as connection:
        connection.execute(SCHEMA.format(t=table, conflict=""))
        with pytest.raises(quorate.IntegrityError, match="line 302 of the script: "):
            connection.executescript("\n".join(["BEGIN;", *lines]))
        assert connection.execute(f"SELECT count(*) FROM {table}").fetchone() == (300,)
        connection.rollback()


@pytest.mark.parametrize("values", [":a, :b, :c", ":c, :b, :c || :a", "@a, $b, :b", ":a, ':c', :b -- :d\n"])
def test_rows_with_names_are_bound_as_by_sqlite3(dqlite, table, values):
    rows = [{"c": n, "b": f"b{n}", "a": -n, "unused": 1} for n in range(5)]
    found = []
    for connection in (sqlite3.connect(":memory:"), quorate.connect(dqlite)):
        with closing(connection):
            connection.execute(f"CREATE TABLE {table} (x, y, z)")
            connection.executemany(f"INSERT INTO {table} VALUES ({values})", rows)
            connection.commit()
            found.append(connection.execute(f"SELECT * FROM {table}").fetchall())
    assert found[0] == found[1]


@pytest.mark.parametrize(("size", "count"), [(10, 1024), (50_000, 84), (1_000_000, 5), (9_000_000, 2)])
def test_a_round_trip_takes_rows_up_to_a_size(size, count):
    blob = bytes(size)
    for row in ((1, blob), {"a": blob}):
        assert len(take(iter([row] * 2000), 1024, [])) == count
