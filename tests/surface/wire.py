"""A client of dqlite that sends whatever it is given."""

from __future__ import annotations

import socket
import struct
import time

OPEN, PREPARE, EXEC, QUERY, FINALIZE, EXEC_SQL, QUERY_SQL = range(3, 10)
INTERRUPT, CONNECT, ADD, ASSIGN, REMOVE, TRANSFER, COPY = 10, 11, 12, 13, 14, 17, 100
# Of these, a native connection gets an answer only to the second.
PARK, RESUME, DROP_ROWS = 101, 102, 103
# Actions of COPY.
PAGES, SESSIONS, END_SESSION, STOP_SESSION, LOG, LOG_AND_PIN, FIRST_PIN, UNPIN = 2, 6, 7, 8, 9, 10, 11, 12
FAILURE, ROWS = 0, 7
# Of the native protocol: two values of `extra` in a request, a bit of it in an answer, and a type of value.
OPENS_NATIVE, NEEDS_TRANSACTION, IS_NATIVE, SIZED_TEXT = 0x4E31, 0x4E32, 4, 12
# In a request, the bits below this one limit its wait for the write lock.
LIMITS_WAIT = 0x8000
# In the native protocol, a PARK is sent behind a query that has this comment.
PARKED_QUERY, IS_PARKED = b"/* parked */", 128
MORE_ROWS = b"\xee" * 8


def word(number: int) -> bytes:
    return struct.pack("<Q", number % 2**64)


def text(string: str) -> bytes:
    data = string.encode()
    return data + bytes(8 - len(data) % 8)


def header(words: int, kind: int, schema: int = 0, extra: int = 0) -> bytes:
    return struct.pack("<IBBH", words, kind, schema, extra)


class Failure(Exception):
    """The node has answered with FAILURE."""


class Client:
    """A connection. A request raises OSError after `patience` seconds."""

    def __init__(self, address: str, patience: float) -> None:
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=patience)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(word(1))
        self.patience, self.is_native, self.parked = patience, False, 0

    def close(self) -> None:
        self.socket.close()

    def _read(self, size: int, deadline: float) -> bytearray:
        data = bytearray()
        while len(data) < size:
            if time.monotonic() > deadline:
                raise TimeoutError("timed out")
            if not (part := self.socket.recv(min(size - len(data), 1 << 16))):
                raise ConnectionError("the node has closed the connection")
            data += part
        return data

    def ask(self, kind: int, body: bytes, schema: int = 0) -> bytes:
        """Return the last message of the answer."""
        return self.ask_with(kind, body, schema, 0, interrupts=False)

    def ask_with(self, kind: int, body: bytes, schema: int, extra: int, interrupts: bool) -> bytes:
        """Like `ask`, with `extra` in the header. `interrupts` sends an INTERRUPT behind the request."""
        deadline = time.monotonic() + self.patience
        self.socket.settimeout(self.patience)
        behind = header(1, INTERRUPT) + word(0) if interrupts else b""
        parks = self.is_native and kind == QUERY_SQL and PARKED_QUERY in body
        behind = header(1, PARK) + word(0) + behind if parks else behind
        self.socket.sendall(header(len(body) // 8, kind, schema, extra) + body + behind)
        if self.is_native and kind in (PARK, DROP_ROWS):
            return self._receive(deadline)[1] if interrupts else b""
        kind, answer = self._receive(deadline)
        if interrupts:
            self._receive(deadline)
        if kind == FAILURE:
            raise Failure(answer[8:].split(b"\0")[0].decode(errors="replace"))
        return answer

    def _receive(self, deadline: float) -> tuple[int, bytes]:
        while True:
            words, kind, _, extra = struct.unpack("<IBBH", self._read(8, deadline))
            self.is_native = bool(extra & IS_NATIVE)
            self.parked += bool(extra & IS_PARKED)
            answer = self._read(words * 8, deadline)
            if kind != ROWS or not answer.endswith(MORE_ROWS):
                return kind, bytes(answer)

    def open(self, name: str) -> Client:
        self.ask(OPEN, text(name) + word(0) + text(""))
        return self

    def exec(self, sql: str) -> None:
        self.ask(EXEC_SQL, word(0) + text(sql))

    def query(self, sql: str) -> bytes:
        return self.ask(QUERY_SQL, word(0) + text(sql))
