"""A statement that a transaction repeats takes the socket or shared memory, and a row of an iterator a short or a long way
through the module. Their judge is sqlite3."""

import itertools
import random
import signal
import sqlite3
import time
from contextlib import closing, suppress
from pathlib import Path

import pytest
import quorate.sqlite3

STATEMENTS = (
    "INSERT INTO t VALUES (:n, :v)",
    "INSERT OR IGNORE INTO t VALUES (:n, :v)",
    "INSERT OR ROLLBACK INTO t VALUES (:n, :v)",
    "REPLACE INTO t (v, n) VALUES (@v, $n)",
    "INSERT INTO t VALUES (:n, :v) ON CONFLICT (n) DO UPDATE SET v = :n",
    "INSERT INTO t VALUES (?, ?)",
    "INSERT OR IGNORE INTO t VALUES (?, ?)",
    "REPLACE INTO t (v, n) VALUES (?, ?)",
    "INSERT INTO t VALUES (?1, ?2) ON CONFLICT (n) DO UPDATE SET v = ?1",
)


def story(module, seed):
    chance, seen = random.Random(seed), []

    def meddle():
        """What the code of an iterator can do between two rows."""
        kind = chance.randrange(9)
        if kind == 0:
            time.sleep(chance.choice([0.00005, 0.002, 0.01]))
        elif kind == 1:
            seen.append(db.execute("SELECT count(*), last_insert_rowid(), changes() FROM t").fetchone())
        elif kind == 2:
            db.execute("DELETE FROM t WHERE n % 7 = 0")
        elif kind == 3:
            chance.choice([db.commit, db.rollback])()
            db.execute("BEGIN")
        elif kind == 4:
            db.create_function("same", 1, lambda value: value)
        elif kind == 5:
            with suppress(module.IntegrityError):
                db.execute("INSERT INTO t VALUES (NULL, 1)")
        seen.append(db.in_transaction)

    def rows(sql, first):
        for n in range(first, first + 300):
            if chance.random() < 0.015:
                meddle()
            # Around the size from which a request no longer fits.
            size = chance.choice([9] * 30 + [chance.randrange(16_190, 16_260), 70_000])
            value = chance.choice([None, -(2**63), chance.random(), "é\0", "x" * size, bytes(size), bytearray(3)])
            row = chance.choice([(n, value)] * 400 + [(n - 1, 0), (n, 2**63), (n, "\ud800")])
            ordered = row[::-1] if "REPLACE" in sql else row
            seen.append(n)
            yield chance.choice([ordered, list(ordered)]) if "?" in sql else dict(zip("nv", row))

    with closing(module.connect(":memory:")) as db:
        db.execute("CREATE TABLE t (n NOT NULL UNIQUE, v)")
        for first in range(0, 1500, 300):
            sql = chance.choice(STATEMENTS)
            try:
                seen.append(db.executemany(sql, rows(sql, first)).rowcount)
            except (module.IntegrityError, OverflowError, UnicodeEncodeError) as error:
                seen.append("conflict" if isinstance(error, module.IntegrityError) else "value")
            seen.append((db.in_transaction, db.execute("SELECT 1").lastrowid))
        return seen, db.execute("SELECT rowid, * FROM t").fetchall()


@pytest.mark.parametrize("seed", range(12))
def test_rows_of_an_iterator(seed):
    assert story(quorate.sqlite3, seed) == story(sqlite3, seed)


def test_a_repeated_statement_shares_memory_until_its_connection_ends():
    def mappings():
        return Path("/proc/self/maps").read_text().count("quorate-repeats")

    before = mappings()
    with closing(quorate.sqlite3.connect(":memory:")) as db:
        db.execute("CREATE TABLE t (n)")
        for n in range(200):
            db.execute("INSERT INTO t VALUES (?)", (n,))
        # The node is in this process. Its event loop may have dropped each offer.
        assert mappings() - before in (1, 2)
        assert db.execute("SELECT count(*), sum(n) FROM t").fetchone() == (200, 19_900)
    assert mappings() == before


@pytest.mark.parametrize("columns", [":a, @b, $c, :a", ":b", ":a, @a, :b", ":c || '%', :a", ":1, :a"])
def test_names_on_a_cursor_that_is_used_again(columns):
    sql = f"SELECT {columns}"

    def results(module):
        with closing(module.connect(":memory:")) as db:
            cursor, found = db.execute("CREATE TABLE t (n)"), []
            for n in range(5):
                found.append(cursor.execute(sql, {"c": "é", "b": n / 2, "a": n, "1": None, "unused": ...}).fetchall())
                found.append((cursor.rowcount, cursor.lastrowid, len(cursor.description), cursor.fetchone()))
                found.append(cursor.execute("INSERT INTO t VALUES (:a)", {"a": n}).rowcount)
                db.commit()
                with pytest.raises(module.ProgrammingError, match="did not supply"):
                    cursor.execute(sql, {"d": 1})
            return found

    assert results(quorate.sqlite3) == results(sqlite3)


def test_an_error_of_a_signal_handler_is_not_taken_for_that_of_a_row():
    def misuse(*_):
        other.execute("SELECT ?")

    def rows():
        for n in itertools.count():
            if n == 40:
                signal.setitimer(signal.ITIMER_VIRTUAL, 0.001)
            assert n < 50_000, "the error was lost"
            yield (n,)

    before = signal.signal(signal.SIGVTALRM, misuse)
    with closing(quorate.sqlite3.connect(":memory:")) as db, closing(quorate.sqlite3.connect(":memory:")) as other:
        cursor = db.execute("CREATE TABLE t (n UNIQUE)")
        try:
            for _ in range(10):
                with pytest.raises(quorate.sqlite3.ProgrammingError, match="bindings"):
                    cursor.executemany("INSERT INTO t VALUES (?)", rows())
                db.rollback()
        finally:
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)
            signal.signal(signal.SIGVTALRM, before)


def test_errors_of_later_rows_and_of_names():
    with closing(quorate.sqlite3.connect(":memory:")) as db:
        cursor = db.execute("CREATE TABLE t (n UNIQUE)")
        with pytest.raises(quorate.sqlite3.IntegrityError):
            cursor.executemany("INSERT INTO t VALUES (?)", ((int(n % 60),) for n in range(70)))
        assert cursor.rowcount == -1
    with quorate.connect(":memory:") as db, pytest.raises(quorate.DataError, match="parameter b:"):
        db.execute("SELECT :a, :b", {"a": 1, "b": 2**70})
