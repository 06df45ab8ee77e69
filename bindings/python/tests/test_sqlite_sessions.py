"""What a connection keeps when a statement ends early, and where its declared types come from. tests/sessions has generated
programs of the same kind."""

from __future__ import annotations

import sqlite3
import threading
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest
import quorate
from quorate import sqlite3 as ours

from clusters import Cluster

ENDLESS = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c)"
SETUP = "PRAGMA foreign_keys = ON; CREATE TEMP TABLE own (n); CREATE TABLE t (n marked)"
STATE = "SELECT (SELECT count(*) FROM t), (SELECT count(*) FROM own), * FROM pragma_foreign_keys"


@pytest.fixture
def marked() -> Iterator[None]:
    ours.register_converter("marked", lambda stored: [stored])
    yield
    del ours.converters["MARKED"]


@pytest.mark.parametrize("end", ["close", "drop"])
@pytest.mark.parametrize("in_transaction", [False, True])
def test_unread_rows_are_not_read(dqlite: str, end: str, in_transaction: bool) -> None:
    with quorate.connect(dqlite, autocommit=not in_transaction) as db:
        db.executescript(SETUP).execute("INSERT INTO t VALUES (1)")
        cursor = db.execute(f"{ENDLESS} SELECT n FROM c")
        assert cursor.fetchone() == (1,)
        if end == "close":
            cursor.close()
        del cursor
        assert (db.execute(STATE).fetchall(), db.in_transaction) == ([(1, 0, 1)], in_transaction)


@pytest.mark.parametrize("start", ["", "INSERT INTO t", "CREATE TABLE u AS"])
@pytest.mark.parametrize("method", ["execute", "executescript"])
def test_a_function_that_interrupts_leaves_what_it_leaves_in_sqlite3(start: str, method: str) -> None:
    def seen(module: Any) -> Any:
        with closing(module.connect(":memory:", isolation_level=None)) as db:
            db.executescript(SETUP)
            db.create_function("stop", 1, lambda n: db.interrupt())
            db.create_function("same", 1, lambda value: value)
            first, endless = ["BEGIN", "INSERT INTO t VALUES (1)"], f"{start} {ENDLESS} SELECT max(stop(n)) FROM c"
            with pytest.raises(module.OperationalError) as caught:
                for sql in [*first, endless] if method == "execute" else [";".join([*first, endless])]:
                    getattr(db, method)(sql)
            found = db.in_transaction, db.execute(STATE).fetchall(), db.execute("SELECT same(?)", ("a\0b",)).fetchall()
            db.commit()
            return str(caught.value), found

    assert seen(ours) == seen(sqlite3)


@pytest.mark.parametrize(("begin", "level"), [("", ""), ("BEGIN", ""), ("", None)])
@pytest.mark.parametrize("kind", ["TABLE", "TEMP TABLE"])
def test_a_row_after_the_first_error_of_many_ends_no_transaction(dqlite: str, begin: str, level: Any, kind: str) -> None:
    with closing(ours.connect(dqlite, isolation_level=level)) as db:
        db.executescript(f"CREATE {kind} t (n UNIQUE NOT NULL ON CONFLICT ROLLBACK); {begin}")
        with pytest.raises(ours.IntegrityError, match="UNIQUE"):
            db.executemany("INSERT INTO t VALUES (?)", [(1,), (2,), (1,), (None,), (3,)])
        db.commit()
        assert db.execute("SELECT n FROM t ORDER BY n").fetchall() == [(1,), (2,)]


