"""quorate.sqlite3 in the place of sqlite3: for libraries, and for programs that begin with a temporary file."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from quorate import sqlite3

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
assert copy.serialize().startswith(b"SQLite format 3")
with sa.create_engine("sqlite:///" + sys.argv[1]).connect() as connection:
    assert connection.scalar(sa.select(sa.literal("brick").regexp_match("r.c")))
"""


@pytest.mark.parametrize("module", ['sys.modules["quorate.sqlite3"]', 'sys.modules.pop("quorate.sqlite3")'])
def test_libraries_get_the_module_from_sys_modules(module: str, tmp_path: Path) -> None:
    swap = f'import sys, quorate.sqlite3; sys.modules["sqlite3"] = {module}'
    subprocess.run([sys.executable, "-c", swap + LIBRARIES, tmp_path / "db"], check=True)
    assert (tmp_path / "db").is_dir()


def add(path: str | Path) -> int:
    with closing(sqlite3.connect(path, timeout=60)) as connection, connection:
        connection.executescript("CREATE TABLE IF NOT EXISTS t (n)")
        return connection.execute("INSERT INTO t VALUES (1)").lastrowid or 0


def test_an_empty_file_becomes_a_database_that_ends_with_its_name(tmp_path: Path) -> None:
    (tmp_path / "other").touch()
    descriptor, path = tempfile.mkstemp(dir=tmp_path)
    with ThreadPoolExecutor(4) as threads:
        assert sorted(threads.map(add, [path] * 4)) == [1, 2, 3, 4]
    os.close(descriptor)
    os.rename(path, tmp_path / "renamed")
    assert add(tmp_path / "renamed") == 5
    os.unlink(tmp_path / "renamed")
    assert add(tmp_path / "new") == 1
    assert sorted(os.listdir(tmp_path)) == ["new", "other"]


def test_a_link_without_its_directory_is_no_new_database(tmp_path: Path) -> None:
    (tmp_path / "db").touch()
    add(tmp_path / "db")
    (tmp_path / "elsewhere").mkdir()
    with pytest.raises(sqlite3.OperationalError, match="move the two together"):
        add((tmp_path / "db").rename(tmp_path / "elsewhere/db"))
    assert add((tmp_path / "elsewhere/db").rename(tmp_path / "db")) == 2


def test_no_other_file_is_replaced(tmp_path: Path) -> None:
    for name in ("read", "twice", "target"):
        (tmp_path / name).touch()
    os.link(tmp_path / "twice", tmp_path / "second")
    (tmp_path / "link").symlink_to("target")
    os.mkfifo(tmp_path / "pipe")
    before = {one.name: one.lstat()[:2] for one in tmp_path.iterdir()}
    for name in ("read?mode=ro", "twice", "link", "pipe"):
        with pytest.raises(sqlite3.OperationalError, match="unable to open"):
            sqlite3.connect(f"file:{tmp_path}/{name}", uri=True)
    assert {one.name: one.lstat()[:2] for one in tmp_path.iterdir()} == before
