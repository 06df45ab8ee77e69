"""A program's own cleanup can use its connections: each kind of cleanup, with each interface, on each kind of database."""

from __future__ import annotations

import os
import textwrap
from pathlib import Path

import pytest
import quorate

import programs

IS_LONG = bool(os.environ.get("QUORATE_TEST_LONG"))

# Each defines `open_(name)`, which returns the function that commits a row and counts such rows.
INTERFACES = {
    "sqlite3": """
        from quorate import sqlite3
        def open_(name):
            db = sqlite3.connect(url, check_same_thread=False)
            db.row_factory = sqlite3.Row
            db.execute("CREATE TABLE IF NOT EXISTS saved (name TEXT)")
            def save():
                db.execute("INSERT INTO saved VALUES (?)", (name,))
                db.commit()
                return db.execute("SELECT count(*) FROM saved WHERE name = ?", (name,)).fetchone()[0]
            return save
    """,
    "connect": """
        import quorate
        def open_(name):
            db = quorate.connect(url, on_statement=lambda report: None)
            db.execute("CREATE TABLE IF NOT EXISTS saved (name TEXT)")
            db.commit()
            def save():
                db.execute("INSERT INTO saved VALUES (?)", (name,))
                db.commit()
                return db.execute("SELECT count(*) FROM saved WHERE name = ?", (name,)).fetchone()[0]
            return save
    """,
    "pool": """
        import quorate
        def open_(name):
            pool = quorate.Pool(url, log=lambda *_: None)
            pool.exec("CREATE TABLE IF NOT EXISTS saved (name TEXT)")
            def save():
                with pool.transaction() as db:
                    db.execute("INSERT INTO saved VALUES (?)", (name,))
                return pool.query_row("SELECT count(*) FROM saved WHERE name = ?", (name,))[0]
            return save
    """,
    "opened late": """
        import quorate
        def open_(name):
            def save():
                with quorate.connect(url, log=lambda *_: None) as db:
                    db.execute("CREATE TABLE IF NOT EXISTS saved (name TEXT)")
                    db.execute("INSERT INTO saved VALUES (?)", (name,))
                    return db.execute("SELECT count(*) FROM saved WHERE name = ?", (name,)).fetchone()[0]
            return save
    """,
    "sqlalchemy": """
        import re, sqlalchemy
        def open_(name):
            address = re.sub(",[^/]*", "", url).replace("dqlite:///", "dqlite:////").replace(":memory:", "dqlite:///:memory:")
            db = sqlalchemy.create_engine(f"quorate+{address}").connect()
            db.exec_driver_sql("CREATE TABLE IF NOT EXISTS saved (name TEXT)")
            db.commit()
            def save():
                db.exec_driver_sql(f"INSERT INTO saved VALUES ('{name}')")
                db.commit()
                return db.exec_driver_sql(f"SELECT count(*) FROM saved WHERE name = '{name}'").scalar()
            return save
    """,
}
BEFORE_THE_IMPORT = """
import atexit, os, sys
url = sys.argv[1]
def tell(name, save, write=os.write):
    write(1, f"{name}: {save()}\\n".encode())
atexit.register(lambda: tell("early handler", early))
"""
CLEANUPS = """
import logging, threading, weakref
early = open_("early handler")
atexit.register(tell, "handler", open_("handler"))
class Store:
    def __init__(self, name, save):
        self.name, self.save = name, save
    def __del__(self):
        tell(self.name, self.save)
store = Store("finalizer", open_("finalizer"))
weakref.finalize(store, tell, "weakref", open_("weakref"))
class Flushed(logging.Handler):
    def flush(self):
        tell("logging", vars(self).pop("save"))
flushed = Flushed()
flushed.save = open_("logging")
def outlive(save):
    threading.main_thread().join()
    tell("thread", save)
threading.Thread(target=outlive, args=(open_("thread"),)).start()
"""
NAMES = ["early handler", "finalizer", "handler", "logging", "thread", "weakref"]
ON_POSTGRES = {"connect", "pool", "opened late"}
# The others take as long, and differ in little.
USUAL = {("sqlite3", "directory"), ("connect", "dqlite"), ("opened late", "caller")}


@pytest.fixture
def place(request: pytest.FixtureRequest, tmp_path: Path) -> str:
    """The connection string of a database of the kind that the parameter names."""
    own = {"directory": f"dqlite://{tmp_path}/app", "caller": f"dqlite://{tmp_path}/app?node_process=caller"}
    return {**own, "memory": ":memory:"}.get(request.param) or str(request.getfixturevalue(request.param))


def saved(url: str) -> list[str]:
    with quorate.connect(url) as connection:
        names = [name for (name,) in connection.execute("SELECT name FROM saved ORDER BY name").fetchall()]
        connection.execute("DROP TABLE saved")
    return names


@pytest.mark.parametrize(
    ("interface", "place"),
    [
        (interface, place)
        for interface in INTERFACES
        for place in ("directory", "caller", "memory", "dqlite", "picodata")
        if (IS_LONG or (interface, place) in USUAL) and (place != "picodata" or interface in ON_POSTGRES)
    ],
    indirect=["place"],
)
def test_each_kind_of_cleanup_commits(interface: str, place: str) -> None:
    output = programs.run(BEFORE_THE_IMPORT + textwrap.dedent(INTERFACES[interface]) + CLEANUPS, place, timeout=300)
    assert sorted(output.splitlines()) == [f"{name}: 1" for name in NAMES]
    assert place == ":memory:" or saved(place) == NAMES


