"""Writes a busy archive with one commit a second, by src/dqlite/copies/ARCHIVE.md alone."""

from __future__ import annotations

import hashlib
import json
import os
import sqlite3
import struct
import tempfile
import time
from contextlib import closing
from pathlib import Path

# An LZ4 frame with independent blocks of up to 64 KiB, and without checksums.
FRAME = bytes.fromhex("04224d18604082")
PAGE = 4096


def stamp(seconds: int) -> str:
    return time.strftime("%Y%m%dT%H%M%S.000000Z", time.gmtime(seconds))


def compress(record: bytes) -> bytes:
    """Return an LZ4 block, in which the free space of the last page is one match."""

    def length(count: int) -> bytes:
        return b"\xff" * ((count - 15) // 255) + bytes([(count - 15) % 255])

    head, tail = record[: 16 - PAGE], record[-16:]
    block = b"\xff" + length(len(head)) + head + b"\x01\x00" + length(PAGE - 36) + b"\xf0" + length(16) + tail
    return struct.pack("<I", len(block)) + block


class Past:
    """In each of these databases, the one row of `t` has the time of its last commit, which is amid each second."""

    def __init__(self, archive: Path, start: int, databases: tuple[str, ...] = ("app",)) -> None:
        with tempfile.NamedTemporaryFile() as file, closing(sqlite3.connect(file.name)) as database:
            database.executescript(f"CREATE TABLE t (n); INSERT INTO t VALUES ({start})")
            self.pages = file.read()
        self.timeline, self.databases = archive / f"timeline-000001-{stamp(start)}", databases
        self.time, self.number, self.previous, self.base = start, 0, "", ""
        self.add_base()

    def block(self, earlier: int, first_page: int) -> bytes:
        pages = (self.pages[:-4] + struct.pack(">I", self.time - earlier))[(first_page - 1) * PAGE :]
        micros, index, records = (self.time - earlier) * 10**6 - 500_000, self.number + 1 - earlier, b""
        for database in self.databases:
            head = struct.pack("<2B6x8sQ4xB3xIH2x", 1, 2, database.encode(), micros, 1, len(pages) // PAGE, PAGE)
            commit = head + b"".join(struct.pack("<Q", page) for page in range(first_page, 3)) + pages
            records += struct.pack("<QQ", index, len(commit)) + commit
        return compress(records)

    def write(self, folder: str, parts: int) -> str:
        blocks = b"".join(self.block(earlier, 2) for earlier in reversed(range(parts))) or self.block(0, 1)
        micros, index = self.time * 10**6 - 500_000, self.number + 1
        kind = {0: ".base", 1: ".commits"}.get(parts, f"-{parts}.commits")
        name = f"{self.number:010}-{stamp(self.time - parts)}-{stamp(self.time)}-{index}{kind}.lz4"
        names = {"format": 1, "name": name, "previous": self.previous, "base": self.base, "timeline": 7, "cause": ""}
        place = {"after": index - parts, "index": index, "term": 1, "time": micros, "leader_term": 1}
        trailer = json.dumps(names | place).encode()
        content = FRAME + blocks + bytes(4) + struct.pack("<II", 0x184D2A50, len(trailer) + 36)
        content += trailer + struct.pack("<I", len(trailer))
        os.makedirs(f"{self.timeline}/{folder}", exist_ok=True)
        with open(f"{self.timeline}/{folder}/{name}", "wb", buffering=0) as file:
            file.write(content + hashlib.sha256(content).digest())
        return name

    def add_base(self) -> None:
        self.base = self.write("", 0)

    def add(self, seconds: int, parts: int = 1) -> None:
        """With `parts`, the files are merged ones."""
        for _ in range(seconds // parts):
            self.time, self.number = self.time + parts, self.number + parts
            self.previous = self.write(f"commits-{self.number // 10000:06}", parts)


def merged(archive: Path) -> list[Path]:
    return sorted(Path(folder, name) for folder, _, names in os.walk(archive) for name in names if name.count("-") == 4)


def age(paths: list[Path]) -> None:
    """Make merged files look an hour old, so that their parts are deleted."""
    for path in paths:
        os.utime(path, (time.time() - 3600,) * 2)
