"""Timeouts, subclasses, factories, dumps and blobs behave as with sqlite3 or psycopg."""

from __future__ import annotations

import datetime
import time

import pytest
import quorate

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
