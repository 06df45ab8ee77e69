"""The campaign with an operator: dqlite clusters lose disks, files, machines and their network, and are repaired by the
manual. tests/faults/README.md describes the events and the verdict. It needs root, for networks and disks of its own.
"""

from __future__ import annotations

import argparse
import itertools
import multiprocessing
import sys
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from pathlib import Path

import strikes
from events import EVENTS
from machines import Build
from one_run import SIZES, Result, live, plan

# isort: split
# `machines` has made this one importable.

ROOT = Path(__file__).resolve().parents[3]


def words(text: str) -> list[str]:
    return text.split(",")


def listed(counts: Counter[str]) -> str:
    return ", ".join(f"{name} {count}" for name, count in sorted((+counts).items())) or "none"


def report(result: Result) -> str:
    seed, size, voters, _, events = result.plan
    done = events[: sum(result.events.values())]
    lines = [f"seed {seed}, {size} nodes, {voters} voting: {', '.join(done)}: {sum(result.calls.values())} calls"]
    lines += [f"  FAILED in {event}: {failure.kind}: {failure.text}" for event, failure in result.failures[:6]]
    return "\n".join(lines + [f"  the logs and the directories are in {result.folder}"] * bool(result.failures))


def answers(results: list[Result]) -> Counter[str]:
    found: Counter[str] = Counter()
    for result in results:
        found.update(result.answers)
    return found


def summary(results: list[Result], seconds: float) -> str:
    calls, events, actions, excused = (
        sum((getattr(result, name) for result in results), Counter[str]()) for name in ("calls", "events", "actions", "excused")
    )
    failures = Counter(kind for result in results for kind in {failure.kind for _, failure in result.failures})
    return "\n".join(
        [
            f"{len(results)} runs in {seconds:.0f} s: {sum(calls.values())} calls, {sum(events.values())} events",
            f"  runs by nodes: {listed(Counter(f'{result.plan.size}:' for result in results))}",
            f"  calls: {listed(calls)}",
            f"  answered writes: {listed(answers(results))}",
            f"  events: {listed(events)}",
            *(f"  {line}" for line in strikes.describe(one for result in results for one in result.strikes)),
            f"  operator: {listed(actions)}",
            f"  acknowledged writes that were allowed to go: {listed(excused)}",
            f"  runs with failures: {listed(failures)}",
        ]
    )


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="of the first run; each further run has the next")
    parser.add_argument("--runs", type=int, default=1)
    parser.add_argument("--seconds", type=float, help="begin runs for so long, instead of --runs")
    parser.add_argument("--jobs", type=int, default=3, help="how many runs go on at a time")
    parser.add_argument("--nodes", type=int, choices=sorted(set(SIZES)), help="instead of what the seed chooses")
    parser.add_argument("--events", type=words, help=f"instead of what the seed chooses, among {','.join(EVENTS)}")
    parser.add_argument("--readers", type=words, default="default,linearizable", help="the consistency of each reader")
    parser.add_argument("--prefix", type=Path, help="an installation to test, instead of target/debug")
    parser.add_argument("--package", type=Path, default=ROOT / "bindings/python/src", help="the folder with its Python package")
    arguments = parser.parse_args()
    for name in set(arguments.events or []) - EVENTS.keys():
        parser.error(f"no event is called {name}")
    return arguments


def main() -> int:
    arguments = parse()
    programs, libraries = (arguments.prefix / name if arguments.prefix else ROOT / "target/debug" for name in ("bin", "lib"))
    shares = not arguments.prefix
    build = Build(programs.absolute() / "quorate", libraries.absolute() / "libquorate.so", arguments.package.absolute(), shares)
    began, seeds = time.monotonic(), itertools.count(arguments.seed)
    results: list[Result] = []

    def job() -> None:
        for seed in seeds:
            if time.monotonic() - began > arguments.seconds if arguments.seconds else seed >= arguments.seed + arguments.runs:
                return
            with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
                result = process.submit(live, plan(seed, arguments.nodes, arguments.events), build, arguments.readers).result()
            results.append(result)
            print(report(result), flush=True)

    with ThreadPoolExecutor(arguments.jobs) as threads:
        jobs = [threads.submit(job) for _ in range(arguments.jobs)]
    print(summary(results, time.monotonic() - began))
    for one in jobs:
        one.result()
    missed = strikes.misses([one for result in results for one in result.strikes], answers(results))
    for path in missed:
        print(f"FAILED: {path}")
    return int(bool(missed) or any(result.failures for result in results))


if __name__ == "__main__":
    sys.exit(main())
