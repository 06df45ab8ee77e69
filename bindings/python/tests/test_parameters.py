"""Parameters arrive as they are, by marshal or in an array, and no statement sees the values of another."""

from __future__ import annotations

import itertools
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
import quorate

VALUES = (None, -(2**63), 1.5, "", "a", "é", "x" * 20_000, b"", b"\0b", True)


def test_any_value_follows_any_other() -> None:
    with quorate.connect(":memory:") as db:
        for values in itertools.product(VALUES, repeat=2):
            assert db.execute("SELECT ?, ?", values).fetchall() == [values]
        with pytest.raises(quorate.DataError, match="parameter 2"):
            db.execute("SELECT ?, ?", (1, 2**63))
        assert db.execute("SELECT ?, ?", (3, 4)).fetchall() == [(3, 4)]


def test_integers_of_each_size_arrive() -> None:
    numbers = tuple(sign * (2**bits + step) for bits in range(63) for step in (-1, 0, 1) for sign in (1, -1))
    with quorate.connect(":memory:") as db:
        for values in (numbers, (2**63 - 1, 1 - 2**63), numbers[-8:], list(numbers[-9:])):
            assert db.execute("SELECT " + ", ".join("?" * len(values)), values).fetchone() == tuple(values)


@pytest.mark.parametrize("value", [2**63, -(2**63) - 1, "\ud800"], ids=ascii)
def test_a_value_that_cannot_be_sent_begins_no_transaction(value: object) -> None:
    with quorate.connect(":memory:") as db:
        db.execute("CREATE TABLE t (a)")
        with pytest.raises(quorate.DataError, match="parameter 1"):
            db.execute("INSERT INTO t VALUES (?)", (value,))
        assert not db.in_transaction


def test_a_statement_may_run_while_another_is_given_its_values() -> None:
    class Asking:
        def __conform__(self, protocol: object) -> object:
            return db.execute("SELECT ? + ?", (20, 30)).fetchone()[0]

    with closing(quorate.connect(":memory:")) as db:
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
