"""The builds of earlier releases."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def build_of(commit: str) -> Path:
    """Return the folder of tests/released/build.sh, which takes minutes the first time."""
    builds = os.environ.get("RELEASE_BUILDS", ROOT / "target/released/builds")
    return Path(subprocess.check_output([ROOT / "tests/released/build.sh", commit, builds], text=True).strip())
