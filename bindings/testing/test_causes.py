"""The judge of causes finds each kind of failure, and nothing else."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import causes
import pytest
from cluster import loopback
from dqlite_testing import Node
from processes import wait_for

LOOP = """
import ctypes, os, select, time
c, poller = ctypes.CDLL(None), select.epoll()
def turn(milliseconds): c.epoll_pwait(poller.fileno(), ctypes.create_string_buffer(16), 1, milliseconds, None)
turn(0)
"""


@pytest.mark.parametrize(
    ("error", "is_explained"),
    [
        ("15\terror\t0\ttimed out", True),
        ("15\terror\t1\tno such table: t", True),
        ("9\terror\t0\ttimed out", False),
        ("21\terror\t10506\tleadership lost", False),
        ("15\terror\t778\tdisk I/O error", False),
        ("35\terror\t1\tno such table: t", False),
    ],
)
def test_an_error_needs_a_fault_of_its_time_and_kind(error: str, is_explained: bool) -> None:
    assert any(causes.findings([error, "10\tfault\t20\tno such table", "30\tfault\t40\t"])) != is_explained


@pytest.mark.parametrize(
    ("action", "finding"),
    [
        (f"while not os.path.getsize(os.environ['{causes.RECORD}']): time.sleep(0.1)", "stalled, asleep"),
        ("c.__assert_fail(b'a < b', b'file', 1, b'function')", "a < b"),
    ],
)
def test_no_fault_excuses_a_defect(action: str, finding: str) -> None:
    with pytest.raises(causes.Uncaused, match=finding), causes.watched(), causes.injected():
        subprocess.run([sys.executable, "-c", LOOP + action], timeout=60, check=False)


def test_a_loop_may_wait_for_events() -> None:
    with causes.watched():
        subprocess.run([sys.executable, "-c", LOOP + "turn(1500)"], timeout=60, check=True)


def test_the_loop_of_a_node_is_watched(tmp_path: Path) -> None:
    def is_watched(node: Node) -> bool | None:
        return any(file.resolve().name == "stat" for file in Path(f"/proc/{node.pid}/fd").iterdir()) or None

    with causes.watched(), Node(f"{loopback()}:9001", tmp_path / "data", tmp_path / "log") as node:
        node.wait_until_ready(60)
        wait_for("the watch", lambda: is_watched(node))
