"""Runs programs in processes of their own, to test real signals and a real interpreter exit."""

from __future__ import annotations

import itertools
import os
import subprocess
import sys
import textwrap

from clusters import ROOT

_ports = itertools.count(9000)

# A program that a shell starts in the background ignores SIGINT, and Python leaves it ignored.
_HANDLED = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n"
# Python warns of each fork in a process that has other threads, such as those of the library.
_FORK_WARNING = "ignore:This process:DeprecationWarning"


def start(program: str, *arguments: object) -> subprocess.Popen[str]:
    """Start a program, whose text may be indented."""
    text = _HANDLED + textwrap.dedent(program)
    command = [sys.executable, "-W", _FORK_WARNING, "-c", text, *map(str, arguments)]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def run(program: str, *arguments: object, timeout: float = 30) -> str:
    """Run a program, check that it succeeds and writes no errors, and return its output."""
    return ended(start(program, *arguments), timeout)


def ended(process: subprocess.Popen[str], timeout: float = 30) -> str:
    """Wait for a program to exit, check that it succeeded and wrote no errors, and return its output."""
    try:
        output, errors = process.communicate(timeout=timeout)
    finally:
        process.kill()
    assert (process.returncode, errors) == (0, ""), f"status {process.returncode}: {errors}"
    return output


def line(process: subprocess.Popen[str]) -> str:
    """Return the next line of a program's output."""
    assert process.stdout is not None
    return process.stdout.readline().rstrip("\n")


def address() -> str:
    """Return an address that no other test process uses."""
    process = os.getpid()
    return f"127.{251 + (process >> 16) % 4}.{process >> 8 & 0xFF}.{1 + process % 0xFE}:{next(_ports)}"


def documented(number: int, directory: object) -> str:
    """Return a program of the manual, counted from 0, with its directory replaced."""
    manual = (ROOT / "bindings/python/README.md").read_text()
    text = manual.split("```python\n")[number + 1].partition("```")[0]
    assert "/var/lib/fruit" in text
    return text.replace("/var/lib/fruit", str(directory))
