"""Runs the test suite of the pinned dqlite on the engine, and compares the failures with differences.txt."""

from __future__ import annotations

import argparse
import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# The tests use fixed ports and foreign addresses, so each has its own network, only loopback. Some fill a file system, and
# some expect a folder to be closed to them, which for root none is.
ISOLATE = """PATH=$PATH:/usr/sbin:/sbin && ip link set lo up && mount -t tmpfs -o size=32m tmpfs /dev/shm &&
    RAFT_TMP_TMPFS=/dev/shm exec setpriv --bounding-set=-all "$@" """
ISOLATED = ["unshare", "--map-root-user", "--net", "--mount", "sh", "-c", ISOLATE, "-"]
TIME_LIMIT = 900


@dataclass
class Difference:
    change: str
    # A part of the test's output, so that a failure for another reason is noticed.
    symptom: str
    may_pass: bool


def differences() -> dict[str, Difference]:
    found, change = {}, ""
    for line in (HERE / "differences.txt").read_text("utf-8").splitlines():
        if line.startswith("["):
            change = line.strip("[]")
            if change != "upstream" and not (ROOT / "engine" / change).exists():
                sys.exit(f"differences.txt names {change}, which engine/ does not have")
        elif line and not line.startswith("#"):
            test, symptom = line.split(maxsplit=1)
            found[test.lstrip("?")] = Difference(change, symptom, test.startswith("?"))
    return found


def run(folder: Path, test: str, seed: int) -> tuple[str, str]:
    """Return `passed`, `skipped` or `failed`, and the output. A test with parameters runs with each."""
    program, name = test.split(":")
    command = [
        "timeout",
        "--signal=KILL",
        str(TIME_LIMIT),
        *ISOLATED,
        str(folder / f"{program}-test"),
        "--seed",
        str(seed),
        name,
    ]
    done = subprocess.run(command, cwd=folder / "dqlite", stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    output = done.stdout.decode(errors="replace")
    return "failed" if done.returncode else "passed" if re.search(r"\[ OK +\]", output) else "skipped", output


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--upstream", action="store_true", help="run it on unchanged dqlite")
    parser.add_argument("--only", default="", help="a regular expression for PROGRAM:SUITE/TEST")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    listed = {test: one for test, one in differences().items() if not options.upstream or one.change == "upstream"}
    if subprocess.run([*ISOLATED, "true"]).returncode:
        sys.exit("dqlite's tests need network namespaces: allow user namespaces, or run them as root")
    folder = ROOT / "target" / ("dqlite-tests-upstream" if options.upstream else "dqlite-tests")
    if folder.exists():
        shutil.rmtree(folder)
    folder.parent.mkdir(exist_ok=True)
    if status := subprocess.run(["sh", HERE / "build-suite.sh", folder, *["upstream"] * options.upstream]).returncode:
        return status
    tests = [
        f"{program.name.removesuffix('-test')}:{name}"
        for program in sorted(folder.glob("*-test"))
        for name in dict.fromkeys(subprocess.check_output([program, "--list"], text=True).split())
    ]
    if unknown := set(listed) - set(tests):
        sys.exit(f"differences.txt lists tests that dqlite does not have: {', '.join(sorted(unknown))}")
    if not (tests := [test for test in tests if re.search(options.only, test)]):
        sys.exit(f"no test matches {options.only!r}; names are like raft-core-integration:election/twoVoters")
    counts = Counter({"passed": 0, "skipped": 0, "differ as listed": 0, "unexplained": 0})
    # These take all of the machine's asynchronous I/O for a moment, and skip themselves if any is in use.
    alone = {
        test: run(folder, test, options.seed)
        for test in tests
        if test.endswith(("/noResources", "/ioSetupError", "/writeError"))
    }
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for test, (result, output) in zip(
            tests, pool.map(lambda test: alone.get(test) or run(folder, test, options.seed), tests)
        ):
            if test in listed and result == "failed" and listed[test].symptom in output:
                result = "differ as listed"
            elif (test in listed and not listed[test].may_pass) or result == "failed":
                expected = f", and differences.txt expects {listed[test].symptom!r}" if test in listed else ""
                print(f"{test} has {result}{expected}\n{output}", flush=True)
                result = "unexplained"
            elif result == "skipped":
                print(f"{test} skips itself", flush=True)
            counts[result] += 1
    print(f"{len(tests)} tests on {'unchanged dqlite' if options.upstream else 'the engine'}:", end=" ")
    print(", ".join(f"{count} {result}" for result, count in counts.items()))
    return int(counts["unexplained"] > 0)


if __name__ == "__main__":
    sys.exit(main())
