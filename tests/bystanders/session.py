"""A connection to a node, with rows and error codes. Unlike the driver, it retries nothing, and so hides nothing."""

from __future__ import annotations

import socket
import ssl
import time
from collections.abc import Iterator

from shared import wire

# "not leader", "leadership lost", what a connection gets after that has closed its database, and what a running statement gets.
LOST_LEADER = (10 | 40 << 8, 10 | 41 << 8, 12, 9)
# A fixed size keeps the kernel from taking in a large result that nobody reads.
RECEIVE_BUFFER = 1 << 17


class Session(wire.Client):
    def __init__(self, address: str, patience: float, tls: ssl.SSLContext | None) -> None:
        super().__init__(address, patience, tls)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER)
        self.prepared: dict[str, bytes] = {}

    def receive(self) -> wire.Message:
        # A node without TCP_NODELAY holds the end of a long result back until the rest is acknowledged.
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        return self.read_message(time.monotonic() + self.patience).checked()

    def prepare(self, sql: str) -> None:
        """From now on, `stream` and `run` use one prepared statement for this text."""
        if sql not in self.prepared:
            self.prepared[sql] = self.ask(wire.PREPARE, wire.word(0) + wire.text(sql))[:8]

    def stream(self, sql: str) -> Iterator[tuple]:
        """Run a statement, and read no more of its rows than the caller takes."""
        is_query = sql.startswith("SELECT")
        if sql in self.prepared:
            self.send(wire.QUERY if is_query else wire.EXEC, self.prepared[sql])
        else:
            self.send(wire.QUERY_SQL if is_query else wire.EXEC_SQL, wire.word(0) + wire.text(sql))
        while not (message := self.receive()).is_last():
            yield from wire.rows(message.body)
        if is_query:
            yield from wire.rows(message.body)

    def run(self, sql: str) -> list[tuple]:
        return list(self.stream(sql))

    def delete_database(self) -> None:
        for sql in ("BEGIN IMMEDIATE", "PRAGMA delete_database", "COMMIT"):
            self.run(sql)
