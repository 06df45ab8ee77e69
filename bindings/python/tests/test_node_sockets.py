"""The sockets of a node in this process."""

import contextlib
import os
import socket

import quorate


def test_no_answer_waits_for_an_acknowledgement(tmp_path):
    with socket.create_server((f"127.78.{os.getpid() >> 8 & 255}.{os.getpid() & 255}", 0)) as free:
        host, port = free.getsockname()
    options = []
    node = f"dqlite://{tmp_path}/data/app?node_linger=0&node_process=caller&address={host}:{port}"
    with quorate.Pool(node) as own, quorate.Pool(f"dqlite://{host}:{port}/app") as client:
        own.exec("CREATE TABLE t (a)")
        client.exec("INSERT INTO t VALUES (1)")
        for number in os.listdir("/proc/self/fd"):
            with contextlib.suppress(OSError):
                # To close the copy of a file would release its locks.
                if os.readlink(f"/proc/self/fd/{number}").startswith("socket:"):
                    with socket.socket(fileno=os.dup(int(number))) as one:
                        if one.getsockname() == (host, port) and one.getpeername():
                            options.append(one.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY))
    assert any(options)
