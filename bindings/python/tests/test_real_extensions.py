"""Generated statements give the same results with an extension on three nodes as on sqlite3, through a failover and a restore.

QUORATE_TEST_SPATIALITE names SpatiaLite's library, which is then compared too; that needs a Python with `load_extension`.
QUORATE_EXTENSION_STEPS is the length of each phase.
"""

from __future__ import annotations

import _sqlite3
import ctypes
import os
import re
import sqlite3
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import pytest
import quorate
import sqlite_vec
from cluster import loopback
from dqlite_testing import DqliteNodes
from dqlite_testing.cluster import FAST_ELECTIONS
from dqlite_testing.node import ROOT, default_program

STEPS = int(os.environ.get("QUORATE_EXTENSION_STEPS", "150"))
Statement = tuple[str, tuple[Any, ...]]


class Extension(NamedTuple):
    file: str
    entry: str | None
    """Its entry point, if that may be given to sqlite3_auto_extension."""
    schema: tuple[str, ...]
    draw: Callable[[Random], Statement]
    content: str


def of_vectors(random: Random) -> Statement:
    vector = sqlite_vec.serialize_float32([random.uniform(-1, 1) for _ in range(random.choice([8] * 30 + [7]))])
    key, shelf, count, label = random.randrange(STEPS), random.randrange(3), random.randrange(1, 12), "x" * random.randrange(30)
    statements: list[Statement] = [
        *[("INSERT INTO item (id, shelf, v, label, note) VALUES (?, ?, ?, ?, ?)", (key, shelf, vector, label, label))] * 5,
        ("UPDATE item SET v = ? WHERE id = ?", (vector, key)),
        ("UPDATE item SET label = ? WHERE id = ?", (label, key)),
        ("DELETE FROM item WHERE id = ?", (key,)),
        ("SELECT id, distance, note FROM item WHERE v MATCH ? AND k = ?", (vector, count)),
        ("SELECT id, distance FROM item WHERE v MATCH ? AND k = ? AND shelf = ? AND label > ?", (vector, count, shelf, label)),
        ("SELECT id, vec_distance_cosine(v, ?) AS d FROM item ORDER BY d, id LIMIT ?", (vector, count)),
        ("SELECT vec_to_json(vec_normalize(v)), vec_quantize_binary(v) FROM item WHERE id = ?", (key,)),
    ]
    return random.choice(statements)


def of_shapes(random: Random) -> Statement:
    x, y, radius, key = random.uniform(0, 100), random.uniform(0, 80), random.uniform(0.5, 9), random.randrange(STEPS)
    circle, values = "Buffer(MakePoint(?, ?, 4326), ?, 3)", (x, y, radius)
    indexed = f"id IN (SELECT rowid FROM SpatialIndex WHERE f_table_name = 'item' AND search_frame = {circle})"
    statements: list[Statement] = [
        *[(f"INSERT INTO item VALUES (?, {circle})", (key, *values))] * 4,
        ("INSERT INTO item VALUES (?, MakePoint(?, ?, 4326))", (key, x, y)),
        ("UPDATE item SET shape = ST_Translate(shape, ?, ?, 0) WHERE id = ?", (radius, -radius, key)),
        ("DELETE FROM item WHERE id = ?", (key,)),
        (f"SELECT id, Area(Intersection(shape, {circle})) FROM item WHERE {indexed} ORDER BY id", values * 2),
        ("SELECT id, Distance(shape, MakePoint(?, ?, 4326)) AS d FROM item ORDER BY d, id LIMIT 5", (x, y)),
        ("SELECT AsText(Extent(shape)), Area(GUnion(shape)) FROM item WHERE id BETWEEN ?1 AND ?1 + 20", (key,)),
    ]
    return random.choice(statements)


EXTENSIONS = {
    "sqlite-vec": Extension(
        sqlite_vec.loadable_path() + ".so",
        "sqlite3_vec_init",
        (
            "CREATE VIRTUAL TABLE item USING vec0 "
            "(id INTEGER PRIMARY KEY, shelf INTEGER PARTITION KEY, v FLOAT[8], label TEXT, +note TEXT, chunk_size=16)",
        ),
        of_vectors,
        "SELECT * FROM item ORDER BY id",
    )
}
if spatialite := os.environ.get("QUORATE_TEST_SPATIALITE"):
    EXTENSIONS["spatialite"] = Extension(
        spatialite,
        None,
        (
            "SELECT InitSpatialMetaData('WGS84')",
            "CREATE TABLE item (id INTEGER PRIMARY KEY)",
            "SELECT AddGeometryColumn('item', 'shape', 4326, 'POLYGON', 'XY')",
            "SELECT CreateSpatialIndex('item', 'shape')",
        ),
        of_shapes,
        "SELECT *, CheckSpatialIndex('item', 'shape') FROM item ORDER BY id",
    )


