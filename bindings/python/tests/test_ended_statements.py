"""`execute` and `Pool.query` return when their statement has ended, and only a stream returns before."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any

import psycopg
import pytest
import quorate
import sqlalchemy as sa
from sqlalchemy.orm import Session

import programs

ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i, {} FROM n"
WIDE = "repeat('x', 10000)"
Run = Callable[..., Any]


@pytest.fixture(params=["transaction", "autocommit", "pool"])
def run(request: pytest.FixtureRequest, picodata: str) -> Iterator[Run]:
    with quorate.Pool(picodata) as pool, pool.connection(autocommit=request.param == "autocommit") as db:
        yield pool.query if request.param == "pool" else db.execute
        db.rollback()


@pytest.mark.parametrize(("rows", "size"), [(2, 1), (200, 1), (20000, 1), (80, 1 << 20)])
def test_the_error_of_the_last_row_is_raised(run: Run, rows: int, size: int) -> None:
    with pytest.raises(quorate.DataError, match="division by zero"):
        run(f"SELECT 1 / (i - {rows}), repeat('x', {size}) FROM generate_series(1, {rows}) i")


def test_a_lock_is_waited_for_behind_any_rows(run: Run, picodata: str, table: str) -> None:
    with quorate.connect(picodata) as holder:
        holder.execute(f"CREATE TABLE {table} AS SELECT generate_series(1, 300) AS id")
        holder.execute(f"""CREATE VIEW {table}_locked AS SELECT id, {WIDE}, set_config('lock_timeout', '2500ms', true)
            FROM {table} FOR UPDATE""")
        holder.commit()
        holder.execute(f"SELECT id FROM {table} WHERE id = 300 FOR UPDATE")
        with pytest.raises(quorate.OperationalError, match="lock timeout"):
            run(f"TABLE {table}_locked")


@pytest.mark.parametrize("call", ["quorate.connect(url, autocommit=True).execute", "quorate.Pool(url).query"])
def test_a_process_may_end_right_after_the_call(picodata: str, table: str, call: str) -> None:
    with quorate.Pool(picodata) as pool:
        pool.exec(f"""CREATE TABLE {table} (id int); CREATE FUNCTION {table}_add(n int) RETURNS text LANGUAGE sql
            AS $$ INSERT INTO {table} VALUES (n); SELECT pg_sleep(n / 300 * 2.5); SELECT {WIDE} $$""")
        program = f"""
            import os, quorate, sys
            url = sys.argv[1]
            rows = {call}("SELECT {table}_add(n) FROM generate_series(1, 300) n")
            os._exit(0)
        """
        programs.run(program, picodata)
        assert pool.query_row(f"SELECT count(*) FROM {table}") == (300,)


@pytest.mark.parametrize("call", ["db.execute", "db.pool.query"])
def test_a_large_result_takes_little_memory(picodata: str, call: str) -> None:
    program = f"""
        import quorate, resource, sys
        db = quorate.connect(sys.argv[1], timeout=0)
        before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        rows = {call}("SELECT n, {WIDE} FROM generate_series(1, 15000) n")
        assert [row[0] for row in rows] == list(range(1, 15001))
        print(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before >> (20 if sys.platform == "darwin" else 10))
    """
    assert int(programs.run(program, picodata, timeout=120)) < 100


@pytest.mark.timed
@pytest.mark.parametrize("column", ["0", f"{WIDE}, pg_sleep(0.01)"])
def test_the_timeout_is_that_of_all_rows(picodata: str, column: str) -> None:
    with quorate.Pool(picodata, timeout=1) as pool, pool.connection(autocommit=True) as db:
        for call in (db.execute, pool.query, lambda sql: pool.query(sql, timeout=1)):
            began = time.monotonic()
            with pytest.raises(quorate.OperationalError, match="deadline"):
                call(ENDLESS.format(column))
            assert time.monotonic() - began < 4
        assert db.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.parametrize("call", ["db.execute", "db.pool.query"])
@pytest.mark.parametrize("column", ["0", f"{WIDE}, pg_sleep(0.01)"])
def test_ctrl_c_ends_the_wait_for_rows(picodata: str, call: str, column: str) -> None:
    program = f"""
        import quorate, signal, sys
        db = quorate.connect(sys.argv[1], autocommit=True, timeout=0)
        signal.signal({signal.SIGALRM.value}, signal.default_int_handler)
        try:
            signal.alarm(1)
            {call}("{ENDLESS.format(column)}")
        except KeyboardInterrupt:
            print(db.execute("SELECT 1").fetchall())
    """
    assert programs.run(program, picodata) == "[(1,)]\n"


@pytest.mark.parametrize("way", ["transaction", "autocommit", "stream", "pool"])
def test_a_write_of_dqlite_has_ended_before_its_rows_are_read(dqlite: str, way: str) -> None:
    numbers = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 300)"
    write = f"{numbers} INSERT INTO t (parent) SELECT ? FROM c RETURNING id, zeroblob(100000)"
    with quorate.Pool(dqlite) as pool, pool.connection(autocommit=way != "transaction") as db:
        deferred = "" if way == "transaction" else "DEFERRABLE INITIALLY DEFERRED"
        pool.exec(f"CREATE TABLE t (id INTEGER PRIMARY KEY, parent REFERENCES t {deferred})")
        call = {"pool": pool.query, "stream": lambda *given: [next(db.cursor().stream(*given))]}.get(way, db.execute)
        with pytest.raises(quorate.IntegrityError):
            call(write, (-1,))
        rows = call(write, (None,))
        if way == "transaction":
            db.commit()
        assert pool.query_row("SELECT count(*) FROM t") == (300,)
        assert way == "stream" or [row[0] for row in rows] == list(range(1, 301))


@pytest.mark.parametrize("module", [psycopg, quorate])
def test_a_stream_has_the_rows_before_its_error(picodata: str, module: Any) -> None:
    with module.connect(picodata.partition("?")[0] if module is psycopg else picodata, autocommit=True) as db:
        cursor = db.cursor()
        cursor.stream("SELEC")
        rows = cursor.stream(f"SELECT i, 1 / (i - 300), {WIDE} FROM generate_series(1, 300) i")
        assert [row[0] for row in islice(rows, 299)] == list(range(1, 300))
        with pytest.raises(module.DataError):
            next(rows)
        with pytest.raises(module.ProgrammingError):
            list(cursor.stream("RESET ALL"))
        assert list(cursor.stream("SELECT 1")) == [(1,)]


@pytest.mark.filterwarnings("error::pytest.PytestUnraisableExceptionWarning")
@pytest.mark.parametrize("is_endless", [False, True])
def test_a_stream_may_be_left(url: str, is_endless: bool) -> None:
    query = ENDLESS.format("CAST(? AS TEXT) AS mark") + ("" if is_endless else " LIMIT 50000")
    with quorate.connect(url, autocommit=True) as db:
        cursor = db.cursor(quorate.dict_row)
        for row in cursor.stream(query, ("a",)):
            if row == {"i": 5000, "mark": "a"}:
                if is_endless:
                    db.cancel()
                break
        assert cursor.execute("SELECT 1 AS n").fetchall() == [{"n": 1}]


def test_a_stream_outlives_other_statements_but_not_its_cursor(url: str) -> None:
    with quorate.connect(url) as db:
        cursor, query = db.cursor(), ENDLESS.format(0) + " LIMIT 3000"
        rows = islice(cursor.stream(query), 0, None, 1500)
        assert [db.execute("SELECT 1").fetchone()[0] * row[0] for row in rows] == [1, 1501]
        with pytest.raises(quorate.ProgrammingError, match="another statement"):
            for _ in cursor.stream(query):
                cursor.execute(query)


@pytest.mark.parametrize("callback", ["None", "print"])
def test_the_end_of_a_process_tells_of_a_stream_that_it_cancels(picodata: str, callback: str) -> None:
    query = ENDLESS.format(f"{WIDE}, pg_sleep(0.01)")
    program = f"""
        import quorate, sys
        rows = quorate.connect(sys.argv[1], autocommit=True, timeout=5, on_notice={callback}).cursor().stream("{query}")
        next(rows)
    """
    assert "whose rows were not all read" in programs.start(program, picodata).communicate(timeout=60)[1]


def test_the_printed_error_of_a_dropped_stream_has_no_value(picodata: str) -> None:
    number = "(CASE i WHEN 3000 THEN chr(120) || i ELSE '1' END)::int"
    query = f"SELECT {number}, {WIDE}, txid_current() FROM generate_series(1, 3000) i"
    program = f"""
        import quorate, sys
        next(quorate.connect(sys.argv[1], autocommit=True).cursor().stream("{query}"))
    """
    printed = programs.start(program, picodata).communicate(timeout=60)[1]
    assert "(code 22P02)" in printed and "x3000" not in printed


@pytest.mark.parametrize("way", ["stream_results", "yield_per", "session", "driver_sql"])
def test_sqlalchemy_streams_on_request(picodata: str, way: str) -> None:
    text = f"SELECT i, 1 / (i - 3000), {WIDE} FROM generate_series(1, 3000) i"
    query = sa.select(sa.column("i"), sa.text(text.removeprefix("SELECT i, ")))
    engine = sa.create_engine(picodata.replace("postgres:", "postgresql+quorate:", 1), poolclass=sa.NullPool)
    with engine.connect() as db, Session(db) as session:
        if way == "driver_sql":
            rows = db.exec_driver_sql(text, execution_options={"stream_results": True})
        elif way == "session":
            rows = session.execute(query.execution_options(yield_per=10))
        else:
            rows = db.execute(query.execution_options(**{way: 10}))
        assert next(iter(rows))[0] == 1
        with pytest.raises(sa.exc.DataError):
            rows.all()
        db.rollback()
        with pytest.raises(sa.exc.DataError):
            db.execute(query)


@pytest.mark.parametrize("module", [psycopg, quorate])
@pytest.mark.parametrize("first", ["SELECT 1 / 0", "CREATE TABLE {} ()", "SET nothing = 1", "COPY nowhere FROM STDIN"])
def test_a_first_statement_that_fails_aborts_its_transaction(picodata: str, table: str, module: Any, first: str) -> None:
    with module.connect(picodata.partition("?")[0] if module is psycopg else picodata) as db:
        db.execute(f"CREATE TABLE {table} (n int)")
        db.commit()
        start = db.cursor().copy if "COPY" in first else db.execute
        with pytest.raises(module.DatabaseError), start(first.format(table)):
            pass
        with pytest.raises(module.InternalError) as caught:
            db.execute(f"INSERT INTO {table} VALUES (1)")
        assert caught.value.sqlstate == "25P02"
        db.rollback()
        assert db.execute(f"TABLE {table}").fetchall() == []
