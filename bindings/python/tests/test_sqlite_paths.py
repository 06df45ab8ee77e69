"""A path of quorate.sqlite3 behaves like a file, and a member lives as long as its program."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
import quorate
import sqlalchemy
from quorate import sqlite3

import programs
from clusters import ROOT

LIBRARIES = """
import datetime, sqlite3, sqlite3.dbapi2, sqlalchemy as sa
from sqlite3 import dbapi2
from sqlite3.dbapi2 import connect, sqlite_version_info

assert connect is dbapi2.connect is sqlite3.connect and connect.__module__.startswith("quorate") and sqlite_version_info > (3,)
db = connect(":memory:", detect_types=sqlite3.PARSE_DECLTYPES)
db.executescript("CREATE TABLE t (d date); INSERT INTO t VALUES ('2020-01-02')")
assert db.execute("SELECT d FROM t").fetchall() == [(datetime.date(2020, 1, 2),)]
copy = connect(":memory:")
db.backup(copy)
assert copy.serialize().startswith(b"SQLite format 3") and list(db.iterdump())
with sa.create_engine("sqlite:///" + sys.argv[1]).connect() as connection:
    assert connection.scalar(sa.select(sa.literal("brick").regexp_match("r.c")))
"""


@pytest.mark.parametrize("module", ['sys.modules["quorate.sqlite3"]', 'sys.modules.pop("quorate.sqlite3")'])
def test_libraries_get_the_module_from_sys_modules(module: str, tmp_path: Path) -> None:
    swap = f'import sys, quorate.sqlite3; sys.modules["sqlite3"] = sys.modules["sqlite3.dbapi2"] = {module}'
    subprocess.run([sys.executable, "-c", swap + LIBRARIES, tmp_path / "db"], check=True)
    assert (tmp_path / "db").read_text().startswith("quorate")


def add(path):
    with closing(sqlite3.connect(path, timeout=60)) as connection, connection:
        connection.executescript("CREATE TABLE IF NOT EXISTS t (n)")
        return connection.execute("INSERT INTO t VALUES (1)").lastrowid


def add_by_driver(path):
    with quorate.Pool(f"dqlite://{path}/main") as pool:
        pool.exec("INSERT INTO t VALUES (1)")


def cli(*words):
    return subprocess.run([ROOT / "target/debug/quorate", *words], check=True, capture_output=True, text=True).stdout


@pytest.mark.parametrize("is_there", [False, True])
@pytest.mark.parametrize("name", ["shop.db", "a b?#%41:é"])
def test_many_make_one_file_and_deleting_it_begins_anew(tmp_path, name, is_there):
    path = tmp_path / name
    if is_there:
        path.touch()
    with ThreadPoolExecutor(6) as threads:
        assert sorted(threads.map(add, [path] * 6)) == [1, 2, 3, 4, 5, 6]
    assert path.is_file() and not path.is_symlink() and len(os.listdir(tmp_path)) == 2
    with closing(sqlite3.connect(path)) as earlier:
        path.unlink()
        assert (add(path), earlier.execute("SELECT count(*) FROM t").fetchone()) == (1, (6,))


@pytest.mark.parametrize("move", ["rename", "other file system", "folder", "copy of the folder", "symbolic link", "hard link"])
def test_a_moved_database_has_its_data(tmp_path, move):
    with tempfile.TemporaryDirectory(dir="/dev/shm" if move == "other file system" else tmp_path) as scratch:
        first, second = Path(scratch, "a/shop.db"), tmp_path / "b/shop.db"
        first.parent.mkdir()
        add(first)
        if "folder" in move:
            (shutil.move if move == "folder" else shutil.copytree)(first.parent, second.parent)
        else:
            second.parent.mkdir()
            {"symbolic link": os.symlink, "hard link": os.link}.get(move, shutil.move)(first, second)
        assert (add(second), add(second)) == (2, 3)
        assert not first.exists() or add(first) == (4 if "link" in move else 2)


@pytest.mark.parametrize("write", [add, add_by_driver])
@pytest.mark.parametrize("is_open", [False, True])
@pytest.mark.parametrize("put_back", [shutil.copy, shutil.move])
def test_a_copy_of_the_file_is_no_backup(tmp_path, write, is_open, put_back):
    path, copy = tmp_path / "shop.db", tmp_path / "backup.db"
    with closing(sqlite3.connect(path if is_open else ":memory:")):
        add(path)
        shutil.copy(path, copy)
        with pytest.raises(sqlite3.OperationalError, match="is a copy of the file"):
            add(copy)
        write(path)
    put_back(copy, path)
    with pytest.raises(sqlite3.OperationalError, match="earlier copy") as refusal:
        add(path)
    os.remove(refusal.value.__notes__[0].rpartition("delete ")[2])
    assert add(path) == 3


def test_a_copy_is_outdated_while_its_writer_lives(tmp_path):
    path, copy = tmp_path / "shop.db", tmp_path / "backup.db"
    with closing(sqlite3.connect(path, autocommit=True)) as db:
        db.execute("CREATE TABLE t (n)")
        shutil.copy(path, copy)
        time.sleep(1.2)
        db.execute("DROP TABLE t")
        shutil.copy(copy, path)
        with pytest.raises(sqlite3.OperationalError, match="earlier copy"):
            add(path)


def test_a_folder_that_is_copied_over_a_used_copy_is_refused(tmp_path):
    first, second = tmp_path / "a/shop.db", tmp_path / "b/shop.db"
    first.parent.mkdir()
    add(first)
    shutil.copytree(first.parent, second.parent)
    add(second)
    shutil.copytree(first.parent, second.parent, dirs_exist_ok=True)
    with pytest.raises(sqlite3.OperationalError, match="several copies"):
        add(second)


@pytest.mark.parametrize("copy", ["new/scratch.db", "scratch.db"])
@pytest.mark.parametrize("move", [os.rename, shutil.copytree])
def test_a_copy_does_not_take_over_after_a_move(tmp_path, move, copy):
    (tmp_path / "old").mkdir()
    add(tmp_path / "old/shop.db")
    move(tmp_path / "old", tmp_path / "new")
    shutil.copy(tmp_path / "new/shop.db", tmp_path / copy)
    with pytest.raises(sqlite3.OperationalError, match=r"a copy|is gone"):
        add(tmp_path / copy)
    assert add(tmp_path / "new/shop.db") == 2


def test_an_earlier_copy_does_not_hinder_a_move(tmp_path):
    add(tmp_path / "shop.db")
    shutil.copy(tmp_path / "shop.db", tmp_path / "shop.bak")
    add(tmp_path / "shop.db")
    os.rename(tmp_path / "shop.db", tmp_path / "store.db")
    with pytest.raises(sqlite3.OperationalError, match="an earlier copy"):
        add(tmp_path / "shop.bak")
    assert add(tmp_path / "store.db") == 3


def test_a_misspelt_option_of_sqlalchemy_makes_no_cluster(tmp_path):
    engine = sqlalchemy.create_engine(f"sqlite+quorate:///{tmp_path}/shop.db?node_linger=0&joim=127.0.0.1:1")
    with pytest.raises(sqlalchemy.exc.OperationalError) as caught:
        engine.connect()
    assert 'did you mean "join"' in caught.value.orig.__notes__[0]
    assert not list(tmp_path.iterdir())


def test_a_backup_has_no_deleted_rows(tmp_path):
    with closing(sqlite3.connect(tmp_path / "shop.db", autocommit=True)) as db:
        db.execute("CREATE TABLE t (n, name)")
        db.execute("INSERT INTO t VALUES (1, 'kept'), (2, 'forgotten'), (3, 'kept')")
        db.execute("DELETE FROM t WHERE n = 2")
        cli("backup", tmp_path / "shop.db", tmp_path / "backups")
    (file,) = tmp_path.glob("backups/*/main.sqlite")
    assert (b"kept" in file.read_bytes(), b"forgotten" in file.read_bytes()) == (True, False)


def test_what_fails_makes_no_database(tmp_path):
    (tmp_path / "junk").write_text("junk" * 1024)
    (tmp_path / "empty").touch()
    with pytest.raises(subprocess.CalledProcessError):
        cli("restore", tmp_path / "junk", tmp_path / "new.db")
    for name, uri in ((f"{tmp_path}/new.db?host=a:1", False), (f"file:{tmp_path}/empty?mode=ro", True)):
        with pytest.raises(sqlite3.OperationalError):
            sqlite3.connect(name, uri=uri)
    assert sorted(os.listdir(tmp_path)) == ["empty", "junk"]


def test_a_member_starts_with_its_connect_args(tmp_path):
    first = programs.address()
    with quorate.Pool(f"dqlite://{tmp_path}/first/main?node_linger=0&address={first}") as pool:
        pool.exec("CREATE TABLE t AS SELECT 7")
        url = f"quorate+dqlite:///{tmp_path}/second/main?address={programs.address()}"
        program = f"""
            import sqlalchemy
            with sqlalchemy.create_engine({url!r}, connect_args=dict(join={first!r})).connect() as db:
                print(db.exec_driver_sql("SELECT * FROM t").scalar())
        """
        assert programs.run(program, timeout=120) == "7\n"


def test_a_copy_of_a_member_needs_its_address(tmp_path):
    first, second = programs.address(), programs.address()
    with quorate.Pool(f"dqlite://{tmp_path}/first/main?node_linger=0&address={first}") as pool:
        pool.exec("CREATE TABLE t (n)")
        add_by_driver(tmp_path / "first")
        with quorate.Pool(f"dqlite://{tmp_path}/second/main?node_linger=0&address={second}&join={first}") as member:
            member.exec("INSERT INTO t VALUES (1)")
        shutil.copytree(tmp_path / "second", tmp_path / "staging")
        with pytest.raises(sqlite3.OperationalError, match="would write to its cluster"):
            add(tmp_path / "staging")
        with quorate.Pool(f"dqlite://{tmp_path}/staging/main?node_linger=0&address={second}") as member:
            assert member.query_row("SELECT count(*) FROM t") == (2,)


def test_reading_leaves_the_file_as_it_is(tmp_path):
    add(path := tmp_path / "shop.db")
    before = path.read_bytes()
    with closing(sqlite3.connect(path)) as db:
        assert (db.execute("SELECT n FROM t").fetchall(), path.read_bytes()) == ([(1,)], before)


def test_a_file_without_its_directory_is_no_new_database(tmp_path):
    add(path := tmp_path / "shop.db")
    shutil.rmtree(next(tmp_path.glob("shop.db-*")))
    with pytest.raises(sqlite3.OperationalError, match="which is gone"):
        add(path)


def test_a_directory_opens_as_it_is_and_gets_no_other_inside(tmp_path):
    with quorate.Pool(f"dqlite://{tmp_path}/data/main") as pool:
        pool.exec("CREATE TABLE t AS SELECT 1 AS n")
    assert add(tmp_path / "data") == 2
    with pytest.raises(sqlite3.OperationalError, match="inside the data directory"):
        add(tmp_path / "data/main")


def test_the_commands_take_the_file_for_its_directory(tmp_path):
    add(path := tmp_path / "shop.db")
    with closing(sqlite3.connect(path)) as db, quorate.Pool(f"dqlite://{path}/main") as pool, pool.watch(["t"]) as watch:
        db.execute("VACUUM INTO ?", (str(tmp_path / "plain.sqlite"),))
        cli("sql", path, "INSERT INTO t VALUES (1)")
        assert watch.wait(60)
    cli("backup", path, tmp_path / "backups")
    cli("restore", tmp_path / "backups", tmp_path / "restored.db")
    cli("restore", tmp_path / "plain.sqlite", tmp_path / "imported")
    assert [(add(one), one.is_file()) for one in (tmp_path / "restored.db", tmp_path / "imported")] == [(3, True), (2, True)]
    cli("restore", "--replace", tmp_path / "plain.sqlite", path)
    cli("check", f"dqlite://{path}/main")
    cli("salvage", path)
    assert add(path) == 2
    with pytest.raises(quorate.Error, match="add `/main`"):
        quorate.Pool(f"dqlite://{path}")


OPENERS = {
    "sqlite3": "quorate.sqlite3.connect(f'file:{path}?{options}', uri=True).close()",
    "pool": "quorate.Pool(f'dqlite://{path}/main?{options}').close()",
    "sqlite+quorate": "sqlalchemy.create_engine(f'sqlite+quorate:///{path}?{options}').dispose()",
    "quorate+dqlite": "sqlalchemy.create_engine(f'quorate+dqlite:///{path}/main?{options}').dispose()",
}


@pytest.mark.parametrize("interface", OPENERS)
def test_a_member_runs_until_its_program_ends(tmp_path, interface):
    address = programs.address()
    program = f"""
        import sys, time, quorate.sqlite3, sqlalchemy
        path, options = sys.argv[1], "address={address}"
        {OPENERS[interface]}
        with quorate.Pool("dqlite://{address}/main") as pool:
            print(pool.query_row("SELECT 1"))
    """
    assert programs.run(program, tmp_path / "data") == "(1,)\n"
    # This waits for the former node to end.
    with quorate.App(tmp_path / "data", address=address) as app:
        app.ready()
