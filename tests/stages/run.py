"""Runs the stages of `make test`, `make test-all` and the like. tests/README.md describes the levels."""

from __future__ import annotations

import argparse
import os
import sys
import time
from typing import NamedTuple

import scheduler
from scheduler import Kind, Stage
from selection import ROOT
from stages import LOGS, TIERS

FAILURE_LINES = 20


class Outcome(NamedTuple):
    failures: list[str]
    skips: int
    seconds: float


def engine() -> str:
    if named := os.environ.get("QUORATE_TEST_LIBDQLITE"):
        return f"Clusters ran on stock nodes of {named}."
    return "Nodes ran on the engine."


def run(title: str, stages: list[Stage], may_skip: bool, jobs: int | None) -> Outcome:
    """Run the stages, and print a summary."""
    os.chdir(ROOT)
    LOGS.mkdir(parents=True, exist_ok=True)
    report = LOGS / "report"
    report.write_text("")
    os.environ["QUORATE_TEST_REPORT"] = str(report)
    # The steps of a stage run in their order.
    for name in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL"):
        os.environ.pop(name, None)
    # Without bytecode, each start of Python compiles its packages again, which takes seconds for Django.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    os.environ["PYTHONPYCACHEPREFIX"] = str(ROOT / "target/bytecode")
    processors = len(os.sched_getaffinity(0)) if sys.platform == "linux" else os.cpu_count() or 1
    # The tests of the first tier mostly wait. The others compute, and more of them at a time would only starve their servers.
    tests = 2 * processors if all(stage in TIERS["test"] for stage in stages) else processors + 1
    limits = {Kind.BUILD: jobs or 2, Kind.TEST: jobs or tests, Kind.ALONE: jobs or processors, Kind.CAMPAIGN: 1}
    began = time.monotonic()
    results = scheduler.run(stages, limits, LOGS)
    seconds = time.monotonic() - began

    for result in results:
        if not result.is_ok:
            # A service that keeps only the end of a long output then still shows why.
            print("", f"The end of {result.name}, which has failed:", *result.failure.splitlines()[-FAILURE_LINES:], sep="\n")
    print("", *results, sep="\n")
    ended = {result.name for result in results}
    left = [f"NOT RUN: {stage.name}: a stage that it needs has failed" for stage in stages if stage.name not in ended]
    lines = sorted(set(report.read_text("utf-8").splitlines())) + left
    print(*lines, *[engine()] * ("engine" in ended), sep="\n")
    skips = sum(line.startswith("NOT RUN") for line in lines)
    failures = [result.name for result in results if not result.is_ok]
    if skips and not may_skip:
        failures.append("all that has not run")
    verdict = f"FAILED: {', '.join(failures)}" if failures else "passed"
    print(f"{title}: {seconds:.0f} s, {skips} not run, {verdict}", flush=True)
    return Outcome(failures, skips, seconds)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tiers", nargs="+", choices=TIERS)
    parser.add_argument("--only", default="", help="the names of stages; what they need must be built")
    parser.add_argument("--jobs", type=int, help="how many commands of each kind run at a time")
    parser.add_argument("--skips", choices=["print", "fail"], default="print")
    arguments = parser.parse_args()
    if arguments.jobs is not None and arguments.jobs < 1:
        parser.error("JOBS must be at least 1")
    stages = list({stage.name: stage for tier in TIERS if tier in arguments.tiers for stage in TIERS[tier]}.values())
    if only := set(arguments.only.split()):
        if unknown := only - {stage.name for stage in stages}:
            parser.error(f"there is no stage {', '.join(unknown)}; there are {', '.join(stage.name for stage in stages)}")
        stages = [stage for stage in stages if stage.name in only]
    return int(bool(run(" and ".join(arguments.tiers), stages, arguments.skips == "print", arguments.jobs).failures))


if __name__ == "__main__":
    sys.exit(main())
