"""The rows that come with an answer are the same in each of its two formats."""

from __future__ import annotations

import datetime

import pytest
import quorate

INTEGERS = [sign * (2**bits + step) for sign in (1, -1) for bits in (0, 15, 30, 31, 45, 60, 62) for step in (-1, 0, 1)]
PLAIN = (*INTEGERS, -(2**63), 2**63 - 1, None, 1.5, float("-inf"), "", "a" * 300, "\U0001f350", b"", b"\xff" * 300)


@pytest.mark.parametrize("values", [PLAIN, PLAIN * 4, ("x" * 9000,) * 3, (b"x" * 9000,) * 30], ids=len)
def test_plain_values_come_back(dqlite, values):
    with quorate.connect(dqlite) as db:
        for _ in range(2):
            found = db.execute(f"SELECT {', '.join('?' * len(values))}{', 0' * 60}", values).fetchall()
            assert repr(found) == repr([(*values, *[0] * 60)])


@pytest.mark.parametrize("at", [1, 2, 128, 129])
def test_another_value_may_follow_plain_rows(picodata, at):
    sql = f"SELECT n, n = 2, CASE n WHEN {at} THEN date '2024-03-01' END FROM generate_series(1, {at + 1}) n"
    expected = [(n, n == 2, datetime.date(2024, 3, 1) if n == at else None) for n in range(1, at + 2)]
    with quorate.connect(picodata) as db:
        assert db.execute(sql).fetchall() == expected
        assert [tuple(row.values()) for row in db.execute(sql).fetch_arrow_table().to_pylist()] == expected
        assert db.execute(sql).fetchall() == expected
