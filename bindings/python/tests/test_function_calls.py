"""Calls of a program's functions take a socket or a mailbox. Their judge is sqlite3."""

import itertools
import random
import sqlite3
import threading
import time
from contextlib import closing

import pytest
import quorate.sqlite3
from quorate import _declarations as c
from quorate.sqlite3 import _callbacks

ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)"


@pytest.fixture
def db():
    with closing(quorate.sqlite3.connect(":memory:", isolation_level=None)) as db:
        db.create_function("same", 1, lambda value: value)
        db.execute("CREATE TABLE t (a)")
        yield db


def value(chance):
    # Around the sizes from which a call, and an answer, no longer fit.
    size = chance.choice([0, 1, 9, 70, c.MAILBOX_SIZE - chance.choice([15, 16, 17, 47, 48, 49]), 100_000])
    return chance.choice([None, -(2**63), chance.randrange(2**63), chance.random(), "é\0", "x" * size, chance.randbytes(size)])


def story(db):
    calls, chance = [], random.Random(1)

    def note(*arguments):
        calls.append(arguments)
        if chance.random() < 0.005:
            time.sleep(chance.choice([0.0002, 0.003, 0.015]))
        return value(chance)

    class Window:
        step = inverse = value = finalize = staticmethod(note)

    db.create_function("note", -1, note)
    db.create_window_function("noted", 1, Window)
    db.executemany("INSERT INTO t VALUES (?)", [(value(chance),) for _ in range(600)])
    statements = (
        "SELECT note(a) FROM t",
        "SELECT count(note(note(), rowid)) FROM t",
        "UPDATE t SET a = note(a)",
        "SELECT noted(a) FROM t",
        "SELECT noted(a) OVER (ORDER BY rowid ROWS 2 PRECEDING) FROM t",
    )
    return [db.execute(sql).fetchall() for sql in statements], calls


def test_each_call_is_made_once_and_in_order_whichever_way_it_takes(db, monkeypatch):
    by_socket, reply = [], _callbacks._reply
    monkeypatch.setattr(_callbacks, "_reply", lambda *arguments: by_socket.append(reply(*arguments)))
    with closing(sqlite3.connect(":memory:")) as peer:
        peer.execute("CREATE TABLE t (a)")
        expected = story(peer)
    is_same = story(db) == expected
    assert is_same
    assert 50 < len(by_socket) < len(expected[1]) / 2


@pytest.mark.parametrize("size", [1, 100_000])
def test_a_write_that_is_interrupted_in_its_last_call_is_not_committed(db, size):
    db.create_function("last", 1, lambda n: db.interrupt() or bytes(size) if n == 50 else n)
    with pytest.raises(sqlite3.OperationalError, match="interrupted"):
        db.execute(f"{ENDLESS} INSERT INTO t SELECT last(i) FROM n LIMIT 50")
    assert db.execute("SELECT same(count(*)) FROM t").fetchall() == [(0,)]


def test_endless_calls_end_at_the_deadline(db):
    db._quorate._native.timeout = 0.3
    with pytest.raises(sqlite3.OperationalError) as caught:
        db.execute(f"{ENDLESS} SELECT sum(same(i)) FROM n").fetchall()
    assert caught.value.kind == "timeout"
    db._quorate._native.timeout = None
    assert db.execute("SELECT same(7)").fetchall() == [(7,)]


def test_all_calls_run_on_the_thread_of_the_statement_up_to_the_one_that_raises(db):
    threads, numbers = set(), itertools.count(1)
    db.create_function("down", 0, lambda: threads.add(threading.get_ident()) or 1 / (5000 - next(numbers)))
    with pytest.raises(sqlite3.OperationalError, match="user-defined function raised exception") as caught:
        db.execute(f"{ENDLESS} SELECT sum(down()) FROM n").fetchall()
    assert isinstance(caught.value.__cause__, ZeroDivisionError)
    assert (threads, next(numbers)) == ({threading.get_ident()}, 5001)
