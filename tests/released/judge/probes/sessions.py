"""The generated programs of tests/sessions, each up to its first step that differs from sqlite3: sessions.py URL."""

from __future__ import annotations

import importlib
import sqlite3
import sys
from pathlib import Path

import quorate.sqlite3

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "sessions"))
Player, generate = importlib.import_module("playing").Player, importlib.import_module("programs").generate
PROGRAMS = 8

for seed in range(PROGRAMS):
    program = generate(seed, False)
    theirs = Player(sqlite3, ":memory:", {**program.options, "cached_statements": 0}, False)
    ours = Player(quorate.sqlite3, sys.argv[1].replace("?", f"{seed}?"), program.options, False)
    for number, step in enumerate(program.steps):
        # Release 0.3 would read an endless result to its end.
        if step[0] == "open" and step[3] == "endless":
            continue
        wanted, found = theirs.play(step), ours.play(step)
        # The words of an error are no part of the promise.
        is_right = len({repr(one._replace(error=one.error and one.error[0])) for one in (wanted, found)}) == 1
        print(f"seed {seed} step {number} {step!r:.80}", "right" if is_right else "wrong", sep="\t")
        if not is_right:
            break
    ours.connection.close()
