"""Asks one node what it knows and has, without the driver."""

from __future__ import annotations

import hashlib
import sqlite3
import sys
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import NamedTuple

sys.path.append(str(Path(__file__).resolve().parents[3] / "bindings/testing"))

import sheets
from dqlite_testing.wire import Client, ask_once

DATABASE = "app"
# The time for which a node may be silent, in seconds.
SILENCE = 3.0

# Each write of a client is a row of `debit` and, in the same transaction, one of `credit`.
SCHEMA = [
    "CREATE TABLE IF NOT EXISTS credit (value TEXT)",
    "CREATE TABLE IF NOT EXISTS debit (key INTEGER, value TEXT, filling BLOB NOT NULL)",
    "CREATE INDEX IF NOT EXISTS by_key ON debit (key)",
    "CREATE TRIGGER IF NOT EXISTS book AFTER INSERT ON debit BEGIN INSERT INTO credit VALUES (new.value); END",
    "CREATE TABLE IF NOT EXISTS large (id INTEGER PRIMARY KEY, content BLOB)",
    "CREATE TABLE IF NOT EXISTS mark (number INTEGER)",
]


class Copy(NamedTuple):
    """A node's copy of the database."""

    # The values of the clients, in the order in which they are stored.
    debits: tuple[str, ...] = ()
    credits: tuple[str, ...] = ()
    # The operator's last mark, which shows how far the node has come.
    mark: int = 0
    # Of all rows of all tables.
    digest: str = ""
    # What SQLite finds wrong with the file, or the half of a large transaction that it has.
    flaw: str = ""

    def __str__(self) -> str:
        return self.flaw or f"{len(self.debits)} writes, mark {self.mark}, digest {self.digest[:8]}"


def leads(address: str) -> bool:
    return ask_once(address, SILENCE, lambda client: client.leader().address) == address


def roles(address: str) -> dict[str, str]:
    """Return the role of each member that a node knows, by its address."""
    return ask_once(address, SILENCE, Client.roles) or {}


@contextmanager
def dumped(address: str) -> Iterator[Path | None]:
    """Yield a temporary file with a node's copy, or None if the node sends none."""
    files = ask_once(address, SILENCE, lambda client: client.dump(DATABASE))
    if files is None:
        yield None
        return
    with tempfile.TemporaryDirectory() as folder:
        for name, content in files.items():
            Path(folder, Path(name).name).write_bytes(content)
        yield Path(folder, DATABASE)


def copy(address: str) -> Copy | None:
    """Return the copy that a node has, whether or not it leads."""
    with dumped(address) as file:
        return read(file) if file else None


def read(file: Path) -> Copy:
    with closing(sqlite3.connect(file)) as database:
        try:
            (verdict,) = database.execute("PRAGMA integrity_check(1)").fetchone()
            if verdict != "ok":
                return Copy(flaw=" ".join(verdict.split()))
            sheets.edition_in(database)
            found = "SELECT name, sql LIKE '%WITHOUT ROWID' FROM sqlite_master WHERE type = 'table' ORDER BY 1"
            tables = {
                name: database.execute(f"SELECT {'*' if lacks_rowid else 'rowid, *'} FROM {name} ORDER BY 1").fetchall()
                for name, lacks_rowid in database.execute(found)
            }
        except (sqlite3.DatabaseError, sheets.Torn) as error:
            return Copy(flaw=str(error))
    digest = hashlib.sha256(repr(list(tables)).encode())
    for value in (value for rows in tables.values() for row in rows for value in row):
        digest.update(value if isinstance(value, bytes) else repr(value).encode())
    return Copy(
        debits=tuple(row[2] for row in tables.get("debit", [])),
        credits=tuple(row[1] for row in tables.get("credit", [])),
        mark=max((row[1] for row in tables.get("mark", [])), default=0),
        digest=digest.hexdigest(),
    )
