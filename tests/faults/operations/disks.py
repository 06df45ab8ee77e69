"""Finds the clients' writes in the files of a stopped node, without the program under test, and damages those files.

The layout is that of raft's `uv_encoding.c` and `uv_segment.c`. An entry has whole pages of the database, in which the
value of a write is plain text.
"""

from __future__ import annotations

import random
import re
import struct
import subprocess
import zlib
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

VALUE = re.compile(rb"#w\d-\d{6}#")
CLOSED, OPEN, SNAPSHOT = (re.compile(name) for name in (r"(\d+)-(\d+)", r"open-(\d+)", r"snapshot-\d+-(\d+)-\d+"))
LZ4 = b"\x04\x22\x4d\x18"
MIRRORED = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))


class Piece(NamedTuple):
    """An entry of the log or a snapshot, which is whole."""

    file: str
    # The bytes that share a checksum with it.
    place: range
    # The index of the entry, or of the last one in the snapshot.
    entry: int
    values: frozenset[str]


def values_in(data: bytes) -> frozenset[str]:
    return frozenset(value.decode() for value in VALUE.findall(data))


def held(pieces: Iterable[Piece]) -> set[str]:
    return {value for piece in pieces for value in piece.values}


def checksum(data: bytes) -> int:
    """Return raft's checksum, which is zlib's with all bits in the other order, and not inverted."""
    mirrored = zlib.crc32(data.translate(MIRRORED), 0xFFFFFFFF) ^ 0xFFFFFFFF
    return int(f"{mirrored:032b}"[::-1], 2)


def entries(segment: bytes) -> Iterator[tuple[range, bytes]]:
    """Return each entry with the place of its batch, up to the first batch that is not whole."""
    start = 8
    while start + 16 <= len(segment):
        of_heads, of_data, count = struct.unpack_from("<IIQ", segment, start)
        end = start + 16 + 16 * count
        if count == 0 or end > len(segment) or checksum(segment[start + 8 : end]) != of_heads:
            return
        batch = []
        for (size,) in struct.iter_unpack("<12xI", segment[start + 16 : end]):
            batch.append(segment[end : end + size])
            end += -(-size // 8) * 8
        if checksum(b"".join(batch)) != of_data:
            return
        yield from ((range(start, end), entry) for entry in batch)
        start = end


def named(directory: Path, pattern: re.Pattern[str]) -> list[tuple[int, Path]]:
    """Return the files of one kind, ordered by the first number that the pattern captures."""
    matches = ((pattern.fullmatch(file.name), file) for file in directory.glob("*"))
    return sorted((int(match[1]), file) for match, file in matches if match)


def survey(directory: Path) -> list[Piece]:
    """Return the snapshots and then the entries of a directory, from the oldest to the newest."""
    pieces = []
    following = 1
    for index, file in named(directory, SNAPSHOT):
        data = file.read_bytes()
        place = range(len(data))
        if data.startswith(LZ4):
            unpacked = subprocess.run(["lz4", "-dc"], input=data, capture_output=True)
            if unpacked.returncode != 0:
                continue
            data = unpacked.stdout
        pieces.append(Piece(file.name, place, index, values_in(data)))
        following = index + 1
    # An open segment has no index of its own, and continues the one before it.
    for first, file in [*named(directory, CLOSED), *((0, file) for _, file in named(directory, OPEN))]:
        following = first or following
        for place, entry in entries(file.read_bytes()):
            pieces.append(Piece(file.name, place, following, values_in(entry)))
            following += 1
    return [piece for piece in pieces if piece.place]


def any_file(directory: Path, pieces: list[Piece], chance: random.Random) -> Path:
    """Choose a file that is not empty: mostly one of the newest that have entries, and else any."""
    newest = list(dict.fromkeys(piece.file for piece in reversed(pieces)))[:2]
    names = sorted(file.name for file in directory.iterdir() if file.is_file() and file.stat().st_size > 0)
    among = newest if chance.random() < 0.7 and newest else names
    return directory / among[int(chance.random() * len(among))]


def flip_bit(directory: Path, pieces: list[Piece], chance: random.Random) -> tuple[str, list[Piece]]:
    """Flip one bit. Return what was done, and the pieces that are still whole."""
    file = any_file(directory, pieces, chance)
    places = [piece.place for piece in pieces if piece.file == file.name] or [range(file.stat().st_size)]
    # The last entry gets a sixth of the chances, because damage there looks like a write that a crash has torn.
    place = places[min(int(chance.random() * 1.2 * len(places)), len(places) - 1)]
    offset, bit = place[int(chance.random() * len(place))], chance.randrange(8)
    with file.open("r+b") as content:
        content.seek(offset)
        (byte,) = content.read(1)
        content.seek(offset)
        content.write(bytes([byte ^ 1 << bit]))
    hit = [piece for piece in pieces if piece.file == file.name and offset in piece.place]
    where = f", in entry {hit[0].entry} of {pieces[-1].entry}" if hit else ""
    return f"flips bit {bit} of byte {offset} of {file.name}{where}", [piece for piece in pieces if piece not in hit]


def delete_file(directory: Path, pieces: list[Piece], chance: random.Random) -> tuple[str, list[Piece]]:
    """Delete one file. Return what was done, and the pieces that are left."""
    file = any_file(directory, pieces, chance)
    file.unlink()
    gone = [piece.entry for piece in pieces if piece.file == file.name]
    what = f", with entries {gone[0]} to {gone[-1]} of {pieces[-1].entry}" if gone else ""
    return f"deletes {file.name}{what}", [piece for piece in pieces if piece.file != file.name]
