"""A statement that a transaction repeats takes the socket or shared memory. Its judge is sqlite3."""

import random
import sqlite3
import time
from contextlib import closing, suppress
from pathlib import Path

import pytest
import quorate


@pytest.mark.parametrize("seed", range(6))
def test_repeated_statements_between_pauses_and_other_calls(seed):
    def story(module):
        chance, seen = random.Random(seed), []
        with closing(module.connect(":memory:")) as db:
            db.execute("CREATE TABLE t (n NOT NULL UNIQUE, v)")
            for n in range(1500):
                if chance.random() < 0.015:
                    time.sleep(chance.choice([0.00005, 0.002, 0.01]))
                    chance.choice([db.commit, db.rollback, lambda: db.execute("DELETE FROM t WHERE n % 7 = 0"), int])()
                # Around the size from which a request no longer fits.
                size = chance.choice([9] * 30 + [chance.randrange(16_190, 16_260), 70_000])
                value = chance.choice([None, -(2**63), chance.random(), "é\0", "x" * size, bytes(size)])
                with suppress(module.IntegrityError):
                    cursor = db.execute("INSERT INTO t VALUES (?, ?)", (n - (chance.random() < 0.01), value))
                    seen.append((n, cursor.rowcount, cursor.lastrowid))
            db.commit()
            return seen, db.execute("SELECT rowid, * FROM t").fetchall()

    assert story(quorate) == story(sqlite3)


def test_a_repeated_statement_shares_memory_until_its_connection_ends():
    def mappings():
        return Path("/proc/self/maps").read_text().count("quorate-repeats")

    before = mappings()
    with closing(quorate.connect(":memory:")) as db:
        db.execute("CREATE TABLE t (n)")
        for n in range(200):
            db.execute("INSERT INTO t VALUES (?)", (n,))
        # The node is in this process. Its event loop may have dropped each offer.
        assert mappings() - before in (1, 2)
        assert db.execute("SELECT count(*), sum(n) FROM t").fetchone() == (200, 19_900)
        db.commit()
    assert mappings() == before


@pytest.mark.parametrize("columns", [":a, @b, $c, :a", ":b", ":a, @a, :b", ":c || '%', :a", ":1, :a"])
def test_names_on_a_cursor_that_is_used_again(columns):
    sql = f"SELECT {columns}"

    def results(module):
        with closing(module.connect(":memory:")) as db:
            cursor, found = db.execute("CREATE TABLE t (n)"), []
            for n in range(5):
                found.append(cursor.execute(sql, {"c": "é", "b": n / 2, "a": n, "1": None, "unused": ...}).fetchall())
                found.append((cursor.rowcount, len(cursor.description), cursor.fetchone()))
                found.append(cursor.execute("INSERT INTO t VALUES (:a)", {"a": n}).rowcount)
                db.commit()
                with pytest.raises(module.ProgrammingError):
                    cursor.execute(sql, {"d": 1})
            return found

    assert results(quorate) == results(sqlite3)


def test_errors_of_later_rows_and_of_names():
    with closing(quorate.connect(":memory:")) as db:
        cursor = db.execute("CREATE TABLE t (n UNIQUE)")
        with pytest.raises(quorate.IntegrityError):
            cursor.executemany("INSERT INTO t VALUES (?)", ((int(n % 60),) for n in range(70)))
        assert cursor.rowcount == -1
    with quorate.connect(":memory:") as db, pytest.raises(quorate.DataError, match="parameter b:"):
        db.execute("SELECT :a, :b", {"a": 1, "b": 2**70})
