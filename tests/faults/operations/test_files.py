"""The readers of a node's disk and of its copy see what is there, and notice what is not."""

from __future__ import annotations

import random
import shutil
import sqlite3
import struct
import subprocess
import tempfile
import unittest
from contextlib import closing
from pathlib import Path

import disks
import probe

# isort: split
import sheets


def value(number: int) -> str:
    return f"#w0-{number:06}#"


def segment(*numbers: int) -> bytes:
    """Return a segment with a batch for each number, whose one entry has that value."""
    content = struct.pack("<Q", 1)
    for number in numbers:
        data = value(number).encode().ljust(16, b"\0")
        heads = struct.pack("<QQB3xI", 1, 1, 1, len(data))
        content += struct.pack("<II", disks.checksum(heads), disks.checksum(data)) + heads + data
    return content


class Files(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.directory)

    def fill(self) -> list[disks.Piece]:
        snapshot = subprocess.run(["lz4", "-c"], input=value(1).encode() * 50, capture_output=True, check=True).stdout
        (self.directory / "snapshot-1-7-99").write_bytes(snapshot)
        (self.directory / "0000000000000008-0000000000000009").write_bytes(segment(2, 3))
        (self.directory / "open-9").write_bytes(segment(4) + bytes(64))
        (self.directory / "open-10").write_bytes(segment(5, 6)[:-8] + b"torn" + bytes(64))
        return disks.survey(self.directory)

    def test_half_of_a_large_transaction_is_a_flaw(self) -> None:
        halves = ["DELETE FROM sheet WHERE id > 2", "UPDATE sheet SET filling = '' WHERE id = 3", sheets.write(8, 2)]
        for number, sql in enumerate(["", *halves]):
            with closing(sqlite3.connect(file := self.directory / str(number))) as database:
                database.executescript(f"{sheets.TABLE}; {sheets.write(7, 4)}; {sql}")
            self.assertEqual("of them sound" in probe.read(file).flaw, bool(sql), sql)

    def test_the_checksum_is_that_of_raft(self) -> None:
        self.assertEqual(disks.checksum(b"123456789"), 0x89A1897F)

    def test_each_whole_piece_is_found_with_its_index(self) -> None:
        found = [(piece.entry, *piece.values) for piece in self.fill()]
        self.assertEqual(found, [(6 + number, value(number)) for number in range(1, 6)])

    def test_damage_costs_what_it_hits_and_no_more(self) -> None:
        for seed in range(20):
            pieces = self.fill()
            _, left = disks.flip_bit(self.directory, pieces, random.Random(seed))
            (hit,) = set(pieces) - set(left)
            self.assertNotIn(hit, disks.survey(self.directory))
            _, left = disks.delete_file(self.directory, self.fill(), random.Random(seed))
            self.assertEqual(disks.held(left), disks.held(disks.survey(self.directory)))
            self.assertLess(len(left), len(pieces))

    def test_a_copy_differs_in_any_value_and_shows_a_wrong_page(self) -> None:
        file = self.directory / "app"
        copies = []
        with closing(sqlite3.connect(file, isolation_level=None)) as database:
            database.executescript(";".join(probe.SCHEMA))
            for change in ["INTO debit VALUES (1, 'a', x'')", "INTO large VALUES (1, x'00')", "INTO large VALUES (1, x'01')"]:
                database.execute(f"REPLACE {change}")
                copies.append(probe.read(file))
        self.assertEqual({(copy.debits, copy.credits, copy.flaw) for copy in copies}, {(("a",), ("a",), "")})
        self.assertEqual(len(set(copies)), 3)
        file.write_bytes(file.read_bytes()[:-4096] + bytes(4096))
        self.assertTrue(probe.read(file).flaw)
