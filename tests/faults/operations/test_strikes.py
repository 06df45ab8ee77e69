"""A campaign fails if its faults have missed the commits in flight."""

from __future__ import annotations

import unittest

from ledger import Call
from strikes import CUT, Strike, misses, open_at


class Strikes(unittest.TestCase):
    def test_only_a_write_that_spans_the_fault_is_open(self) -> None:
        spans = [("write", 1, 4), ("write", 4, 6), ("default", 4, 6), ("write", 6, 7)]
        self.assertEqual(open_at(5, [Call("c", kind, 0, [], "ok", begin, end) for kind, begin, end in spans]), 1)

    def test_each_event_has_to_hit_once(self) -> None:
        for missed in [Strike(CUT, 1, 5, 5), Strike(CUT, 5, 0, 5), Strike(CUT, 5, 5, 0)]:
            self.assertEqual(len(misses([missed, Strike("kill", 2, 1, 0)], {})), 1)
            self.assertEqual(misses([missed, Strike(CUT, 2, 1, 1)], {}), [])

    def test_each_form_has_to_be_answered(self) -> None:
        self.assertEqual(len(misses([Strike("kill", 2, 1, 0)], {"batch": 0, "string": 1})), 1)
