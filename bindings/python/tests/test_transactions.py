"""When a transaction begins, and what a rollback undoes."""

from __future__ import annotations

import pytest
import quorate

# Statements that write on PostgreSQL besides INSERT, UPDATE and DELETE. The table has the rows 1 and 2.
WRITES = {
    "truncate": "TRUNCATE {t}",
    "merge": "MERGE INTO {t} USING (SELECT 1 AS id) AS s ON {t}.id = s.id WHEN MATCHED THEN DELETE",
    "call": "CALL {t}_empty()",
    "do": "DO $$ BEGIN DELETE FROM {t}; END $$",
    "explain": "EXPLAIN ANALYZE DELETE FROM {t}",
    "function": "SELECT {t}_clear()",
    "with": "WITH gone AS (DELETE FROM {t} RETURNING id) SELECT count(*) FROM gone",
    "select into": "SELECT id INTO {t}_copy FROM {t}",
    "drop": "DROP TABLE {t} CASCADE",
    "comment": "/* all */ -- of them\n DELETE FROM {t}",
    "prepared": "EXECUTE {t}_delete",
}


@pytest.fixture
def filled(picodata: str, table: str) -> str:
    """The name of a PostgreSQL table, with a function and a procedure that empty it."""
    with quorate.connect(picodata, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (id int PRIMARY KEY)")
        connection.execute(f"INSERT INTO {table} VALUES (1), (2)")
        connection.execute(f"CREATE PROCEDURE {table}_empty() LANGUAGE sql AS 'DELETE FROM {table}'")
        connection.execute(f"CREATE FUNCTION {table}_clear() RETURNS void LANGUAGE sql AS 'DELETE FROM {table}'")
    return table


def ids(url: str, table: str) -> list[int]:
    with quorate.Pool(url) as pool:
        return [number for (number,) in pool.query(f"SELECT id FROM {table} ORDER BY id")]


@pytest.mark.parametrize("kind", WRITES)
def test_every_write_on_postgresql_is_rolled_back(picodata: str, filled: str, kind: str) -> None:
    with quorate.connect(picodata) as connection:
        if kind == "prepared":
            connection.execute(f"PREPARE {filled}_delete AS DELETE FROM {filled}")
        connection.execute(WRITES[kind].format(t=filled))
        assert connection.in_transaction
        connection.rollback()
        assert not connection.in_transaction
        assert ids(picodata, filled) == [1, 2]
        with pytest.raises(quorate.ProgrammingError):
            connection.execute(f"SELECT * FROM {filled}_copy")
        connection.rollback()


def test_many_writes_on_postgresql_are_rolled_back(picodata: str, filled: str) -> None:
    with quorate.connect(picodata) as connection:
        merge = f"MERGE INTO {filled} USING (SELECT ?::int AS id) AS s ON {filled}.id = s.id WHEN MATCHED THEN DELETE"
        connection.executemany(merge, [(1,), (2,)])
        connection.rollback()
    assert ids(picodata, filled) == [1, 2]


def test_a_lock_is_held_until_the_end(picodata: str, filled: str) -> None:
    with quorate.connect(picodata) as first, quorate.connect(picodata) as second:
        query = f"SELECT id FROM {filled} WHERE id = 1 FOR UPDATE"
        first.execute(query).fetchall()
        with pytest.raises(quorate.OperationalError) as caught:
            second.execute(f"{query} NOWAIT").fetchall()
        assert caught.value.sqlstate == "55P03"
        first.commit()
        second.rollback()
        assert second.execute(f"{query} NOWAIT").fetchall() == [(1,)]


def test_statements_that_need_autocommit_run(picodata: str, filled: str) -> None:
    with quorate.connect(picodata) as connection:
        connection.execute(f"VACUUM {filled}")
        assert not connection.in_transaction
        connection.execute(f"CREATE INDEX CONCURRENTLY ON {filled} (id)")
        connection.execute(f"DELETE FROM {filled}")
        with pytest.raises(quorate.InternalError, match="VACUUM"):
            connection.execute(f"VACUUM {filled}")
        connection.rollback()
    assert ids(picodata, filled) == [1, 2]


def test_the_program_ends_a_transaction_that_has_failed(picodata: str, filled: str) -> None:
    with quorate.connect(picodata) as connection:
        for before in ([], [f"DELETE FROM {filled}"]):
            for text in before:
                connection.execute(text)
            with pytest.raises(quorate.ProgrammingError):
                connection.execute("SELECT * FROM missing")
            with pytest.raises(quorate.InternalError) as caught:
                connection.execute("SELECT 1")
            assert caught.value.sqlstate == "25P02"
            connection.rollback()


def test_a_table_can_change_after_a_statement_was_prepared(picodata: str, filled: str) -> None:
    with quorate.connect(picodata) as connection, quorate.Pool(picodata) as pool:
        texts = (f"SELECT * FROM {filled} WHERE id = 1", f"UPDATE {filled} SET id = 1 WHERE id = 1 RETURNING *")
        for number in range(3):
            for text in texts:
                for _ in range(3):
                    assert connection.execute(text).fetchall() == [(1, *[None] * number)]
                    connection.commit()
            pool.exec(f"ALTER TABLE {filled} ADD COLUMN c{number} int")


def test_a_transaction_may_change_a_table_and_read_it(picodata: str, table: str) -> None:
    with quorate.connect(picodata) as connection:
        query = f"SELECT * FROM {table}"
        for kind, value in (("int", 1), ("text", "a"), ("boolean", True)):
            connection.execute(f"CREATE TABLE {table} (v {kind})")
            connection.execute(f"INSERT INTO {table} VALUES (?)", (value,))
            assert [connection.execute(query).fetchall() for _ in range(3)] == [[(value,)]] * 3
            connection.execute(f"ALTER TABLE {table} ADD COLUMN w int")
            assert connection.execute(query).fetchall() == [(value, None)]
            connection.rollback()
            connection.execute("SELECT 1")


def test_a_transaction_can_begin_and_end_as_text(picodata: str, filled: str) -> None:
    with quorate.connect(picodata) as connection:
        for begin in ("BEGIN", "START TRANSACTION ISOLATION LEVEL SERIALIZABLE"):
            connection.execute(begin)
            connection.execute(f"DELETE FROM {filled}")
            connection.execute("ROLLBACK")
            assert not connection.in_transaction
        connection.execute(f"DELETE FROM {filled} WHERE id = 1")
        connection.execute("COMMIT")
        assert not connection.in_transaction
    assert ids(picodata, filled) == [2]


def test_reads_of_postgresql_see_one_snapshot_if_configured(picodata: str, filled: str) -> None:
    with quorate.connect(picodata) as connection, quorate.Pool(picodata) as pool:
        connection.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        query = f"SELECT count(*) FROM {filled}"
        assert connection.execute(query).fetchall() == [(2,)]
        pool.exec(f"INSERT INTO {filled} VALUES (3)")
        assert connection.execute(query).fetchall() == [(2,)]
        connection.commit()
        assert connection.execute(query).fetchall() == [(3,)]


def test_rowcount_is_what_postgresql_says(picodata: str, filled: str) -> None:
    with quorate.connect(picodata) as connection:
        merge = f"MERGE INTO {filled} USING (SELECT 1 AS id) AS s ON {filled}.id = s.id WHEN MATCHED THEN DELETE"
        assert connection.execute(merge).rowcount == 1
        assert connection.execute(f"TRUNCATE {filled}").rowcount == -1
        connection.rollback()


@pytest.mark.parametrize("count", [0, 1, 64, 65, 10_000])
def test_rowcount_is_that_of_the_changed_rows_that_are_returned(picodata: str, filled: str, count: int) -> None:
    with quorate.connect(picodata) as connection:
        connection.execute(f"DELETE FROM {filled}")
        cursor = connection.cursor()
        for change in (
            f"INSERT INTO {filled} SELECT i FROM generate_series(1, {count}) i RETURNING id",
            f"WITH one AS (SELECT 1) UPDATE {filled} SET id = -id RETURNING id",
            f"DELETE FROM {filled} RETURNING id",
        ):
            connection.execute("SAVEPOINT s")
            assert cursor.execute(change).rowcount == count
            assert len(cursor.fetchall()) == cursor.rowcount == count
            connection.execute("ROLLBACK TO s")
            cursor.execute(change)
            assert len(cursor.fetchmany(count)) == cursor.rowcount == count
            cursor.close()
            assert cursor.rowcount == count
            cursor = connection.cursor()
        assert cursor.execute(f"SELECT id FROM {filled}").rowcount == 0
        cursor.execute(f"INSERT INTO {filled} VALUES (1)")
        assert cursor.execute(f"SELECT id FROM {filled}").rowcount == 1


# Statements for dqlite, and whether they write rows: as with Python's sqlite3, those that do begin a transaction.
FORMS = {
    "INSERT INTO t VALUES (3)": True,
    "insert or ignore into t values (3)": True,
    "REPLACE INTO t VALUES (3)": True,
    "UPDATE t SET id = 3 WHERE id = 2": True,
    "DELETE FROM t WHERE id = 2": True,
    "-- why\n/* and ; how */ ;; INSERT INTO t VALUES (3)": True,
    "WITH one AS (SELECT 3 AS n) INSERT INTO t SELECT n FROM one": True,
    "WITH RECURSIVE a (n) AS (SELECT 3), b AS NOT MATERIALIZED (SELECT 3 AS n) REPLACE INTO t SELECT n FROM a": True,
    "WITH one AS (SELECT 2 AS n) DELETE FROM t WHERE id IN one": True,
    "WITH one AS (SELECT 2 AS n) UPDATE t SET id = 3 WHERE id IN one": True,
    "SELECT id FROM t": False,
    "VALUES (1)": False,
    "EXPLAIN INSERT INTO t VALUES (3)": False,
    "EXPLAIN QUERY PLAN DELETE FROM t": False,
    "WITH one AS (SELECT ') INSERT' AS n) SELECT replace(n, 'delete', '') FROM one -- UPDATE": False,
    'WITH "replace" AS (SELECT 1) SELECT * FROM "replace"': False,
    "PRAGMA table_info(t)": False,
}


@pytest.mark.parametrize("text", FORMS)
def test_every_write_on_dqlite_is_rolled_back(dqlite: str, text: str) -> None:
    with quorate.connect(dqlite) as connection:
        connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        connection.executemany("INSERT INTO t VALUES (?)", [(1,), (2,)])
        connection.commit()
        connection.execute(text)
        # A read holds no lock that other clients would wait for.
        assert connection.in_transaction == FORMS[text]
        if FORMS[text]:
            seen = connection.execute("SELECT id FROM t").fetchall()
            assert seen != [(1,), (2,)]
        connection.rollback()
        assert ids(dqlite, "t") == [1, 2]


def test_ddl_on_dqlite_belongs_to_the_open_transaction(dqlite: str) -> None:
    with quorate.connect(dqlite) as connection:
        connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        assert not connection.in_transaction
        connection.execute("INSERT INTO t VALUES (1)")
        connection.execute("DROP TABLE t")
        connection.execute("CREATE TABLE u (a)")
        connection.rollback()
        assert connection.execute("SELECT name FROM sqlite_master").fetchall() == [("t",)]


@pytest.fixture
def items(url: str, table: str) -> str:
    """The name of an empty table on each database in turn."""
    with quorate.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (id INTEGER PRIMARY KEY)")
    return table


def test_many_in_autocommit_are_written_as_one(url: str, items: str) -> None:
    insert = f"INSERT INTO {items} VALUES (?)"
    with quorate.connect(url, autocommit=True) as connection:
        assert connection.executemany(insert, [(0,), (1000,)]).rowcount == 2
        assert not connection.in_transaction
        # The third round trip fails.
        with pytest.raises(quorate.IntegrityError) as caught:
            connection.executemany(insert, ((number,) for number in range(1, 2000)))
        error = caught.value
        assert (error.outcome, error.is_retryable, error.rows_written) == (quorate.Outcome.REJECTED, False, 0)
        assert not connection.in_transaction
        assert ids(url, items) == [0, 1000]
        # No row stays either if the program's own iterator fails.
        with pytest.raises(ZeroDivisionError):
            connection.executemany(insert, ((5000 + number // (number != 600),) for number in range(1000)))
        assert ids(url, items) == [0, 1000]
        connection.begin()
        connection.executemany(insert, [(1,), (2,)])
        assert connection.in_transaction
        connection.rollback()
    assert ids(url, items) == [0, 1000]


def test_an_error_of_many_without_transactions_reports_the_written_rows(picodata: str, table: str) -> None:
    with quorate.connect(picodata, transactions=False) as connection:
        connection.execute(f"CREATE TABLE {table} (id INTEGER PRIMARY KEY)")
        insert = f"INSERT INTO {table} VALUES (?)"
        with pytest.raises(quorate.IntegrityError, match="4 rows of the others were written") as caught:
            connection.executemany(insert, [(1,), (2,), (1,), (3,), (2,), (4,)])
        error = caught.value
        assert (error.outcome, error.is_retryable, error.rows_written) == (quorate.Outcome.UNKNOWN, False, 4)
        with pytest.raises(quorate.IntegrityError) as caught:
            connection.executemany(insert, [(1,), (2,)])
        assert (caught.value.outcome, caught.value.rows_written) == (quorate.Outcome.REJECTED, 0)
    assert ids(picodata, table) == [1, 2, 3, 4]


def test_rows_returned_by_executemany_are_counted(picodata: str, filled: str) -> None:
    with quorate.connect(picodata) as connection:
        cursor = connection.executemany(f"INSERT INTO {filled} VALUES (?), (?) RETURNING id", [(3, 4), (5, 6)])
        assert cursor.rowcount == 4
        delete = f"DELETE FROM {filled} WHERE id > ? returning id"
        assert connection.executemany(delete, [(4,), (9,), (0,)]).rowcount == 6


def test_begin_does_not_end_a_transaction_that_has_written(url: str, items: str) -> None:
    insert = f"INSERT INTO {items} VALUES (?)"
    with quorate.connect(url) as connection:
        connection.execute(insert, (1,))
        for write in (lambda: None, lambda: connection.executemany(insert, [(2,), (3,)])):
            write()
            connection.execute(f"SELECT id FROM {items}").fetchall()
            with pytest.raises(quorate.ProgrammingError, match="open already"):
                connection.begin()
        connection.commit()
        connection.begin()
        connection.execute(f"CREATE TABLE {items}_more (id int)")
        with pytest.raises(quorate.ProgrammingError, match="open already"):
            connection.begin()
    assert ids(url, items) == [1, 2, 3]
    with quorate.Pool(url) as pool:
        with pool.transaction() as connection:
            connection.execute(insert, (4,))
            with pytest.raises(quorate.ProgrammingError, match="open already"):
                connection.begin()
        with pytest.raises(quorate.ProgrammingError, match="open already"):
            pool.run_transaction(lambda connection: (connection.execute(insert, (5,)), connection.begin()))
    assert ids(url, items) == [1, 2, 3, 4]


def test_begin_works_after_reads(url: str, items: str) -> None:
    with quorate.connect(url) as connection:
        for _ in range(2):
            assert connection.execute(f"SELECT id FROM {items}").fetchall() == []
            connection.begin()
            connection.execute("SAVEPOINT s")
            connection.begin()
        connection.execute(f"INSERT INTO {items} VALUES (1)")
        connection.rollback()
    assert ids(url, items) == []


@pytest.mark.parametrize("kind", sorted(WRITES.keys() - {"prepared"}))
def test_begin_notices_every_write_on_postgresql(picodata: str, filled: str, kind: str) -> None:
    with quorate.connect(picodata) as connection:
        connection.execute(WRITES[kind].format(t=filled))
        with pytest.raises(quorate.ProgrammingError, match="open already"):
            connection.begin()
        connection.rollback()
        connection.begin()


def test_begin_after_an_error(picodata: str, filled: str) -> None:
    with quorate.connect(picodata) as connection, quorate.connect(picodata, autocommit=True) as other:
        # Nothing was written before the error.
        connection.execute("SELECT 1").fetchall()
        with pytest.raises(quorate.ProgrammingError):
            connection.execute("SELECT * FROM missing")
        connection.begin()
        # The program may not know that the error has undone the first statement as well.
        connection.execute(f"INSERT INTO {filled} VALUES (3)")
        with pytest.raises(quorate.IntegrityError):
            connection.execute(f"INSERT INTO {filled} VALUES (1)")
        with pytest.raises(quorate.ProgrammingError, match="open already"):
            connection.begin()
        connection.rollback()
        # A transaction that was lost is run again as a whole, on another connection.
        connection.execute(f"INSERT INTO {filled} VALUES (3)")
        process = connection.execute("SELECT pg_backend_pid()").fetchone()
        other.execute("SELECT pg_terminate_backend(?)", process).fetchall()
        with pytest.raises(quorate.OperationalError, match="run it again"):
            connection.begin()
        with pytest.raises(quorate.OperationalError, match="is not replaced"):
            connection.begin()
        other.execute(f"INSERT INTO {filled} VALUES (4)")
    assert ids(picodata, filled) == [1, 2, 4]


@pytest.mark.parametrize("by_text", [False, True])
def test_a_lost_transaction_that_a_statement_began_can_be_rolled_back(dqlite: str, by_text: bool) -> None:
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.executescript("CREATE TABLE t (n UNIQUE); BEGIN; INSERT INTO t VALUES (1)")
        for statement in ("INSERT OR ROLLBACK INTO t VALUES (1)", "SELECT 1"):
            with pytest.raises(quorate.DatabaseError):
                connection.execute(statement)
        connection.execute("ROLLBACK") if by_text else connection.rollback()
        assert connection.execute("SELECT count(*) FROM t").fetchone() == (0,)
