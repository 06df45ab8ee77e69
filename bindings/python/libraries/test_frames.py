"""Reading and writing with pandas, polars and DuckDB."""

from __future__ import annotations

import datetime
import decimal
from typing import Any

import pytest
import sqlalchemy as sa

import quorate

UTC = datetime.UTC


@pytest.fixture
def connection(url: str) -> Any:
    with quorate.connect(url) as connection:
        time = "TIMESTAMPTZ" if url.startswith("postgres") else "DATETIME"
        connection.execute(f"CREATE TABLE sale (id INTEGER, name TEXT, price NUMERIC(10, 2), weight REAL, sold {time})")
        connection.executemany(
            "INSERT INTO sale VALUES (?, ?, ?, ?, ?)",
            [
                (1, "apple", decimal.Decimal(2), 1.5, datetime.datetime(2024, 7, 1, 12, 30, tzinfo=UTC)),
                (2, "pear", decimal.Decimal("2.50"), None, None),
                (3, None, None, 0.25, datetime.datetime(2024, 7, 2, tzinfo=UTC)),
            ],
        )
        connection.commit()
        yield connection


def for_sqlalchemy(url: str) -> str:
    return f"quorate+{url}".replace("quorate+postgres:", "postgresql+quorate:")


def test_pandas(connection: quorate.Connection, url: str) -> None:
    import pandas as pd

    engine = sa.create_engine(for_sqlalchemy(url))
    frame = pd.read_sql("SELECT * FROM sale ORDER BY id", engine)
    assert list(frame.price.astype(float).fillna(0)) == [2, 2.5, 0]
    assert frame.weight.sum() == 1.75
    many = pd.DataFrame({"id": range(1000), "name": ["x"] * 1000, "sold": pd.date_range("2024-01-01", periods=1000, tz="UTC")})
    many.loc[5, "sold"] = None
    many.to_sql("many", engine, index=False)
    many.to_sql("many", engine, index=False, if_exists="append", method="multi", chunksize=500)
    back = pd.read_sql_table("many", engine)
    assert len(back) == 2000
    assert back["sold"].isna().sum() == 2
    # Rows of a data frame as parameters.
    rows = many.head(10)[["id", "sold"]].itertuples(index=False)
    connection.executemany("INSERT INTO sale (id, sold) VALUES (?, ?)", rows)
    assert connection.execute("SELECT count(*), count(sold) FROM sale").fetchone() == (13, 11)
    prices = connection.execute("SELECT price FROM sale WHERE price IS NOT NULL ORDER BY id")
    arrow = pd.DataFrame.from_arrow(prices)
    assert [float(price) for price in arrow.price] == [2, 2.5]
    engine.dispose()


def test_polars(connection: quorate.Connection, url: str) -> None:
    import polars as pl

    query = "SELECT * FROM sale ORDER BY id"
    engine = sa.create_engine(for_sqlalchemy(url))
    for frame in (
        pl.read_database(query, connection),
        pl.DataFrame(connection.execute(query)),
        pl.read_database(query, engine),
    ):
        assert [None if price is None else float(price) for price in frame["price"]] == [2, 2.5, None]
        assert frame["weight"].to_list() == [1.5, None, 0.25]
        assert frame["sold"][0] == datetime.datetime(2024, 7, 1, 12, 30, tzinfo=UTC)
    frame.select("id", "name").write_database("copy", engine)
    assert connection.execute("SELECT count(*) FROM copy").fetchone() == (3,)
    engine.dispose()


def test_duckdb(connection: quorate.Connection, url: str) -> None:
    duckdb = pytest.importorskip("duckdb")
    # DuckDB finds the results by the names of their variables.
    sales = connection.execute("SELECT * FROM sale ORDER BY id")  # noqa: F841
    [(count, price, last)] = duckdb.sql("SELECT count(*), sum(price), max(sold) FROM sales").fetchall()
    assert (count, float(price), last) == (3, 4.5, datetime.datetime(2024, 7, 2, tzinfo=UTC))
    names = connection.execute("SELECT id, name FROM sale").fetch_arrow_table()  # noqa: F841
    for _ in range(2):
        assert duckdb.sql("SELECT name FROM names WHERE id = 2").fetchall() == [("pear",)]
