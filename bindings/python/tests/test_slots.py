"""The cursors of a connection share the memory for parameters, and no statement sees the values of another."""

from __future__ import annotations

import itertools
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
import quorate
import quorate.sqlite3

VALUES = (None, -(2**63), 1.5, "", "a", "é", "x" * 5000, b"", b"\0b", True)


def test_any_value_follows_any_other() -> None:
    with quorate.connect(":memory:") as db:
        for values in itertools.product(VALUES, repeat=2):
            assert db.execute("SELECT ?, ?", values).fetchall() == [values]
        with pytest.raises(quorate.DataError, match="parameter 2"):
            db.execute("SELECT ?, ?", (1, 2**63))
        assert db.execute("SELECT ?, ?", (3, 4)).fetchall() == [(3, 4)]


def test_a_statement_may_run_while_another_is_given_its_values() -> None:
    class Asking:
        def __conform__(self, protocol: object) -> object:
            return db.execute("SELECT ? + ?", (20, 30)).fetchone()[0]

    with closing(quorate.sqlite3.connect(":memory:")) as db:
        for _ in range(2):
            assert db.execute("SELECT ?, ?", (1, Asking())).fetchall() == [(1, 50)]


def test_threads_that_wait_for_their_turn_keep_their_values() -> None:
    with quorate.connect(":memory:") as db, ThreadPoolExecutor(4) as threads:
        sets = [(number, str(number)) for number in range(400)]
        assert list(threads.map(lambda values: db.execute("SELECT ?, ?", values).fetchone(), sets)) == sets


def test_a_large_value_is_not_kept() -> None:
    large = bytes(100_000)
    with quorate.connect(":memory:") as db:
        before = sys.getrefcount(large)
        db.execute("SELECT ?, length(?)", (1, large))
        assert sys.getrefcount(large) == before
