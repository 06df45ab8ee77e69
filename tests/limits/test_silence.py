"""A dead machine gives up its locks, and a live one does not."""

import os
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.skipif(os.geteuid() != 0, reason="a network of its own needs root")
def test_timed_only_dead_holders_lose_their_locks(tmp_path, is_long):
    command = [sys.executable, Path(__file__).with_name("holders.py"), tmp_path, "60" if is_long else "12"]
    subprocess.run(command, env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}, check=True, timeout=300)
