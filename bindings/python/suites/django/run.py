"""Runs Django's own suite on quorate.django, and what does not pass there on sqlite3.

Only the tests that may use a database run. The status is 1 if one fails that passes on sqlite3. With SUITE_PLACE=follower,
the databases are those of a follower.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections import Counter

from environments import CHOICES, ROOT, Release

os.environ.setdefault("QUORATE_LIBRARY", str(ROOT / "target/debug/libquorate.so"))
sys.path += [str(ROOT / "bindings/python" / name) for name in ("src", "tests")]

from followers import member_of_suite

ENGINES = {"quorate": "quorate.django", "sqlite3": "django.db.backends.sqlite3"}
QUICK = ["basic", "db_functions", "introspection", "timezones", "transaction_hooks", "transactions"]
# The apps of one process. Django checks the foreign keys of all their tables after each test.
GROUP = 8
# What is for other databases, and folders without tests of their own.
LEFT_OUT = ("gis_tests", "postgres_tests", "import_error_package", "test_runner_apps")

Results = dict[str, list[str]]


def apps_with_database(release: Release) -> list[str]:
    uses = re.compile(r"(?<!Simple)(?<!unittest\.)TestCase\b|\bdatabases = ")
    apps = [path.parent for path in sorted(release.source.glob("tests/*/__init__.py")) if path.parent.name not in LEFT_OUT]
    found = [app.name for app in apps if any(uses.search(file.read_text("utf-8", "replace")) for file in app.rglob("test*.py"))]
    return sorted({*found, "dbshell"})


def run(release: Release, backend: str, apps: list[str], only: list[str] | None = None) -> Results:
    """Run some apps, or some of their tests, in one process."""
    files = release.folder / "runs" / f"{backend}-{apps[0]}"
    files.parent.mkdir(exist_ok=True)
    results, log, names = (files.with_suffix(ending) for ending in (".json", ".log", ".only"))
    results.unlink(missing_ok=True)
    variables = {"SUITE_ENGINE": ENGINES[backend], "SUITE_VERSION": release.version, "SUITE_RESULTS": str(results)}
    if only is not None:
        names.write_text(json.dumps(only))
        variables["SUITE_ONLY"] = str(names)
    command = [release.python, "runtests.py", "--settings=suite_settings", "--parallel=1", "--noinput", *apps]
    with log.open("w") as output, member_of_suite(backend == "quorate") as member:
        if not member and os.environ.get("SUITE_PLACE") == "follower":
            # Django treats a test database that has a name differently, so the peer gets one too.
            member = f"{files}-NAME.db"
        environment = release.environment(**variables, SUITE_MEMBER=member)
        ended = subprocess.run(command, cwd=release.source / "tests", env=environment, stdout=output, stderr=output)
    if ended.returncode != 0 or not results.exists():
        sys.exit(f"{log.read_text()[-4000:]}\nthe tests of {', '.join(apps)} have not run to their end on {backend}")
    found: Results = json.loads(results.read_text())
    return found


def app_of(test: str) -> str:
    """Return the app of a test, or of a step such as `setUpClass (app.tests.Class)`."""
    return test.rpartition("(")[2].partition(".")[0]


def compare(release: Release, apps: list[str], options: argparse.Namespace) -> bool:
    """Print the results of a release. Return whether nothing has failed that passes on sqlite3."""
    began, kept = time.monotonic(), release.folder / "results.json"
    both: dict[str, Results] = json.loads(kept.read_text()) if options.again and kept.exists() else {}
    ours, theirs = both.setdefault("quorate", {}), both.setdefault("sqlite3", {})
    if not options.again:
        shutil.rmtree(release.folder / "runs", ignore_errors=True)
    passed = set(map(app_of, ours)) - {app_of(test) for test, (result, _) in ours.items() if result == "failed"}
    wanted = [app for app in apps if app not in passed]
    for group in (wanted[start : start + GROUP] for start in range(0, len(wanted), GROUP)):
        for test in [test for test in ours if app_of(test) in group]:
            del ours[test]
        found = run(release, "quorate", group)
        ours.update(found)
        others = [test for test, (result, _) in found.items() if result != "passed" and test not in theirs]
        if options.all_on_sqlite3:
            theirs.update(run(release, "sqlite3", group))
        elif others:
            theirs.update(run(release, "sqlite3", group, others))
        kept.write_text(json.dumps(both))
        counts = Counter(result for result, _ in found.values())
        print(f"{' '.join(group)}: {', '.join(f'{count} {result}' for result, count in sorted(counts.items()))}", flush=True)
    return report(f"Django {release.version}, {len(apps)} apps, {time.monotonic() - began:.0f} s", ours, theirs)


def report(title: str, ours: Results, theirs: Results) -> bool:
    def on_sqlite3(test: str) -> str:
        return theirs.get(test, ["not run"])[0]

    failed = [test for test, (result, _) in ours.items() if result == "failed" and on_sqlite3(test) != "failed"]
    skipped = [test for test, (result, _) in ours.items() if result == "skipped" and on_sqlite3(test) == "passed"]
    counts = Counter(result for result, _ in ours.values())
    for test in failed:
        print(f"\nFAILED {test}\n{ours[test][1]}")
    print(f"{title}: {counts['passed']} passed; {len(failed)} failed here alone, {len(skipped)} skipped here alone")
    for reason, count in Counter(ours[test][1] for test in skipped).most_common():
        print(f"  {count:4} skipped: {reason}")
    print(f"  {counts['skipped'] - len(skipped):4} other tests are skipped, and {counts['failed'] - len(failed)} fail on both")
    return counts["passed"] > 0 and not failed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("apps", nargs="*", help="folders of Django's tests; all by default")
    parser.add_argument("--release", choices=CHOICES, help="only this one")
    parser.add_argument("--quick", action="store_true", help="a few apps of the long-term release")
    parser.add_argument("--again", action="store_true", help="keep the last results; run the apps that failed or did not run")
    parser.add_argument("--all-on-sqlite3", action="store_true", help="also run there what passes here")
    options = parser.parse_args()
    versions = CHOICES[options.release or ("long-term" if options.quick else "all")]
    releases = list(map(Release, versions))
    apps = options.apps or (QUICK if options.quick else [])
    are_right = [compare(one, apps or apps_with_database(one), options) for one in releases]
    return int(not all(are_right))


if __name__ == "__main__":
    sys.exit(main())
