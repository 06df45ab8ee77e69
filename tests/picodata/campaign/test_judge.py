"""The judge and the verdict find each kind of fault."""

import unittest
from collections import Counter

import report
from judge import Call, Cell, Stored, judge, tally


class Judge(unittest.TestCase):
    def test_each_write_gets_its_marks(self) -> None:
        cases = [
            (Call("kill", "insert", 1, error=""), []),
            (Call("kill", "insert", 2, error=""), ["doubled"]),
            (Call("kill", "insert", 3, error=""), ["misplaced"]),
            (Call("none", "insert", 4, error=""), ["lost"]),
            (Call("kill", "insert", 5, error="timeout"), ["failed"]),
            (Call("kill", "update", 1, 1, error=""), []),
            (Call("kill", "update", 1, 10, error=""), ["lost"]),
            (Call("kill", "update", 1, 100, error="timeout"), ["failed", "doubled"]),
            (Call("kill", "select", 9, error=""), []),
        ]
        judge([call for call, _ in cases], Stored(Counter([1, 2, 2, 3]), {1: 201}), "kill", lambda key: key != 3)
        for call, marks in cases:
            self.assertEqual(list(tally([call])), ["calls", *marks], call)

    def test_a_misplaced_row_that_an_expel_removes_has_both_marks(self) -> None:
        calls = [Call("join", "insert", 1, error="")]
        judge(calls, Stored(Counter([1]), {}), "join", lambda _: False)
        judge(calls, Stored(Counter(), {}), "expel", lambda _: False)
        self.assertEqual(tally(calls), Counter(calls=1, lost=1, misplaced=1))

    def test_only_what_the_server_does_to_every_driver_is_excused(self) -> None:
        for layout, event, driver, expected in [
            ("replicas", "safe-join", "quorate", ["lost", "doubled", "misplaced"]),
            ("replicas", "join", "exactly_once", ["lost", "doubled", "misplaced"]),
            ("replicas", "kill", "quorate", ["doubled", "misplaced"]),
            ("single", "kill", "quorate", ["lost", "doubled", "misplaced"]),
            ("single", "none", report.ORIGINAL, []),
        ]:
            cells = {Cell(layout, "direct", "full", event, driver): Counter(failed=1, lost=1, doubled=1, misplaced=1)}
            self.assertEqual([fault.split()[-1] for fault in report.faults(cells, {"replicas"})], expected)
