"""A dqlite node in a process of its own, and a client for it. They use only the public interface and the wire protocol."""

import os
import random
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent / "../../bindings/testing"))

from dqlite_testing import STOCK_NODE, Node, stock_library, wire

LIBRARY = stock_library()
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)"


class Client(wire.Client):
    """A connection. Each wait ends after 3 seconds with an OSError, as it does if the node has died."""

    def __init__(self, address: str) -> None:
        super().__init__(address, patience=3)

    def integer(self, sql: str) -> int:
        """Return the last value of the rows."""
        return wire.Body(self.query(sql)[-16:]).number()

    def error(self, sql: str) -> str:
        """Run statements without rows, and return their error or an empty text."""
        try:
            self.exec(sql)
        except (wire.Failure, OSError) as error:
            return str(error)
        return ""


class Server(Node):
    def connect(self) -> Client:
        return Client(self.address).open("test")

    def is_out_of_order(self) -> bool:
        """Report whether the node has died, hangs, or keeps the database locked."""
        time.sleep(0.5)
        try:
            self.connect().exec("PRAGMA user_version = 1")
        except (wire.Failure, OSError):
            return True
        return False

    def seconds_of_work(self) -> float:
        fields = Path(f"/proc/{self.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@contextmanager
def node(number: int = 1) -> Iterator[Server]:
    """Run the node with this id. SIGTERM makes it call dqlite_node_stop."""
    address = f"127.{random.randint(130, 200)}.{random.randint(1, 250)}.{number}:9001"
    with tempfile.TemporaryDirectory() as directory, tempfile.NamedTemporaryFile() as log:
        server = Server(address, Path(directory), Path(log.name), node_id=number, program=STOCK_NODE)
        with server:
            try:
                server.wait_until_ready()
                yield server
            finally:
                # It has the assertion at which dqlite has aborted.
                sys.stderr.write(server.output())


@contextmanager
def may_fail() -> Iterator[None]:
    with suppress(wire.Failure, OSError):
        yield


def report(shows: bool) -> None:
    print("the fault shows" if shows else "the fault does not show")
