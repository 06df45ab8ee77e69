"""Runs generated programs on sqlite3 and on quorate.sqlite3, and fails if a step differs. See README.md."""

from __future__ import annotations

import argparse
import faulthandler
import os
import sqlite3
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager
from itertools import takewhile
from operator import eq
from pathlib import Path

from playing import Player, paths
from programs import generate

ROOT = Path(__file__).resolve().parents[2]
os.environ.setdefault("QUORATE_LIBRARY", str(ROOT / "target/debug/libquorate.so"))
sys.path.insert(0, str(ROOT / "bindings/python/src"))

import quorate.sqlite3  # noqa: E402

# In seconds. A program that reads an endless result would never end.
LONGEST_PROGRAM = 300
# The programs that share a node, which keeps the database of each in memory.
PROGRAMS_PER_NODE = 100
# The number of names that `paths` can give.
PATHS = 55


@contextmanager
def embedded(folder: str) -> Iterator[str]:
    with closing(quorate.connect(f"dqlite://{folder}/node/keeper")):
        yield f"dqlite://{folder}/node/test"


@contextmanager
def over_tcp(_folder: str) -> Iterator[str]:
    command = [sys.executable, str(ROOT / "bindings/testing/cluster.py"), "dqlite", "1"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        word, _, url = process.stdout.readline().strip().partition(" ")
        assert word == "ready", "the node has not started"
        yield url


PLACES = {"embedded": embedded, "tcp": over_tcp}


def judge(seed: int, place: str, url: str, reached: Counter[str]) -> bool:
    """Run the program of a seed on both modules, step by step. Return whether they agree."""
    program = generate(seed)
    theirs = Player(sqlite3, ":memory:", program.options)
    ours = Player(quorate.sqlite3, url.replace("/test", f"/test{seed}"), program.options)
    with closing(theirs.connection), closing(ours.connection):
        for number, step in enumerate(program.steps):
            before = theirs.connection.in_transaction, set(theirs.cursors)
            wanted, found = theirs.play(step), ours.play(step)
            # Unlike ==, this tells 1 from 1.0 and from True.
            if repr(wanted) != repr(found):
                print(f"seed {seed}, {place}, {program.options}: step {number} differs")
                for earlier in program.steps[max(0, number - 5) : number + 1]:
                    print(f"    {earlier!r:.300}")
                same = sum(1 for _ in takewhile(bool, map(eq, repr(wanted), repr(found))))
                start = max(0, same - 100)
                print(f"  sqlite3: {repr(wanted)[start:]:.400}\n  quorate: {repr(found)[start:]:.400}", flush=True)
                ours.connection.rollback()
                return False
            reached.update(paths(step, wanted, *before))
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--programs", type=int, default=8, help="how many run in each place")
    parser.add_argument("--all-paths", action="store_true", help="fail unless each path is reached in each place")
    options = parser.parse_args()
    seeds, differing = range(options.first, options.first + options.programs), 0
    reached: dict[str, Counter[str]] = {place: Counter() for place in PLACES}
    for place, start in PLACES.items():
        for first in range(0, len(seeds), PROGRAMS_PER_NODE):
            with tempfile.TemporaryDirectory(prefix="quorate-sessions-") as folder, start(folder) as url:
                for seed in seeds[first : first + PROGRAMS_PER_NODE]:
                    faulthandler.dump_traceback_later(LONGEST_PROGRAM, exit=True)
                    differing += not judge(seed, place, url, reached[place])
    print(*(f"{place:>8}" for place in PLACES), " path")
    for path in sorted(set().union(*reached.values())):
        print(*(f"{counts[path]:8}" for counts in reached.values()), "", path)
    fewest = min(map(len, reached.values()))
    print(f"{differing} of {len(seeds) * len(PLACES)} programs differ; {fewest} of {PATHS} paths were reached in each place")
    return int(differing > 0 or (options.all_paths and fewest < PATHS))


if __name__ == "__main__":
    sys.exit(main())
