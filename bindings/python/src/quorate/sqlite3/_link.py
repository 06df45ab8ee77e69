"""The messages with which a node calls a program's functions, and their two ways: a socket, and a mailbox in shared memory.

The other end is engine/src/requests/callbacks.c, which describes them.
"""

from __future__ import annotations

import hmac
import os
import socket
import struct
from collections.abc import Callable
from contextlib import suppress
from ctypes import c_char
from typing import Any

from quorate import _declarations as c
from quorate import _gevent
from quorate._library import library
from quorate._owner import CancelHandle, Handle

HEAD = struct.Struct("=4Q")
"""The beginning of a call: the bytes of its values, the method, the function, and the run of an aggregate."""
_FAILURE, _INTEGER, _FLOAT, _TEXT, _BLOB, _NULL = range(6)
_WHOLE, _REAL, _DESCRIPTOR = struct.Struct("=2q"), struct.Struct("=qd"), struct.Struct("i")
_HEAD_SIZE, _DATUM_SIZE = HEAD.size, _WHOLE.size
_read_whole, _write_whole = _WHOLE.unpack_from, _WHOLE.pack
NULL = _write_whole(_NULL, 0)
# Checking its argument would take as long as the call.
_next_call = library["quorate_mailbox_next"]


class _MailboxHandle(Handle):
    _free = library.quorate_mailbox_free


class Mailbox:
    def __init__(self, handle: _MailboxHandle) -> None:
        self._handle = handle
        self._bytes = (c_char * c.MAILBOX_SIZE).from_address(library.quorate_mailbox_bytes(handle))

    def converse(
        self, link: socket.socket, answer: bytes, cancel: CancelHandle | None, call: Callable[[int, int, int, bytes], bytes]
    ) -> bool:
        """Send the answer to a call of the socket, and answer those that follow at once. Return false if the statement is
        cancelled, and a call may be unanswered."""
        handle, read_head, capacity = self._handle, HEAD.unpack_from, c.MAILBOX_SIZE
        content: Any = self._bytes
        library.quorate_mailbox_listen(handle, cancel)
        send(link, answer)
        while (found := _next_call(handle)) > 0:
            size, method, number, run = read_head(content)
            answer = call(method, number, run, content[_HEAD_SIZE : _HEAD_SIZE + size])
            if len(answer) <= capacity:
                content.raw = answer
            elif library.quorate_cancel_is_fired(cancel):
                return False
            else:
                content.raw = answer[:_DATUM_SIZE]
                library.quorate_mailbox_listen(handle, cancel)
                send(link, answer)
        return not found


def accept(listener: socket.socket, secret: bytes) -> tuple[socket.socket, Mailbox | None]:
    """Return the connection of the node, which waits with the secret. Any process could have dialled the name."""
    listener.setblocking(False)
    # Under gevent, the greenlet that answers must not block.
    room = 0 if _gevent.gevent else socket.CMSG_LEN(_DESCRIPTOR.size)
    while True:
        link, _ = listener.accept()
        link.setblocking(False)
        files: list[int] = []
        try:
            with suppress(OSError):
                proof, rights, _, _ = link.recvmsg(len(secret), room, socket.MSG_CMSG_CLOEXEC)
                files = [file for _, _, data in rights for (file,) in _DESCRIPTOR.iter_unpack(data)]
                if hmac.compare_digest(proof, secret):
                    link.setblocking(True)
                    handle = _MailboxHandle()
                    handle.value = library.quorate_mailbox_open(files[0]) if files else None
                    return link, Mailbox(handle) if handle else None
        finally:
            for file in files:
                os.close(file)
        link.close()


def send(link: socket.socket, answer: bytes) -> None:
    try:
        link.sendall(answer, socket.MSG_NOSIGNAL)
    except OSError as error:
        # If the node has hung up, the statement has its error. The TimeoutError of a signal handler has no number.
        if error.errno is None:
            raise


def receive(link: socket.socket, size: int) -> bytes:
    found = bytearray()
    while len(found) < size:
        if not (part := link.recv(min(size - len(found), 1 << 16))):
            raise ConnectionResetError
        found += part
    return bytes(found)


def decode(values: bytes) -> list[Any]:
    found: list[Any] = []
    at, end = 0, len(values)
    while at < end:
        kind, number = _read_whole(values, at)
        at += _DATUM_SIZE
        if kind == _TEXT:
            found.append(values[at : (at := at + number)].decode())
        elif kind == _INTEGER:
            found.append(number)
        elif kind == _FLOAT:
            found.append(_REAL.unpack_from(values, at - _DATUM_SIZE)[1])
        else:
            found.append(values[at : (at := at + number)] if kind == _BLOB else None)
    return found


def encode(value: Any) -> bytes:
    if isinstance(value, int):
        try:
            return _write_whole(_INTEGER, value)
        except struct.error:
            raise OverflowError("Python int too large to convert to SQLite INTEGER") from None
    if value is None:
        return NULL
    if isinstance(value, float):
        return _REAL.pack(_FLOAT, value)
    kind, content = (_TEXT, value.encode()) if isinstance(value, str) else (_BLOB, bytes(memoryview(value)))
    return _write_whole(kind, len(content)) + content


def encode_failure(message: str) -> bytes:
    content = message.encode()
    return _write_whole(_FAILURE, len(content)) + content
