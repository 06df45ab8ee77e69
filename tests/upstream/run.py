#!/usr/bin/env python3
"""Run each program of this folder with the library that LIBDQLITE names, and say which faults show."""

import subprocess
import sys
from pathlib import Path

status = 0
for program in sorted(Path(__file__).parent.glob("*.py")):
    if program.stem not in ("node", "run"):
        done = subprocess.run([sys.executable, "-B", program], capture_output=True, text=True, timeout=300)
        lines = (done.stderr if done.returncode else done.stdout).splitlines()
        print(f"{program.stem:28}{'BROKEN: ' * bool(done.returncode)}{lines[-1]}", flush=True)
        status |= bool(done.returncode)
sys.exit(status)
