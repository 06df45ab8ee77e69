"""The wire protocol: dqlite's `src/protocol.h`, and engine/src/extensions.h."""

from __future__ import annotations

import math
import socket
import struct
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import TYPE_CHECKING, NamedTuple, TypeVar

if TYPE_CHECKING:
    from ssl import SSLContext

VERSION = 1
# Requests.
LEADER, CLIENT, COPY = 0, 1, 100
OPEN, PREPARE, EXEC, QUERY, FINALIZE, EXEC_SQL, QUERY_SQL = range(3, 10)
INTERRUPT, CONNECT, ADD, ASSIGN, REMOVE, DUMP, CLUSTER, TRANSFER = range(10, 18)
# Of these, a native connection gets an answer only to the second.
PARK, RESUME, DROP_ROWS = 101, 102, 103
# Actions of COPY.
PIN, PAGES, SESSIONS, END_SESSION, STOP_SESSION, LOG, LOG_AND_PIN, FIRST_PIN, UNPIN = 1, 2, 6, 7, 8, 9, 10, 11, 12
# Answers.
FAILURE, ROWS = 0, 7
MORE_ROWS = b"\xee" * 8
INTEGER, FLOAT, TEXT, BLOB, NULL = range(1, 6)
ROLES = ("voter", "stand-by", "spare")
# The engine's answer to CLIENT.
ENDS_STATEMENTS = 15001
# Of the native protocol: two values of `extra` in a request, two bits of it in an answer, and a type of value.
OPENS_NATIVE, NEEDS_TRANSACTION, IS_NATIVE, IS_PARKED, SIZED_TEXT = 0x4E31, 0x4E32, 4, 128, 12
# In a request, the bits below this one limit its wait for the write lock.
LIMITS_WAIT = 0x8000

_ANSWERS = {LEADER: 1, CLUSTER: 3, DUMP: 9}
_HEADER = struct.Struct("<IBBH")
Self = TypeVar("Self", bound="Client")


def word(number: int) -> bytes:
    return struct.pack("<Q", number % 2**64)


def text(string: str) -> bytes:
    data = string.encode()
    return data + bytes(8 - len(data) % 8)


def header(words: int, kind: int, schema: int = 0, extra: int = 0) -> bytes:
    return _HEADER.pack(words, kind, schema, extra)


