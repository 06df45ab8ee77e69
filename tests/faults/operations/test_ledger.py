"""The rule finds each kind of failure in the copies, and excuses exactly what it says."""

from __future__ import annotations

import unittest

from disks import Piece
from ledger import Call, Ledger, compare, cut_by_salvage, destroyed, left_by_recover
from probe import Copy


def writes(**outcomes: str) -> list[Call]:
    """Return writes of these values, one after the other, and all before the moment 100."""
    return [Call("w", "write", 0, [value], outcome, 2 * n, 2 * n + 1) for n, (value, outcome) in enumerate(outcomes.items())]


def audit(calls: list[Call], stored: str, excused: str = "", ledger: Ledger | None = None) -> list[str]:
    ledger = ledger or Ledger()
    ledger.excuse(100, set(excused), "no disk")
    return [failure.kind for failure in ledger.audit(calls, Copy(tuple(stored), tuple(stored)))]


def log(*entries: str) -> list[Piece]:
    return [Piece("open-1", range(1), index, frozenset(values)) for index, values in enumerate(entries, 1)]


class Audit(unittest.TestCase):
    def test_a_write_is_stored_as_often_as_its_outcome_allows(self) -> None:
        expected = {
            "ok": [["lost"], [], ["doubled"]],
            "refused": [[], ["ghost"], ["ghost", "doubled"]],
            "unknown": [[], [], ["doubled"]],
        }
        for outcome, by_times in expected.items():
            self.assertEqual([audit(writes(a=outcome), "a" * times) for times in range(3)], by_times)
        self.assertEqual(audit([], "a"), ["ghost"])

    def test_an_excuse_covers_only_its_writes(self) -> None:
        calls = writes(a="ok", b="ok", c="ok")
        self.assertEqual([audit(calls, stored, "c") for stored in ("abc", "ab", "a")], [[], [], ["lost"]])

    def test_a_write_that_has_survived_an_event_has_to_stay(self) -> None:
        for calls, excused in [(writes(a="ok"), "a"), (writes(a="unknown"), "")]:
            ledger = Ledger()
            self.assertEqual(audit(calls, "a", excused, ledger), [])
            self.assertEqual(audit(calls, "", "", ledger), ["lost"])

    def test_a_write_that_was_allowed_to_go_is_not_missed_later(self) -> None:
        ledger = Ledger()
        self.assertEqual([audit(writes(a="ok"), "", excused, ledger) for excused in ("a", "")], [[], []])

    def test_what_is_left_is_the_database_of_one_moment(self) -> None:
        calls = writes(a="ok", b="ok")
        self.assertEqual(audit(calls, "b", "ab"), ["spliced"])
        self.assertEqual(audit([calls[0], calls[1]._replace(begin=0)], "b", "ab"), [])
        self.assertEqual(audit([calls[0], calls[1]._replace(end=101)], "b", "ab"), [])
        self.assertEqual([failure.kind for failure in Ledger().audit(calls, Copy(("a", "b"), ("a",)))], ["spliced"])

    def test_copies_are_equal_and_sound(self) -> None:
        one, other, flawed = Copy(digest="1"), Copy(digest="2"), Copy(flaw="malformed")
        found = [compare({"1": first, "2": second}) for first, second in [(one, one), (one, other), (flawed, flawed)]]
        self.assertEqual([[failure.kind for failure in failures] for failures in found], [[], ["differ"], ["corrupt"]])


class Excuses(unittest.TestCase):
    def test_a_write_is_destroyed_only_with_its_last_piece(self) -> None:
        self.assertEqual(destroyed(log("a", "ab", "c"), log("a", "c")), {"b"})
        self.assertEqual(destroyed(log("a", "b") + log("a", "b"), log("a", "b")), set())

    def test_salvage_gives_up_what_follows_the_entry_that_it_names(self) -> None:
        self.assertEqual([cut_by_salvage(log("a", "ab", "abc"), kept) for kept in (0, 2, 3)], [set("abc"), {"c"}, set()])

    def test_recover_gives_up_only_nodes_that_it_names_and_that_could_not_be_chosen(self) -> None:
        holdings = {"chosen": set("a"), "other": set("ab"), "away": set("abc")}
        self.assertEqual(left_by_recover(holdings, ["chosen", "other"], ["other", "away"]), {"c"})
        self.assertEqual(left_by_recover(holdings, ["chosen"], ["other", "away"]), {"b", "c"})
        self.assertEqual(left_by_recover(holdings, ["chosen"], ["other"]), set())
