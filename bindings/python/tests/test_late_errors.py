"""A stream of PostgreSQL that fails after its first row. tests/errors has generated programs."""

from __future__ import annotations

import subprocess
import sys
import time

import pytest
import quorate
import sqlalchemy as sa

import programs
from streams import streaming

SMALL = "SELECT 1 / (i - 10000) FROM generate_series(1, 20000) i"
# It fails after more than the sockets hold. A busy machine must read it within the second that rows have when they are dropped.
LARGE = "SELECT 1 / (i - 80), repeat('x', 1 << 17) FROM generate_series(1, 90) i"
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i, {} FROM n"


@pytest.mark.parametrize("wait", ["NOWAIT", ""])
def test_a_refused_lock_does_not_seem_to_hold(picodata: str, table: str, wait: str) -> None:
    engine = sa.create_engine(picodata.replace("postgres:", "postgresql+quorate:", 1), poolclass=sa.NullPool)
    with quorate.connect(picodata) as holder, engine.connect() as other:
        holder.execute(f"CREATE TABLE {table} AS SELECT generate_series(1, 3) AS id, repeat('x', 9000)")
        holder.commit()
        holder.execute(f"SELECT FROM {table} WHERE id = 3 FOR UPDATE")
        other.exec_driver_sql("SET LOCAL lock_timeout = '1.2s'")
        with pytest.raises(sa.exc.OperationalError, match="lock"):
            other.exec_driver_sql(f"SELECT * FROM {table} FOR UPDATE {wait}").first()


def test_an_unseen_error_undoes_only_a_savepoint_of_sqlalchemy(picodata: str, table: str) -> None:
    with sa.create_engine(picodata.replace("postgres:", "postgresql+quorate:", 1), poolclass=sa.NullPool).connect() as db:
        db.exec_driver_sql(f"CREATE TABLE {table} (id int)")
        with pytest.raises(sa.exc.DataError), db.begin_nested():
            db.exec_driver_sql(SMALL, execution_options={"stream_results": True}).first()
        db.commit()
        assert db.exec_driver_sql(f"TABLE {table}").all() == []


@pytest.mark.parametrize("query", [SMALL, LARGE])
def test_the_fetch_that_reaches_an_error_raises_it(picodata: str, query: str) -> None:
    with quorate.connect(picodata) as db:
        cursor = streaming(db).execute(query)
        assert len(cursor.fetchmany(79)) == 79
        with pytest.raises(quorate.DataError):
            cursor.fetchall()
        assert cursor.fetchall() == []
        db.rollback()
        assert db.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.parametrize(("query", "is_first"), [(SMALL, False), (SMALL, True), (LARGE, True)])
@pytest.mark.parametrize("rows", ["kept", "closed", "dropped", "arrow"])
@pytest.mark.parametrize("then", ["statement", "many", "begin", "commit"])
def test_an_unseen_error_fails_the_transaction(
    picodata: str, table: str, query: str, is_first: bool, rows: str, then: str
) -> None:
    with quorate.connect(picodata) as db:
        db.execute(f"CREATE TABLE {table} (id int)")
        if is_first:
            db.commit()
        cursors, insert = [streaming(db).execute(query)], f"INSERT INTO {table} VALUES (?)"
        if rows == "closed":
            cursors[0].close()
        elif rows == "dropped":
            cursors.clear()
        elif rows == "arrow":
            cursors[0].__arrow_c_stream__()
        calls = {"statement": lambda: db.execute(insert, (1,)), "many": lambda: db.executemany(insert, [(1,), (2,)])}
        with pytest.raises(quorate.Error, match=r"division by zero|transaction is open") as caught:
            (calls.get(then) or getattr(db, then))()
        if then == "statement":
            assert caught.value.sqlstate == "25P02" and isinstance(caught.value.__cause__, quorate.DataError)
        elif then == "commit":
            assert caught.value.sqlstate == "22012"
        if rows == "kept":
            with pytest.raises(quorate.DataError):
                cursors[0].fetchall()
        db.rollback()
        assert db.execute("SELECT 1").fetchall() == [(1,)]


