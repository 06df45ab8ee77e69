"""Cached statements of PostgreSQL after changes that its server does not notice."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
import quorate

WARM = 10
Run = Callable[[quorate.Connection, str, Any], object]


def alone(connection: quorate.Connection, sql: str, value: Any) -> None:
    connection.execute(sql, (value,))


def in_transaction(connection: quorate.Connection, sql: str, value: Any) -> None:
    with connection.transaction():
        connection.execute("SELECT 1")
        connection.execute(sql, (value,))


def first_of_transaction(connection: quorate.Connection, sql: str, value: Any) -> None:
    with connection.transaction():
        connection.execute(sql, (value,))


def many(connection: quorate.Connection, sql: str, value: Any) -> None:
    connection.executemany(sql, [(value,)] * 3)


def many_in_transaction(connection: quorate.Connection, sql: str, value: Any) -> None:
    with connection.transaction():
        many(connection, sql, value)


WAYS = [alone, in_transaction, first_of_transaction, many, many_in_transaction]


@pytest.mark.parametrize("run", WAYS)
@pytest.mark.parametrize(
    ("old", "new", "value"),
    [
        ("inet", "text", "10.0.0.1"),
        ("boolean", "varchar", "no"),
        ("jsonb", "json", '{"b":1,"a":2}'),
        ("interval", "text", "60 minutes"),
        ("float8", "numeric", "1.50"),
        ("numeric", "float8", "1.5"),
        ("text", "int", "7"),
        ("{table}_cents", "numeric", "1.234"),
        ("inet[]", "text[]", "{10.0.0.1}"),
    ],
)
def test_a_value_is_stored_in_the_new_type(picodata: str, table: str, run: Run, old: str, new: str, value: str) -> None:
    insert = f"INSERT INTO {table} VALUES (?)"
    with quorate.connect(picodata, autocommit=True) as serving, quorate.connect(picodata, autocommit=True) as other:
        other.executescript(
            f"CREATE DOMAIN {table}_cents AS numeric(9, 2); CREATE TABLE {table} (v {old.replace('{table}', table)})"
        )
        for _ in range(WARM):
            run(serving, insert, value)
        other.executescript(f"DELETE FROM {table}; ALTER TABLE {table} ALTER v TYPE {new} USING NULL")
        try:
            run(serving, insert, value)
        except quorate.Error as error:
            assert (run is alone, error.kind, error.is_retryable) == (False, "busy", True)
            assert other.execute(f"SELECT count(*) FROM {table}").fetchone() == (0,)
            run(serving, insert, value)
        assert other.execute(f"SELECT DISTINCT v::text FROM {table}").fetchall() == [(value,)]


@pytest.mark.parametrize("change", ["ADD d int", "DROP c", "ALTER c TYPE text", "ALTER a TYPE varchar(20)"])
@pytest.mark.parametrize("write", ["INSERT INTO {} VALUES (?)", "INSERT INTO {} (a) VALUES (?)", "UPDATE {} SET a = ?"])
def test_other_migrations_fail_no_transaction(picodata: str, table: str, write: str, change: str) -> None:
    with quorate.connect(picodata, autocommit=True) as serving, quorate.connect(picodata, autocommit=True) as other:
        other.execute(f"CREATE TABLE {table} (a varchar(10), c int)")
        for _ in range(WARM):
            in_transaction(serving, write.format(table), "x")
        other.execute(f"ALTER TABLE {table} {change}")
        in_transaction(serving, write.format(table), "x")


@pytest.mark.parametrize("run", WAYS)
@pytest.mark.parametrize("call", ["SELECT {0}_make('{1}')", "DO $$ BEGIN PERFORM {0}_make('{1}'); END $$"])
def test_a_table_that_a_function_has_made_hides_the_permanent_one(picodata: str, table: str, run: Run, call: str) -> None:
    insert, count = f"INSERT INTO {table} VALUES (?)", f"SELECT count(*) FROM {table}"
    with quorate.connect(picodata, autocommit=True) as connection:
        connection.executescript(f"""CREATE TABLE {table} (n int);
            CREATE FUNCTION {table}_make(name text) RETURNS void LANGUAGE plpgsql
            AS $$ BEGIN EXECUTE format('CREATE TEMP TABLE %I (n int)', name); END $$""")
        # The server analyses all statements again after a session's first temporary table.
        connection.execute(call.format(table, "first"))
        for _ in range(WARM):
            run(connection, insert, 1)
            before = connection.execute(count).fetchone()
        connection.execute(call.format(table, table))
        run(connection, insert, 1)
        assert (
            connection.execute(count).fetchone()
            == connection.execute(f"SELECT count(*) FROM pg_temp.{table}").fetchone()
            != (0,)
        )
        connection.execute(f"DROP TABLE pg_temp.{table}")
        assert connection.execute(count).fetchone() == before


def test_a_write_needs_no_right_to_read(picodata: str, table: str) -> None:
    with quorate.connect(picodata, autocommit=True) as connection:
        connection.executescript(f"CREATE TABLE {table} (n int); CREATE ROLE {table}; GRANT INSERT ON {table} TO {table}")
        connection.execute(f"SET ROLE {table}")
        for number in range(WARM):
            connection.execute(f"INSERT INTO {table} VALUES (?)", (number,))


def test_a_function_costs_no_plans_in_a_session_without_temporary_tables(picodata: str, table: str) -> None:
    with quorate.connect(picodata, autocommit=True) as connection:
        # The planner evaluates an immutable function, so each plan gives a notice.
        connection.executescript(f"""CREATE TABLE {table} (n int);
            CREATE FUNCTION {table}() RETURNS int IMMUTABLE LANGUAGE plpgsql
            AS $$ BEGIN RAISE NOTICE 'planned'; RETURN 1; END $$""")
        plans: list[quorate.Diagnostic] = []
        connection.add_notice_handler(plans.append)
        for _ in range(WARM):
            connection.execute(f"SELECT {table}() FROM {table}").fetchall()
        assert len(plans) == 1


@pytest.mark.parametrize("drop", ["DEALLOCATE ALL", "DO $$ BEGIN EXECUTE 'DEALLOCATE ALL'; END $$"])
def test_the_checks_are_prepared_again_with_their_statement(picodata: str, table: str, drop: str) -> None:
    with quorate.connect(picodata, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (n int)")
        for sql in ["DO $$ BEGIN END $$", drop] * 3:
            connection.execute(sql)
            connection.execute(f"INSERT INTO {table} VALUES (?)", (1,))
        assert connection.execute(f"SELECT count(*) FROM {table}").fetchone() == (6,)
