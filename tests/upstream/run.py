#!/usr/bin/env python3
"""Run each program of this folder with the library that LIBDQLITE names, and say which faults show."""

import argparse
import ctypes
import re
import subprocess
import sys
from pathlib import Path

from node import LIBRARY

HERE = Path(__file__).parent

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--pinned", action="store_true", help="fail unless the results are those of the last version in README.md")
options = parser.parse_args()
if hasattr(ctypes.CDLL(LIBRARY), "quorate_engine_attach"):
    sys.exit(f"{LIBRARY} is the engine, whose changes hide these faults: `make test-upstream` builds unchanged dqlite")
rows = re.findall(r"^\| (`.*`) \|[^|]*\| shows \|[^|]*\|$", (HERE / "README.md").read_text("utf-8"), re.M)
showing = re.findall(r"\w+", " ".join(rows))

status = 0
for program in sorted(HERE.glob("*.py")):
    if program.stem not in ("node", "run"):
        done = subprocess.run([sys.executable, "-B", program], capture_output=True, text=True, timeout=300)
        result = (done.stderr if done.returncode else done.stdout).splitlines()[-1]
        is_news = options.pinned and (result == "the fault shows") != (program.stem in showing)
        print(f"{program.stem:28}{'BROKEN: ' * bool(done.returncode)}{result}{', AGAINST README.md' * is_news}", flush=True)
        status |= bool(done.returncode) or is_news
sys.exit(status)
