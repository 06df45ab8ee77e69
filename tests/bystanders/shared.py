"""What this folder takes from the other tests."""

import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(ROOT / "bindings/testing"), str(ROOT / "tests/surface")]

import wire  # noqa: E402
from cluster import loopback  # noqa: E402
from dqlite_nodes import DqliteNodes  # noqa: E402
from not_run import not_run, report  # noqa: E402

__all__ = ["ROOT", "DqliteNodes", "loopback", "not_run", "report", "wire"]
