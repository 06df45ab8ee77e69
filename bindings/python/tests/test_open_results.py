"""Statements beside a result that is open. The engine parks its rest, and neither notices the other."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, suppress
from itertools import islice
from typing import Any

import pytest
import quorate
import sqlalchemy

ENDLESS = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c)"
ROWS = 300
# 30 MB, which is more than the sockets hold.
LARGE = "SELECT n, zeroblob(100000) FROM large"
# The counter shows whether a row was made before or after a write.
WITNESS = "SELECT n, total_changes(), zeroblob(100000) FROM large"


@pytest.fixture
def db(dqlite: str) -> Iterator[quorate.Connection]:
    with quorate.connect(dqlite, autocommit=True) as connection:
        connection.executescript("CREATE TABLE large (n INTEGER PRIMARY KEY); CREATE TABLE log (n); CREATE TABLE other (n)")
        connection.execute(f"INSERT INTO large {ENDLESS} SELECT n FROM c LIMIT {ROWS}")
        yield connection


def numbers(rows: Any) -> list[int]:
    return [row[0] for row in rows]


def open_on_node(db: quorate.Connection) -> int:
    return len(db.execute("SELECT 1 FROM sqlite_stmt WHERE busy").fetchall()) - 1


@pytest.mark.parametrize("place", ["embedded", "tcp"])
@pytest.mark.parametrize("in_transaction", [False, True])
def test_endless_results_take_turns(dqlite: str, place: str, in_transaction: bool) -> None:
    with closing(quorate.connect(":memory:" if place == "embedded" else dqlite, isolation_level=None)) as db:
        db.execute("CREATE TABLE log (n)")
        if in_transaction:
            db.execute("BEGIN")
        # The parameter has to outlive its request.
        cursors = {mark: db.execute(f"{ENDLESS} SELECT n, ? || '' FROM c", (mark * 30000,)) for mark in "ab"}
        for turn in range(4):
            for mark, cursor in cursors.items():
                assert cursor.fetchmany(120) == [(turn * 120 + n, mark * 30000) for n in range(1, 121)]
                db.execute("INSERT INTO log VALUES (?)", ("x" * 40000,))
        assert (db.execute("SELECT count(*) FROM log").fetchall(), db.in_transaction) == ([(8,)], in_transaction)
        db.commit()
        assert cursors["a"].fetchone()[0] == 481


@pytest.mark.parametrize("script", ["", "BEGIN IMMEDIATE", "BEGIN IMMEDIATE; INSERT INTO log VALUES (0)"])
def test_rows_are_made_when_they_are_read(db: quorate.Connection, script: str) -> None:
    for sql in filter(None, script.split(";")):
        db.execute(sql)
    cursor = db.execute(WITNESS)
    before = cursor.fetchone()[1]
    db.execute("INSERT INTO log VALUES (1)")
    db.commit()
    db.execute("INSERT INTO log VALUES (2)")
    assert db.execute("SELECT max(n) FROM log").fetchall() == [(2,)]
    db.execute("INSERT INTO log VALUES (3)")
    rest = cursor.fetchall()
    assert (numbers(rest), rest[-1][1]) == (list(range(2, ROWS + 1)), before + 3)


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO large SELECT n + 1000 FROM large",
        "DELETE FROM LARGE WHERE n > 10",
        "INSERT INTO other VALUES (1)",
        "DROP TABLE log",
        "DROP TABLE large",
        "VACUUM",
        "PRAGMA optimize",
        "PRAGMA recursive_triggers = 1",
    ],
)
def test_a_result_stays_what_it_was(db: quorate.Connection, sql: str) -> None:
    db.execute("CREATE TRIGGER empties AFTER INSERT ON other BEGIN DELETE FROM large; END")
    cursor = db.execute(f"{LARGE} UNION ALL SELECT max(n), 0 FROM large")
    db.execute(sql)
    assert numbers(cursor) == [*range(1, ROWS + 1), ROWS]


@pytest.mark.parametrize("undo", ["ROLLBACK", "ROLLBACK TO s"])
def test_a_result_keeps_the_rows_that_are_rolled_back(db: quorate.Connection, undo: str) -> None:
    for sql in ("BEGIN", "SAVEPOINT s", "INSERT INTO large VALUES (1000)"):
        db.execute(sql)
    cursor = db.execute(LARGE)
    db.execute(undo)
    db.commit()
    assert numbers(cursor) == [*range(1, ROWS + 1), 1000]


@pytest.mark.parametrize("before", ["SELECT 1", "BEGIN", "SAVEPOINT s"])
@pytest.mark.parametrize("sql", ["SELECT count(*) FROM log", "INSERT INTO other SELECT count(*) FROM log RETURNING n"])
def test_a_statement_sees_the_commit_of_another(db: quorate.Connection, dqlite: str, before: str, sql: str) -> None:
    with quorate.connect(dqlite, autocommit=True) as other:
        cursor = db.execute(LARGE)
        db.execute(before)
        other.executescript("INSERT INTO log VALUES (1); DELETE FROM large")
        assert db.execute(sql).fetchall() == [(1,)]
        db.commit()
        assert numbers(cursor) == list(range(1, ROWS + 1))


def test_a_result_keeps_the_rows_that_a_foreign_key_deletes(db: quorate.Connection) -> None:
    db.executescript("PRAGMA foreign_keys = 1; CREATE TABLE child (n REFERENCES large ON DELETE CASCADE)")
    db.execute("INSERT INTO child SELECT n FROM large")
    cursor = db.execute("SELECT n, zeroblob(100000) FROM child")
    db.execute("DELETE FROM large")
    assert numbers(cursor) == list(range(1, ROWS + 1))


@pytest.mark.parametrize(
    "source",
    ["(SELECT n, 'k' || n AS code FROM large) JOIN codes USING (code)", "(SELECT rowid AS n FROM search WHERE code <> '')"],
    ids=["using", "virtual"],
)
def test_a_result_keeps_the_rows_of_a_table_that_it_hides(db: quorate.Connection, source: str) -> None:
    db.execute("CREATE TABLE codes (code TEXT UNIQUE)")
    db.execute("CREATE VIRTUAL TABLE search USING fts5 (code, content = codes)")
    db.execute("INSERT INTO codes SELECT 'k' || n FROM large")
    cursor = db.execute(f"SELECT n, zeroblob(100000) FROM {source}")
    db.execute("DELETE FROM codes")
    assert sorted(numbers(cursor)) == list(range(1, ROWS + 1))


@pytest.mark.parametrize("insert", ["INSERT OR ROLLBACK INTO one", "INSERT INTO one", "INSERT INTO log"])
def test_a_result_keeps_the_rows_that_a_conflict_rolls_back(db: quorate.Connection, insert: str) -> None:
    db.executescript("CREATE TABLE one (n UNIQUE ON CONFLICT ROLLBACK); INSERT INTO one VALUES (1)")
    db.execute("CREATE TRIGGER refuses BEFORE INSERT ON log BEGIN SELECT raise(ROLLBACK, 'no'); END")
    db.execute("BEGIN")
    db.execute("INSERT INTO large VALUES (1000)")
    cursor = db.execute(LARGE)
    with pytest.raises(quorate.IntegrityError):
        db.execute(f"{insert} VALUES (1)")
    db.rollback()
    assert numbers(cursor) == [*range(1, ROWS + 1), 1000]


@pytest.mark.timed
def test_no_statement_is_stale_beside_an_endless_result(db: quorate.Connection, dqlite: str) -> None:
    # The node writes rows up to its limit, which takes long on a busy disk.
    db.timeout = 300
    cursor = db.execute(f"{ENDLESS} SELECT c.n, zeroblob(1000000) FROM c CROSS JOIN large ON large.n = 1")
    db.execute("SELECT 1")
    with quorate.connect(dqlite, autocommit=True) as other:
        other.execute("INSERT INTO log VALUES (1)")
    assert db.execute("SELECT n FROM log").fetchall() == [(1,)]
    with pytest.raises(quorate.OperationalError, match="too large to keep"):
        for n, row in enumerate(cursor, 1):
            assert row[0] == n


@pytest.mark.parametrize(("before", "after"), [("SELECT 1", ""), ("BEGIN; SELECT 1", "ROLLBACK")])
def test_an_endless_result_is_read_on_after_the_commit_of_another(
    db: quorate.Connection, dqlite: str, before: str, after: str
) -> None:
    # It searches for ever behind its last row, so it cannot be finished.
    cursor = db.execute(f"{ENDLESS} SELECT n, zeroblob(100000) FROM c CROSS JOIN large USING (n)")
    run(db, before)
    with quorate.connect(dqlite, autocommit=True) as other:
        other.execute("DELETE FROM large")
    run(db, after)
    assert numbers(islice(cursor, ROWS)) == list(range(1, ROWS + 1))


def test_writes_go_on_after_a_checkpoint(db: quorate.Connection) -> None:
    cursor = db.execute(LARGE)
    # The node forces one after 2,000 pages.
    for size in [500_000] * 20 + [2_000_000] * 5:
        db.execute("INSERT INTO log VALUES (zeroblob(?))", (size,))
    assert numbers(cursor) == list(range(1, ROWS + 1))
    assert db.execute("SELECT sum(length(n)) FROM log").fetchall() == [(20_000_000,)]


@pytest.mark.parametrize("sql", ["DROP TABLE other", "PRAGMA foreign_keys = 1", "BEGIN", "ANALYZE"])
def test_a_result_without_tables_stays_open(db: quorate.Connection, sql: str) -> None:
    cursor = db.execute(f"{ENDLESS} SELECT n, zeroblob(100000) FROM c")
    db.execute(sql)
    assert (open_on_node(db), numbers(cursor.fetchmany(ROWS))) == (1, list(range(1, ROWS + 1)))


def test_a_result_stays_open_beside_harmless_statements(db: quorate.Connection) -> None:
    db.execute("CREATE VIRTUAL TABLE search USING fts5 (word)")
    cursor = db.execute(LARGE)
    texts = "BEGIN IMMEDIATE; INSERT INTO search VALUES ('a'); SELECT * FROM search('a'); ROLLBACK; PRAGMA table_info(log)"
    for sql in texts.split(";"):
        db.execute(sql).close()
        assert open_on_node(db) == 1, sql
    assert numbers(cursor) == list(range(1, ROWS + 1))


SEARCH = "CREATE VIRTUAL TABLE search USING fts5 (n); INSERT INTO search SELECT n FROM large"


def run(db: quorate.Connection, texts: str) -> None:
    for sql in filter(None, texts.split(";")):
        db.execute(sql).close()


@pytest.mark.parametrize(
    ("before", "table", "texts"),
    [
        ("", "large", "BEGIN; SELECT * FROM log; INSERT INTO log VALUES (1); COMMIT; SAVEPOINT s; DELETE FROM log; ROLLBACK"),
        (
            "",
            "large",
            "CREATE TABLE made AS SELECT 1; CREATE INDEX by_n ON log (n); CREATE VIEW seen AS SELECT 1; DROP VIEW seen",
        ),
        ("", "large", "CREATE TABLE IF NOT EXISTS large (n); DROP TABLE IF EXISTS missing"),
        ("", "large", "BEGIN; ALTER TABLE log ADD more; ALTER TABLE log RENAME TO renamed; DELETE FROM other; COMMIT"),
        ("", "large", f"CREATE TEMP TABLE draft (n); {SEARCH}; ANALYZE; REINDEX; PRAGMA optimize"),
        ("", "large", "PRAGMA foreign_keys = 1; PRAGMA user_version = 2; PRAGMA synchronous = 1; PRAGMA encoding = utf8"),
        ("ATTACH ':memory:' AS side", "large", "DETACH side; ATTACH ':memory:' AS side"),
        ("", "large", "BEGIN; CREATE TABLE made (n); SAVEPOINT s; DROP TABLE log; ROLLBACK TO s; ROLLBACK"),
        (SEARCH, "large", "DROP TABLE other; DROP TABLE search"),
        ("BEGIN; INSERT INTO large VALUES (0)", "large", "INSERT INTO log VALUES (1); COMMIT"),
        ("BEGIN; INSERT INTO large VALUES (0)", "large", "SAVEPOINT s; INSERT INTO log VALUES (1); ROLLBACK TO s"),
        ("BEGIN; CREATE TABLE made AS SELECT * FROM large", "made", "INSERT INTO log VALUES (1); COMMIT"),
        ("", "(SELECT n, n AS rowid FROM large, pragma_table_info('log'))", "INSERT INTO log VALUES (1)"),
        (f"{SEARCH}; BEGIN; {SEARCH.replace('search', 'more')}", "search", "INSERT INTO more VALUES (1); COMMIT"),
        (SEARCH, "search", "BEGIN; INSERT INTO log VALUES (1); ROLLBACK; CREATE TEMP TABLE made (n); PRAGMA foreign_keys = 1"),
    ],
)
def test_an_endless_result_over_a_table_goes_on(db: quorate.Connection, before: str, table: str, texts: str) -> None:
    run(db, before)
    # It opens the table again for each row.
    cursor = db.execute(f"{ENDLESS} SELECT (SELECT n FROM {table} WHERE rowid = c.n), zeroblob(100000) FROM c")
    run(db, texts)
    assert open_on_node(db) > 0
    assert numbers(cursor.fetchmany(ROWS)) == list(range(1, ROWS + 1))


@pytest.mark.parametrize("sql", ["ALTER TABLE log ADD more DEFAULT 0 CHECK (more)", "INSERT INTO other VALUES (?)"])
def test_a_result_stays_open_beside_a_statement_that_fails(db: quorate.Connection, sql: str) -> None:
    for n in range(3):
        db.execute("INSERT INTO other VALUES (?)", [n])
    run(db, "INSERT INTO log VALUES (1)")
    cursor = db.execute(LARGE)
    run(db, "DROP TABLE other")
    with pytest.raises(quorate.DatabaseError, match=r"CHECK|no such table"):
        db.execute(sql, [1] * sql.count("?"))
    assert (open_on_node(db), numbers(cursor)) == (1, list(range(1, ROWS + 1)))


@pytest.mark.parametrize("end", ["", "fetchall", "close"])
@pytest.mark.parametrize("has_read", [False, True])
def test_a_transaction_has_the_snapshot_of_its_first_read(
    db: quorate.Connection, dqlite: str, end: str, has_read: bool
) -> None:
    cursor = db.execute(LARGE)
    run(db, "BEGIN; SELECT * FROM log" if has_read else "BEGIN; SELECT 1")
    if end:
        getattr(cursor, end)()
    with quorate.connect(dqlite, autocommit=True) as other:
        other.execute("INSERT INTO log VALUES (1)")
        assert numbers(db.execute("SELECT n FROM log")) == ([] if has_read else [1])
        other.execute("INSERT INTO log VALUES (2)")
        assert numbers(db.execute("SELECT n FROM log")) == ([] if has_read else [1])


def test_the_first_write_of_a_transaction_waits_for_the_lock(db: quorate.Connection, dqlite: str) -> None:
    cursor = db.execute(LARGE)
    with quorate.connect(dqlite, autocommit=True) as other, ThreadPoolExecutor() as threads:
        run(other, "BEGIN; DELETE FROM large")
        write = threads.submit(run, db, "BEGIN; INSERT INTO log SELECT count(*) FROM large; COMMIT")
        wait([write], 0.5)
        other.commit()
        write.result()
    assert (numbers(db.execute("SELECT n FROM log")), numbers(cursor)) == ([0], list(range(1, ROWS + 1)))


def test_an_implicit_transaction_has_no_lock_while_a_result_is_finished(db: Any, dqlite: str) -> None:
    with closing(quorate.connect(dqlite, check_same_thread=False)) as own, ThreadPoolExecutor() as threads:
        # It searches for ever behind its last row.
        cursor = own.execute(f"{ENDLESS} SELECT n, zeroblob(100000) FROM c CROSS JOIN large USING (n)")
        own.execute("SELECT 1")
        write = threads.submit(own.execute, "UPDATE large SET n = -n")
        try:
            wait([write], 0.5)
            db.execute("INSERT INTO log VALUES (1)")
        finally:
            while not wait([write], 0.1).done:
                own.interrupt()
        assert (write.exception().kind, own.in_transaction, cursor.fetchone()[0]) == ("cancelled", False, 1)


@pytest.mark.parametrize("table", ["large", "log"])
def test_an_implicit_transaction_beside_a_result_waits_for_the_lock(db: Any, dqlite: str, table: str) -> None:
    with (
        closing(quorate.connect(f"{dqlite}?busy_timeout=25s", check_same_thread=False)) as own,
        ThreadPoolExecutor() as threads,
    ):
        cursor = own.execute(LARGE)
        run(db, "BEGIN; DELETE FROM large")
        write = threads.submit(own.execute, f"INSERT INTO {table} SELECT count(*) FROM large")
        wait([write], 0.5)
        db.commit()
        assert (write.result().rowcount, own.in_transaction) == (1, True)
        own.commit()
        assert (numbers(db.execute(f"SELECT n FROM {table}")), numbers(cursor)) == ([0], list(range(1, ROWS + 1)))


def test_a_write_beside_a_result_that_gets_no_lock_leaves_no_transaction(db: Any, dqlite: str) -> None:
    with closing(quorate.connect(f"{dqlite}?busy_timeout=10ms")) as own:
        cursor = own.execute(LARGE)
        db.begin()
        with pytest.raises(quorate.OperationalError, match="locked") as caught:
            own.execute("DELETE FROM large")
        assert (caught.value.is_retryable, own.in_transaction, numbers(cursor)) == (True, False, list(range(1, ROWS + 1)))


@pytest.mark.parametrize(
    ("option", "mode", "sql", "is_deferred"),
    [
        ("", None, 'UPDATE OR IGNORE main."Large" SET n = 1', True),
        ("", None, "INSERT INTO log SELECT n FROM large", False),
        ("", "immediate", "DELETE FROM large", False),
        ("?_txlock=immediate", None, "DELETE FROM large", False),
    ],
)
def test_which_write_beside_a_result_is_deferred(
    db: Any, dqlite: str, option: str, mode: Any, sql: str, is_deferred: bool
) -> None:
    with quorate.connect(dqlite + option, transaction_mode=mode) as own, own.execute(LARGE):
        own.execute(sql)
        assert own._state().is_deferred == is_deferred


def test_a_malformed_write_beside_a_result_leaves_a_transaction_with_the_lock(db: quorate.Connection, dqlite: str) -> None:
    db.autocommit = False
    with db.execute(LARGE), quorate.connect(dqlite, busy_timeout=0.01) as other:
        with pytest.raises(quorate.ProgrammingError, match="missing"):
            db.execute("UPDATE large SET missing = 1")
        with pytest.raises(quorate.OperationalError, match="locked"):
            other.begin()


@pytest.mark.parametrize(
    ("before", "texts"),
    [
        ("", "BEGIN; CREATE TABLE made (n); ROLLBACK"),
        ("BEGIN; SAVEPOINT s; CREATE TEMP TABLE large AS SELECT -n AS n FROM large", "ROLLBACK TO s"),
        (
            "CREATE TABLE one (n NOT NULL)",
            "BEGIN; CREATE TABLE made (n); INSERT OR ROLLBACK INTO one VALUES (NULL) RETURNING n",
        ),
        ("SAVEPOINT s; UPDATE large SET n = -n", "SAVEPOINT s; ROLLBACK TO s; RELEASE s; ROLLBACK TO s"),
        ("PRAGMA auto_vacuum = 1; VACUUM; DROP TABLE log", "DROP TABLE other"),
    ],
)
def test_a_result_outlasts_what_ends_the_cursors_of_sqlite(db: quorate.Connection, before: str, texts: str) -> None:
    run(db, before)
    wanted, cursor = numbers(db.execute("SELECT n FROM large")), db.execute(LARGE)
    with suppress(quorate.IntegrityError):
        run(db, texts)
    assert numbers(cursor) == wanted
    db.rollback()


def test_a_result_keeps_the_rows_that_a_trigger_on_a_shadow_table_deletes(db: quorate.Connection) -> None:
    run(db, SEARCH)
    db.execute("CREATE TRIGGER empties AFTER INSERT ON search_content BEGIN DELETE FROM large; END")
    cursor = db.execute(LARGE)
    db.execute("INSERT INTO search VALUES (0)")
    assert (numbers(cursor), numbers(db.execute(LARGE))) == (list(range(1, ROWS + 1)), [])


def test_a_search_by_rank_keeps_its_rows_when_another_table_is_altered(db: quorate.Connection) -> None:
    run(db, SEARCH)
    cursor = db.execute("SELECT (SELECT n FROM search(large.n) ORDER BY rank), zeroblob(100000) FROM large")
    db.execute("ALTER TABLE log ADD more")
    assert numbers(cursor) == list(range(1, ROWS + 1))


def test_a_result_outlives_the_schema_of_its_generated_column(db: quorate.Connection, dqlite: str) -> None:
    run(db, "CREATE TEMP TABLE typed (n INT, same INT AS (n || '')) STRICT; INSERT INTO typed SELECT n FROM large")
    cursor = db.execute("SELECT same, zeroblob(100000) FROM temp.typed")
    db.execute("SELECT 1")
    with quorate.connect(dqlite, autocommit=True) as other:
        other.executescript(";".join(f"CREATE TABLE made{n} (a BLOB, b BLOB) STRICT" for n in range(20)))
    db.execute("SELECT * FROM made0")
    assert numbers(cursor) == list(range(1, ROWS + 1))


@pytest.mark.parametrize("sql", ["PRAGMA case_sensitive_like = 1", "DELETE FROM log; PRAGMA case_sensitive_like = 1"])
def test_a_pragma_holds_for_its_connection_alone(db: quorate.Connection, dqlite: str, sql: str) -> None:
    db.executescript("CREATE TABLE fruit (name TEXT UNIQUE); INSERT INTO fruit VALUES ('Apple'), ('apple')")
    cursor = db.execute(f"{ENDLESS} SELECT 'A' || n LIKE 'a%', zeroblob(100000) FROM c LIMIT {ROWS}")
    db.executescript(sql)
    with quorate.connect(dqlite) as other:
        counts = [one.execute("SELECT count(*) FROM fruit WHERE name LIKE 'a%'").fetchall() for one in (db, other)]
    assert (counts, numbers(cursor)) == ([[(1,)], [(2,)]], [1] * ROWS)


def test_a_statement_finds_the_new_table_of_another(db: quorate.Connection, dqlite: str) -> None:
    cursor = db.execute(LARGE)
    with quorate.connect(dqlite, autocommit=True) as other:
        other.execute("CREATE TABLE fresh AS SELECT 1")
    assert (db.execute("SELECT * FROM fresh").fetchall(), numbers(cursor)) == ([(1,)], list(range(1, ROWS + 1)))


def test_a_function_that_is_stopped_ends_no_other_result(db: quorate.Connection) -> None:
    cursor = db.execute(LARGE)
    db.execute(f"{ENDLESS} SELECT zeroblob(9000) FROM c WHERE n < 3 OR hex(zeroblob(9000)) || n LIKE '%x%'").close()
    assert numbers(cursor) == list(range(1, ROWS + 1))


def test_a_result_keeps_the_counts_of_its_beginning(db: quorate.Connection) -> None:
    cursor = db.execute("SELECT last_insert_rowid(), changes(), zeroblob(100000) FROM large")
    db.execute("INSERT INTO log (rowid) VALUES (77)")
    assert {row[:2] for row in cursor} == {(ROWS, ROWS)}
    assert db.execute("SELECT last_insert_rowid(), changes()").fetchall() == [(77, 1)]


@pytest.mark.parametrize("count", [ROWS, ROWS + 1])
def test_rows_that_are_made_do_not_wait_for_a_slow_one(db: quorate.Connection, count: int) -> None:
    cursor = db.execute(f"{ENDLESS} SELECT n, zeroblob(100000) FROM c WHERE n <= {count}")
    db.execute("SELECT 1")
    assert numbers(islice(cursor, count)) == list(range(1, count + 1))
    assert open_on_node(db) == 1


def test_a_query_pauses_between_two_rows(db: quorate.Connection) -> None:
    cursor = db.execute(f"{ENDLESS} SELECT n, zeroblob(9000) FROM c WHERE n < 3")
    assert open_on_node(db) == 1
    db.timeout = 0.1
    with pytest.raises(quorate.OperationalError, match="deadline"):
        db.execute("VACUUM")
    db.timeout = None
    assert (open_on_node(db), cursor.fetchone()[0]) == (1, 1)
    cursor.close()
    assert open_on_node(db) == 0


@pytest.mark.parametrize("in_transaction", [False, True])
def test_a_write_that_times_out_amid_a_slow_rest_leaves_it_whole(db: quorate.Connection, in_transaction: bool) -> None:
    if in_transaction:
        db.execute("BEGIN")
    db.execute("UPDATE large SET n = -n")
    slow = "SELECT max(large.n + 0 * a.n) FROM large AS a, large AS b"
    cursor = db.execute(f"SELECT iif(n < -60, n, ({slow})), zeroblob(100000) FROM large")
    assert open_on_node(db) == 1
    db.timeout = 0.2
    with pytest.raises(quorate.OperationalError, match="deadline"):
        db.execute(f"INSERT INTO large {ENDLESS} SELECT max(n) FROM c")
    db.timeout = None
    assert numbers(cursor) == list(range(-ROWS, 0))
    db.rollback()


@pytest.mark.parametrize("sql", ["SELECT 1", "DROP TABLE large"])
def test_an_error_stays_behind_the_rows(db: quorate.Connection, sql: str) -> None:
    cursor = db.execute(f"SELECT n, zeroblob(100000), abs(-9223372036854775807 - (n = {ROWS})) FROM large")
    db.execute(sql)
    assert numbers(islice(cursor, ROWS - 1)) == list(range(1, ROWS))
    with pytest.raises(quorate.DatabaseError, match="integer overflow"):
        cursor.fetchone()


def test_a_timeout_ends_only_its_statement(db: quorate.Connection) -> None:
    cursor = db.execute(LARGE)
    db.execute("SELECT 1")
    db.timeout = 0.2
    with pytest.raises(quorate.OperationalError, match="deadline"):
        db.execute(f"{ENDLESS} SELECT max(n) FROM c")
    db.timeout = None
    assert numbers(cursor) == list(range(1, ROWS + 1))


@pytest.mark.parametrize("option", ["exactly_once", "group_commit"])
def test_the_session_stays_with_its_results(db: quorate.Connection, dqlite: str, option: str) -> None:
    with quorate.connect(dqlite, autocommit=True, **{option: "on"}) as other:
        cursor = other.execute(LARGE)
        for n in range(1, ROWS + 1, 100):
            assert other.execute("INSERT INTO log VALUES (?) RETURNING n", (n,)).fetchall() == [(n,)]
            assert numbers(cursor.fetchmany(100)) == list(range(n, n + 100))


def test_rows_that_are_lost_with_their_session_end_with_an_error(dqlite: str) -> None:
    sockets: list[socket.socket] = []

    def dial(address: str, timeout: float | None) -> socket.socket:
        host, port = address.rsplit(":", 1)
        sockets.append(socket.create_connection((host, int(port)), timeout))
        return sockets[-1].dup()

    with quorate.Pool(dqlite, dial=dial) as pool, pool.connection(autocommit=True) as db:
        cursor = db.execute(f"{ENDLESS} SELECT n, zeroblob(100000) FROM c")
        db.execute("SELECT 1")
        for one in sockets:
            with suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
        with suppress(quorate.OperationalError):
            db.execute("SELECT 1")
        # The node gives the first result of the new session the same id.
        other = db.execute(f"{ENDLESS} SELECT -n, zeroblob(100000) FROM c")
        db.execute("SELECT 1")
        with pytest.raises(quorate.OperationalError, match="lost with the session"):
            for n, row in enumerate(cursor, 1):
                assert row[0] == n
        assert numbers(other.fetchmany(ROWS)) == list(range(-1, -ROWS - 1, -1))
    for one in sockets:
        one.close()


@pytest.mark.parametrize("end", ["close", "drop", "return"])
def test_no_rest_is_left_on_the_node(dqlite: str, end: str) -> None:
    with quorate.Pool(dqlite) as pool, pool.connection(autocommit=True) as db:
        cursor = db.execute(f"{ENDLESS} SELECT n, zeroblob(100000) FROM c")
        db.execute("SELECT 1")
        if end == "close":
            cursor.close()
        elif end == "drop":
            del cursor
        if end != "return":
            assert open_on_node(db) == 0
        db.close()
        with pool.connection(autocommit=True) as same:
            assert open_on_node(same) == 0


def test_sqlalchemy_has_savepoints_amid_a_stream(db: quorate.Connection, dqlite: str) -> None:
    engine = sqlalchemy.create_engine("quorate+dqlite://", creator=lambda: quorate.connect(dqlite))
    query = sqlalchemy.text(f"{ENDLESS} SELECT n, zeroblob(100000) FROM c")
    with engine.begin() as connection, connection.execution_options(yield_per=10).execute(query) as rows:
        for n, _ in islice(rows, 0, 200, 50):
            with connection.begin_nested() as nested:
                connection.execute(sqlalchemy.text("INSERT INTO log VALUES (:n)"), {"n": n})
                if n == 51:
                    nested.rollback()
    engine.dispose()
    assert numbers(db.execute("SELECT n FROM log")) == [1, 101, 151]


@pytest.mark.parametrize(
    "script",
    ["BEGIN; ROLLBACK", "SAVEPOINT s; INSERT INTO log VALUES (1); ROLLBACK TO s; RELEASE s", "INSERT INTO one VALUES (1), (1)"],
)
def test_a_scan_that_pauses_between_two_rows_outlives_its_pages(db: quorate.Connection, script: str) -> None:
    db.executescript(
        f"""CREATE TABLE one (n UNIQUE); CREATE TABLE sparse (k, n, PRIMARY KEY (k, n)) WITHOUT ROWID; PRAGMA cache_size = 10;
        INSERT INTO sparse {ENDLESS} SELECT 1, n FROM c LIMIT 100000; INSERT INTO other SELECT randomblob(1000) FROM large"""
    )
    for _ in range(3):
        found = 0
        for found, _ in enumerate(db.execute("SELECT zeroblob(20000) FROM sparse WHERE k = 1 AND n % 200 = 0"), 1):
            if found % 50 == 1:
                with suppress(quorate.IntegrityError):
                    db.executescript(script)
                db.execute("SELECT max(n) FROM other").fetchall()
        assert found == 500


@pytest.mark.parametrize("sql", ["INSERT INTO log VALUES (?)", "SELECT ? FROM log"])
def test_a_statement_whose_table_is_gone_ends_its_transaction(db: quorate.Connection, dqlite: str, sql: str) -> None:
    with closing(quorate.connect(dqlite, isolation_level=None)) as one:
        for _ in range(4):
            one.execute(sql, [1]).close()
        rows = one.execute(f"{ENDLESS} SELECT zeroblob(4000) FROM c LIMIT 6000")
        rows.fetchone()
        one.execute("SELECT 1").fetchall()
        db.execute("DROP TABLE log")
        with pytest.raises(quorate.Error, match="no such table"):
            one.execute(sql, [1])
        db.execute("INSERT INTO other VALUES (1)")
        assert numbers(one.execute("SELECT n FROM other")) == [1]


def test_a_row_has_one_time_across_a_pause(db: quorate.Connection) -> None:
    now = "unixepoch(substr('subsec', 1 + 0 * a.n))"
    sql = f"SELECT {now}, (SELECT count(*) FROM large b, large c WHERE b.n + c.n > a.n), {now}, zeroblob(50000) FROM large a"
    for first, _, second, _ in db.execute(sql):
        assert first == second
        db.execute("SELECT count(*) FROM large b, large c WHERE b.n + c.n").fetchall()


def test_a_tokenizer_is_dropped_beside_its_result(db: quorate.Connection) -> None:
    db.execute("CREATE VIRTUAL TABLE words USING fts3tokenize(simple)")
    rows = db.execute(f"{LARGE}, words WHERE input = '' || n")
    db.execute("DROP TABLE words")
    assert len(numbers(rows)) == ROWS


def test_a_result_ends_when_another_connection_chooses_the_encoding(dqlite: str) -> None:
    with quorate.connect(dqlite, autocommit=True) as db, quorate.connect(dqlite, autocommit=True) as other:
        rows = db.execute(f"{ENDLESS} SELECT n, 'abc' || n, zeroblob(100000) FROM c LIMIT {ROWS}")
        db.execute("SELECT 1").fetchall()
        other.executescript("PRAGMA encoding = 'UTF-16le'; CREATE TABLE t (n)")
        db.execute("SELECT n FROM t").fetchall()
        with pytest.raises(quorate.Error, match="text encoding"):
            assert all(text == f"abc{n}" for n, text, _ in rows)


@pytest.mark.parametrize("key", ["UNIQUE", "INTEGER PRIMARY KEY AUTOINCREMENT"])
@pytest.mark.parametrize("conflict", ["FAIL", "ABORT", "ROLLBACK"])
def test_a_write_that_fails_leaves_a_result_whole(db: quorate.Connection, key: str, conflict: str) -> None:
    db.executescript(f"CREATE TABLE keys (n {key}); INSERT INTO keys VALUES (1), (2)")
    writes = ["INTO keys VALUES (1)", "INTO keys VALUES (1) RETURNING n", "INTO keys VALUES (3), (1)"]
    rows = db.execute(LARGE)
    for sql in [*(f"INSERT OR {conflict} {one}" for one in writes), f"UPDATE OR {conflict} keys SET n = 2"]:
        with pytest.raises(quorate.IntegrityError):
            db.execute(sql).fetchall()
    assert numbers(rows) == list(range(1, ROWS + 1))
    assert numbers(db.execute("SELECT n FROM keys ORDER BY n")) == [1, 2, *[3] * (conflict == "FAIL")]


def test_a_rollback_of_a_full_text_write_keeps_no_snapshot(db: quorate.Connection, dqlite: str) -> None:
    db.executescript("CREATE VIRTUAL TABLE note USING fts5 (body); INSERT INTO note VALUES ('x')")
    with closing(quorate.connect(dqlite)) as own:
        own.execute("INSERT INTO note VALUES ('y')")
        with pytest.raises(quorate.IntegrityError):
            own.execute("INSERT OR ROLLBACK INTO large VALUES (1)")
        own.rollback()
        db.execute("INSERT INTO log VALUES (1)")
        assert numbers(own.execute("SELECT n FROM log")) == [1]