def open_judge(extension: Extension) -> sqlite3.Connection:
    if hasattr(sqlite3.Connection, "load_extension"):
        judge = sqlite3.connect(":memory:", isolation_level=None)
        judge.enable_load_extension(True)
        judge.load_extension(extension.file)
        return judge
    assert extension.entry, "this extension needs a Python that is built with load_extension"
    sqlite, entry = ctypes.CDLL(_sqlite3.__file__), getattr(ctypes.CDLL(extension.file), extension.entry)
    sqlite.sqlite3_auto_extension(entry)
    try:
        return sqlite3.connect(":memory:", isolation_level=None)
    finally:
        sqlite.sqlite3_cancel_auto_extension(entry)


def result(db: Any, statement: Statement) -> Any:
    try:
        cursor = db.execute(*statement)
        return cursor.fetchall() if cursor.description else []
    except (sqlite3.Error, quorate.Error) as error:
        return f"error {(error.sqlite_errorcode or 0) & 0xFF}"


def compare(url: str, judge: sqlite3.Connection, extension: Extension, random: Random, seen: Counter[str]) -> None:
    with closing(quorate.connect(url, autocommit=True, convert_types=False, rewrite=False)) as db:
        db.enable_load_extension(True)
        db.load_extension(extension.file.removesuffix(".so"))

        def both(sql: str, parameters: tuple[Any, ...] = ()) -> None:
            wanted = result(judge, (sql, parameters))
            assert result(db, (sql, parameters)) == wanted, (sql, parameters)
            seen["errors" if isinstance(wanted, str) else "with rows" if wanted else "others"] += 1

        if not seen:
            for sql in ("BEGIN IMMEDIATE", *extension.schema, "COMMIT"):
                both(sql)
            assert not seen["errors"]
        both(extension.content)
        for _ in range(STEPS):
            both(*extension.draw(random))
            if random.random() < 0.1:
                ends = ["COMMIT", "COMMIT", "ROLLBACK", "SAVEPOINT s", "ROLLBACK TO s"]
                both(random.choice(ends) if judge.in_transaction else "BEGIN IMMEDIATE")
        for sql in ("COMMIT", "VACUUM", extension.content):
            both(sql)


@pytest.mark.parametrize("storage", ["memory", "disk"])
@pytest.mark.parametrize("name", EXTENSIONS)
def test_results_are_those_of_sqlite(tmp_path: Path, name: str, storage: str) -> None:
    extension, random, seen = EXTENSIONS[name], Random(storage), Counter[str]()
    arguments = [*FAST_ELECTIONS, "--storage", storage, "--extension", extension.file]
    with closing(open_judge(extension)) as judge:
        with DqliteNodes(tmp_path / "first", loopback(), 3, arguments=arguments) as nodes:
            compare(nodes.url(), judge, extension, random, seen)
            nodes.kill(nodes.leader())
            nodes.leader()
            compare(nodes.url(), judge, extension, random, seen)
            subprocess.run([default_program(), "backup", nodes.url(), tmp_path / "backups"], check=True)
        with DqliteNodes(tmp_path / "second", loopback(), 3, arguments=arguments) as nodes:
            subprocess.run([default_program(), "restore", tmp_path / "backups", nodes.url()], check=True)
            compare(nodes.url(), judge, extension, random, seen)
    print(name, storage, dict(seen))
    assert seen["with rows"] > STEPS / 3 and 0 < seen["errors"] < STEPS * 1.5


def test_the_example_of_the_manual_runs(tmp_path: Path) -> None:
    page = (ROOT / "docs/extensions.md").read_text("utf-8").replace("127.0.0.1", loopback())
    [commands], [program] = (re.findall(rf"(?ms)^```{language}\n(.*?)^```$", page) for language in ("sh", "python"))
    first, *nodes = commands.replace("$(python ", f"$({sys.executable} ").splitlines()
    with ExitStack() as stack:
        for line in nodes:
            script = f"{first}; exec {default_program()} {line.removeprefix('quorate ')} --die-with-parent"
            node = stack.enter_context(subprocess.Popen(script, shell=True, cwd=tmp_path, stdout=subprocess.PIPE))
            stack.callback(node.kill)
            assert node.stdout and node.stdout.readline().startswith(b"ready")
        assert subprocess.check_output([sys.executable, "-c", program], text=True, timeout=60) == "('lemon',)\n"
