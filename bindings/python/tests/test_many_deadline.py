"""The time limit of executemany, which begins and ends a transaction by itself."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator

import pytest
import quorate

from delay import Delay

INSERT = "INSERT INTO t VALUES (?)"


@pytest.fixture
def slow(dqlite: str) -> Iterator[tuple[quorate.Connection, Delay]]:
    """A connection with a timeout of a second, and the proxy that its replies come through."""
    with quorate.connect(dqlite) as direct:
        direct.execute("CREATE TABLE t (n)")
        leader = direct.node
    proxy = Delay(leader, 0)

    def dial(address: str, timeout: float | None) -> socket.socket:
        host, _, port = (proxy.address if address == leader else address).rpartition(":")
        return socket.create_connection((host, int(port)), timeout)

    with quorate.connect(dqlite, autocommit=True, dial=dial) as connection:
        connection.executemany(INSERT, [(1,), (2,)])
        connection.timeout = 1
        yield connection, proxy
    proxy.close()


def test_a_few_rows_and_their_transaction_share_one_timeout(slow: tuple[quorate.Connection, Delay]) -> None:
    connection, proxy = slow
    # BEGIN, the rows and COMMIT would each be in time.
    proxy.seconds = 0.6
    with pytest.raises(quorate.OperationalError) as caught:
        connection.executemany(INSERT, [(3,), (4,)])
    assert (caught.value.kind, caught.value.outcome) == ("timeout", quorate.Outcome.NOT_SENT)
    proxy.seconds, connection.timeout = 0, None
    assert connection.execute("SELECT count(*) FROM t").fetchone() == (2,)


def test_the_time_of_a_generator_does_not_count(slow: tuple[quorate.Connection, Delay]) -> None:
    connection, _ = slow
    connection.timeout = 2

    def rows() -> Iterator[tuple[int]]:
        # As many as one round trip takes, so that the end is found after they were sent.
        yield from ((n,) for n in range(1024))
        time.sleep(2)

    assert connection.executemany(INSERT, rows()).rowcount == 1024
