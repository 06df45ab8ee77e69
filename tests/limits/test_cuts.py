"""The parsers of a node and of its client, with their input cut at each byte."""

import select
import socket
import threading
import time
from contextlib import suppress

import pytest
import quorate
from dqlite_testing import Node
from support import PATIENCE, Certificates, host


def drip(client, target):
    with client, socket.create_connection(target) as node, suppress(ConnectionError):
        for one in (client, node):
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while byte := (ready := select.select([client, node], [], [])[0][0]).recv(1):
            (node if ready is client else client).send(byte)
            # The receiver reads it before the next.
            time.sleep(0.0001)


def serve(listener, target):
    with suppress(OSError):
        while True:
            threading.Thread(target=drip, args=[listener.accept()[0], target], daemon=True).start()


@pytest.mark.parametrize("has_tls", [False, True])
def test_each_byte_may_arrive_alone(tmp_path, has_tls):
    tls, machine = Certificates(tmp_path / "tls"), host()
    tls.issue("app", "write", "shop")
    options = ["--bind", f"{machine}:9002", *tls.of_node * has_tls]
    url = f"dqlite://{machine}:9001/shop?timeout=60s&dial_timeout=60s&attempt_timeout=60s&{tls.options('app') * has_tls}"
    rows = [(number, "é" * number, bytes(number), 0.5, None) for number in range(10)]
    node = Node(f"{machine}:9001", tmp_path / "1", tmp_path / "log", node_id=1, arguments=options)
    with node, socket.create_server((machine, 9001)) as listener:
        node.wait_until_ready(PATIENCE)
        threading.Thread(target=serve, args=[listener, (machine, 9002)], daemon=True).start()
        with quorate.connect(url) as connection:
            connection.execute("CREATE TABLE t (a, b, c, d, e)")
            connection.executemany("INSERT INTO t VALUES (?, ?, ?, ?, ?)", rows)
            connection.commit()
            assert connection.execute("SELECT * FROM t").fetchall() == rows
            with pytest.raises(quorate.Error, match="no such table: u"):
                connection.execute("SELECT * FROM u")
