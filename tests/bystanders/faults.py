"""How a run fails."""

from __future__ import annotations

import reprlib
import sqlite3
import subprocess

from shared import wire


class Fault(Exception):
    """What no ordinary use may cause."""


class WrongAnswer(Fault):
    """What no election excuses."""


FAILURES = (Fault, wire.Failure, OSError, sqlite3.Error, subprocess.TimeoutExpired)
BRIEF = reprlib.Repr()
BRIEF.maxstring = BRIEF.maxother = 120


def expect(what: str, found: object, right: object) -> None:
    """Raise a fault that names the first difference, if there is one."""
    if found == right:
        return
    if isinstance(found, dict) and isinstance(right, dict):
        for key in sorted({*found, *right}):
            expect(f"{what}, {key}", found.get(key), right.get(key))
    if isinstance(found, list) and isinstance(right, list):
        for at in range(max(len(found), len(right))):
            place = f"{what}, at {at} of {len(found)} (right: {len(right)})"
            expect(place, *(side[at] if at < len(side) else None for side in (found, right)))
    raise WrongAnswer(f"{what}: found {BRIEF.repr(found)}, right is {BRIEF.repr(right)}")
