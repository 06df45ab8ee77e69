"""Reports a test that is skipped or repeated, as tests/README.md describes. As a plugin of pytest, it reports each skip."""

from __future__ import annotations

import os
import sys
from typing import Any


def report(line: str) -> None:
    """Print a line, and add it to what `make test` prints at its end."""
    print(line, file=sys.stderr, flush=True)
    if path := os.environ.get("QUORATE_TEST_REPORT"):
        with open(path, "a", encoding="utf-8") as file:
            file.write(f"{line}\n")


def not_run(test: str, why: str) -> None:
    report(f"NOT RUN: {test}: {why}")


def pytest_terminal_summary(terminalreporter: Any) -> None:
    for skipped in terminalreporter.stats.get("skipped", []):
        not_run(skipped.nodeid, skipped.longrepr[2].removeprefix("Skipped: "))
