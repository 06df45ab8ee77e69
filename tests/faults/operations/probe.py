"""Asks one node what it knows and has, without the driver. The messages are those of dqlite's `src/protocol.h`."""

from __future__ import annotations

import hashlib
import socket
import sqlite3
import struct
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import NamedTuple

DATABASE = "app"
# The types of requests, and of their responses.
LEADER, DUMP, CLUSTER = (0, 1), (15, 9), (16, 3)
ROLES = ["voter", "stand-by", "spare"]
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
    # What SQLite finds wrong with the file.
    flaw: str = ""

    def __str__(self) -> str:
        return self.flaw or f"{len(self.debits)} writes, mark {self.mark}, digest {self.digest[:8]}"


class Body:
    """The unread part of a response."""

    def __init__(self, data: bytes) -> None:
        self.data, self.place = data, 0

    def take(self, count: int) -> bytes:
        self.place += count
        return self.data[self.place - count : self.place]

    def number(self) -> int:
        return int.from_bytes(self.take(8), "little")

    def text(self) -> str:
        length = self.data.index(0, self.place) - self.place
        return self.take(length // 8 * 8 + 8)[:length].decode(errors="replace")


def ask(address: str, types: tuple[int, int], request: bytes) -> Body | None:
    """Return the response, or None if the node gives none or refuses."""
    host, port = address.split(":")
    try:
        with socket.create_connection((host, int(port)), SILENCE) as connection, connection.makefile("rb") as responses:
            connection.sendall(struct.pack("<QIBBH", 1, len(request) // 8, types[0], 0, 0) + request)
            words, kind = struct.unpack("<IB3x", responses.read(8))
            body = responses.read(8 * words)
    except (OSError, struct.error):
        return None
    return Body(body) if kind == types[1] and len(body) == 8 * words else None


def leads(address: str) -> bool:
    body = ask(address, LEADER, bytes(8))
    return body is not None and body.number() != 0 and body.text() == address


def roles(address: str) -> dict[str, str]:
    """Return the role of each member that a node knows, by its address."""
    body = ask(address, CLUSTER, struct.pack("<Q", 1))
    members = [(body.number(), body.text(), body.number()) for _ in range(body.number())] if body else []
    return {member: ROLES[role] for _, member, role in members}


@contextmanager
def dumped(address: str) -> Iterator[Path | None]:
    """Yield a temporary file with a node's copy, or None if the node sends none."""
    body = ask(address, DUMP, DATABASE.encode().ljust(8, b"\0"))
    if body is None:
        yield None
        return
    with tempfile.TemporaryDirectory() as folder:
        for _ in range(body.number()):
            name = Path(body.text()).name
            Path(folder, name).write_bytes(body.take(body.number()))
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
            found = "SELECT name, sql LIKE '%WITHOUT ROWID' FROM sqlite_master WHERE type = 'table' ORDER BY 1"
            tables = {
                name: database.execute(f"SELECT {'*' if lacks_rowid else 'rowid, *'} FROM {name} ORDER BY 1").fetchall()
                for name, lacks_rowid in database.execute(found)
            }
        except sqlite3.DatabaseError as error:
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
