"""Success means committed, and an error after a statement has run does not say that it was not applied."""

from __future__ import annotations

import gc
from collections.abc import Callable
from contextlib import suppress

import pytest
import quorate
import sqlalchemy as sa
from quorate import Outcome

from streams import streaming

# More rows of this size than come with the answer.
MANY = 3000
WIDE = "repeat('x', 1000)"


@pytest.fixture
def child(picodata: str, table: str) -> str:
    """The name of a PostgreSQL table whose commit refuses every parent but NULL, with a function that inserts one."""
    with quorate.Pool(picodata) as pool:
        pool.exec(f"""CREATE TABLE {table} (id serial PRIMARY KEY, parent int REFERENCES {table} DEFERRABLE INITIALLY DEFERRED);
            CREATE FUNCTION {table}_add(p int) RETURNS int LANGUAGE sql
                AS 'INSERT INTO {table} (parent) VALUES (p) RETURNING id';
            CREATE VIEW {table}_view AS SELECT {table}_add(-1)""")
    return table


def count(url: str, table: str) -> int:
    with quorate.Pool(url) as pool:
        return int(pool.query_row(f"SELECT count(*) FROM {table}")[0])


@pytest.mark.parametrize(
    "text",
    [
        "INSERT INTO {t} (parent) VALUES (-1) RETURNING id",
        f"INSERT INTO {{t}} (parent) SELECT -1 FROM generate_series(1, {MANY}) RETURNING id, {WIDE}",
        "SELECT {t}_add(-1) FROM generate_series(1, 500)",
        f"SELECT {{t}}_add(-1), {WIDE} FROM generate_series(1, {MANY})",
        "TABLE {t}_view",
    ],
)
def test_the_call_that_runs_a_statement_raises_the_error_of_its_commit(picodata: str, child: str, text: str) -> None:
    text = text.format(t=child)
    engine = sa.create_engine(picodata.replace("postgres:", "postgresql+quorate:", 1), isolation_level="AUTOCOMMIT")
    with quorate.connect(picodata, autocommit=True) as connection, quorate.Pool(picodata) as pool, engine.connect() as over:
        for run in (connection.execute, pool.query, pool.query_row):
            with pytest.raises(quorate.IntegrityError):
                run(text)
        with pytest.raises(sa.exc.IntegrityError):
            over.exec_driver_sql(text)
        assert connection.execute("SELECT 1").fetchall() == [(1,)]
    engine.dispose()
    assert count(picodata, child) == 0


ENDINGS: dict[str, Callable[[quorate.Cursor], object]] = {
    "fetch": lambda cursor: cursor.fetchall(),
    "close the cursor": lambda cursor: cursor.close(),
    "the same cursor": lambda cursor: cursor.execute("SELECT 1"),
    "another cursor": lambda cursor: cursor.connection.execute("SELECT 1"),
    "commit": lambda cursor: cursor.connection.commit(),
    "close": lambda cursor: cursor.connection.close(),
    "leave the block": lambda cursor: cursor.connection.__exit__(None, None, None),
}


@pytest.mark.parametrize("ending", ENDINGS)
def test_a_stream_is_committed_or_its_error_is_raised(picodata: str, child: str, ending: str) -> None:
    text = f"SELECT {child}_add(?), {WIDE} FROM generate_series(1, {MANY})"
    with quorate.connect(picodata, autocommit=True) as connection:
        cursor = streaming(connection).execute(text, (-1,))
        with pytest.raises(quorate.IntegrityError):
            ENDINGS[ending](cursor)
    with quorate.connect(picodata, autocommit=True) as connection:
        ENDINGS[ending](streaming(connection).execute(text, (None,)))
        assert count(picodata, child) == MANY


@pytest.mark.parametrize("is_released", [False, True])
@pytest.mark.parametrize("ending", ["another cursor", "close"])
def test_the_error_of_an_unread_arrow_stream_is_raised(picodata: str, child: str, ending: str, is_released: bool) -> None:
    with quorate.connect(picodata, autocommit=True) as connection:
        cursor = streaming(connection).execute(f"SELECT {child}_add(-1), {WIDE} FROM generate_series(1, {MANY})")
        streams = [cursor.__arrow_c_stream__()]
        if is_released:
            streams.clear()
        # Releasing waits for a second at most.
        with pytest.raises((quorate.IntegrityError, quorate.OperationalError)):
            ENDINGS[ending](cursor)


