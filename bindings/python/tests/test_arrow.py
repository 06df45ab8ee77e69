"""Rows as Arrow, read by pyarrow, pandas and polars."""

from __future__ import annotations

import datetime
import decimal
import gc
import re
import uuid

import polars
import pyarrow
import pytest
import quorate


@pytest.fixture
def filled(dqlite: str) -> str:
    with quorate.connect(dqlite) as connection:
        connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT, price REAL, made DATETIME)")
        rows = [(n, f"é{n}" if n % 7 else None, n / 4, "2024-01-02 03:04:05") for n in range(10_000)]
        connection.executemany("INSERT INTO t VALUES (?, ?, ?, ?)", rows)
    return dqlite


def test_pyarrow_reads_a_table(filled: str) -> None:
    with quorate.connect(filled) as connection:
        table = connection.execute("SELECT * FROM t ORDER BY id").fetch_arrow_table()
    assert [str(kind) for kind in table.schema.types] == ["int64", "large_string", "double", "timestamp[us, tz=UTC]"]
    assert table.num_rows == 10_000
    assert table.column("name").null_count == 1429
    assert table.slice(9_999).to_pylist()[0]["name"] == "é9999"


def test_pandas_reads_a_cursor(filled: str) -> None:
    import pandas

    with quorate.connect(filled) as connection:
        frame = pandas.DataFrame.from_arrow(connection.execute("SELECT id, price FROM t"))
        assert (len(frame), frame["price"].sum()) == (10_000, sum(range(10_000)) / 4)


def test_polars_reads_a_cursor(filled: str) -> None:
    with quorate.connect(filled) as connection:
        polar = polars.DataFrame(connection.execute("SELECT id, name FROM t"))
        assert (polar.height, polar["id"].sum(), polar["name"].null_count()) == (10_000, 49_995_000, 1429)


def test_a_pool_returns_a_stream_of_batches(filled: str) -> None:
    with quorate.Pool(filled) as pool:
        rows = pool.query("SELECT id FROM t")
        rows.arrow_batch_rows = 3000
        # The connection returns to the pool when the stream is released.
        with pyarrow.RecordBatchReader.from_stream(rows) as reader:
            assert [batch.num_rows for batch in reader] == [3000, 3000, 3000, 1000]


def test_types_can_be_declared(filled: str) -> None:
    with quorate.connect(filled) as connection:
        cursor = connection.execute("SELECT id, '1.50' AS d FROM t LIMIT 1")
        cursor.arrow_types = {"id": "double", "d": "decimal"}
        assert cursor.fetch_arrow_table().to_pylist() == [{"id": 0.0, "d": "1.50"}]
        cursor.execute("SELECT 1 AS a")
        with pytest.raises(quorate.ProgrammingError, match="no such column"):
            cursor.fetch_arrow_table()


EVERY_TYPE = """SELECT true AS a, 1 AS b, 1::double precision AS c, 'x'::text AS d, ''::bytea AS e, now() AS f,
    current_date AS g, gen_random_uuid() AS h, 1.5 AS i, '{}'::json AS j"""


def test_without_values_the_types_are_those_of_the_server(picodata: str) -> None:
    expected = ["bool", "int64", "double", "large_string", "large_binary", "timestamp[us, tz=UTC]", "date32[day]"]
    expected += ["fixed_size_binary[16]", "large_string", "large_string"]
    with quorate.connect(picodata) as connection:
        for rows in (f"{EVERY_TYPE} WHERE false", f"SELECT t.* FROM (SELECT 1) AS one LEFT JOIN ({EVERY_TYPE}) AS t ON false"):
            table = connection.execute(rows).fetch_arrow_table()
            assert [str(kind) for kind in table.schema.types] == expected
        cursor = connection.execute(f"{EVERY_TYPE} WHERE false")
        assert cursor.description is not None
        kinds = [bool, int, float, str, bytes, datetime.datetime, datetime.date, uuid.UUID, decimal.Decimal, dict]
        assert [column[1] for column in cursor.description] == kinds


