"""A connection to a node, with rows and error codes. Unlike the driver, it retries nothing, and so hides nothing."""

from __future__ import annotations

import socket
import ssl
import struct
import time
from collections.abc import Iterator

from shared import wire

INTEGER, FLOAT, TEXT, BLOB, NULL = range(1, 6)
# "not leader", "leadership lost", what a connection gets after that has closed its database, and what a running statement gets.
LOST_LEADER = (10 | 40 << 8, 10 | 41 << 8, 12, 9)
# A fixed size keeps the kernel from taking in a large result that nobody reads.
RECEIVE_BUFFER = 1 << 17


class Refusal(wire.Failure):
    """An error of a statement, with SQLite's extended code."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(f"{message} (code {code})")
        self.code, self.message = code, message


def text_at(body: bytes, at: int) -> tuple[str, int]:
    end = body.index(0, at)
    return body[at:end].decode(errors="replace"), end // 8 * 8 + 8


def value_at(body: bytes, at: int, kind: int) -> tuple[object, int]:
    if kind == TEXT:
        return text_at(body, at)
    (number,) = struct.unpack_from("<d" if kind == FLOAT else "<q", body, at)
    if kind == BLOB:
        return body[at + 8 : at + 8 + number], at + 8 + (number + 7) // 8 * 8
    return None if kind == NULL else number, at + 8


def rows_of(body: bytes) -> Iterator[tuple]:
    columns, at = int.from_bytes(body[:8], "little"), 8
    for _ in range(columns):
        _, at = text_at(body, at)
    while at < len(body) - 8:
        kinds = [body[at + column // 2] >> column % 2 * 4 & 15 for column in range(columns)]
        at += (columns + 15) // 16 * 8
        row = []
        for kind in kinds:
            value, at = value_at(body, at, kind)
            row.append(value)
        yield tuple(row)


class Session(wire.Client):
    def __init__(self, address: str, patience: float, tls: ssl.SSLContext | None) -> None:
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=patience)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER)
        if tls:
            self.socket = tls.wrap_socket(self.socket)
        self.socket.sendall(wire.word(1))
        self.patience = patience
        self.prepared: dict[str, bytes] = {}

    def receive(self) -> bytes:
        # A node without TCP_NODELAY holds the end of a long result back until the rest is acknowledged.
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        deadline = time.monotonic() + self.patience
        words, kind, _, _ = struct.unpack("<IBBH", self._read(8, deadline))
        body = bytes(self._read(words * 8, deadline))
        if kind == wire.FAILURE:
            raise Refusal(int.from_bytes(body[:8], "little"), text_at(body, 8)[0])
        return body

    def ask(self, kind: int, body: bytes, schema: int = 0) -> bytes:
        """Return the first message of the answer."""
        self.socket.sendall(wire.header(len(body) // 8, kind, schema) + body)
        return self.receive()

    def prepare(self, sql: str) -> None:
        """From now on, `stream` and `run` use one prepared statement for this text."""
        if sql not in self.prepared:
            self.prepared[sql] = self.ask(wire.PREPARE, wire.word(0) + wire.text(sql))[:8]

    def stream(self, sql: str) -> Iterator[tuple]:
        """Run a statement, and read no more of its rows than the caller takes."""
        is_query = sql.startswith("SELECT")
        if sql in self.prepared:
            body = self.ask(wire.QUERY if is_query else wire.EXEC, self.prepared[sql])
        else:
            body = self.ask(wire.QUERY_SQL if is_query else wire.EXEC_SQL, wire.word(0) + wire.text(sql))
        if is_query:
            yield from rows_of(body)
            while body.endswith(wire.MORE_ROWS):
                body = self.receive()
                yield from rows_of(body)

    def run(self, sql: str) -> list[tuple]:
        return list(self.stream(sql))

    def delete_database(self) -> None:
        for sql in ("BEGIN IMMEDIATE", "PRAGMA delete_database", "COMMIT"):
            self.run(sql)
