"""Times the tests of real programs with Python's sqlite3, and with quorate.sqlite3 in its place.

QUORATE_LIBRARY and QUORATE_PROGRAM choose the build. The sides take turns, and a time is the median of the rounds. The run
fails unless both sides pass the same tests, since they would otherwise have done different work.
"""

from __future__ import annotations

import argparse
import sys
from pathlib import Path
from statistics import median

from catalog import PROGRAMS, Program
from run import PACKAGE, archive_of, faults_in, run_in_copy


def row(program: Program, package: Path, rounds: int) -> str:
    times: dict[str, list[float]] = {"sqlite3": [], "quorate": []}
    passed: list[set[str]] = []
    for side in [*times] * rounds:
        report = archive_of(program).with_name(f"timed-{side}.xml")
        times[side].append(run_in_copy(program, report, side == "quorate", package))
        passed.append({name for name, fault in faults_in(report).items() if fault is None} if report.exists() else set())
        if not passed[-1] or passed[-1] != passed[0]:
            sys.exit(f"no tests have passed, or not the same: {sorted(passed[-1] ^ passed[0])[:5]}; see {report.parent}")
    theirs, ours = map(median, times.values())
    return f"| {program.name} {program.version} | {len(passed[0]):,} | {ours:.1f} s | {theirs:.1f} s | {ours / theirs:.2f} |"


def main() -> None:
    known = {program.package: program for program in PROGRAMS}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="*", metavar="PROGRAM", default=["peewee", "dataset"])
    parser.add_argument("--package", type=Path, default=PACKAGE, help="the folder that contains the package quorate")
    parser.add_argument("--rounds", type=int, default=3)
    asked = parser.parse_args()
    if not known.keys() >= set(asked.programs):
        parser.error(f"the programs are {', '.join(known)}")
    print("| program | tests | `quorate.sqlite3` | sqlite3 | ratio |\n| --- | --- | --- | --- | --- |")
    for name in asked.programs:
        print(row(known[name], asked.package.resolve(), asked.rounds), flush=True)


if __name__ == "__main__":
    main()
