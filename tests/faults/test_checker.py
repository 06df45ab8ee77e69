"""The checker finds each kind of fault, and nothing in a history that the guarantees allow."""

import unittest
from collections import Counter

from checker import Call, Checker, Found

TOTAL, LIMIT = 1000, 2.5


def call(kind, outcomes, *values, seconds=0.001):
    return Call(kind, list(values), outcomes.split(","), seconds)


def faults(journal, written=(), counter=0, totals=(TOTAL,), outlives_faults=False):
    checker = Checker(Found({"c": Counter(written)}, {"c": counter}, list(totals)), TOTAL, LIMIT)
    checker.client("c", journal, outlives_faults)
    return sorted(checker.counts.elements())


class Checks(unittest.TestCase):
    def test_a_write_is_stored_as_often_as_its_outcome_allows(self):
        expected = {
            "ok": [["lost"], [], ["doubled"]],
            "refused": [[], ["ghost"], ["doubled"]],
            "unknown": [[], [], ["doubled"]],
        }
        for outcome, by_times in expected.items():
            found = [faults([call("insert", outcome, 7)], [7] * times) for times in range(3)]
            self.assertEqual(found, by_times, outcome)
        self.assertEqual(faults([], [7]), ["ghost"])

    def test_a_transaction_is_whole_and_a_batch_need_not_be(self):
        self.assertEqual(faults([call("transaction", "unknown", 1, 2)], [1]), ["torn"])
        self.assertEqual(faults([call("many", "unknown", 1, 2)], [2]), ["torn"])
        self.assertEqual(faults([call("batch", "unknown", 1, 2)], [1]), [])
        self.assertEqual(faults([call("batch", "ok,refused", 1, 2)], [2]), ["ghost", "lost"])

    def test_the_accounts_keep_their_sum(self):
        self.assertEqual(faults([call("sum", "ok=1000"), call("sum", "ok=999")]), ["torn"])
        self.assertEqual(faults([], totals=[TOTAL, TOTAL + 1]), ["torn"])

    def test_a_counter_is_between_the_acknowledged_and_the_possible_calls(self):
        journal = [call("count", outcome) for outcome in ("ok", "unknown", "refused")]
        self.assertEqual([faults(journal, counter=n) for n in range(4)], [["lost"], [], [], ["doubled"]])

    def test_no_read_goes_back(self):
        self.assertEqual(faults([call("count", "ok"), call("read", "ok=0")], counter=1), ["stale"])
        unknown = call("count", "unknown")
        self.assertEqual(faults([unknown, call("read", "ok=0"), call("read", "ok=1")], counter=1), [])
        self.assertEqual(faults([unknown, call("read", "ok=1"), call("read", "ok=0")], counter=1), ["stale"])
        self.assertEqual(faults([unknown, call("read", "ok=1")], counter=0), ["lost"])

    def test_a_write_that_was_settled_afterwards_may_be_applied_late_but_is_applied(self):
        journal = [call("count", "ok=settled"), call("read", "ok=0"), call("insert", "ok=settled", 7)]
        self.assertEqual(faults(journal, [7], counter=1), [])
        self.assertEqual(faults(journal, [], counter=0), ["lost", "lost"])

    def test_one_of_several_servers_has_a_part_of_the_counter(self):
        self.assertEqual(faults([call("count", "ok"), call("read", "ok=0")], counter=1, totals=[TOTAL] * 3), [])

    def test_a_call_ends_by_its_deadline(self):
        self.assertEqual(faults([call("read", "unknown", seconds=2.6)]), ["late"])

    def test_a_client_works_after_the_faults(self):
        good, slow, quick = call("sum", "ok=1000"), call("sum", "unknown", seconds=2), call("sum", "refused")
        self.assertEqual(faults([slow] * 5 + [good, slow], outlives_faults=True), [])
        self.assertEqual(faults([good] + [slow] * 3, outlives_faults=True), ["stuck"])
        self.assertEqual(faults([good] + [quick] * 3000, outlives_faults=True), ["stuck"])
        self.assertEqual(faults([good] + [slow] * 3), [])
