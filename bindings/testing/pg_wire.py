"""As much of PostgreSQL's protocol as tests need to ask a Picodata instance without the driver."""

from __future__ import annotations

import hashlib
import io
import socket
import struct


class ServerError(Exception):
    """The server has answered with an error."""


def message(tag: bytes, body: bytes = b"") -> bytes:
    return tag + struct.pack("!i", len(body) + 4) + body


def read_exactly(stream: io.BufferedIOBase, count: int) -> bytes:
    data = stream.read(count)
    if len(data) < count:
        raise ConnectionError("the connection is closed")
    return data


def read_body(stream: io.BufferedIOBase) -> bytes:
    """Read a length and what it counts. The first message of a client has no tag."""
    return read_exactly(stream, int.from_bytes(read_exactly(stream, 4), "big") - 4)


def read_message(stream: io.BufferedIOBase) -> tuple[bytes, bytes]:
    return read_exactly(stream, 1), read_body(stream)


def fields(body: bytes) -> dict[str, str]:
    """Return the fields of an error or a notice, by their letters."""
    return {field[0]: field[1:] for field in body.decode(errors="replace").split("\0") if field}


def cells(body: bytes) -> list[bytes | None]:
    """Return the values of a DataRow."""
    stream = io.BytesIO(body[2:])
    lengths = (int.from_bytes(stream.read(4), "big", signed=True) for _ in range(int.from_bytes(body[:2], "big")))
    return [None if length < 0 else stream.read(length) for length in lengths]


def query(address: str, user: str, password: str, sql: str, timeout: float) -> list[list[str]]:
    """Log in with MD5, run one statement, and return its rows as texts. NULL is the empty text."""
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout) as connection, connection.makefile("rb") as stream:
        options = "sql_motion_row_max=0,sql_vdbe_opcode_max=0"
        connection.sendall(message(b"", f"\0\3\0\0user\0{user}\0options\0{options}\0\0".encode()))
        rows: list[list[str]] = []
        is_sent = False
        while True:
            tag, body = read_message(stream)
            if tag == b"E":
                raise ServerError(fields(body)["M"])
            if tag == b"R" and body[3] == 5:
                secret = hashlib.md5((password + user).encode()).hexdigest().encode()
                connection.sendall(message(b"p", f"md5{hashlib.md5(secret + body[4:]).hexdigest()}\0".encode()))
            elif tag == b"D":
                rows.append([(cell or b"").decode() for cell in cells(body)])
            elif tag == b"Z" and is_sent:
                return rows
            elif tag == b"Z":
                connection.sendall(message(b"Q", sql.encode() + b"\0"))
                is_sent = True