def test_rows_that_are_dropped_do_not_undo_their_statement(picodata: str, child: str) -> None:
    text = f"SELECT {child}_add(NULL), {WIDE} FROM generate_series(1, {MANY})"
    with quorate.Pool(picodata) as pool:
        pool.query(text)
        quorate.connect(picodata, autocommit=True).execute(text)
        next(quorate.connect(picodata, autocommit=True).cursor().stream(text))
        gc.collect()
    assert count(picodata, child) == 3 * MANY


@pytest.mark.parametrize("rows", [100, MANY])
def test_rows_that_were_received_ahead_are_read_in_every_way(picodata: str, rows: int) -> None:
    text, numbers = f"SELECT n, {WIDE} FROM generate_series(1, {rows}) n", list(range(1, rows + 1))
    with quorate.connect(picodata, autocommit=True) as connection, quorate.Pool(picodata) as pool:
        for run in (connection.execute, pool.query):
            assert [row[0] for row in run(text)] == numbers
            assert run(text).fetch_arrow_table()["n"].to_pylist() == numbers


def test_an_error_after_a_write_has_an_unknown_outcome(picodata: str, child: str) -> None:
    insert = f"INSERT INTO {child} (parent) VALUES (NULL)"
    unfit = f"{insert} RETURNING '10000-01-01'::date"
    with quorate.connect(picodata, autocommit=True) as connection, quorate.Pool(picodata) as pool:
        calls: list[Callable[[], object]] = [
            lambda: pool.query_row(unfit),
            lambda: pool.query(unfit).fetchall(),
            lambda: connection.execute(unfit).fetchone(),
            lambda: connection.execute(insert).fetchone(),
            lambda: connection.execute(insert).fetch_arrow_table(),
        ]
        for call in calls:
            with pytest.raises(quorate.DatabaseError) as caught:
                call()
            assert caught.value.outcome == Outcome.UNKNOWN
        assert pool.send_batch([(unfit, ())])[0][0].outcome == Outcome.UNKNOWN
    assert count(picodata, child) == len(calls) + 1


def test_many_rows_that_end_their_transaction_have_an_unknown_outcome(dqlite: str) -> None:
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        with pytest.raises(quorate.DatabaseError) as caught:
            connection.executemany("INSERT OR ROLLBACK INTO t VALUES (?)", [(1,), (1,), (2,)])
        assert (caught.value.outcome == Outcome.UNKNOWN) == (count(dqlite, "t") > 0)
        assert caught.value.rows_written == (None if count(dqlite, "t") else 0)


@pytest.mark.parametrize("last", [(1,), (object(),)])
@pytest.mark.parametrize("rows", [2, 1024])
def test_many_rows_that_stay_in_a_transaction_are_not_reported_as_refused(
    url: str, table: str, rows: int, last: tuple[object]
) -> None:
    with quorate.connect(url, autocommit=True) as connection:
        connection.execute(f"CREATE TABLE {table} (id INTEGER PRIMARY KEY)")
        connection.begin()
        with pytest.raises(quorate.DatabaseError) as caught:
            connection.executemany(f"INSERT INTO {table} VALUES (?)", [*((n,) for n in range(rows)), last])
        with suppress(quorate.DatabaseError):
            connection.commit()
    assert (caught.value.outcome == Outcome.UNKNOWN) == (count(url, table) > 0)


def test_a_body_that_has_committed_is_not_run_again(picodata: str, child: str) -> None:
    def body(connection: quorate.Connection) -> None:
        connection.execute(f"INSERT INTO {child} (parent) VALUES (NULL)")
        connection.commit()
        connection.execute(f"INSERT INTO {child} (parent) VALUES (-1)")

    with quorate.Pool(picodata) as pool, pytest.raises(quorate.IntegrityError) as caught:
        pool.run_transaction(body)
    assert (caught.value.outcome, count(picodata, child)) == (Outcome.UNKNOWN, 1)