def test_an_unseen_error_undoes_only_its_nested_block(picodata: str, table: str) -> None:
    with quorate.connect(picodata) as db:
        db.execute(f"CREATE TABLE {table} (id int)")
        with pytest.raises(quorate.DataError), db.transaction():
            next(db.cursor().stream(SMALL))
        db.commit()
        assert db.execute(f"TABLE {table}").fetchall() == []


def test_without_a_log_the_warning_is_printed(picodata: str) -> None:
    program = "import quorate, sys; quorate.Pool(sys.argv[1], log_slow='1ms').exec('SELECT pg_sleep(0.05)')"
    done = subprocess.run([sys.executable, "-c", program, picodata], capture_output=True, text=True, check=True)
    assert done.stderr.startswith("slow statement")


@pytest.mark.timed
def test_a_slow_loop_does_not_meet_the_statement_timeout(picodata: str) -> None:
    with quorate.connect(picodata) as db:
        db.execute("SET LOCAL statement_timeout = '1s'")
        cursor = db.execute("SELECT repeat('x', 10000) FROM generate_series(1, 3000)")
        time.sleep(1.2)
        assert len(cursor.fetchall()) == 3000


@pytest.mark.parametrize("autocommit", [False, True])
def test_a_cancel_ends_a_stream_but_no_statement_that_has_ended(picodata: str, autocommit: bool) -> None:
    query = "SELECT repeat('x', 500) FROM generate_series(1, 50000)"
    with quorate.connect(picodata, autocommit=autocommit) as db:
        cursor = db.execute(query)
        db.cancel()
        assert len(list(cursor)) == 50000
        rows = cursor.stream(query)
        next(rows)
        db.cancel()
        with pytest.raises(quorate.OperationalError, match="cancel"):
            list(rows)
        db.rollback()
        assert db.execute("SELECT 1").fetchall() == [(1,)]


def test_a_cancel_of_a_stream_does_not_deny_its_write(picodata: str) -> None:
    with quorate.connect(picodata, autocommit=True) as db:
        db.execute("CREATE TEMP TABLE t (n int)")
        write = "INSERT INTO t SELECT generate_series(1, 500) RETURNING n"
        rows = db.cursor().stream(f"WITH w AS ({write}) SELECT repeat('x', 500) FROM w")
        next(rows)
        db.cancel()
        with pytest.raises(quorate.OperationalError, match="cancel") as raised:
            list(rows)
        assert raised.value.outcome == quorate.Outcome.UNKNOWN or db.execute("TABLE t").fetchall() == []


def test_many_open_results_take_little_memory(picodata: str) -> None:
    program = """
        import quorate, resource, sys
        connections = [quorate.connect(sys.argv[1]) for _ in range(12)]
        resident = lambda: int(open("/proc/self/statm").read().split()[1]) * resource.getpagesize() >> 20
        before = resident()
        cursors = [one.execute("SELECT n, repeat('x', 15000) FROM generate_series(1, 1000) n") for one in connections]
        print(resident() - before)
        assert [{row[0] for row in rows} for rows in zip(*cursors)] == [{n} for n in range(1, 1001)]
        for one in connections:
            one.close()
    """
    assert int(programs.run(program, picodata)) < 100


@pytest.mark.parametrize("column", ["repeat('x', 100000)", "repeat('x', 10000), pg_sleep(0.01)"])
def test_an_endless_result_streams(picodata: str, column: str) -> None:
    db = quorate.connect(picodata, autocommit=True)
    cursor = streaming(db).execute(ENDLESS.format(column))
    assert [cursor.fetchone()[0] for _ in range(3)] == [1, 2, 3]
    db.cancel()
    with pytest.raises(quorate.OperationalError, match="cancel"):
        cursor.fetchall()
    db.close()
