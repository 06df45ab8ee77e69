"""What this folder takes from the other tests."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "bindings/testing"))

from causes import watched
from cluster import loopback
from dqlite_testing import DqliteNodes, default_program, wire
from not_run import not_run, report

__all__ = ["DqliteNodes", "default_program", "loopback", "not_run", "report", "watched", "wire"]
