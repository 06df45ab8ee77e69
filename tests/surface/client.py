"""The connection that sends the cases, in the plain or the native protocol."""

from __future__ import annotations

import time

from cases import PARKED_QUERY
from dqlite_testing import wire


class Client(wire.Client):
    """A request raises OSError after `patience` seconds, even if its rows keep coming."""

    is_native, parked = False, 0

    def ask(self, kind: int, body: bytes, schema: int = 0, extra: int = 0, interrupts: bool = False) -> bytes:
        """`interrupts` sends an INTERRUPT behind the request."""
        deadline = time.monotonic() + self.patience
        self.socket.settimeout(self.patience)
        parks = self.is_native and kind == wire.QUERY_SQL and PARKED_QUERY in body
        behind = wire.request(wire.PARK, wire.word(0)) * parks + wire.request(wire.INTERRUPT, wire.word(0)) * interrupts
        self.socket.sendall(wire.request(kind, body, schema, extra) + behind)
        if self.is_native and kind in (wire.PARK, wire.DROP_ROWS):
            return self.last_message(deadline).body if interrupts else b""
        answer = self.last_message(deadline)
        if interrupts:
            self.last_message(deadline)
        return answer.checked().body

    def last_message(self, deadline: float) -> wire.Message:
        while True:
            message = self.read_message(deadline)
            self.is_native = bool(message.extra & wire.IS_NATIVE)
            self.parked += bool(message.extra & wire.IS_PARKED)
            if message.is_last():
                return message
