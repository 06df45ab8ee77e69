"""The rows that an iterator has given to `executemany` have run before it uses the connection."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import pytest
import quorate


@pytest.fixture(params=[False, True], ids=["transaction", "autocommit"])
def db(request: pytest.FixtureRequest, url: str) -> Iterator[quorate.Connection]:
    with quorate.connect(url, autocommit=True) as connection:
        connection.execute("CREATE TEMP TABLE t (n INTEGER UNIQUE)")
        connection.autocommit = request.param
        yield connection
        connection.rollback()
        connection.execute("DROP TABLE t")


def insert(db: quorate.Connection, rows: Any) -> int:
    return db.executemany("INSERT INTO t VALUES (?)", rows).rowcount


def stored(db: quorate.Connection) -> list[int]:
    return [n for (n,) in db.execute("SELECT n FROM t ORDER BY n")]


def test_a_query_sees_the_rows_so_far(db: quorate.Connection) -> None:
    def rows() -> Iterator[tuple[int]]:
        for n in range(2500):
            if n in (0, 1, 2, 700, 1024, 1025, 2499):
                assert db.execute("SELECT count(*) FROM t").fetchone() == (n,)
            yield (n,)
        assert next(db.cursor().stream("SELECT count(*) FROM t")) == (2500,)

    assert (insert(db, rows()), db.in_transaction) == (2500, not db.autocommit)


def in_block(db: quorate.Connection) -> None:
    with db.transaction():
        db.execute("DELETE FROM t")


DELETES: dict[str, Callable[[quorate.Connection], object]] = {
    "execute": lambda db: db.execute("DELETE FROM t"),
    "executemany": lambda db: db.executemany("DELETE FROM t WHERE n = ?", [(1,), (2,)]),
    "executescript": lambda db: db.executescript("DELETE FROM t"),
    "transaction": in_block,
}


@pytest.mark.parametrize("way", DELETES)
def test_a_write_comes_after_the_rows_so_far(db: quorate.Connection, way: str) -> None:
    def rows() -> Iterator[tuple[int]]:
        yield from [(1,), (2,)]
        DELETES[way](db)
        yield (3,)

    assert (insert(db, rows()), stored(db)) == (3, [3])


def test_copy_has_the_rows_so_far(picodata: str, table: str) -> None:
    def rows() -> Iterator[tuple[int]]:
        yield (1,)
        with db.cursor().copy(f"COPY {table} TO STDOUT") as copy:
            assert len(list(copy.rows())) == 1

    with quorate.connect(picodata) as db:
        db.execute(f"CREATE TABLE {table} (n int)").executemany(f"INSERT INTO {table} VALUES (?)", rows())


@pytest.mark.parametrize("count", [2, 1500])
@pytest.mark.parametrize("way", ["method", "statement"])
def test_a_rollback_undoes_the_rows_so_far(db: quorate.Connection, count: int, way: str) -> None:
    def rows() -> Iterator[tuple[int]]:
        yield from zip(range(count))
        db.rollback() if way == "method" else db.execute("ROLLBACK")
        yield (-1,)

    if db.autocommit and way == "method":
        with pytest.raises(quorate.ProgrammingError, match="would split"):
            insert(db, rows())
        assert stored(db) == []
        return
    insert(db, rows())
    assert stored(db) == [-1]
    db.rollback()
    assert stored(db) == ([-1] if db.autocommit else [])


def test_the_rows_stay_one_transaction(db: quorate.Connection) -> None:
    asked = []

    def rows() -> Iterator[tuple[int]]:
        for n in (1, 2, 1, 3):
            yield (n,)
            asked.append(stored(db))

    with pytest.raises(quorate.IntegrityError):
        insert(db, rows())
    assert (asked, db.in_transaction) == ([[1], [1, 2]], not db.autocommit)
    db.rollback()
    assert stored(db) == []


def test_an_error_does_not_deny_the_rows_that_the_iterator_has_committed(db: quorate.Connection) -> None:
    def rows() -> Iterator[tuple[int]]:
        yield (1,)
        db.commit()
        yield from [(2,), (1,)]

    with pytest.raises(quorate.IntegrityError) as caught:
        insert(db, rows())
    db.rollback()
    assert (caught.value.outcome, caught.value.rows_written, stored(db)) == (quorate.Outcome.UNKNOWN, None, [1])


def test_a_block_of_the_iterator_has_the_rows_that_are_given_in_it(db: quorate.Connection) -> None:
    def rows() -> Iterator[tuple[int]]:
        for n in (1, 2, 3):
            with suppress(KeyError), db.transaction():
                yield (n,)
                if n == 2:
                    raise KeyError

    stored(db)
    insert(db, rows())
    assert stored(db) == [1, 3]


def test_an_iterator_that_only_fetches_keeps_its_round_trips(url: str, table: str) -> None:
    texts: list[str] = []
    numbers = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 2000) SELECT n FROM c"
    with quorate.connect(url, on_statement=lambda report: texts.append(report.sql)) as db:
        db.execute(f"CREATE TABLE {table} (n INTEGER)")
        assert db.executemany(f"INSERT INTO {table} VALUES (?)", (row for row in db.execute(numbers))).rowcount == 2000
    assert sum(text.startswith("INSERT") for text in texts) == 2
