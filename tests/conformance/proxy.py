"""A proxy before one server, which causes a fault at the request that contains a given text."""

from __future__ import annotations

import contextlib
import select
import socket
import threading

from dqlite_testing.wire import count_messages

ACTIONS = ("lose-request", "lose-reply", "hold-request", "hold-reply", "garble-reply")
# Small, so that a long request cannot be sent completely while the proxy does not read.
RECEIVE_BUFFER = 64 * 1024
# PostgreSQL's request for TLS. The proxy declines it, since it could find no text in encrypted requests.
SSL_REQUEST = bytes.fromhex("0000000804d2162f")


class Proxy:
    """For dqlite, which names its leader, it replaces the server's address in replies by its own, of the same length."""

    def __init__(self, host: str, port: int, server: str, is_dqlite: bool) -> None:
        self.address, self.server, self.is_dqlite = f"{host}:{port}", server, is_dqlite
        self.listener = socket.create_server((host, port))
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER)
        self.lock = threading.Lock()
        self.clients: set[socket.socket] = set()
        self.reset()
        threading.Thread(target=self.accept, daemon=True).start()

    def reset(self) -> None:
        self.cut()
        self.rule: tuple[str, bytes] | None = None
        self.skip = 0
        self.triggered = False
        self.requests = bytearray()

    def arm(self, action: str, text: str, skip: int = 0) -> None:
        """Cause one fault, at the next request that contains the text, after `skip` such requests have passed."""
        if action not in ACTIONS:
            raise ValueError(f"{action} is none of {', '.join(ACTIONS)}")
        self.triggered, self.skip, self.rule = False, skip, (action, text.encode())

    def cut(self) -> None:
        with self.lock:
            for client in self.clients:
                with contextlib.suppress(OSError):  # The client has left.
                    client.shutdown(socket.SHUT_RDWR)

    def accept(self) -> None:
        while True:
            client, _ = self.listener.accept()
            with self.lock:
                self.clients.add(client)
            threading.Thread(target=self.serve, args=(client,), daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        host, port = self.server.split(":")
        with client:
            # Either end may close at any time, and the server may be down. The client sees both as a lost connection.
            with contextlib.suppress(OSError), socket.create_connection((host, int(port))) as server:
                for end in (client, server):
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self.relay(client, server)
            with self.lock:
                self.clients.remove(client)

    def relay(self, client: socket.socket, server: socket.socket) -> None:
        while True:
            source = select.select([client, server], [], [])[0][0]
            if not (data := source.recv(RECEIVE_BUFFER)):
                return
            if source is server:
                client.sendall(data.replace(self.server.encode(), self.address.encode()) if self.is_dqlite else data)
                continue
            if data == SSL_REQUEST:
                client.sendall(b"N")
                continue
            with self.lock:
                self.requests += data
                rule = self.rule if self.rule and self.rule[1] in data else None
                if rule and self.skip:
                    rule, self.skip = None, self.skip - 1
                elif rule:
                    self.rule = None
            if rule:
                self.fail(rule[0], data, client, server)
                return
            server.sendall(data)

    def fail(self, action: str, request: bytes, client: socket.socket, server: socket.socket) -> None:
        if action.endswith("reply"):
            server.sendall(request)
            # The server has run a request once it replies. The driver sends dqlite several at once, such as a SAVEPOINT
            # before a write, and a node stops those of a client that has left.
            replies, asked = server.recv(RECEIVE_BUFFER), count_messages(request)
            while self.is_dqlite and count_messages(replies) < asked and (more := server.recv(RECEIVE_BUFFER)):
                replies += more
        self.triggered = True
        if action == "garble-reply":
            client.sendall(b"\xff" * 64)
        if not action.startswith("lose"):
            # Until the client leaves or is cut off, without reading.
            waiting = select.poll()
            waiting.register(client, select.POLLRDHUP)
            waiting.poll()
