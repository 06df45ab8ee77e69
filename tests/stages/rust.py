"""Commands for the test programs that cargo has built. They run without cargo, whose lock another stage may hold."""

from __future__ import annotations

import itertools
import json
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

from selection import Choice


def programs(messages: Path) -> dict[str, str]:
    """Return the file of each program in cargo's messages. A program is `lib`, `bin`, or the name of a test target."""
    if not messages.exists():
        raise SystemExit(f"the stage {messages.stem} has not run: add it to ONLY, or leave that out")
    found = {}
    for message in map(json.loads, messages.read_text("utf-8").splitlines()):
        if message.get("executable") and message["profile"]["test"]:
            kind, name = message["target"]["kind"][0], message["target"]["name"]
            found[{"test": name, "bin": "bin"}.get(kind, "lib")] = message["executable"]
    return found


def commands(program: str, is_chosen: Choice, threads: int) -> Iterator[str]:
    """Yield a command for the chosen tests of each module. They stay in one process, where they can share a server."""
    listed = subprocess.check_output([program, "--list", "--format", "terse"], text=True).splitlines()
    tests = sorted(filter(is_chosen, (line.removesuffix(": test") for line in listed)), key=module)
    for _, names in itertools.groupby(tests, key=module):
        yield shlex.join([program, "--test-threads", str(threads), "--exact", *names])


def module(test: str) -> str:
    return test.partition("::")[0] if "::" in test else ""
