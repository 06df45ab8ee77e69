"""Runs SQLAlchemy's own tests of PostgreSQL and SQLite on psycopg and sqlite3, and on our dialects.

    python bindings/python/suites/dialects/run.py [postgresql] [sqlite]

It fails if a test that passes on the peer fails here without a cause in causes.py. The source, the logs and the results of the
peers stay in target/suites.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tarfile
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

import psycopg
from causes import CAUSES
from clusters import ROOT, Cluster

HERE = Path(__file__).resolve().parent
VERSION = "2.1.10"
WORK = ROOT / f"target/suites/sqlalchemy-{VERSION}"
SOURCE = WORK / WORK.name
PEERS = {"postgresql": "psycopg", "sqlite": "sqlite3"}
# The other files use no database, or an asynchronous driver.
FILES = ["test_types.py", "test_dialect.py", "test_query.py", "test_on_conflict.py", "test_reflection.py"]
# These check the methods of SQLAlchemy's class Range, in 7,000 cases that take most of the time.
OF_RANGES = ["intersection", "difference", "adjacent", "contains_range", "equality", "overlaps", "union", "contains_value"]
OF_RANGES += ["strictly_left_or_right_of", "not_extend_left_or_right_of"]
# The last one connects to the default port, whatever the URL says.
LEFT_OUT = [f"test_{name}[" for name in (*OF_RANGES, "multiple_host_real_connect")]


def download() -> None:
    wanted = ["--no-deps", "--no-binary", "sqlalchemy", "--dest", str(WORK), f"sqlalchemy=={VERSION}"]
    subprocess.run([sys.executable, "-m", "pip", "download", "--quiet", *wanted], check=True)
    with tarfile.open(f"{SOURCE}.tar.gz") as archive:
        archive.extractall(WORK, filter="data")


@contextmanager
def server(database: str, is_ours: bool) -> Iterator[str]:
    """Yield the URL of a new database, with what the tests expect in it."""
    if database == "sqlite":
        yield "sqlite+dqlite:///:memory:" if is_ours else "sqlite:///:memory:"
        return
    cluster = Cluster("picodata", 1)
    try:
        place = f"postgres@{cluster.tell('address 0')}"
        with psycopg.connect(f"postgres://{place}/postgres", autocommit=True) as connection:
            connection.execute("CREATE DATABASE test")
            connection.execute("ALTER DATABASE test SET jit = off")
        with psycopg.connect(f"postgres://{place}/test") as connection:
            connection.execute("CREATE SCHEMA test_schema; CREATE SCHEMA test_schema_2; CREATE EXTENSION btree_gist")
        yield f"postgresql+{'postgres' if is_ours else 'psycopg'}://{place}/test"
    finally:
        cluster.end()


def run_tests(database: str, is_ours: bool, report: Path) -> None:
    files = [str(path) for name in FILES if (path := SOURCE / "test/dialect" / database / name).exists()]
    paths = os.pathsep.join([str(SOURCE / "lib"), str(SOURCE), str(HERE), os.environ["PYTHONPATH"]])
    with server(database, is_ours) as url, report.with_suffix(".log").open("w") as log:
        options = ["-q", "-p", "as_builtin", "--maxfail=0", "--dburi", url, f"--junitxml={report}"]
        options += ["--tb=short", "-k", f"not ({' or '.join(LEFT_OUT)})"]
        environment = os.environ | {"PYTHONPATH": paths, "PYTHONHASHSEED": "0"}
        subprocess.run([sys.executable, "-m", "pytest", *options, *files], cwd=SOURCE, env=environment, stdout=log, stderr=log)


def results(database: str, is_ours: bool) -> dict[str, str]:
    """Return `passed`, `skipped` or `failed` for each test."""
    report = WORK / f"{database}-{'quorate' if is_ours else PEERS[database]}.xml"
    if is_ours or not report.exists():
        report.unlink(missing_ok=True)
        run_tests(database, is_ours, report)
    found: dict[str, str] = {}
    for case in ElementTree.parse(report).iter("testcase"):
        # The name of a class ends with the driver and the version of the server.
        name = re.sub(rf"^test\.dialect\.\w+\.|_{database}\+.*", "", case.attrib["classname"]) + f"::{case.get('name')}"
        tags = {one.tag for one in case}
        has_failed = tags & {"failure", "error"} or found.get(name) == "failed"
        found[name] = "failed" if has_failed else "skipped" if "skipped" in tags else "passed"
    return found


def compare(database: str) -> bool:
    """Print the counts. Return whether each failure has a known cause."""
    theirs, ours = results(database, is_ours=False), results(database, is_ours=True)
    for driver, found in ((PEERS[database], theirs), ("quorate", ours)):
        counts = Counter(found.values())
        print(f"{database} on {driver}:", ", ".join(f"{counts[one]} {one}" for one in ("passed", "failed", "skipped")))
    causes = Counter[str]()
    for name in theirs:
        if theirs[name] != "passed" or (verdict := ours.get(name, "not run")) == "passed":
            continue
        cause = next((cause for cause, pattern in CAUSES[database].items() if re.search(pattern, f"{verdict} {name}")), "")
        causes[cause] += 1
        if not cause:
            print(f"  WITHOUT A CAUSE: {verdict} {name}")
    for cause, count in causes.most_common():
        print(f"  {count}: {cause or f'see {WORK}/{database}-quorate.log'}", flush=True)
    return "passed" in theirs.values() and "" not in causes


def main() -> int:
    if not PEERS.keys() >= set(sys.argv[1:]):
        sys.exit(__doc__)
    if not SOURCE.exists():
        download()
    return [compare(database) for database in sys.argv[1:] or PEERS].count(False)


if __name__ == "__main__":
    sys.exit(main())
