"""A FUSE file system of one file, for a loop device. It adds each write and each flush to a journal.

    disk.py DESCRIPTOR NUMBER JOURNAL

It prints a line, and serves the descriptor of /dev/fuse when its input ends. The layouts are those of <linux/fuse.h>, 7.31.
"""

from __future__ import annotations

import ctypes
import errno
import os
import stat
import struct
import sys
from pathlib import Path

from journal import FLUSH, SIZE, WRITE, Journal

FUSE_GETATTR, FUSE_OPEN, FUSE_READ, FUSE_WRITE, FUSE_STATFS, FUSE_RELEASE, FUSE_FSYNC, FUSE_INIT = 3, 14, 15, 16, 17, 18, 20, 26
# FORGET, INTERRUPT and BATCH_FORGET.
UNANSWERED = (2, 36, 42)
BIG_WRITES = 1 << 5
MAX_WRITE = 128 << 10
# The sizes of fuse_in_header and of fuse_write_in.
HEADER, WRITE_HEADER = 40, 40


class Server:
    def __init__(self, number: int, journal: Journal) -> None:
        self.number, self.journal = number, journal
        # A Python that is built for an old C library lacks `os.memfd_create`.
        self.content = ctypes.CDLL(None).memfd_create(b"disk", 0)
        os.ftruncate(self.content, SIZE)

    def answer(self, operation: int, body: bytes) -> bytes | None:
        """Return the body of the answer, or None for an operation that is not supported."""
        if operation == FUSE_INIT:
            return struct.pack("<IIIIHHI40x", 7, 31, 0, BIG_WRITES, 0, 0, MAX_WRITE)
        if operation == FUSE_GETATTR:
            return struct.pack("<Q8xQQ44xII20x", 3600, 1, SIZE, stat.S_IFREG | 0o600, 1)
        if operation in (FUSE_READ, FUSE_WRITE):
            offset, size = struct.unpack_from("<8xQI", body)
            if operation == FUSE_READ:
                return os.pread(self.content, size, offset)
            os.pwrite(self.content, body[WRITE_HEADER:], offset)
            self.journal.add(WRITE, self.number, offset, body[WRITE_HEADER:])
            return struct.pack("<I4x", size)
        if operation == FUSE_FSYNC:
            self.journal.add(FLUSH, self.number)
        return {FUSE_OPEN: bytes(16), FUSE_STATFS: bytes(80), FUSE_RELEASE: b"", FUSE_FSYNC: b""}.get(operation)

    def serve(self, device: int) -> None:
        while True:
            request = os.read(device, 2 * MAX_WRITE)
            operation, unique = struct.unpack_from("<4xIQ", request)
            if operation not in UNANSWERED:
                body = self.answer(operation, request[HEADER:])
                error = -errno.ENOSYS if body is None else 0
                os.write(device, struct.pack("<IiQ", 16 + len(body or b""), error, unique) + (body or b""))


if __name__ == "__main__":
    server = Server(int(sys.argv[2]), Journal(Path(sys.argv[3])))
    print(flush=True)
    sys.stdin.read()
    try:
        server.serve(int(sys.argv[1]))
    except OSError as error:
        # The file system was unmounted.
        if error.errno not in (errno.ENODEV, errno.ECONNABORTED, errno.ENOENT):
            raise
