"""Runs parts of `make release-check`, and says which have passed on this commit and which are left."""

from __future__ import annotations

import argparse
import json
import os
import random
import re
import subprocess
import sys
from pathlib import Path

import run
from parts import PARTS
from selection import ROOT

# On two cores. A part that takes longer is to be split.
MOST_MINUTES = 40
# The campaigns count on from their seed, some in 32 bits.
SEEDS = range(10**9)
# make hands SEED to the scripts. Tests read the others.
SEED_VARIABLES = ("SEED", "QUORATE_TEST_SEED", "GENERATED_SEED", "RAFT_SEED", "SUITE_SEED")
# With these, a target runs less than its part stands for, or on another build.
NARROWING = re.compile(
    "CAMPAIGN|CASE|DATABASE|DIALECTS|DJANGO|ENGINE|EQUIVALENCE|FUZZ_.*|INTERLEAVED|KEEP|MARKED|OPTIONS|PROGRAMS|PYTEST"
    "|RELEASE|RUNS|SECONDS|SEEDS|SESSIONS|CARGO_PROFILE_.*|QUORATE_(?!ENGINE|TEST_SEED).*"
)


def git(*arguments: str) -> str:
    done = subprocess.run(["git", *arguments], cwd=ROOT, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        sys.exit("the results belong to a commit, so this needs a git clone")
    return done.stdout.strip()


def clean_commit() -> str | None:
    """Return the commit, unless the files differ from it."""
    return None if git("status", "--porcelain", "--untracked-files=normal") else git("rev-parse", "HEAD")


def record(commit: str, part: str) -> Path:
    return ROOT / "target/release-check" / commit / f"{part}.json"


def runs(commit: str | None, part: str) -> dict[str, dict[str, float]]:
    """Return the last result of each seed."""
    if not commit or not record(commit, part).exists():
        return {}
    return dict(json.loads(record(commit, part).read_text("utf-8")))


def failed_seeds(commit: str | None, part: str) -> list[str]:
    return [seed for seed, result in runs(commit, part).items() if not result["passed"]]


def left(commit: str | None) -> list[str]:
    """A seed that passes does not make up for one that has failed."""
    return [part for part in PARTS if not runs(commit, part) or failed_seeds(commit, part)]


def check(part: str, given_seed: int | None, may_skip: bool) -> bool:
    commit = clean_commit()
    seed = next(iter(failed_seeds(commit, part)), str(random.choice(SEEDS))) if given_seed is None else str(given_seed)
    print(f"\n==== {part} begins. To repeat it: make release-check PARTS={part} SEED={seed}", flush=True)
    os.environ.update(dict.fromkeys(SEED_VARIABLES, seed))
    outcome = run.run(f"{part} with the seed {seed}", PARTS[part].stages, may_skip or PARTS[part].may_skip, None)
    if commit and commit == clean_commit():
        file = record(commit, part)
        result = {"passed": not outcome.failures, "skips": outcome.skips, "minutes": outcome.seconds / 60}
        file.parent.mkdir(parents=True, exist_ok=True)
        file.with_suffix(".new").write_text(json.dumps(runs(commit, part) | {seed: result}), "utf-8")
        file.with_suffix(".new").replace(file)
    else:
        print("This result counts for no commit, since the files had uncommitted changes or have changed meanwhile.")
    return not outcome.failures


def print_status() -> None:
    commit = git("rev-parse", "HEAD")
    print(f"\nOn commit {commit[:8]}{'' if clean_commit() else ', without the uncommitted changes'}:")
    for part in PARTS:
        for seed, result in runs(commit, part).items():
            note = f", which is more than {MOST_MINUTES}: split it" if result["minutes"] > MOST_MINUTES else ""
            note += f"; {result['skips']} NOT RUN" if result["skips"] else ""
            print(
                f"  {'passed' if result['passed'] else 'FAILED'}  {part:<22}seed {seed:<10}{result['minutes']:5.1f} min{note}"
            )
    names = left(commit)
    print(f"{len(PARTS) - len(names)} of {len(PARTS)} parts have passed. Left: {' '.join(names) or 'none'}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help="those that are left, unless given")
    parser.add_argument("--seed", type=int, help="unless given, one with which the part has failed, or else a new one")
    parser.add_argument("--skips", choices=["print", "fail"], default="fail")
    parser.add_argument("--all", action="store_true", help="also the parts that have passed")
    parser.add_argument("--status", action="store_true", help="run nothing; fail if a part is left")
    parser.add_argument("--list", action="store_true", help="print the names of all parts as JSON")
    arguments = parser.parse_args()
    if arguments.list:
        print(json.dumps(list(PARTS)))
        return 0
    if unknown := [part for part in arguments.parts if part not in PARTS]:
        parser.error(f"there is no part {', '.join(unknown)}; there are: {' '.join(PARTS)}")
    if arguments.seed is not None and arguments.seed not in SEEDS:
        parser.error(f"SEED must be from 0 to {SEEDS[-1]}")
    if arguments.status:
        print_status()
        return int(bool(left(clean_commit())))
    if names := [name for name, value in os.environ.items() if value and NARROWING.fullmatch(name)]:
        parser.error(f"{', '.join(names)} would change what a part checks: unset that, or give it to the part's own target")
    chosen = arguments.parts or (list(PARTS) if arguments.all else left(clean_commit()))
    if chosen and subprocess.run([ROOT / "scripts/install-deps.sh", "all"]).returncode:
        return 1
    try:
        have_passed = [check(part, arguments.seed, arguments.skips == "print") for part in chosen]
    except KeyboardInterrupt:
        have_passed = [False]
    print_status()
    return int(not all(have_passed) or (not arguments.parts and bool(left(clean_commit()))))


if __name__ == "__main__":
    sys.exit(main())
