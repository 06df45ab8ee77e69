"""What becomes of a transaction of quorate.sqlite3 whose commit fails."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
import quorate
from quorate import sqlite3 as ours

from clusters import Cluster

SCHEMA = """
    PRAGMA foreign_keys = ON;
    CREATE TABLE parent (id INTEGER PRIMARY KEY);
    CREATE TABLE child (id REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
"""
COMMITS: dict[str, Callable[[Any], object]] = {
    "commit": lambda db: db.commit(),
    "statement": lambda db: db.execute("COMMIT"),
    "script": lambda db: db.executescript("SELECT 1"),
    "isolation_level": lambda db: setattr(db, "isolation_level", None),
    "block": lambda db: db.__exit__(None, None, None),
}


def refused_and_mended(module: Any, database: object, begin: str, commit: Callable[[Any], object]) -> list[object]:
    with closing(module.connect(database)) as db, closing(module.connect(database)) as other:
        db.executescript(SCHEMA)
        seen: list[object] = []
        # With receipts, the first commit of a session differs from later ones.
        for number in (1, 2):
            db.isolation_level = ""
            db.execute(begin)
            db.execute("INSERT INTO child VALUES (?)", [number])
            with pytest.raises(module.IntegrityError, match=r"^FOREIGN KEY constraint failed"):
                commit(db)
            seen += [db.in_transaction, db.isolation_level, other.execute("SELECT * FROM child").fetchall()]
            db.execute("INSERT INTO parent VALUES (?)", [number])
            db.commit()
            seen += [db.in_transaction, other.execute("SELECT * FROM child").fetchall()]
        return seen


@pytest.mark.parametrize("begin", ["SELECT 1", "BEGIN", "SAVEPOINT a"])
@pytest.mark.parametrize("way", COMMITS)
def test_a_refused_commit_leaves_what_it_leaves_in_sqlite3(way: str, begin: str, dqlite: str, tmp_path: Path) -> None:
    wanted = refused_and_mended(sqlite3, tmp_path / "a.db", begin, COMMITS[way])
    assert refused_and_mended(ours, dqlite, begin, COMMITS[way]) == wanted


def test_a_refused_commit_can_be_repeated_with_receipts(dqlite: str) -> None:
    url = dqlite + ("&" if "?" in dqlite else "?") + "exactly_once=on"
    seen = refused_and_mended(ours, url, "SELECT 1", COMMITS["commit"])
    assert seen == [True, "", [], False, [(1,)], True, "", [(1,)], False, [(1,), (2,)]]


@pytest.mark.parametrize("commit", [COMMITS["commit"], lambda db: setattr(db, "autocommit", True)])
def test_a_refused_commit_keeps_the_transaction_without_autocommit(commit: Callable[[Any], object], dqlite: str) -> None:
    with closing(ours.connect(dqlite)) as db:
        db.executescript(SCHEMA)
        db.autocommit = False
        db.execute("INSERT INTO child VALUES (1)")
        for _ in range(2):
            with pytest.raises(ours.IntegrityError):
                commit(db)
        db.execute("INSERT INTO parent VALUES (1)")
        db.execute("COMMIT")
        assert db.execute("SELECT * FROM child").fetchall() == [(1,)]


def test_a_commit_that_has_lost_its_node_ends_the_transaction() -> None:
    node = Cluster("dqlite", 1)
    try:
        with closing(ours.connect(node.url)) as db:
            db.execute("CREATE TABLE t (n)")
            db.execute("INSERT INTO t VALUES (1)")
            node.tell("kill 0")
            with pytest.raises(ours.OperationalError):
                db.commit()
            assert not db.in_transaction
    finally:
        node.end()


def test_a_refused_commit_of_the_drivers_own_connection_rolls_back(dqlite: str) -> None:
    with quorate.connect(dqlite) as db:
        db.executescript(SCHEMA)
        db.execute("INSERT INTO child VALUES (1)")
        with pytest.raises(quorate.IntegrityError):
            db.commit()
        assert not db.in_transaction
