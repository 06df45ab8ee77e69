"""Loses an answer on its way from the server."""

from __future__ import annotations

import select
import socket

from databases import HOST
from proxy import RECEIVE_BUFFER, Proxy

PORT = 7432


class LosingProxy(Proxy):
    def __init__(self) -> None:
        super().__init__(HOST, PORT, "", is_dqlite=False)

    @staticmethod
    def dial(_address: str, timeout: float | None) -> socket.socket:
        return socket.create_connection((HOST, PORT), timeout)

    def fail(self, action: str, request: bytes, client: socket.socket, server: socket.socket) -> None:
        """A request may be a part of a longer one, so later ones pass until the server answers."""
        self.triggered = True
        while request:
            server.sendall(request)
            if server in select.select([client, server], [], [])[0]:
                return
            request = client.recv(RECEIVE_BUFFER)
