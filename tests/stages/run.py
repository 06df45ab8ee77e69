"""Runs the stages of `make test`, `make test-all` and the like. tests/README.md describes the tiers."""

from __future__ import annotations

import argparse
import os
import sys
import time

import scheduler
from scheduler import Kind
from selection import ROOT
from stages import LOGS, TIERS

FAILURE_LINES = 20


def engine() -> str:
    if named := os.environ.get("QUORATE_LIBDQLITE"):
        return f"Nodes ran on {named}."
    if (version := ROOT / "target/engine/version").exists():
        return f"Nodes ran on the engine, dqlite {version.read_text('utf-8').strip()}."
    return "NO ENGINE: nodes ran on the system's libdqlite. The log of the stage `engine` has the reason."


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tiers", nargs="+", choices=TIERS)
    parser.add_argument("--only", default="", help="the names of stages; what they need must be built")
    parser.add_argument("--jobs", type=int, help="how many stages of each kind run at a time")
    parser.add_argument("--skips", choices=["print", "fail"], default="print")
    arguments = parser.parse_args()
    stages = list({stage.name: stage for tier in arguments.tiers for stage in TIERS[tier]}.values())
    if only := set(arguments.only.split()):
        if unknown := only - {stage.name for stage in stages}:
            parser.error(f"there is no stage {', '.join(unknown)}; there are {', '.join(stage.name for stage in stages)}")
        stages = [stage for stage in stages if stage.name in only]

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
    tests = 2 * processors if arguments.tiers == ["test"] else processors + 1
    limits = {Kind.BUILD: 2, Kind.TEST: tests, Kind.ALONE: processors}
    began = time.monotonic()
    results = scheduler.run(stages, dict.fromkeys(limits, arguments.jobs) if arguments.jobs else limits, LOGS)

    for result in results:
        if not result.is_ok:
            # A service that keeps only the end of a long output then still shows why.
            end = (LOGS / f"{result.name}.log").read_text("utf-8", "replace").splitlines()[-FAILURE_LINES:]
            print("", f"The end of {result.name}, which has failed:", *end, sep="\n")
    print("", *results, sep="\n")
    ended = {result.name for result in results}
    left = [f"NOT RUN: {stage.name}: a stage that it needs has failed" for stage in stages if stage.name not in ended]
    lines = sorted(set(report.read_text("utf-8").splitlines())) + left
    print(*lines, engine(), sep="\n")
    skips = sum(line.startswith("NOT RUN") for line in lines)
    failures = [result.name for result in results if not result.is_ok]
    if skips and arguments.skips == "fail":
        failures.append("all that has not run")
    verdict = f"FAILED: {', '.join(failures)}" if failures else "passed"
    print(f"{' and '.join(arguments.tiers)}: {time.monotonic() - began:.0f} s, {skips} not run, {verdict}")
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
