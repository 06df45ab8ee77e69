"""Timeouts, subclasses, factories, dumps and blobs behave as with sqlite3 or psycopg."""

from __future__ import annotations

import datetime
import sqlite3
import time
from array import array
from contextlib import closing
from unittest.mock import Mock

import pytest
import quorate
import sqlalchemy as sa

ENDLESS = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)"


@pytest.mark.parametrize("timeout", [0, 0.0, "0s", datetime.timedelta(0)])
def test_a_timeout_of_zero_is_no_limit(url, timeout):
    with quorate.connect(url, timeout=timeout) as db:
        assert db.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.timed
def test_the_time_between_fetches_does_not_count(url):
    with quorate.connect(url) as reads, quorate.connect(url) as goes_on:
        reads.timeout = goes_on.timeout = 3
        cursors = [db.execute(f"{ENDLESS} SELECT '{'x' * 10_000}' FROM n LIMIT 300") for db in (reads, goes_on)]
        time.sleep(3.1)
        goes_on.execute("SELECT 1")
        assert [len(cursor.fetchall()) for cursor in cursors] == [300, 300]


def test_a_timeout_ends_one_endless_fetch(dqlite):
    with quorate.connect(dqlite) as db:
        cursor = db.execute(f"{ENDLESS} SELECT i FROM n")
        db.timeout = 0.2
        with pytest.raises(quorate.OperationalError, match="deadline"):
            cursor.fetchall()


def test_a_deserializer_gets_the_text_of_the_server(picodata):
    url = picodata.replace("postgres:", "postgresql+quorate:", 1)
    engine = sa.create_engine(url, json_deserializer=lambda text: f"<{text}>")
    typed = sa.literal_column("'[1.123456789012345678, 19.90]'::jsonb", sa.JSON)
    others = sa.text("'null'::json, NULL::json, ARRAY['1.10'::jsonb, NULL], ARRAY[1, 2], ARRAY['inf'::float8]")
    query = sa.select(typed, others).select_from(sa.text("generate_series(1, 200)"))
    with engine.connect() as db:
        rows = list(map(tuple, db.execute(query)))
    engine.dispose()
    assert rows == [("<[1.123456789012345678, 19.90]>", "<null>", None, ["<1.10>", None], [1, 2], [float("inf")])] * 200


@pytest.mark.parametrize("module", [sqlite3, quorate])
def test_a_factory_can_build_on_row(module):
    class Own(module.Row):
        def __init__(self, cursor, values):
            self.cursor = cursor

    with closing(module.connect(":memory:")) as db:
        db.row_factory = module.Row
        assert repr(db.execute("SELECT 1").fetchone()).startswith("<sqlite3.Row object")
        db.row_factory = lambda cursor, values: dict(module.Row(cursor, values))
        assert db.execute("SELECT 1 AS a").fetchall() == [{"a": 1}]
        db.row_factory = Own
        cursor = db.execute("SELECT 1 AS a")
        assert [(row["a"], row.cursor) for row in cursor] == [(1, cursor)]


@pytest.mark.parametrize("module", [sqlite3, quorate])
def test_a_proxy_of_a_row_counts_as_one(module):
    assert isinstance(Mock(spec=module.Row), quorate.Row)


@pytest.mark.parametrize("encoding", ["UTF-8", "UTF-16le", "UTF-16be"])
def test_a_dump_recreates_a_database_in_any_encoding(encoding):
    row = (1, "it's \u0100\U0001f350", b"\0\xff", 1.5)
    with closing(quorate.connect(":memory:", isolation_level=None)) as db, closing(sqlite3.connect(":memory:")) as copy:
        db.executescript(f"PRAGMA encoding = '{encoding}'; CREATE TABLE t (a, b, c, d, e)")
        db.execute("INSERT INTO t VALUES (?, ?, ?, ?, 'a' || char(0) || 'b')", row)
        assert copy.executescript("\n".join(db.iterdump())).execute("SELECT * FROM t").fetchall() == [(*row, "a\0b")]


def test_an_object_with_a_buffer_is_a_blob(dqlite):
    with closing(quorate.connect(dqlite)) as db:
        assert db.execute("SELECT ?", (array("B", b"ab"),)).fetchall() == [(b"ab",)]
