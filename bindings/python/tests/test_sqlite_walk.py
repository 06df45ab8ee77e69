"""Each public name of Python's sqlite3, used as its documentation describes, there and here."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from quorate import sqlite3 as ours

from clusters import ROOT

# Expressions that run in turn, with the module `m`, a connection `db`, its cursor `c`, that one's `x` for execute, and a list
# `log`. test_sqlite_functions.py has the callbacks.
WALK = {
    "lastrowid": """
        c.lastrowid | x("SELECT 1").lastrowid | x("INSERT INTO t VALUES (0, 'z')").lastrowid
        x("REPLACE INTO t VALUES (-4, 'y')").lastrowid | x("INSERT OR IGNORE INTO t VALUES (1, 'a')").lastrowid
        c.executemany("INSERT INTO t (s) VALUES (?)", "pq").lastrowid | x("UPDATE t SET n = n").lastrowid
        x("INSERT INTO t VALUES (1, 'a')") | c.lastrowid | db.execute("SELECT 1").lastrowid
        x("WITH w AS (SELECT 9, 'w') INSERT INTO t SELECT * FROM w").lastrowid
    """,
    "rowcount total_changes": """
        c.rowcount | x("SELECT * FROM t").rowcount | x("UPDATE t SET n = n").rowcount | x("DELETE FROM t WHERE 0").rowcount
        x("CREATE TABLE u (a)").rowcount | c.executemany("DELETE FROM t", []).rowcount | x("DELETE FROM nowhere") | c.rowcount
        c.executemany("INSERT INTO u VALUES (?)", "abc").rowcount | db.total_changes
    """,
    "description": """
        c.description | x("SELECT n AS 'a [b]', 1 + 1 FROM t WHERE 0").description | x("DELETE FROM t").description
        x("").description | x("-- nothing").fetchall() | x("PRAGMA user_version").description | c.close() | c.description
    """,
    "execute": """
        x("SELECT ?, ?", [1]) | x("SELECT ?", [1, 2]) | x("SELECT :a", {"b": 1}) | x("SELECT :a", {"a": 1, "b": 2}).fetchall()
        x("SELECT ?", {"a": 1}) | x("SELECT ?", [object()]) | x("SELECT ?", [2**63]) | x("SELECT ?", 1) | x("SELECT 1", None)
        x("SELECT 1; SELECT 2") | x("SELECT 1; -- end").fetchall() | x(b"SELECT 1") | x("SELECT 1" + chr(0)) | x("SELEC")
        x("SELECT ?2, ?1", range(2)).fetchall() | x("SELECT ?, ?", [True, memoryview(b"a")]).fetchall()
        x("SELECT ?", [float("nan")]).fetchall() | x("SELECT abs(-9223372036854775808)") | x("SELECT '" + chr(0xD800) + "'")
        x("INSERT INTO t VALUES ('a', 'b')") | x("SELECT ?", b"a").fetchall() | x("SELECT 1", {"a": 1}).fetchall()
    """,
    "executemany": """
        c.executemany("SELECT ?", [[1]]) | c.executemany("INSERT INTO t (s) VALUES (?)", 1)
        c.executemany("INSERT INTO t (s) VALUES (?)", [1]) | c.executemany("INSERT INTO t (s) VALUES (?)", "xay")
        db.executemany("INSERT INTO t (s) VALUES (:s)", iter([{"s": "k"}])).fetchall() | x("SELECT * FROM t").fetchall()
    """,
    "executescript": """
        x("DELETE FROM t WHERE n = 1") | c.executescript("SELECT 1;; BEGIN").fetchall() | db.in_transaction | db.rollback()
        db.executescript(b"") | db.executescript(chr(0)) | db.executescript("") | x("SELECT * FROM t").fetchall()
    """,
    "fetchone fetchmany fetchall arraysize": """
        c.fetchone() | c.fetchmany() | c.fetchall() | c.arraysize | x("SELECT n FROM t").fetchmany() | c.fetchmany(size=5)
        c.fetchone() | setattr(c, "arraysize", 2) | x("SELECT n FROM t").fetchmany() | c.fetchmany("a") | c.fetchmany(1.5)
        iter(c) is c | next(c) | next(c) | x("SELECT n FROM t").fetchone() | db.commit() | c.fetchall()
    """,
    "commit rollback in_transaction isolation_level": """
        db.isolation_level | db.commit() | db.rollback() | x("COMMIT") | x("ROLLBACK") | x("DELETE FROM t") | db.in_transaction
        x("BEGIN") | db.rollback() | x("SAVEPOINT a") | db.in_transaction | x("RELEASE b") | x("RELEASE a") | db.in_transaction
        setattr(db, "isolation_level", "x") | setattr(db, "isolation_level", 1) | setattr(db, "isolation_level", "immediate")
        db.isolation_level | x("DELETE FROM t") | setattr(db, "isolation_level", None) | db.in_transaction
        delattr(db, "isolation_level") | setattr(db, "in_transaction", True)
    """,
    "close cursor connection interrupt setinputsizes setoutputsize": """
        c.connection is db | db.cursor(factory=m.Cursor) | db.cursor(str) | c.setinputsizes([1]) | c.setoutputsize(1, 2)
        db.interrupt() | x("SELECT 1").fetchall() | c.close() | c.close() | c.fetchone() | x("SELECT 1") | db.close()
        db.close() | db.cursor() | db.commit() | db.interrupt() | db.total_changes | db.__enter__()
    """,
    "row_factory text_factory": """
        db.row_factory | db.text_factory | setattr(db, "row_factory", m.Row) | x("SELECT 1").fetchone()
        dict(db.execute("SELECT * FROM t").fetchone()) | db.execute("SELECT * FROM t").fetchone()["S"]
        setattr(c, "row_factory", lambda cursor, row: (cursor is c, row)) | x("SELECT 1").fetchall()
        setattr(db, "text_factory", bytes) | x("SELECT 'é', x'00'").fetchall()
        setattr(db, "text_factory", len) | x("SELECT 'é', ''").fetchall()
    """,
    "set_trace_callback": """
        db.set_trace_callback(log.append) | x("DELETE FROM t") | db.commit() | db.set_trace_callback(None) | x("SELECT 1") | log
        db.set_trace_callback(log.append) | x("SELECT ?, '?', ?3, ?, ?2", [None, "it's", 1e100, b"a"]).fetchall()
        x("SELECT :a, @a, :b", {"a": 1.0, "b": True}).fetchall() | c.executemany("INSERT INTO t (s) VALUES (?)", "pq") | log
    """,
    "blobopen": """
        x("CREATE TABLE b (v, w)") | x("INSERT INTO b VALUES (x'00ff0102', 'héllo'), (1, NULL)") | db.commit()
        db.blobopen("b", "v", 2) | db.blobopen("b", "v", 3) | db.blobopen("b", "z", 1) | db.blobopen("z", "v", 1)
        db.blobopen("t", "s", 1) | db.blobopen("t", "s", 1, readonly=True).read() | m.Blob()
        db.blobopen("b", "v", 1, readonly=True).write(b"a") | log.append(db.blobopen("B", "V", 1)) | len(log[0])
        log[0].read(3) | log[0].write(b"ab") | log[0].write(bytes(1)) | log[0].tell() | log[0].seek(-3, 2) | log[0].read()
        log[0].seek(1, 1) | log[0][-3] | log[0][4] | log[0][::2] | log[0].__setitem__(slice(0, 4, 2), b"xy") | log[0][:]
        log[0].__setitem__(0, 256) | log[0].close() | log.pop().read() | log.append(db.blobopen("b", "w", 1))
        log[0].write(b"j") | log.pop().close() | db.in_transaction | db.total_changes | x("SELECT * FROM b").fetchall()
        log.append(db.blobopen("b", "v", 1)) | x("DELETE FROM b") | log[0].read() | log.pop().close()
    """,
    "iterdump backup serialize deserialize": """
        list(db.iterdump()) | db.serialize()[:16] | db.backup(db) | db.backup(None) | log.append(m.connect(":memory:"))
        db.backup(log[0]) | log[0].execute("SELECT * FROM t").fetchall() | log.pop().close() | log.append(m.connect(":memory:"))
        log[0].deserialize(db.serialize()) | log[0].execute("SELECT * FROM t").fetchall() | log.pop().close()
        x("CREATE TABLE z (a)") | x("CREATE INDEX i ON t (s, n)") | x("ANALYZE") | list(db.iterdump())
        log.append(m.connect(":memory:")) | log[0].executescript("".join(db.iterdump()))
        log[0].execute("SELECT * FROM sqlite_stat1").fetchall() | log.pop().close()
    """,
    "sqlite_errorcode sqlite_errorname": """
        x("INSERT INTO t VALUES (9, 'a')") | x("INSERT OR FAIL INTO t VALUES (8, 'x'), (9, 'a')")
        x("UPDATE t SET s = json('{' || s)") | x("INSERT OR ROLLBACK INTO t VALUES (9, 'a')") | db.in_transaction
        x("SELECT s FROM t ORDER BY s COLLATE missing") | x("INSERT INTO nowhere VALUES (1)") | db.in_transaction
        x("INSERT INTO t (z) VALUES (1)") | x("INSERT INTO t VALUES (1)") | x("DELETE FROM t WHERE") | db.in_transaction
        x("UPDATE t SET s = = 1") | db.in_transaction | x("UPDATE t SET s = json('{' || s)") | db.in_transaction
        x("DELETE FROM nowhere") | db.in_transaction
    """,
}
CALLBACKS = {"create_function", "create_aggregate", "create_window_function", "create_collation", "set_progress_handler"}
REFUSED = {"set_authorizer", "load_extension"}
REFUSED |= {"getlimit", "setlimit", "getconfig", "setconfig"}


def walk(module: Any, path: Path, steps: str) -> Iterator[tuple[str, object]]:
    with closing(module.connect(path)) as db:
        db.executescript("CREATE TABLE t (n INTEGER PRIMARY KEY, s UNIQUE); INSERT INTO t (s) VALUES ('a'), ('b'), ('c')")
        cursor = db.cursor()
        names = {"m": module, "db": db, "c": cursor, "x": cursor.execute, "log": []}
        for step in map(str.strip, steps.strip().replace("\n", " | ").split(" | ")):
            try:
                result = eval(step, names)
                yield step, "a cursor" if isinstance(result, module.Cursor) else result
            except Exception as error:
                code = getattr(error, "sqlite_errorcode", None)
                yield step, (type(error).__name__, code and (code, error.sqlite_errorname, str(error)))


@pytest.mark.parametrize("names", WALK)
def test_the_same_calls_give_the_same_results(names: str, tmp_path: Path) -> None:
    found, wanted = (list(walk(module, tmp_path / module.__name__, WALK[names])) for module in (ours, sqlite3))
    # An older sqlite3 has no codes, and other exceptions.
    assert [pair for pair in zip(found, wanted) if pair[0] != pair[1]] == []


def test_mistakes_have_the_same_words() -> None:
    def told(module: Any) -> Iterator[tuple[str, str]]:
        with closing(module.connect(":memory:")) as db:
            db.create_function("large", 0, lambda: 2**63)
            db.create_aggregate("empty", 0, object)
            for sql, parameters in [
                *[(sql, given) for sql in ("SELECT ?, ?", "SELECT ?3") for given in ((), (1, 2, 3, 4), {"a": 1})],
                *[("SELECT :a, @b", given) for given in ({}, {"a": 1}, {"a": 1, "b": object()})],
                ("SELECT ?, ?", (1, object())),
                *[(sql, ()) for sql in ("SELECT 1; SELECT 2", "SELECT 1\0", "SELECT large()", "SELECT empty()")],
            ]:
                with pytest.raises(module.Error) as caught:
                    db.execute(sql, parameters).fetchall()
                yield type(caught.value).__name__, str(caught.value)

    assert list(told(ours)) == list(told(sqlite3))


class Computed(dict[str, Any]):
    """Like Datasette's parameters, which come from the request."""

    def __getitem__(self, name: str) -> Any:
        return name.upper() if name.startswith("_") else super().__getitem__(name)