def test_rows_are_returned_once(filled: str) -> None:
    with quorate.connect(filled) as connection:
        cursor = connection.execute("SELECT id FROM t")
        cursor.fetchone()
        with pytest.raises(quorate.ProgrammingError, match="fetched already"):
            cursor.fetch_arrow_table()
        cursor.execute("SELECT id FROM t")
        cursor.fetch_arrow_table()
        assert cursor.fetchall() == []
        cursor.execute("INSERT INTO t (name) VALUES ('x')")
        with pytest.raises(quorate.ProgrammingError, match="no rows"):
            cursor.fetch_arrow_table()
        connection.rollback()


def test_an_unread_capsule_is_released(filled: str) -> None:
    with quorate.Pool(filled, pool_max_conns=1) as pool:
        capsule = pool.query("SELECT id FROM t").__arrow_c_stream__()
        assert pool.stats()["in_use"] == 1
        del capsule
        assert pool.stats()["in_use"] == 0
        # The reader releases a capsule that it has read.
        assert pyarrow.RecordBatchReader.from_stream(pool.query("SELECT id FROM t LIMIT 3")).read_all().num_rows == 3
        assert pool.stats()["in_use"] == 0


def test_a_pending_exception_survives_a_capsule(filled: str) -> None:
    with quorate.Pool(filled, pool_max_conns=1) as pool:

        def consume() -> None:
            # The capsule is destroyed with this frame, while the error propagates.
            capsule = pool.query("SELECT id FROM t").__arrow_c_stream__()
            assert capsule is not None
            int("x")

        for _ in range(3):
            with pytest.raises(ValueError, match="invalid literal"):
                consume()
            gc.collect()
            assert pool.stats()["in_use"] == 0

        def arguments(*_: object) -> None:
            """Accept no keyword arguments."""

        # The call fails, and its arguments are destroyed while the error is set.
        with pytest.raises(TypeError, match="unexpected keyword"):
            arguments(pool.query("SELECT id FROM t").__arrow_c_stream__(), wrong=1)  # type: ignore[call-arg]
        assert pool.stats()["in_use"] == 0
        with pytest.raises(TypeError, match="int"):
            int(pool.query("SELECT id FROM t").__arrow_c_stream__())
        assert pool.stats()["in_use"] == 0


def test_an_error_in_a_stream_is_raised(dqlite: str) -> None:
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.execute("CREATE TABLE t (a)")
        connection.executemany("INSERT INTO t VALUES (?)", [(n,) for n in range(100)] + [("text",)])
        cursor = connection.execute("SELECT a FROM t")
        cursor.arrow_batch_rows = 50
        with pytest.raises(Exception, match="row 101"):
            cursor.fetch_arrow_table()


def test_polars_infers_types_from_the_values(dqlite: str, picodata: str) -> None:
    with quorate.connect(dqlite) as connection:
        query = "SELECT 2 AS a, NULL AS b, 'x' AS c UNION ALL SELECT 2.5, 7, NULL"
        frame = polars.read_database(query, connection)
        assert frame.rows() == [(2.0, None, "x"), (2.5, 7, None)]
        cursor = connection.execute(query)
        assert cursor.description is not None
        assert [column[:2] for column in cursor.description] == [("a", None), ("b", None), ("c", None)]
        assert cursor.fetchone() == (2, None, "x")
    with quorate.connect(picodata) as connection:
        frame = polars.read_database("SELECT 1.5 AS a, timestamptz '2024-01-01Z' AS b UNION ALL SELECT 2.25, NULL", connection)
        moment = datetime.datetime(2024, 1, 1, tzinfo=datetime.UTC)
        assert frame.rows() == [(decimal.Decimal("1.50"), moment), (decimal.Decimal("2.25"), None)]


