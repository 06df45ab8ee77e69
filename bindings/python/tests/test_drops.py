"""DROP TABLE where a stock server differs from the engine, and what a new session of either begins with."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest
import quorate
from dqlite_testing import is_stock

DROP = 'DROP TABLE "a""box"'


@pytest.fixture
def pool(dqlite: str) -> Iterator[quorate.Pool]:
    with quorate.Pool(dqlite, pool_max_conns=1, on_connect="PRAGMA foreign_keys = on") as pool:
        pool.exec('CREATE TABLE "a""box" (id INTEGER PRIMARY KEY); INSERT INTO "a""box" VALUES (7)')
        pool.exec('CREATE TABLE item (box REFERENCES "A""Box" ON DELETE CASCADE); INSERT INTO item VALUES (NULL)')
        yield pool


def in_a_script(pool: quorate.Pool, *statements: str) -> None:
    pool.exec(f"BEGIN; {'; '.join(statements)}; COMMIT")


def in_a_transaction(pool: quorate.Pool, *statements: str) -> None:
    with pool.transaction() as connection:
        for sql in statements:
            connection.execute(sql)


def in_a_batch(pool: quorate.Pool, *statements: str) -> None:
    results = pool.send_batch([(sql, ()) for sql in ("BEGIN", *statements, "COMMIT")])
    assert not any(isinstance(one, Exception) for one in results)


@pytest.mark.parametrize("run", [in_a_script, in_a_transaction, in_a_batch])
def test_a_transaction_keeps_the_referring_rows_or_is_refused(pool: quorate.Pool, run: Callable[..., None]) -> None:
    statements = ("INSERT INTO item VALUES (7)", DROP)
    if is_stock():
        with pytest.raises(quorate.NotSupportedError, match=r'rows of "item".*foreign_keys = OFF'):
            run(pool, *statements)
        assert pool.query_row('SELECT count(*) FROM "a""box"') == (1,)
        pool.exec(statements[0])
        pool.exec(f"PRAGMA foreign_keys = OFF; BEGIN; {DROP}; COMMIT")
    else:
        run(pool, *statements)
    assert pool.query("SELECT box FROM item").fetchall() == [(None,), (7,)]


@pytest.mark.parametrize("run", [in_a_script, in_a_transaction, in_a_batch])
@pytest.mark.parametrize("before", [(), ("INSERT INTO item VALUES (7)", "DROP TABLE item")])
def test_a_table_to_which_no_row_refers_is_dropped(
    pool: quorate.Pool, run: Callable[..., None], before: tuple[str, ...]
) -> None:
    run(pool, *before, DROP)
    assert pool.query_row("SELECT count(*) FROM sqlite_master WHERE name = 'a\"box'") == (0,)


def test_no_result_has_the_row_id_of_another_user(pool: quorate.Pool) -> None:
    assert pool.exec('INSERT INTO "a""box" VALUES (2)').last_insert_id == 2
    assert pool.exec('INSERT OR IGNORE INTO "a""box" VALUES (7)').last_insert_id == 0
    assert pool.exec("UPDATE item SET box = 7").last_insert_id == 0
    with pool.connection(autocommit=True) as connection:
        if is_stock():
            with pytest.raises(quorate.NotSupportedError, match="earlier user"):
                connection.execute("SELECT last_insert_rowid()")
        # The same id again is its own.
        assert connection.execute("INSERT INTO item VALUES (7)").lastrowid == 2
        assert connection.execute("SELECT last_insert_rowid()").fetchone() == (2,)


def test_a_pool_accepts_the_pragmas_that_change_nothing_and_no_other(dqlite: str) -> None:
    names = """analysis_limit automatic_index busy_timeout cache_size cell_size_check checkpoint_fullfsync defer_foreign_keys
        empty_result_callbacks foreign_keys full_column_names fullfsync ignore_check_constraints journal_size_limit
        legacy_alter_table query_only recursive_triggers reverse_unordered_selects short_column_names threads trusted_schema
        writable_schema"""
    with quorate.Pool(dqlite) as pool:
        for name in names.split():
            (value,) = pool.query_row(f"PRAGMA {name}")
            pool.exec(f"PRAGMA {name} = {value}")
            with pytest.raises(quorate.ProgrammingError, match="would end with this call"):
                pool.exec(f"PRAGMA {name} = {int(not value)}")
        unmapped = pool.query("PRAGMA mmap_size").fetchall()
        assert pool.query("PRAGMA mmap_size = 1000000").fetchall() == unmapped