def request(kind: int, body: bytes, schema: int = 0, extra: int = 0) -> bytes:
    return header(len(body) // 8, kind, schema, extra) + body


def count_messages(data: bytes) -> int:
    """Count the whole messages with which `data` begins."""
    count = end = 0
    while (end := end + 8 + 8 * int.from_bytes(data[end : end + 4], "little")) <= len(data):
        count += 1
    return count


class Body:
    """Reads the fields of an answer, one after another."""

    def __init__(self, data: bytes) -> None:
        self.data, self.place = data, 0

    def take(self, size: int) -> bytes:
        """Return so many bytes, and skip the rest of their last word."""
        start = self.place
        self.place += (size + 7) // 8 * 8
        return self.data[start : start + size]

    def number(self) -> int:
        return int.from_bytes(self.take(8), "little")

    def text(self) -> str:
        return self.take(self.data.index(0, self.place) + 1 - self.place)[:-1].decode(errors="replace")

    def value(self, kind: int) -> object:
        if kind == TEXT:
            return self.text()
        (number,) = struct.unpack("<d" if kind == FLOAT else "<q", self.take(8))
        if kind == BLOB:
            return self.take(number)
        return None if kind == NULL else number


def rows(data: bytes) -> Iterator[tuple[object, ...]]:
    """Decode one message ROWS, whose values have SQLite's five types."""
    body = Body(data)
    names = [body.text() for _ in range(body.number())]
    while body.place < len(data) - 8:
        kinds = body.take((len(names) + 1) // 2)
        yield tuple([body.value(kinds[column // 2] >> column % 2 * 4 & 15) for column in range(len(names))])


class Failure(Exception):
    """The node has answered with FAILURE. For a statement, `code` is SQLite's extended code."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(f"{message} (code {code})")
        self.code, self.message = code, message


class Message(NamedTuple):
    kind: int
    body: bytes
    extra: int

    def is_last(self) -> bool:
        return self.kind != ROWS or not self.body.endswith(MORE_ROWS)

    def checked(self) -> Message:
        if self.kind == FAILURE:
            body = Body(self.body)
            raise Failure(body.number(), body.text())
        return self


class Leader(NamedTuple):
    """0 and an empty address if the node knows none."""

    id: int
    address: str


class Progress(NamedTuple):
    applied: int
    stored: int
    term: int


class Client:
    """A connection to one node, for one thread. Unlike the driver, it sends whatever it is given, and retries nothing.

    A call raises `Failure` if the node refuses, and `OSError` if that hangs up or is silent for `patience` seconds.
    """

    def __init__(self, address: str, patience: float, tls: SSLContext | None = None) -> None:
        host, port = address.split(":")
        self.patience = patience
        self.socket = socket.create_connection((host, int(port)), patience)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket)
        self.socket.sendall(word(VERSION))

    def close(self) -> None:
        self.socket.close()

    def send(self, kind: int, body: bytes) -> None:
        self.socket.sendall(request(kind, body))

    def _read(self, size: int, deadline: float) -> bytes:
        data = bytearray()
        while len(data) < size:
            if time.monotonic() > deadline:
                raise TimeoutError("timed out")
            if not (part := self.socket.recv(min(size - len(data), 1 << 16))):
                raise ConnectionError("the node has closed the connection")
            data += part
        return bytes(data)

    def read_message(self, deadline: float = math.inf) -> Message:
        """Return the next message, even a FAILURE. No read begins after `deadline`, a value of `time.monotonic`."""
        words, kind, _, extra = _HEADER.unpack(self._read(8, deadline))
        return Message(kind, self._read(words * 8, deadline), extra)

    def receive(self) -> Message:
        return self.read_message().checked()

    def ask(self, kind: int, body: bytes) -> bytes:
        """Return the body of the answer's last message."""
        self.send(kind, body)
        while not (message := self.receive()).is_last():
            pass
        if message.kind != _ANSWERS.get(kind, message.kind):
            raise ConnectionError(f"the node has answered request {kind} with a message of type {message.kind}")
        return message.body

    def open(self: Self, database: str) -> Self:
        self.ask(OPEN, text(database) + word(0) + text(""))
        return self

    def exec(self, sql: str) -> None:
        self.ask(EXEC_SQL, word(0) + text(sql))

    def query(self, sql: str) -> bytes:
        """Return the last message of the rows. `start_query` and `receive` give all."""
        return self.ask(QUERY_SQL, word(0) + text(sql))

    def start_query(self, sql: str) -> None:
        self.send(QUERY_SQL, word(0) + text(sql))

    def leader(self) -> Leader:
        body = Body(self.ask(LEADER, word(0)))
        return Leader(body.number(), body.text())

    def roles(self) -> dict[str, str]:
        """Return the role of each member that the node knows, by its address."""
        body = Body(self.ask(CLUSTER, word(1)))
        members = [(body.number(), body.text(), body.number()) for _ in range(body.number())]
        return {address: ROLES[role] for _, address, role in members}

    def dump(self, database: str) -> dict[str, bytes]:
        """Return the files of the node's own copy, by their names."""
        body = Body(self.ask(DUMP, text(database)))
        return {body.text(): body.take(body.number()) for _ in range(body.number())}

    def is_engine(self) -> bool:
        return self.ask(CLIENT, word(0)) == word(ENDS_STATEMENTS)

    def progress(self) -> Progress:
        """Return how far the node's log has come. Only the engine answers."""
        return Progress(*struct.unpack_from("<3Q", self.ask(COPY, bytes(24) + text(""))))

    def pin(self, database: str) -> int:
        """Have the engine keep a database's present pages for this connection, and return their number."""
        return Body(self.ask(COPY, word(PIN) + bytes(16) + text(database))).number()


def ask_once[T](address: str, patience: float, question: Callable[[Client], T]) -> T | None:
    """Ask on a new connection. Return None if the node gives no answer, or refuses."""
    try:
        with closing(Client(address, patience)) as client:
            return question(client)
    except (Failure, OSError):
        return None
