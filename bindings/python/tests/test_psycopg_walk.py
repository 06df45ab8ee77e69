"""Each public name of psycopg's connection and cursor, used as its documentation describes, there and here."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

import psycopg
import pytest
import quorate

from clusters import ROOT

# Expressions that run in turn, with the module `m`, a connection `db`, its cursor `c`, that one's `x` for execute, `one` for
# a single value, `within` for steps in a context manager, and a list `log`.
WALK = {
    "execute fetchone fetchmany fetchall arraysize": """
        c.fetchone() | c.arraysize | x("SELECT n FROM t ORDER BY n").fetchmany() | c.fetchmany(size=5) | c.fetchone()
        c.fetchall()
        setattr(c, "arraysize", 2) | x("SELECT n FROM t ORDER BY n").fetchmany() | list(c) | x("DELETE FROM t").fetchall()
        x("SELECT %s, %s", [1]) | x("SELECT %s", [1, 2]) | x("SELECT %(a)s", {"b": 1}) | x("SELECT %s", [object()])
        x("SELECT %(a)s, %(a)s", {"a": 1, "b": 2}).fetchall() | x("SELECT %s", {"a": 1}) | x("SELECT %s", "a")
        x("SELECT %s", 1)
        x("SELECT 1", None).fetchall() | x(b"SELECT 1").fetchall() | x("SELECT %s", ["a" + chr(0)]) | x("SELECT").fetchall()
        db.execute("SELECT %s", params=[1]).fetchall() | x(query="SELECT 1").fetchall()
        x("SELECT 1", prepare=False).fetchall()
        x("SELEC") | x("SELECT 2") | db.rollback() | x("INSERT INTO t VALUES (1, 'z')") | db.rollback()
        x("SELECT 1 / 0").fetchall()
    """,
    "executemany rowcount": """
        c.rowcount | x("UPDATE t SET n = n").rowcount | x("DELETE FROM t WHERE false").rowcount
        x("CREATE TEMP TABLE u (a int)").rowcount | log.append(c.executemany("INSERT INTO u VALUES (%s)", [[1], [2]]))
        c.rowcount
        log.append(c.executemany("DELETE FROM t", [])) | c.rowcount | x("DELETE FROM u RETURNING a").rowcount
        c.executemany("INSERT INTO t VALUES (%s, 'q')", iter([[7], [1]])) | db.rollback() | one("SELECT count(*) FROM t")
    """,
    "description": """
        c.description | [column.name for column in x("SELECT n AS a, 1 + 1 FROM t WHERE false").description]
        len(c.description[0]) | c.description[0].type_code == m.NUMBER | x("SELECT s FROM t").description[0][1] == m.STRING
        x("DELETE FROM t").description
    """,
    "commit rollback autocommit set_autocommit": """
        db.autocommit | db.commit() | db.rollback() | x("DELETE FROM t") | db.rollback()
        db.set_autocommit(True) | db.autocommit | x("DELETE FROM t WHERE n = 1") | db.rollback() | one("SELECT count(*) FROM t")
        x("SELEC") | one("SELECT 1") | setattr(db, "autocommit", False) | x("DELETE FROM t") | x("SELEC") | (db.commit())
        one("SELECT count(*) FROM t") | setattr(db, "autocommit", True)
    """,
    "isolation_level set_isolation_level read_only set_read_only deferrable set_deferrable": """
        db.isolation_level | db.read_only | db.deferrable | db.set_isolation_level(m.IsolationLevel.SERIALIZABLE)
        db.set_read_only(True) | db.set_deferrable(True) | db.isolation_level.name | one("SHOW transaction_isolation")
        one("SHOW transaction_deferrable") | setattr(db, "read_only", False) | x("DELETE FROM t") | db.rollback()
        setattr(db, "isolation_level", None) | setattr(db, "read_only", None) | one("SHOW transaction_isolation")
        one("SHOW transaction_read_only")
    """,
    "transaction": """
        within(db.transaction(), lambda _: x("DELETE FROM t WHERE n = 1")) | db.rollback() | one("SELECT count(*) FROM t")
        within(db.transaction(), lambda _: [x("DELETE FROM t"), x("SELEC")]) | one("SELECT count(*) FROM t") | db.rollback()
        within(db.transaction(force_rollback=True), lambda _: x("DELETE FROM t")) | one("SELECT count(*) FROM t")
        within(db.transaction("named"), id) | db.rollback()
        within(db.transaction(), lambda _: db.commit()) | within(db.transaction(), lambda _: db.rollback())
    """,
    "broken connect close closed cursor connection setinputsizes setoutputsize": """
        c.connection is db | c.setinputsizes([1]) | c.setoutputsize(1, 2) | c.closed | c.close() | c.close() | c.closed
        x("SELECT 1") | within(db.cursor(), log.append) | log[0].closed | db.closed | db.close() | db.close()
        db.closed | db.broken | db.cursor()
    """,
    "row_factory": """
        db.cursor(row_factory=m.rows.dict_row).execute("SELECT 1 AS a").fetchall() | setattr(db, "row_factory", m.rows.dict_row)
        db.execute("SELECT 1 AS a").fetchone() | x("SELECT 1 AS a").fetchone() | setattr(c, "row_factory", rows.namedtuple_row)
        x("SELECT 1 AS a").fetchone().a
    """,
    "add_notice_handler remove_notice_handler": """
        log.append(lambda notice: log.append((notice.severity, notice.sqlstate, notice.message_primary)))
        db.add_notice_handler(log[0]) | x("DROP TABLE IF EXISTS nowhere") | db.remove_notice_handler(log[0])
        x("DROP TABLE IF EXISTS nowhere") | log[1:]
    """,
    "notifies add_notify_handler remove_notify_handler fileno": """
        db.fileno() >= 0 | x("LISTEN a") | x("NOTIFY a, 'p'") | db.commit()
        [(one.channel, one.payload) for one in db.notifies(timeout=5, stop_after=1)] | list(db.notifies(timeout=0))
        log.append(lambda one: log.append(one.payload)) | db.add_notify_handler(log[0]) | x("NOTIFY a, 'q'") | db.commit()
        db.remove_notify_handler(log[0]) | x("NOTIFY a, 'r'") | db.commit() | log[1:]
    """,
    "copy": """
        within(c.copy("COPY t FROM STDIN"), lambda copy: copy.write_row((8, None))) | c.rowcount
        within(c.copy("COPY t FROM STDIN"), lambda copy: copy.write("9\\tz\\n"))
        within(c.copy("COPY (SELECT * FROM t ORDER BY n) TO STDOUT"), lambda copy: log.extend(copy.rows())) | log
        within(c.copy("COPY t FROM STDIN"), lambda copy: copy.write_row((8, None))) | db.rollback()
    """,
    "stream": """
        list(c.stream("SELECT n FROM t WHERE n > %s ORDER BY n", [1])) | list(c.stream("SELECT 1 WHERE false"))
        list(c.stream("DELETE FROM t RETURNING 1")) | list(c.stream("DELETE FROM t")) | list(c.stream("SELECT 1 / 0"))
    """,
    "cancel": """
        db.cancel() | one("SELECT 1")
    """,
}
# The steps that the guide names as different, with what they give here.
DIFFERENT = {
    'x("SELECT %s", {"a": 1})': ("ProgrammingError", None),
    'x("SELECT %s", "a")': ("ProgrammingError", None),
    'x("SELECT %s", ["a" + chr(0)])': ("ProgrammingError", None),
    'x("SELECT").fetchall()': ("ProgrammingError", None),
    'x(b"SELECT 1").fetchall()': ("TypeError", None),
    'db.execute("SELECT %s", params=[1]).fetchall()': ("TypeError", None),
    'x(query="SELECT 1").fetchall()': ("TypeError", None),
    'x("SELECT 1", prepare=False).fetchall()': ("TypeError", None),
    "(db.commit())": ("DatabaseError", None),
    'within(db.transaction("named"), id)': ("TypeError", None),
    "db.cursor()": ("InterfaceError", None),
}
# What the guide names as missing.
OTHERS = """
    adapters cancel_safe format info nextset pgresult pipeline prepare_threshold prepared_max results rownumber scroll
    set_result statusmessage tpc_begin tpc_commit tpc_prepare tpc_recover tpc_rollback wait xid