STORE = """
import gc, sys, quorate
class Store:
    def __init__(self, db):
        self.db, self.cycle = db, self
    def __del__(self):
        self.db.commit()
def store(name):
    # The connection is the older object, so its own finalizer runs first.
    db = quorate.connect(sys.argv[1])
    db.execute("PRAGMA foreign_keys = OFF")
    db.execute("CREATE TABLE IF NOT EXISTS saved (name TEXT)")
    db.execute("INSERT INTO saved VALUES (?)", (name,))
    return Store(db)
"""


def test_a_finalizer_commits_after_that_of_its_connection(dqlite: str) -> None:
    assert programs.run(STORE + "store('collected'); gc.collect(); kept = store('kept')", dqlite, timeout=300) == ""
    assert saved(dqlite) == ["collected", "kept"]


@pytest.mark.parametrize(
    "keeper",
    [
        "sys.excepthook = lambda *_: None",
        "import logging; logging.getLogger().addHandler(type('Own', (logging.Handler,), {'emit': lambda *_: None})())",
        "quorate.register_adapter(complex, lambda value: str(value))",
        "sys.kept = kept",
    ][: None if IS_LONG else 1],
)
def test_a_finalizer_commits_although_its_module_is_kept(dqlite: str, keeper: str) -> None:
    by_name = """
class ByName:
    def __del__(self):
        print(pool.query_row("SELECT 1"), flush=True)
pool, by_name = quorate.Pool(sys.argv[1]), ByName()
"""
    assert programs.run(STORE + "kept = store('kept')" + by_name + keeper, dqlite, timeout=300) == "(1,)\n"
    assert saved(dqlite) == ["kept"]


@pytest.mark.parametrize(("setup", "db"), [("db = quorate.connect(url)", "db"), ("", "quorate.connect(url)")])
def test_a_late_finalizer_names_its_connection_in_inner_code(dqlite: str, setup: str, db: str) -> None:
    program = f"""
        import sys, quorate
        class Store:
            def __del__(self):
                print(*({db}.execute("SELECT ?", (n,)).fetchone()[0] for n in (1, 2)), flush=True)
        url, store, sys.excepthook = sys.argv[1], Store(), lambda *_: None
        {setup}
    """
    assert programs.run(program, dqlite, timeout=300) == "1 2\n"


def test_an_object_is_finalized_before_those_that_it_holds(dqlite: str) -> None:
    program = """
        import sys, quorate
        class Link:
            def __init__(self, name, *held):
                self.name, self.held = name, held
            def __del__(self):
                print(self.name, flush=True)
        db = quorate.connect(sys.argv[1])
        last = Link("last", [[[[db]]]])
        first = Link("first", db, Link("second", [[db]], last))
        sys.excepthook = lambda *_: None
    """
    assert programs.run(program, dqlite, timeout=300).split() == ["first", "second", "last"]


def test_generators_and_finalizers_without_a_connection_get_their_turn(dqlite: str) -> None:
    program = """
def session(db):
    try:
        yield
    finally:
        db.execute("INSERT INTO saved VALUES ('generator')").connection.commit()
class Job:
    def __del__(self):
        lines.append(("job",))
class Journal:
    def __del__(self):
        kept.db.executemany("INSERT INTO saved VALUES (?)", lines)
kept, lines = store("kept"), []
job, journal, waiting = Job(), Journal(), session(kept.db)
next(waiting)
sys.excepthook = lambda *_: None
"""
    assert programs.run(STORE + program, dqlite, timeout=300) == ""
    assert saved(dqlite) == ["generator", "job", "kept"]


def test_a_finalizer_commits_although_a_thread_keeps_its_module(dqlite: str) -> None:
    program = "import threading; threading.Thread(target=lambda: threading.Event().wait(), daemon=True).start()"
    assert programs.run(f"{STORE}{program}; kept = store('kept')", dqlite, timeout=300) == ""
    assert saved(dqlite) == ["kept"]


def test_a_finalizer_gets_the_connection_from_a_daemon_thread(tmp_path: Path) -> None:
    program = """
        import os, sys, threading
        import quorate
        db = quorate.connect(sys.argv[1], autocommit=True)
        db.execute("CREATE TABLE saved (name TEXT)")
        # The frames of a thread keep their names alive, so these are not those of the program.
        worker = {"db": db, "is_running": threading.Event()}
        exec('''def work():
            while True:
                db.execute("SELECT count(*) FROM saved").fetchall()
                is_running.set()
        ''', worker)
        threading.Thread(target=worker["work"], daemon=True).start()
        worker["is_running"].wait()
        class Store:
            def __del__(self):
                db.execute("INSERT INTO saved VALUES ('finalizer')")
        store = Store()
    """
    process = programs.start(program, f"dqlite://{tmp_path}/app")
    _, errors = process.communicate(timeout=300)
    assert process.returncode == 0, errors
    assert saved(f"dqlite://{tmp_path}/app") == ["finalizer"], errors
