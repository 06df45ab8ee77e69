"""Runs test programs that cargo has built, without cargo, whose lock another stage may hold.

    rust.py PROGRAM[,PROGRAM]... [ARGUMENT]...

A program is `lib`, `bin`, or the name of a test target. `others` stands for those that have no stage of their own.
"""

from __future__ import annotations

import json
import subprocess
import sys

from stages import ALL_RUST, BUILT


def programs() -> dict[str, str]:
    found = {}
    for message in map(json.loads, BUILT.read_text("utf-8").splitlines()):
        if message.get("executable") and message["profile"]["test"]:
            kind, name = message["target"]["kind"][0], message["target"]["name"]
            found[{"test": name, "bin": "bin"}.get(kind, "lib")] = message["executable"]
    return found


def main() -> int:
    built, status = programs(), 0
    for word in sys.argv[1].split(","):
        for name in sorted(set(built) - set(ALL_RUST)) if word == "others" else [word]:
            print(f"Running {name}", flush=True)
            status |= subprocess.run([built[name], *sys.argv[2:]]).returncode != 0
    return status


if __name__ == "__main__":
    sys.exit(main())
