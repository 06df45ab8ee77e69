"""Runs generated programs with features on and off, and compares the runs. README.md describes it."""

from __future__ import annotations

import argparse
import os
import signal
import sys
import tempfile
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
os.environ.setdefault("QUORATE_LIBRARY", str(ROOT / "target/debug/libquorate.so"))
# After PYTHONPATH, which may name another build's package.
sys.path += [str(ROOT / folder) for folder in ("bindings/python/src", "bindings/testing", "tests/conformance")]

import scene_judge  # noqa: E402
import scenes  # noqa: E402
from calls import SHARED, TOGETHER  # noqa: E402
from crowd import CROWDED, MULTIPLEXED  # noqa: E402
from databases import Dqlite, Picodata, Postgres, Server  # noqa: E402
from dqlite_grammar import DqliteGrammar  # noqa: E402
from dqlite_testing import is_stock  # noqa: E402
from execution import LOST, Executor  # noqa: E402
from features import turns  # noqa: E402
from judge import SHORT_WAIT, Difference, Judge  # noqa: E402
from postgres_grammar import PostgresGrammar  # noqa: E402
from program import Program  # noqa: E402
from reducer import reduced  # noqa: E402

TURNS = turns()
SCENES, SHARED_SCENES = "scenes", "scenes whose subject shared"
# The servers sync each commit, which proves nothing here.
MEMORY = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None


def generated(seed: int) -> Program:
    database, features = TURNS[seed % len(TURNS)]
    return (DqliteGrammar if database == "dqlite" else PostgresGrammar)(seed, features).program()


def smallest(judge: Judge, program: Program, difference: Difference) -> tuple[Program, Difference]:
    last = difference

    def shows(smaller: Program) -> bool:
        nonlocal last
        found = judge.difference(smaller, SHORT_WAIT, Counter())
        if found is None or found.sort != difference.sort:
            return False
        last = found
        return True

    start = replace(program, steps=program.steps[: difference.step + 1])
    return reduced(start if shows(start) else program, shows), last


def play_scenes(
    given: argparse.Namespace, server: Callable[[str], Server], counts: Counter[str], seeds: dict[str, list[int]]
) -> Iterator[bool]:
    """Yield for each scene whether it has passed. Add the seed of one that has not to those of its sort."""
    for seed in range(given.seed, given.seed + given.scenes):
        scene = scenes.generated(seed)
        if not all(word in f"{scene.database} {scene.features}" for word in given.only):
            continue
        if given.show:
            print(f"# seed {seed}\n{scene}", flush=True)
        found, has_shared = scene_judge.difference(server, scene)
        counts.update({SCENES: 1, SHARED_SCENES: has_shared})
        counts.update(f"callers that {'end by ' + one.ends_by if one.ends_by else 'do ' + one.deed}" for one in scene.callers)
        if found:
            same = seeds.setdefault(f"{scene.database}: {found[0]}", [])
            same.append(seed)
            if len(same) == 1:
                scene = scene_judge.smallest(server, scene, found[0]) if len(seeds) <= given.reduce else scene
                print(f"\nFAILED: --seed {seed} --programs 0 --scenes 1\n{scene}\n{found[1]}", flush=True)
        yield not found


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=0, help="the seed of the first program; each next one has the next seed")
    parser.add_argument("--programs", type=int, default=len(TURNS), help=f"how many; {len(TURNS)} have each feature and pair")
    parser.add_argument("--scenes", type=int, default=0, help=f"how many follow; {len(scenes.TURNS)} have each option and pair")
    parser.add_argument("--only", action="append", default=[], help="leave out programs without this database or feature")
    parser.add_argument("--reduce", type=int, default=5, help="how many sorts of differences are reduced")
    parser.add_argument("--show", action="store_true", help="print each program before it runs")
    given = parser.parse_args()
    if given.scenes and is_stock():
        parser.error("scenes need the engine, since a stock node never ends a statement: give --scenes 0")
    return given


def main() -> int:
    given, passed = arguments(), 0
    # The servers' files are removed then too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    seeds: dict[str, list[int]] = {}
    has_ended = False
    # Ctrl-C ends the run with the figures so far.
    with suppress(KeyboardInterrupt), ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-equivalence-", dir=MEMORY)))
        # PostgreSQL runs as another user if this process runs as root.
        directory.chmod(0o755)

        @cache
        def server(database: str) -> Server:
            started = Picodata() if database == "picodata" else (Dqlite if database == "dqlite" else Postgres)(directory)
            stack.callback(started.end)
            return started

        judge = Judge(Executor(server))
        for seed in range(given.seed, given.seed + given.programs):
            program = generated(seed)
            if not all(word in f"{program.database} {program.features}" for word in given.only):
                continue
            if given.show:
                print(f"# seed {seed}\n{program}", flush=True)
            difference = judge.confirmed(program)
            if difference is None:
                passed += 1
                continue
            same = seeds.setdefault(f"{program.database}: {difference.sort}", [])
            same.append(seed)
            if len(same) == 1:
                print(f"\nFAILED: --seed {seed} --programs 1", flush=True)
                if len(seeds) <= given.reduce:
                    program, difference = smallest(judge, program, difference)
                    print(program)
                print(difference, flush=True)
        for has_passed in play_scenes(given, server, judge.counts, seeds):
            passed += has_passed
        has_ended = True

    print()
    for sort, same in seeds.items():
        print(f"{len(same):6} failed: {sort}; seeds {' '.join(map(str, same[:8]))}")
    for name, count in sorted(judge.counts.items()):
        print(f"{count:6} {name}")
    # A run in which the features were not at work has shown nothing.
    if given.programs >= len(TURNS) and judge.counts.get(LOST) == 0:
        print(f"FAILED: there were no {LOST}")
        seeds[LOST] = [given.seed]
    # On a stock node the driver groups only simple INSERTs, which few steps consist of.
    together = [] if is_stock() else [(TOGETHER, SHARED)]
    for crowded, shared in (*together, (CROWDED, MULTIPLEXED), (SCENES, SHARED_SCENES)):
        if judge.counts[crowded] >= len(scenes.TURNS) and 2 * judge.counts[shared] < judge.counts[crowded]:
            print(f"FAILED: fewer than half of the {crowded} have shared")
            seeds[shared] = [given.seed]
    failed = sum(map(len, seeds.values()))
    print(f"{passed} passed, {failed} failed")
    return 1 if failed or not passed or not has_ended else 0


if __name__ == "__main__":
    sys.exit(main())
