"""Runs a command while QUORATE_TEST_PICODATA names a new real cluster: with_cluster.py LAYOUT COMMAND…"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "bindings/testing"))

from cluster import loopback
from real_picodata import RealPicodata


def main() -> int:
    _, layout, *command = sys.argv
    with tempfile.TemporaryDirectory(prefix="quorate-picodata-") as directory:
        cluster = RealPicodata(Path(directory), loopback(), layout)
        try:
            cluster.start()
            return subprocess.call(command, env=dict(os.environ, QUORATE_TEST_PICODATA=cluster.url()))
        finally:
            cluster.end()


if __name__ == "__main__":
    sys.exit(main())
