"""The runners as processes, and the lines that they read and print.

A call is one line: `VERB LIMIT CANCELLABLE TEXT VALUE…`. LIMIT is the call's own timeout in milliseconds, or 0. TEXT is a
statement or a connection string in hex. If CANCELLABLE is 1, another thread reads the next line, and cancels the call if that
is `cancel`. README.md lists the verbs.

A value is `TYPE:DATA`, or `NAME=TYPE:DATA`, and the word `;` ends a row. Text, blob, decimal and json are in hex, a date is in
days, and a timestamp is `SECONDS,NANOSECONDS,OFFSET`. `long:N` is a text of N bytes.

A reply is one line. That to `send` has one part for each statement, with tabs between them:

    ok
    changed COUNT
    rows VALUE… ; VALUE… ;
    error KIND OUTCOME RETRYABLE CODE TEXT      the kind by number or name, CODE or SQLSTATE, and `-` for what is missing
    attempt                                     the body of `transaction` has begun; it runs calls until `return`
"""

from __future__ import annotations

import os
import re
import select
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import notation

ROOT = Path(__file__).resolve().parents[2]
COMMANDS = {
    "rust": [str(ROOT / "target/debug/examples/conformance_runner")],
    "c": [str(ROOT / "target/conformance/c")],
    "go": [str(ROOT / "target/conformance/go")],
    "python": [sys.executable, str(ROOT / "tests/conformance/runners/runner.py")],
}
# In seconds. Longer than the default timeout of a call.
REPLY_DEADLINE = 60


def constants(prefix: str) -> dict[str, str]:
    """Return the names of an enum of the C header by their numbers."""
    found = re.findall(rf"QUORATE_{prefix}_(\w+) = (\d+),", (ROOT / "include/quorate.h").read_text())
    return {number: name.lower() for name, number in found}


KINDS = constants("STATUS")
OUTCOMES = constants("OUTCOME")


class Failure(Exception):
    """A case has failed in one language."""


@dataclass
class Reply:
    """The reply for one statement, in the words of the cases."""

    text: str
    is_error: bool = False
    code: str = ""
    message: str = ""

    @classmethod
    def parse(cls, line: str) -> Reply:
        first, *words = line.split(" ")
        if first == "rows":
            return cls(notation.rows(words))
        if first != "error":
            return cls(line)
        kind, outcome, retryable, code, message = words
        text = f"error {KINDS.get(kind, kind)} {OUTCOMES.get(outcome, outcome)}{' retryable' * int(retryable)}"
        return cls(text, True, code, bytes.fromhex(message).decode())

    def __str__(self) -> str:
        return f"{self.text} code={self.code}: {self.message}" if self.is_error else self.text

    def meets(self, expected: str) -> bool:
        if not expected.startswith("error "):
            is_rows = not re.fullmatch(r"changed \d+|no rows", expected)
            wanted = notation.rows(notation.words(expected)) if is_rows and expected != "ok" else expected
            return not self.is_error and wanted in ("ok", self.text)
        parts = re.fullmatch(r"(error \S+ \S+(?: retryable)?)(?: code=(\S+))?(?: (with|without) '(.*)')?", expected)
        if parts is None:
            raise ValueError(f"not `error KIND OUTCOME [retryable] [code=CODE] [with|without 'TEXT']`: {expected}")
        wanted_words, found = parts[1].split(), self.text.split()
        return (
            len(wanted_words) == len(found)
            and all(word == "*" or one in word.split("|") for word, one in zip(wanted_words, found))
            and parts[2] in (None, self.code)
            and (parts[3] is None or (parts[4] in self.message) == (parts[3] == "with"))
        )


class Runner:
    """A runner's process, which starts at its first call."""

    def __init__(self, language: str, home: Path) -> None:
        self.command = COMMANDS[language]
        # No setting of the user's may reach a connection string.
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("PG")}
        libraries = [str(ROOT / "target/debug-library"), os.getenv("LD_LIBRARY_PATH")]
        self.environment = {
            "QUORATE_LIBRARY": str(ROOT / "target/debug/libquorate.so"),
            **inherited,
            "PYTHONPATH": os.environ.get("QUORATE_PYTHON_PACKAGE", str(ROOT / "bindings/python/src")),
            "LD_LIBRARY_PATH": os.pathsep.join(filter(None, libraries)),
            "HOME": str(home),
            "TZ": "UTC",
        }
        self.process: subprocess.Popen[bytes] | None = None

    def write(self, line: str) -> None:
        if self.process is None:
            command = ["setpriv", "--pdeathsig", "KILL", *self.command]
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=self.environment)
        assert self.process.stdin
        self.process.stdin.write(f"{line}\n".encode())
        self.process.stdin.flush()

    def send(self, verb: str, text: str = "", values: str = "", limit: int = 0, cancellable: bool = False) -> None:
        self.write(" ".join([verb, str(limit), str(int(cancellable)), text.encode().hex(), *notation.words(values)]))

    def read(self) -> list[Reply]:
        assert self.process and self.process.stdout
        if not select.select([self.process.stdout], [], [], REPLY_DEADLINE)[0]:
            raise Failure(f"no reply within {REPLY_DEADLINE} s")
        if not (line := self.process.stdout.readline().decode()):
            raise Failure(f"the runner ended with status {self.process.wait()}")
        return [Reply.parse(part) for part in line.rstrip("\n").split("\t")]

    def end(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.communicate()
            self.process = None
