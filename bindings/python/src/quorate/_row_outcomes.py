"""What has become of each of many rows, on a database without transactions."""

from __future__ import annotations

import dataclasses
import enum
from bisect import bisect_left
from typing import NamedTuple

from quorate import _declarations as c


class RowOutcome(enum.IntEnum):
    """Whether one row of a failed `executemany` was written."""

    NOT_WRITTEN = c.ROW_OUTCOME_NOT_WRITTEN
    """The row's statement was not applied, and will not be."""
    WRITTEN = c.ROW_OUTCOME_WRITTEN
    """The row's statement was applied. With ON CONFLICT DO NOTHING, that may have changed nothing."""
    UNKNOWN = c.ROW_OUTCOME_UNKNOWN
    """The row's statement may have been applied, or may still be applied later."""


class RowRange(NamedTuple):
    """Consecutive rows with the same outcome, from `first` to `last`. Rows are counted from 1."""

    first: int
    last: int
    outcome: RowOutcome


@dataclasses.dataclass(frozen=True)
class RowOutcomes:
    """The outcome of each row of an `executemany` that has failed on Picodata."""

    ranges: tuple[RowRange, ...]
    """Contiguous ranges that start at row 1. Rows after the last range were not written."""

    def of(self, row: int) -> RowOutcome:
        """Return the outcome of a row, counted from 1."""
        index = bisect_left(self.ranges, (row + 1,)) - 1
        return self.ranges[index].outcome if index >= 0 and row <= self.ranges[index].last else RowOutcome.NOT_WRITTEN

    def count(self, outcome: RowOutcome) -> int:
        """Return how many rows in `ranges` have this outcome."""
        return sum(one.last - one.first + 1 for one in self.ranges if one.outcome == outcome)
