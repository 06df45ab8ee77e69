"""What a connection keeps when a statement ends early, and where its declared types come from."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest
import quorate

from clusters import Cluster

ENDLESS = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c)"
SETUP = "PRAGMA foreign_keys = ON; CREATE TEMP TABLE own (n); CREATE TABLE t (n marked)"
STATE = "SELECT (SELECT count(*) FROM t), (SELECT count(*) FROM own), * FROM pragma_foreign_keys"


@pytest.fixture
def marked() -> Iterator[None]:
    quorate.register_converter("marked", lambda stored: [stored])
    yield
    del quorate._adapters.converters["MARKED"]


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


def test_a_transaction_that_a_deadline_has_ended_is_not_lost_in_silence(dqlite: str) -> None:
    with closing(quorate.connect(dqlite)) as db:
        db.executescript(SETUP).execute("INSERT INTO t VALUES (1)")
        db.timeout = 0.5
        with pytest.raises(quorate.OperationalError) as caught:
            db.execute(f"INSERT INTO t {ENDLESS} SELECT max(n) FROM c")
        db.timeout = None
        assert caught.value.kind == "timeout"
        try:
            db.commit()
            # The time was up before the statement was sent.
            rows = 1
        except quorate.OperationalError:
            rows = 0
        assert db.execute(STATE).fetchall() == [(rows, 0, 1)]


@pytest.mark.usefixtures("marked")
def test_declared_types_need_no_other_statement(dqlite: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(quorate.connect(dqlite, detect_types=quorate.PARSE_DECLTYPES, isolation_level=None)) as db:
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
