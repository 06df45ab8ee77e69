"""Which tests of Rust a stage runs."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# Takes the whole name of a test, as its program lists it.
Choice = Callable[[str], bool]


@cache
def section(title: str) -> list[str]:
    """Return the names in a section of `selection.txt`."""
    found, current = [], ""
    for line in (Path(__file__).parent / "selection.txt").read_text("utf-8").splitlines():
        if line.startswith("["):
            current = line.strip("[]")
        elif line and not line.startswith("#") and current == title:
            file, name = line.split()
            if not re.search(rf"\b{name.rpartition('::')[2]}\b", (ROOT / file).read_text("utf-8")):
                raise SystemExit(f"tests/stages/selection.txt: {file} has no test {name}")
            found.append(name)
    return found


def is_timed(test: str) -> bool:
    return test.rpartition("::")[2].startswith("timed_")


def is_later(test: str) -> bool:
    return any(name in test for name in section("later"))


def is_first(test: str) -> bool:
    return not is_later(test)


def is_in(test: str, *modules: str) -> bool:
    return any(f"{module}::" in test for module in modules)


def depends_on_version(test: str) -> bool:
    """The other tests of tests/dqlite mostly wait for elections, or talk to servers that play a script."""
    modules = ["batch", "dump", "files", "generated", "groups", "guarded_values"]
    modules += ["hazards", "large_writes", "partial_writes", "statements", "transactions", "values", "writers"]
    needs_engine = any(name in test for name in section("engine"))
    return is_in(test, *modules) and not is_in(test, "ended_transactions", "repeated_transactions") and not needs_engine


def is_around_writes(test: str) -> bool:
    """Those of the workarounds around a write that neither the engine nor 1.11.1 needs."""
    return is_in(test, "partial_writes", "ended_transactions", "guarded_values")


def is_portable(test: str) -> bool:
    """Where the library has other code for macOS."""
    return is_in(test, "platform", "process", "net") and not is_in(test, "linux_calls")
