"""Runs the tests of SQLAlchemy and Alembic on psycopg and sqlite3, and on our dialects.

    python bindings/python/suites/dialects/run.py [sqlalchemy] [alembic] [DIALECT...]

A DIALECT is postgresql+quorate, sqlite+quorate or quorate+dqlite. Without a choice, all run. It fails if a
test that passes on the peer fails here without a cause in causes.py. The sources, the logs and the results of the peers stay in
target/suites. With SUITE_PLACE=follower, the database of sqlite+quorate is a follower.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tarfile
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

import psycopg
from causes import CAUSES
from clusters import ROOT, Cluster
from followers import place_options

HERE = Path(__file__).resolve().parent
VERSIONS = {"sqlalchemy": "2.1.10", "alembic": "1.20.1"}
PEERS = {"postgresql": "postgresql+psycopg", "sqlite": "sqlite+pysqlite"}
# The names under which as_builtin.py has the dialects.
SCHEMES = {
    "postgresql+quorate": "postgresql+quorate",
    "sqlite+quorate": "sqlite+quorate",
    "quorate+dqlite": "sqlite+dqlite",
}
# The other files use no database, or an asynchronous driver.
FILES = ["test_types.py", "test_dialect.py", "test_query.py", "test_on_conflict.py", "test_reflection.py"]
# The suite that each dialect should pass.
COMMON = "test/dialect/test_suite.py"
# These check the methods of SQLAlchemy's class Range, in 7,000 cases that take most of the time.
OF_RANGES = ["intersection", "difference", "adjacent", "contains_range", "equality", "overlaps", "union", "contains_value"]
OF_RANGES += ["strictly_left_or_right_of", "not_extend_left_or_right_of"]
# The last one connects to the default port, whatever the URL says.
LEFT_OUT = [f"test_{name}[" for name in (*OF_RANGES, "multiple_host_real_connect")]


def source_of(project: str) -> Path:
    """Return the folder of a project's source, which is downloaded once."""
    work = ROOT / f"target/suites/{project}-{VERSIONS[project]}"
    source = work / work.name
    if not source.exists():
        wanted = ["--no-deps", "--no-binary", project, "--dest", str(work), f"{project}=={VERSIONS[project]}"]
        subprocess.run([sys.executable, "-m", "pip", "download", "--quiet", *wanted], check=True)
        with tarfile.open(f"{source}.tar.gz") as archive:
            archive.extractall(work, filter="data")
    return source


@contextmanager
def server(scheme: str) -> Iterator[str]:
    """Yield the URL of a new database, with what the tests expect in it."""
    if scheme == "sqlite+dqlite":
        yield f"{scheme}:///:memory:"
        return
    if scheme.startswith("sqlite"):
        with tempfile.TemporaryDirectory() as folder, place_options(scheme.endswith("quorate")) as options:
            yield f"{scheme}:///{folder}/test.db?{options}"
        return
    cluster = Cluster("picodata", 1)
    try:
        place = f"postgres@{cluster.tell('address 0')}"
        with psycopg.connect(f"postgres://{place}/postgres", autocommit=True) as connection:
            connection.execute("CREATE DATABASE test")
            connection.execute("ALTER DATABASE test SET jit = off")
        with psycopg.connect(f"postgres://{place}/test") as connection:
            connection.execute("CREATE SCHEMA test_schema; CREATE SCHEMA test_schema_2; CREATE EXTENSION btree_gist")
        yield f"{scheme}://{place}/test"
    finally:
        cluster.end()


def run_tests(project: str, scheme: str, report: Path) -> None:
    source, (database, _, driver) = source_of(project), scheme.partition("+")
    chosen = ["--backend-only", "tests"]
    if project == "sqlalchemy":
        chosen = [str(path) for name in FILES if (path := source / "test/dialect" / database / name).exists()]
        chosen += [COMMON] * (driver != "dqlite") + ["-k", f"not ({' or '.join(LEFT_OUT)})"]
    paths = os.pathsep.join([str(source / "lib"), str(source), str(HERE), os.environ["PYTHONPATH"]])
    with server(scheme) as url, report.with_suffix(".log").open("w") as log:
        options = ["-q", "-p", "as_builtin", "--maxfail=0", "--dburi", url, f"--junitxml={report}", "--tb=short"]
        environment = os.environ | {"PYTHONPATH": paths, "PYTHONHASHSEED": "0"}
        subprocess.run([sys.executable, "-m", "pytest", *options, *chosen], cwd=source, env=environment, stdout=log, stderr=log)


def results(project: str, scheme: str) -> dict[str, str]:
    """Return `passed`, `skipped` or `failed` for each test."""
    report = source_of(project).parent / f"{scheme}.xml"
    if scheme not in PEERS.values() or not report.exists():
        report.unlink(missing_ok=True)
        run_tests(project, scheme, report)
    found: dict[str, str] = {}
    for case in ElementTree.parse(report).iter("testcase"):
        # The name of a class ends with the driver and the version of the server.
        around = r"^test\.dialect\.(sqlite\.|postgresql\.)?|^tests\.|_(sqlite|postgresql)\+.*"
        name = re.sub(around, "", case.attrib["classname"]) + f"::{case.get('name')}"
        tags = {one.tag for one in case}
        has_failed = tags & {"failure", "error"} or found.get(name) == "failed"
        found[name] = "failed" if has_failed else "skipped" if "skipped" in tags else "passed"
    return found


def compare(project: str, dialect: str) -> bool:
    """Print the counts. Return whether each failure has a known cause."""
    scheme = SCHEMES[dialect]
    peer = PEERS[scheme.partition("+")[0]]
    theirs, ours = results(project, peer), results(project, scheme)
    if scheme != dialect:
        theirs = {name: verdict for name, verdict in theirs.items() if not name.startswith("test_suite.")}
    for driver, found in ((peer, theirs), (dialect, ours)):
        counts = Counter(found.values())
        print(f"{project} on {driver}:", ", ".join(f"{counts[one]} {one}" for one in ("passed", "failed", "skipped")))
    causes = Counter[str]()
    for name in theirs:
        if theirs[name] != "passed" or (verdict := ours.get(name, "not run")) == "passed":
            continue
        cause = next((cause for cause, pattern in CAUSES[dialect].items() if re.search(pattern, f"{verdict} {name}")), "")
        causes[cause] += 1
        if not cause:
            print(f"  WITHOUT A CAUSE: {verdict} {name}")
    for cause, count in causes.most_common():
        print(f"  {count}: {cause or f'see {source_of(project).parent}/{scheme}.log'}", flush=True)
    return "passed" in theirs.values() and "" not in causes


def main() -> int:
    if not {*VERSIONS, *SCHEMES} >= set(sys.argv[1:]):
        sys.exit(__doc__)
    projects, dialects = ([name for name in known if name in sys.argv] or list(known) for known in (VERSIONS, SCHEMES))
    # quorate+dqlite has tests of its own for Alembic.
    pairs = [(one, name) for one in projects for name in dialects if one == "sqlalchemy" or SCHEMES[name] == name]
    return [compare(*pair) for pair in pairs].count(False) if pairs else 1


if __name__ == "__main__":
    sys.exit(main())