@pytest.mark.parametrize("before", [1, 5, 3000])
def test_an_interrupted_many_keeps_the_rows_that_sqlite3_has_committed(before: int) -> None:
    def seen(module: Any) -> Any:
        with closing(module.connect(":memory:", isolation_level=None)) as db:
            db.executescript(SETUP)
            timer = threading.Timer(1, db.interrupt)

            def rows() -> Iterator[tuple[int]]:
                yield from [(1,)] * before
                timer.start()
                yield from [(-1,), (1,)]

            with pytest.raises(module.OperationalError, match="interrupted"):
                db.executemany(f"INSERT INTO t SELECT count(*) FROM ({ENDLESS} SELECT n FROM c LIMIT ?)", rows())
            timer.join()
            return db.in_transaction, db.execute(STATE).fetchall()

    assert seen(ours) == seen(sqlite3) == (False, [(before, 0, 1)])


@pytest.mark.usefixtures("marked")
def test_a_converter_gets_a_real_as_sqlite_spells_it() -> None:
    spelled = {0.1 + 0.2: "0.3", 2 / 3: "0.666666666666667", 7.0: "7.0", -1e20: "-1.0e+20", 1.5e-7: "1.5e-07", 1e999: "Inf"}
    query = 'SELECT ? AS "n [marked]"'
    with closing(ours.connect(":memory:", detect_types=ours.PARSE_COLNAMES)) as db:
        assert {real: db.execute(query, (real,)).fetchone()[0][0].decode() for real in spelled} == spelled
    with closing(quorate.connect(":memory:", detect_types=quorate.PARSE_COLNAMES)) as own:
        assert own.execute(query, (0.1 + 0.2,)).fetchall() == [([b"0.30000000000000004"],)]


def test_a_transaction_that_a_deadline_has_ended_is_not_lost_in_silence(dqlite: str) -> None:
    with closing(ours.connect(dqlite)) as db:
        db.executescript(SETUP).execute("INSERT INTO t VALUES (1)")
        native = db._quorate._open()
        native.timeout = 0.5
        with pytest.raises(ours.OperationalError) as caught:
            db.execute(f"INSERT INTO t {ENDLESS} SELECT max(n) FROM c")
        native.timeout = None
        assert caught.value.kind == "timeout"
        try:
            db.commit()
            # The time was up before the statement was sent.
            rows = 1
        except ours.OperationalError:
            rows = 0
        assert db.execute(STATE).fetchall() == [(rows, 0, 1)]


@pytest.mark.usefixtures("marked")
@pytest.mark.parametrize("module", [quorate, ours])
def test_declared_types_need_no_other_statement(dqlite: str, module: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(module.connect(dqlite, detect_types=quorate.PARSE_DECLTYPES, isolation_level=None)) as db:
        db.executescript(SETUP)
        sent, run = [], quorate._query.Query.run
        monkeypatch.setattr(quorate._query.Query, "run", lambda *given: sent.append(given[2]) or run(*given))
        statements = ["INSERT INTO t VALUES (7) RETURNING n, n + 1", "SELECT n, n + 1 FROM t"]
        assert [db.execute(sql).fetchall() for sql in statements] == [[([b"7"], 8)]] * 2
        assert sent == statements


@pytest.mark.usefixtures("marked")
def test_declared_types_are_found_on_another_server(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("QUORATE_TEST_LIBDQLITE", "libdqlite.so.0")
    node = Cluster("dqlite", 1)
    try:
        with quorate.connect(node.url, detect_types=quorate.PARSE_DECLTYPES) as db:
            db.executescript(f"{SETUP}; CREATE INDEX i ON t (n); CREATE VIEW v AS SELECT n AS m FROM t")
            db.execute("INSERT INTO t VALUES (7)")
            assert db.execute("SELECT n, m, n + ? FROM t, v", (1,)).fetchall() == [([b"7"], [b"7"], 8)]
            # As after a leader that has sent them.
            assert db._converters is not None
            db._converters.learn(())
            assert db.execute("SELECT n FROM t").fetchall() == [([b"7"],)]
            with pytest.raises(quorate.NotSupportedError, match="PARSE_COLNAMES"):
                db.execute("SELECT n FROM t INDEXED BY i")
    finally:
        node.end()
