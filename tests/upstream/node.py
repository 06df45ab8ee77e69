"""A dqlite node in a process of its own, and a client for it. They use only the public interface and the wire protocol."""

import ctypes
import os
import random
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

LIBRARY = os.environ.get("LIBDQLITE", "libdqlite.so.0")
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)"
LEADER, OPEN, EXEC_SQL, QUERY_SQL, INTERRUPT, ADD, ASSIGN, DUMP = 0, 3, 8, 9, 10, 12, 13, 15
FAILURE, ROWS = 0, 7
MORE_ROWS = b"\xee" * 8


def word(number: int) -> bytes:
    return struct.pack("<Q", number)


def text(string: str) -> bytes:
    data = string.encode()
    return data + bytes(8 - len(data) % 8)


class Failure(Exception):
    """The node has answered with FAILURE."""


class Client:
    """A connection. Each wait ends after 3 seconds with an OSError, as it does if the node has died."""

    def __init__(self, address: str) -> None:
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=3)
        self.socket.sendall(word(1))

    def send(self, kind: int, body: bytes) -> None:
        self.socket.sendall(struct.pack("<IBBH", len(body) // 8, kind, 0, 0) + body)

    def read(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            part = self.socket.recv(size - len(data))
            if not part:
                raise ConnectionError("the node has closed the connection")
            data += part
        return data

    def receive(self) -> tuple[int, bytes]:
        words, kind, _, _ = struct.unpack("<IBBH", self.read(8))
        body = self.read(words * 8)
        if kind == FAILURE:
            raise Failure(body[8:].split(b"\0")[0].decode())
        return kind, body

    def ask(self, kind: int, body: bytes) -> bytes:
        self.send(kind, body)
        return self.receive()[1]

    def exec(self, sql: str) -> None:
        self.ask(EXEC_SQL, word(0) + text(sql))

    def start_query(self, sql: str) -> None:
        self.send(QUERY_SQL, word(0) + text(sql))

    def query(self, sql: str) -> bytes:
        """Return the last message of the rows."""
        self.start_query(sql)
        while (body := self.receive()[1]).endswith(MORE_ROWS):
            pass
        return body

    def integer(self, sql: str) -> int:
        """Return the last value of the rows."""
        return int.from_bytes(self.query(sql)[-16:-8], "little")

    def error(self, sql: str) -> str:
        """Run statements without rows, and return their error or an empty text."""
        try:
            self.exec(sql)
        except (Failure, OSError) as error:
            return str(error)
        return ""


@dataclass
class Node:
    address: str
    directory: Path
    process: "subprocess.Popen[bytes]"

    def connect(self) -> Client:
        client = Client(self.address)
        client.ask(OPEN, text("test") + word(0) + text(""))
        return client

    def is_out_of_order(self) -> bool:
        """Report whether the node has died, hangs, or keeps the database locked."""
        time.sleep(0.5)
        try:
            self.connect().exec("PRAGMA user_version = 1")
        except (Failure, OSError):
            return True
        return False

    def seconds_of_work(self) -> float:
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@contextmanager
def node(number: int = 1) -> Iterator[Node]:
    """Run the node with this id. SIGTERM makes it call dqlite_node_stop."""
    address = f"127.{random.randint(130, 200)}.{random.randint(1, 250)}.{number}:9001"
    with tempfile.TemporaryDirectory() as directory:
        command = [sys.executable, __file__, str(number), address, directory]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
            try:
                assert process.stdout and process.stdout.readline(), "the node has not started"
                yield Node(address, Path(directory), process)
            finally:
                process.kill()


@contextmanager
def may_fail() -> Iterator[None]:
    with suppress(Failure, OSError):
        yield


def report(shows: bool) -> None:
    print("the fault shows" if shows else "the fault does not show")


if __name__ == "__main__":
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    library, handle = ctypes.CDLL(LIBRARY), ctypes.c_void_p()
    own, place = sys.argv[2].encode(), sys.argv[3].encode()
    assert library.dqlite_node_create(ctypes.c_uint64(int(sys.argv[1])), own, place, ctypes.byref(handle)) == 0
    assert library.dqlite_node_set_bind_address(handle, own) == 0
    assert library.dqlite_node_start(handle) == 0
    print("ready", flush=True)
    signal.sigwait([signal.SIGTERM])
    os._exit(library.dqlite_node_stop(handle))