"""


def within(manager: Any, step: Callable[[Any], object]) -> None:
    with manager as entered:
        step(entered)


def walk(module: Any, db: Any, steps: str) -> Iterator[tuple[str, object]]:
    with closing(db):
        db.execute("CREATE TEMP TABLE t (n int PRIMARY KEY, s text)")
        db.execute("INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')")
        db.commit()
        cursor = db.cursor()
        names = {"m": module, "db": db, "c": cursor, "x": cursor.execute, "within": within, "rows": psycopg.rows, "log": []}
        names["one"] = lambda sql: db.execute(sql).fetchone()[0]
        for step in map(str.strip, steps.strip().replace("\n", " | ").split(" | ")):
            try:
                result = eval(step, names)
                yield step, "a cursor" if isinstance(result, module.Cursor) else result
            except Exception as error:
                # psycopg has a class for each SQLSTATE, below those of PEP 249.
                kinds = type(error).__mro__
                kind = next(one for one in kinds if hasattr(quorate, one.__name__) or one.__module__ == "builtins")
                yield step, (kind.__name__, getattr(error, "sqlstate", None))
        if not db.closed:
            db.rollback()


@pytest.mark.parametrize("names", WALK)
def test_the_same_calls_give_the_same_results(names: str, picodata: str) -> None:
    ours = quorate.connect(picodata, placeholders="pyformat")
    found = list(walk(quorate, ours, WALK[names]))
    theirs = list(walk(psycopg, psycopg.connect(picodata.partition("?")[0]), WALK[names]))
    assert found == [(step, DIFFERENT.get(step, result)) for step, result in theirs]
    assert [step for step, result in theirs if step in DIFFERENT and DIFFERENT[step] == result] == []


def test_each_name_is_walked_or_in_the_guide() -> None:
    public = {name for owner in (psycopg.Connection, psycopg.Cursor) for name in dir(owner) if name[0].islower()}
    assert public - set(" ".join(WALK).split()) <= set(OTHERS.split())
    guide = (ROOT / "docs/python-porting.md").read_text().partition("## psycopg")[2]
    assert [name for name in OTHERS.split() if f"`{name}" not in guide] == []


def test_the_guide_names_what_a_connection_lacks(picodata: str) -> None:
    """Also the attributes that only an instance has, and the names that a cursor shares."""
    with quorate.connect(picodata) as ours, psycopg.connect(picodata.partition("?")[0]) as theirs:
        lacking = [name for name in dir(theirs) if name[0].islower() and not hasattr(ours, name)]
    guide = (ROOT / "docs/python-porting.md").read_text().partition("## psycopg")[2]
    assert [name for name in lacking if not re.search(rf"`{name}[`(]", guide)] == []
