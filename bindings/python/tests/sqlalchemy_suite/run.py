"""Runs SQLAlchemy's suite for dialects against a dqlite cluster; arguments are passed to pytest.

The cluster has a single node, since three would only take three times as long to write the data.
"""

import os
import sys
from pathlib import Path

import pytest

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent), str(HERE)]

from clusters import ROOT, Cluster  # noqa: E402


def main() -> int:
    cluster = Cluster("dqlite", 1)
    try:
        os.chdir(HERE)
        (ROOT / "target/sqlalchemy-profiles.txt").touch()
        url = cluster.url.replace("dqlite://", "quorate+dqlite://")
        options = ["-c", os.devnull, "--rootdir", str(HERE), "-p", "no:cacheprovider", "-W", "ignore::pytest.PytestWarning"]
        # What the suite skips follows from requirements.py, and is no test that could not run.
        options += ["--confcutdir", str(HERE)]
        return pytest.main([*options, "--dburi", url, "-q", *sys.argv[1:], "test_suite.py"])
    finally:
        cluster.end()


if __name__ == "__main__":
    sys.exit(main())
