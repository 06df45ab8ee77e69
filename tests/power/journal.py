"""The record of all that the disks were told, in one order, and the states in which a power cut can leave them."""

from __future__ import annotations

import json
import os
import random
import struct
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

# The unit that survives a cut whole or not at all, in bytes.
BLOCK = 4096
# The size of a disk, in bytes. XFS needs 300 MB.
SIZE = 320 << 20
WRITE, FLUSH, NOTE = range(3)
# The kind of a record, its disk, the offset there, and the length of what follows.
HEAD = struct.Struct("<BBQI")


class Journal:
    """The end of the file, which several processes append to."""

    def __init__(self, path: Path) -> None:
        self.descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)

    def add(self, kind: int, disk: int = 0, offset: int = 0, data: bytes = b"") -> None:
        record = HEAD.pack(kind, disk, offset, len(data)) + data
        if os.write(self.descriptor, record) != len(record):
            raise OSError("the journal is full")

    def note(self, **facts: Any) -> None:
        """Record an `operation` that begins, a `row` that was acknowledged, a `call` of the crowd that begins or has ended,
        or the `plan` for a cut from now on."""
        self.add(NOTE, data=json.dumps(facts).encode())


@dataclass
class Disk:
    """The blocks that were flushed, and those that were written since, by their offsets."""

    durable: dict[int, bytes] = field(default_factory=dict)
    cached: list[tuple[int, bytes]] = field(default_factory=list)

    def write(self, offset: int, data: bytes) -> None:
        if offset % BLOCK or len(data) % BLOCK:
            raise ValueError(f"{len(data)} bytes at {offset} are not whole blocks")
        self.cached += [(offset + at, data[at : at + BLOCK]) for at in range(0, len(data), BLOCK)]

    def flush(self) -> None:
        self.durable.update(self.cached)
        self.cached.clear()

    def save(self, path: Path, share: float, chance: random.Random) -> None:
        """Write an image that has each cached block with the probability `share`."""
        blocks = self.durable | {offset: data for offset, data in self.cached if chance.random() < share}
        blank = bytes(BLOCK)
        with path.open("wb") as image:
            image.truncate(SIZE)
            for offset, data in blocks.items():
                if data != blank:
                    os.pwrite(image.fileno(), data, offset)


@dataclass
class Cut:
    """A moment at which all machines lose power. It is valid until the next one is taken."""

    operation: str
    number: int
    disks: list[Disk]
    # The disk that is being flushed, and the share of its cached blocks that it keeps.
    flushed: int
    share: float
    rows: list[Any]
    calls: list[Any]
    plan: dict[str, Any]


def cuts(path: Path, count: int) -> Iterator[Cut]:
    """Yield the cuts during each flush of `count` disks, and at the end of each operation.

    A flush that keeps all its blocks is the next cut that keeps none, which has to have the same rows or more.
    """
    disks = [Disk() for _ in range(count)]
    rows: list[Any] = []
    calls: list[Any] = []
    operation, plan, number = None, {}, 0
    with path.open("rb") as journal:
        while head := journal.read(HEAD.size):
            kind, disk, offset, length = HEAD.unpack(head)
            data = journal.read(length)
            facts = json.loads(data) if kind == NOTE else {}
            if operation and ((kind == FLUSH and disks[disk].cached) or "operation" in facts):
                for share in (0.0, 0.5) if len(disks[disk].cached) > 1 else (0.0,):
                    number += 1
                    yield Cut(operation, number, disks, disk, share, rows, calls, plan)
            if kind == WRITE:
                disks[disk].write(offset, data)
            elif kind == FLUSH:
                disks[disk].flush()
            operation, plan = facts.get("operation", operation), facts.get("plan", plan)
            if "row" in facts:
                rows.append(facts["row"])
            if "call" in facts:
                calls.append(facts["call"])
