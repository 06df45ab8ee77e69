"""Porcupine refuses each history that no single copy could have had, and no other."""

from __future__ import annotations

import tempfile
import unittest
from pathlib import Path

from history import COPY, judge
from ledger import Call, Loss


def write(value: str, begin: int, end: int, outcome: str = "ok", found: int | None = None) -> Call:
    return Call("w", "write", 0, [value], outcome, begin, end, found=found)


def read(values: str, begin: int, end: int, kind: str = "default", outcome: str = "ok") -> Call:
    return Call(kind, kind, 0, list(values), outcome, begin, end)


def faulty(*calls: Call, lost: str = "") -> list[str]:
    """Return the readers that are at fault. `lost` goes at the moment 50."""
    with tempfile.TemporaryDirectory() as folder:
        failures = judge(calls, [Loss(50, frozenset(lost), "no disk")], Path(folder))
        pictures = sorted(picture.stem.removeprefix("0-") for picture in Path(folder).iterdir())
    assert all(failure.kind == "stale" for _, failure in failures)
    return [reads for reads in pictures if any(f"with {reads} reads" in failure.text for _, failure in failures)]


class Histories(unittest.TestCase):
    def test_a_read_sees_what_was_acknowledged_before_it_began(self) -> None:
        self.assertEqual(faulty(write("a", 1, 3), read("", 2, 4), read("a", 2, 4), read("a", 5, 6)), [])
        self.assertEqual(faulty(write("a", 1, 2), read("", 3, 4), read("a", 3, 4, "linearizable")), ["default"])
        self.assertEqual(faulty(write("a", 1, 2), read("a", 3, 4), read("", 3, 4, "linearizable")), ["linearizable"])
        self.assertEqual(faulty(write("a", 1, 2), read("", 3, 4, outcome="unknown")), [])

    def test_no_reader_sees_less_than_another_has_seen(self) -> None:
        self.assertEqual(faulty(write("a", 1, 9), read("a", 2, 3), read("", 4, 5, "linearizable")), ["all"])

    def test_a_read_sees_nothing_that_is_refused_doubled_or_still_to_come(self) -> None:
        self.assertEqual(faulty(write("a", 1, 2, "refused"), read("a", 3, 4)), ["default"])
        self.assertEqual(faulty(write("a", 1, 2), read("aa", 3, 4)), ["default"])
        self.assertEqual(faulty(write("a", 3, 4, "unknown"), read("a", 1, 2)), ["default"])

    def test_an_unknown_write_takes_effect_at_any_later_time_or_never_and_then_stays(self) -> None:
        unknown = write("a", 1, 2, "unknown")
        self.assertEqual(faulty(unknown, read("", 3, 4), read("", 7, 8, COPY)), [])
        self.assertEqual(faulty(unknown, read("", 3, 4), read("a", 5, 6)), [])
        self.assertEqual(faulty(unknown, read("a", 3, 4), read("", 7, 8, COPY)), ["default"])

    def test_no_answer_to_a_write_shows_a_commit_that_is_lost(self) -> None:
        unknown = write("a", 1, 9, "unknown")
        for outcome, own in [("ok", "b"), ("refused", ""), ("unknown", "")]:
            shows = write("b", 2, 3, outcome, found=1)
            self.assertEqual(faulty(unknown, shows, read("a" + own, 10, 11, COPY)), [])
            self.assertEqual(faulty(unknown, shows, read(own, 10, 11, COPY)), ["all"])

    def test_two_writes_do_not_both_come_first(self) -> None:
        self.assertEqual(faulty(write("a", 1, 4, found=1), write("b", 2, 3, found=0)), [])
        self.assertEqual(faulty(write("a", 1, 4, found=0), write("b", 2, 3, found=0)), ["all"])

    def test_many_unknown_writes_that_nobody_saw_cost_nothing(self) -> None:
        unknown = [write(str(number), 1, 2, "unknown") for number in range(100)]
        self.assertEqual(faulty(*unknown, write("a", 3, 4), read("", 5, 6)), ["default"])

    def test_a_write_that_may_go_goes_at_that_moment(self) -> None:
        calls = write("a", 1, 2), write("b", 3, 4)
        self.assertEqual(faulty(*calls, read("ab", 5, 6), read("a", 60, 61), lost="b"), [])
        self.assertEqual(faulty(*calls, read("a", 5, 6), lost="b"), ["default"])
        self.assertEqual(faulty(*calls, read("ab", 60, 61), lost="b"), ["default"])
        self.assertEqual(faulty(*calls, read("", 60, 61), lost="b"), ["default"])
        self.assertEqual(faulty(write("a", 1, 9, "unknown"), write("b", 2, 3, "refused", found=1), lost="a"), [])
