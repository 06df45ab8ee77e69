"""Judges the cells of a matrix of values by those of a peer."""

from __future__ import annotations

import os
import re
from collections import Counter

IS_WHOLE = os.environ.get("QUORATE_MATRIX") == "whole"
"""Whether to run each cell, or the share that CI has time for."""


def judge(title: str, theirs: dict[str, object], ours: dict[str, object], allowed: dict[str, str]) -> None:
    """Print the counts, and fail for a cell that is not equal, unless a pattern in `allowed` has it under its reason.

    The answer of a refused cell is its exception. One that the peer refuses is not judged.
    """
    counts, reasons, faults = Counter[str](), Counter[str](), []
    for cell, wanted in theirs.items():
        if isinstance(wanted, Exception):
            continue
        verdict = "refused" if isinstance(ours[cell], Exception) else "equal" if ours[cell] == wanted else "different"
        counts[verdict] += 1
        if verdict == "equal":
            continue
        if reason := next((one for one, pattern in allowed.items() if re.match(pattern, f"{verdict} {cell}")), None):
            reasons[f"{verdict}: {reason}"] += 1
        else:
            faults.append(f"{verdict} {cell}\t{str(ours[cell]).splitlines()[0]}\tthe peer has {wanted}")
    print(f"\nmatrix [{title}]:", ", ".join(f"{counts[one]} {one}" for one in ("equal", "refused", "different")))
    print(*(f"  {count} {reason}" for reason, count in reasons.items()), *faults, sep="\n")
    assert not faults
    assert sum(counts.values()) > 0.75 * len(theirs), "the peer refuses too many cells"
