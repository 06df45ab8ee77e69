"""Settles the tokens in journals: settle.py URL JOURNAL…. Each becomes the outcome that the driver tells, and is counted."""

from __future__ import annotations

import re
import sys
from collections import Counter
from pathlib import Path

import quorate


def main() -> None:
    url, *journals = sys.argv[1:]
    told: Counter[str] = Counter()
    with quorate.Pool(url) as pool:

        def settle(found: re.Match[str]) -> str:
            outcome = "ok" if pool.settle(found[1], timeout=60) else "refused"
            told[outcome] += 1
            return "ok=settled" if outcome == "ok" else outcome

        for journal in map(Path, journals):
            journal.write_text(re.sub(r"unknown=([\w-]+)", settle, journal.read_text()))
    print(told["ok"], told["refused"])


if __name__ == "__main__":
    main()
