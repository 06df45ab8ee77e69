"""Runs the tests of real programs with Python's sqlite3, and with quorate.sqlite3 in its place.

    python bindings/python/suites/run.py [PROGRAM...]

It prints a row of the table in README.md for each program, and fails if a test that passes with sqlite3 fails for a cause that
catalog.py does not name. Sources, logs and the results with sqlite3 stay in target/suites. With SUITE_PLACE=follower,
the databases are those of a follower.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
from collections import Counter
from pathlib import Path
from xml.etree import ElementTree

from catalog import CAUSES, PROGRAMS, Program

sys.path.extend(str(Path(__file__).resolve().parents[1] / name) for name in ("src", "tests"))

from followers import member_of_suite

HERE = Path(__file__).resolve().parent
PACKAGE = HERE.parent / "src"
WORK = HERE.parents[2] / "target/suites"
# In seconds, for one test.
TIMEOUT = 120


def archive_of(program: Program) -> Path:
    """Return the source package of a program, which is downloaded once."""
    folder = WORK / f"{program.package}-{program.version}"
    if not any(folder.glob("*.tar.gz")):
        folder.mkdir(parents=True, exist_ok=True)
        pip = [sys.executable, "-m", "pip", "download", "--quiet", "--no-deps", "--no-binary", program.package, "-d", folder]
        # beets states an upper limit for Python.
        pip.append("--ignore-requires-python")
        command = [HERE / "debian-source.sh", program.package, folder] if program.is_from_debian else [*pip, str(program)]
        subprocess.run(command, check=True)
    return next(folder.glob(f"*{program.version}*.tar.gz"))


def results(program: Program, is_ours: bool) -> dict[str, str | None]:
    """Return the failure of each test, or None if it has passed."""
    report = archive_of(program).with_name("quorate.xml" if is_ours else "sqlite3.xml")
    if is_ours or not report.exists():
        run_in_copy(program, report, is_ours)
    return faults_in(report)


def faults_in(report: Path) -> dict[str, str | None]:
    found: dict[str, str | None] = {}
    for case in ElementTree.parse(report).iter("testcase"):
        # Two tests of beets have the current time in their names.
        name = re.sub(r"(?<=d'-')[-\dT:]{19}(?=')", "now", f"{case.get('classname')}::{case.get('name')}")
        faults = (f"{one.tag}: {one.get('message')}\n{one.text}" for one in case if one.tag in ("failure", "error", "skipped"))
        found[name] = found.get(name) or "\n".join(faults) or None
    return found


def run_in_copy(program: Program, report: Path, is_ours: bool, package: Path = PACKAGE) -> float:
    """Run the tests in a new copy of the source. Return the seconds from the start of pytest to its end."""
    report.unlink(missing_ok=True)
    with tempfile.TemporaryDirectory(prefix="suite-") as top:
        with tarfile.open(archive_of(program)) as source:
            source.extractall(top, filter="data")
        began = time.monotonic()
        run_tests(program, next(Path(top).iterdir()), report, is_ours, package)
        return time.monotonic() - began


def run_tests(program: Program, source: Path, report: Path, is_ours: bool, package: Path) -> None:
    temporary = source.parent / "tmp"
    temporary.mkdir()
    paths = [*[HERE / "swap"] * is_ours, package, source, source / "src", source / program.folder]
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(map(str, paths)), "TMPDIR": str(temporary), "PYTHONHASHSEED": "0"}
    # Hypothesis then has fixed examples, and no time limit.
    environment["CI"] = "1"
    # Flask and sqlite-utils ask for their own version.
    for metadata in source.glob("PKG-INFO"):
        (installed := source / f"{program.package.replace('-', '_')}-{program.version}.dist-info").mkdir()
        shutil.copy(metadata, installed / "METADATA")
    options = ["-q", "-o", "addopts=", "-W", "ignore", f"--timeout={TIMEOUT}", "--tb=short", "--continue-on-collection-errors"]
    with report.with_suffix(".log").open("w") as log, member_of_suite(is_ours) as member:
        environment["SUITE_MEMBER"] = member
        command = [sys.executable, "-m", "pytest", *options, f"--junitxml={report}", *program.tests]
        subprocess.run(command, cwd=source / program.folder, env=environment, stdout=log, stderr=log, check=False)


def compare(program: Program) -> bool:
    """Print the row of a program. Return whether the cause of each failure is known."""
    wanted = [name for name, fault in results(program, is_ours=False).items() if fault is None]
    found, causes, unknown = results(program, is_ours=True), Counter[str](), []
    for name in wanted:
        if (fault := found.get(name, "it was not run")) is None:
            continue
        cause = next((cause for cause, pattern in CAUSES.items() if re.search(pattern, f"{name}\n{fault}")), None)
        causes[cause or "unknown"] += 1
        unknown += [f"{name}: {fault.splitlines()[0][:200]}"] * (cause is None)
    rest = "; ".join(f"{cause} ({count})" for cause, count in causes.most_common())
    passed = len(wanted) - sum(causes.values())
    row = f"| {program.name} {program.version} | {passed:,} of {len(wanted):,} | {rest} |"
    print(row, *unknown, sep="\n", flush=True)
    return bool(wanted) and not unknown


def main() -> int:
    known = {program.package: program for program in PROGRAMS}
    if not known.keys() >= set(sys.argv[1:]):
        sys.exit(f"the programs are {', '.join(known)}")
    return [compare(known[name]) for name in sys.argv[1:] or known].count(False)


if __name__ == "__main__":
    sys.exit(main())
