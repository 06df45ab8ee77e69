"""The build of the last release."""

from __future__ import annotations

import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def last_build() -> Path:
    """Return the folder of tests/released/build.sh, which takes minutes the first time."""
    return Path(subprocess.check_output([ROOT / "tests/released/build.sh"], text=True).strip())
