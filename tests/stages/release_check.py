"""Runs parts of `make release-check`, and says which have passed and which are left. tests/README.md has the rules."""

from __future__ import annotations

import argparse
import json
import os
import random
import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import run
from parts import GATE, PARTS, RELEASES
from selection import ROOT

# On two cores. A part that takes longer is to be split.
MOST_MINUTES = 40
MOST_GATE_MINUTES = 120
# The campaigns count on from their seed, some in 32 bits.
SEEDS = range(10**9)
# make hands SEED to the scripts. Tests read the others.
SEED_VARIABLES = ("SEED", "QUORATE_TEST_SEED", "GENERATED_SEED", "RAFT_SEED", "SUITE_SEED")
# With these, a target runs less than its part stands for, or on another build.
NARROWING = re.compile(
    "CAMPAIGN|CASE|CHECKS|DATABASE|DIALECTS|DJANGO|ENGINE|EQUIVALENCE|FUZZ_.*|KEEP|MARKED|OPTIONS|PROGRAMS|PYTEST"
    "|RUNS|SECONDS|SEEDS|SESSIONS|CARGO_PROFILE_.*|QUORATE_(?!ENGINE|TEST_SEED).*"
)


class Run(NamedTuple):
    commit: str
    seed: str
    has_passed: bool
    skips: int
    minutes: float


def git(*arguments: str) -> str:
    done = subprocess.run(["git", *arguments], cwd=ROOT, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        sys.exit("the results belong to a commit, so this needs a git clone")
    return done.stdout.strip()


def candidate() -> str:
    """Return the last commit that has changed more than documents."""
    return git("log", "-1", "--format=%H", "--", ".", ":!*.md", ":!docs")


def is_clean() -> bool:
    return not git("status", "--porcelain", "--untracked-files=normal")


def record(commit: str, part: str) -> Path:
    return ROOT / "target/release-check" / commit / f"{part}.json"


def stored(commit: str, part: str) -> dict[str, dict[str, float]]:
    file = record(commit, part)
    return dict(json.loads(file.read_text("utf-8"))) if file.exists() else {}


def runs(part: str) -> list[Run]:
    """Return the last run of each seed since the last release, the latest last."""
    found: dict[str, Run] = {}
    for commit in git("rev-list", "--reverse", "--topo-order", f"{RELEASES[-1][0]}..HEAD").split():
        for seed, result in stored(commit, part).items():
            found.pop(seed, None)
            found[seed] = Run(commit, seed, bool(result["passed"]), int(result["skips"]), result["minutes"])
    return list(found.values())


def is_left(part: str) -> bool:
    """A seed that passes does not make up for one that has failed, on any commit."""
    known = runs(part)
    if not known or not all(one.has_passed for one in known):
        return True
    return part in GATE and not (is_clean() and known[-1].commit == candidate())


def groups() -> dict[str, list[str]]:
    return {"gate": list(GATE), "rotation": [part for part in PARTS if part not in GATE]}


def check(part: str, given_seed: int | None, may_skip: bool) -> bool:
    commit = candidate() if is_clean() else None
    failed = (one.seed for one in runs(part) if not one.has_passed)
    seed = next(failed, str(random.choice(SEEDS))) if given_seed is None else str(given_seed)
    print(f"\n==== {part} begins. To repeat it: make release-check PARTS={part} SEED={seed}", flush=True)
    os.environ.update(dict.fromkeys(SEED_VARIABLES, seed))
    outcome = run.run(f"{part} with the seed {seed}", PARTS[part].stages, may_skip or PARTS[part].may_skip, None)
    if commit == candidate() and is_clean():
        file = record(commit, part)
        result = {"passed": not outcome.failures, "skips": outcome.skips, "minutes": outcome.seconds / 60}
        file.parent.mkdir(parents=True, exist_ok=True)
        file.with_suffix(".new").write_text(json.dumps(stored(commit, part) | {seed: result}), "utf-8")
        file.with_suffix(".new").replace(file)
    else:
        print("This result counts for no commit, since the files had uncommitted changes or have changed meanwhile.")
    return not outcome.failures


def print_status() -> list[str]:
    """Print the last run of each part, and each seed that has yet to pass. Return the parts that are left."""
    print(f"\nThe candidate is {candidate()[:8]}{'' if is_clean() else ', without the uncommitted changes'}.")
    for title, parts in groups().items():
        known = {part: runs(part) for part in parts}
        minutes = sum(its[-1].minutes for its in known.values() if its)
        note = f", which is more than {MOST_GATE_MINUTES}" * (title == "gate" and minutes > MOST_GATE_MINUTES)
        print(f"The {title}, {minutes:.0f} min so far{note}:")
        for part, its in known.items():
            for one in (one for one in its if one is its[-1] or not one.has_passed):
                note = f", which is more than {MOST_MINUTES}: split it" if one.minutes > MOST_MINUTES else ""
                note += f"; {one.skips} NOT RUN" if one.skips else ""
                verdict = "passed" if one.has_passed else "FAILED"
                print(f"  {verdict}  {part:<22}on {one.commit[:8]}  seed {one.seed:<10}{one.minutes:5.1f} min{note}")
    names = [part for parts in groups().values() for part in parts if is_left(part)]
    print(f"{len(PARTS) - len(names)} of {len(PARTS)} parts have passed. Left: {' '.join(names) or 'none'}")
    return names


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help="`gate`, the default, and `rotation` stand for their parts that are left")
    parser.add_argument("--seed", type=int, help="unless given, one with which the part has failed, or else a new one")
    parser.add_argument("--skips", choices=["print", "fail"], default="fail")
    parser.add_argument("--status", action="store_true", help="run nothing; fail if a part is left")
    parser.add_argument("--list", action="store_true", help="print the names of all parts as JSON")
    arguments = parser.parse_args()
    if arguments.list:
        print(json.dumps(list(PARTS)))
        return 0
    if unknown := [part for part in arguments.parts if part not in PARTS and part not in groups()]:
        parser.error(f"there is no part {', '.join(unknown)}; there are: {' '.join([*groups(), *PARTS])}")
    if arguments.seed is not None and arguments.seed not in SEEDS:
        parser.error(f"SEED must be from 0 to {SEEDS[-1]}")
    if arguments.status:
        return int(bool(print_status()))
    if names := [name for name, value in os.environ.items() if value and NARROWING.fullmatch(name)]:
        parser.error(f"{', '.join(names)} would change what a part checks: unset that, or give it to the part's own target")
    asked = arguments.parts or ["gate"]
    grouped = [part for name in asked for part in groups().get(name, []) if is_left(part)]
    chosen = [*(name for name in asked if name in PARTS), *grouped]
    if chosen and subprocess.run([ROOT / "scripts/install-deps.sh", "all"]).returncode:
        return 1
    try:
        have_passed = [check(part, arguments.seed, arguments.skips == "print") for part in chosen]
    except KeyboardInterrupt:
        have_passed = [False]
    left = print_status()
    return int(not all(have_passed) or any(part in left for part in grouped))


if __name__ == "__main__":
    sys.exit(main())