@pytest.mark.parametrize("stored", [{}, {"b": 1}, {"_a": "stored"}])
def test_a_subclass_of_dict_is_asked_for_each_parameter(stored: dict[str, Any]) -> None:
    for module in (sqlite3, ours):
        with closing(module.connect(":memory:")) as db:
            db.execute("CREATE TABLE t (s)")
            db.execute("INSERT INTO t VALUES (:_a)", Computed(stored))
            db.executemany("INSERT INTO t VALUES (:_a)", [Computed(stored)] * 2)
            assert db.execute("SELECT s FROM t").fetchall() == [("_A",)] * 3
            with pytest.raises(module.ProgrammingError):
                db.execute("SELECT :_a, :missing", Computed(stored))


def test_each_name_is_walked_or_in_the_guide() -> None:
    def public(owner: object) -> set[str]:
        return {name for name in dir(owner) if name[0].islower()}

    # test_sqlite_module.py has `autocommit`, which sqlite3 has from Python 3.12 on.
    walked = {*" ".join(WALK).split(), *CALLBACKS, "autocommit", "enable_load_extension"}
    assert (public(sqlite3.Connection) | public(sqlite3.Cursor)) - walked <= REFUSED
    guide = (ROOT / "docs/python-porting.md").read_text()
    assert [name for name in REFUSED if f"`{name}`" not in guide] == []