def test_an_error_of_a_stream_belongs_to_its_row(dqlite: str, picodata: str) -> None:
    odd = "date '2024-01-01' + (i IN (1, 2, 5, 9))::int * 300000000"
    texts = "CASE WHEN i IN (1, 2, 5, 9) THEN 'x' ELSE i END"
    dates = f"SELECT i, {odd} FROM generate_series(1, 10) i"
    numbers = f"WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10) SELECT i, {texts} AS v FROM n"
    for url, query in ((picodata, dates), (dqlite, numbers)):
        with quorate.connect(url) as connection:
            cursor = connection.execute(query)
            cursor.arrow_batch_rows = 4
            if url == dqlite:
                cursor.arrow_types = {"i": "int64", "v": "int64"}
            reader = pyarrow.RecordBatchReader.from_stream(cursor)
            found: list[object] = []
            while True:
                try:
                    found.append(reader.read_next_batch().column(0).to_pylist())
                except StopIteration:
                    break
                except (pyarrow.ArrowException, OSError) as error:
                    found += re.findall(r"row (\d+): column 1", str(error))
            assert found == ["1", "2", [3, 4], "5", [6, 7, 8], "9", [10]]


def test_the_schema_is_known_before_the_rows(filled: str) -> None:
    with quorate.connect(filled) as connection:
        cursor = connection.execute("SELECT id, name FROM t ORDER BY id")
        for _ in range(3):
            schema = pyarrow.schema(cursor)
            assert schema.names == ["id", "name"]
            assert [str(kind) for kind in schema.types] == ["int64", "large_string"]
        with pytest.raises(quorate.ProgrammingError, match="as Arrow"):
            cursor.fetchone()
        assert cursor.fetch_arrow_table().num_rows == 10_000
        with pytest.raises(quorate.ProgrammingError, match="fetched already"):
            pyarrow.schema(cursor)
        # If only the schema of a statement was read, the next statement discards its rows.
        pyarrow.schema(cursor.execute("SELECT id FROM t"))
        assert cursor.execute("SELECT 1").fetchall() == [(1,)]
    with quorate.Pool(filled, pool_max_conns=1) as pool:
        rows = pool.query("SELECT id FROM t")
        pyarrow.schema(rows)
        with pytest.raises(quorate.ProgrammingError, match="as Arrow"):
            next(rows)
        rows.close()
        assert pool.stats()["in_use"] == 0


def test_numbers_and_times_of_postgresql_have_types(picodata: str) -> None:
    with quorate.connect(picodata) as connection:
        query = """SELECT sum(n) AS s, avg(n) AS a, max(t) AS t, max(z) AS z FROM (VALUES (1.5, time '12:30', 'NaN'::numeric),
            (2.25, time '01:00:00.5', 1)) AS v (n, t, z)"""
        table = connection.execute(query).fetch_arrow_table()
        kinds = ["decimal128(38, 2)", "decimal128(38, 16)", "time64[us]", "large_string"]
        assert [str(kind) for kind in table.schema.types] == kinds
        assert table.to_pylist() == [
            {"s": decimal.Decimal("3.75"), "a": decimal.Decimal("1.875"), "t": datetime.time(12, 30), "z": "NaN"}
        ]
        cursor = connection.execute("SELECT CASE WHEN i = 3 THEN 0.125 ELSE i END AS n FROM generate_series(1, 4) i")
        cursor.arrow_batch_rows = 2
        with pytest.raises(Exception, match=r"row 3: column 0 \(\"n\"\)"):
            cursor.fetch_arrow_table()
        cursor = connection.execute("SELECT 1.5 AS n, time '12:30' AS t")
        cursor.arrow_types = {"n": "text", "t": "text"}
        assert cursor.fetch_arrow_table().to_pylist() == [{"n": "1.5", "t": "12:30:00"}]
        late = connection.execute("SELECT time '24:00' AS t").fetch_arrow_table()
        assert late.to_pylist() == [{"t": "24:00:00"}]


def test_a_cursor_never_gets_the_rows_of_a_later_statement() -> None:
    with quorate.connect(":memory:") as connection:
        first, second = connection.execute("SELECT 1 AS a"), connection.execute("SELECT 2 AS a")
        with pytest.raises(quorate.ProgrammingError, match="another statement"):
            first.fetch_arrow_table()
        assert first.fetchall() == [(1,)]
        assert second.fetch_arrow_table().to_pylist() == [{"a": 2}]
