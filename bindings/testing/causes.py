"""Fails a campaign for an error that no injected fault explains, a stall of a node's event loop, or a failed assertion.

All its processes append to the file that QUORATE_TEST_CAUSES names. A line has the seconds since 1970, a kind, a number and a
text, with tabs between them:

    error    SQLite's code, or 0    the message that a client has got
    fault    when it has ended      a part of the messages that it explains besides those of `is_symptom`, or nothing
    defect   0                      what watched_threads.c has seen in a node
"""

from __future__ import annotations

import os
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

from dqlite_testing import is_stock

RECORD = "QUORATE_TEST_CAUSES"
HERE = Path(__file__).resolve().parent
# The seconds after a fault in which a cluster elects a leader, and its clients find their broken connections.
AFTERMATH = 8.0
# No code, as for a timeout; a statement behind a rollback; busy; interrupted; no open database; not leader; leadership lost.
SYMPTOMS = {0, 4, 5, 9, 12, 10 | 40 << 8, 10 | 41 << 8}


class Uncaused(Exception):
    """Something has gone wrong that the campaign has not injected."""


def is_symptom(code: int, message: str) -> bool:
    texts = "leader exec failed", "could not add a commit", "nonempty statement tail"
    return code in SYMPTOMS or any(text in message for text in texts)


def _append(moment: float, kind: str, number: float, text: str) -> None:
    if RECORD in os.environ:
        with Path(os.environ[RECORD]).open("a", encoding="utf-8") as record:
            record.write(f"{moment}\t{kind}\t{number}\t{' '.join(text.split())}\n")


def note(error: Exception) -> None:
    """Record an error of the driver that the workload has not asked for."""
    _append(time.time(), "error", getattr(error, "code", None) or 0, str(error))


@contextmanager
def injected(explains: str = "", aftermath: float = AFTERMATH) -> Iterator[None]:
    """Record that a fault lasts for the block."""
    began = time.time()
    try:
        yield
    finally:
        _append(began, "fault", time.time() + aftermath, explains)


def findings(lines: Iterable[str], knows_codes: bool = True) -> Iterator[str]:
    rows = [line.split("\t", 3) for line in lines]
    faults = [(float(began), float(ended), explains) for began, kind, ended, explains in rows if kind == "fault"]
    for moment, kind, code, text in rows:
        present = [explains for began, ended, explains in faults if began <= float(moment) <= ended]
        is_named = any(part and part in text for part in present)
        if kind == "defect":
            yield text
        elif "picodata has no transactions" in text.lower():
            # The clients of the campaign try one on each database.
            continue
        elif kind == "error" and not present:
            yield f"without a fault: {text}"
        elif kind == "error" and knows_codes and not (is_symptom(int(code), text) or is_named):
            yield f"no fault has this effect: {text}"


@contextmanager
def watched() -> Iterator[None]:
    """Watch the block and the processes that it starts, and raise `Uncaused` at its end. A stock libdqlite has
    known aborts and other codes, so there only the time of an error is judged."""
    with tempfile.TemporaryDirectory() as name:
        record, library = Path(name, "record"), Path(name, "watched_threads.so")
        # PostgreSQL runs as another user.
        Path(name).chmod(0o755)
        record.touch()
        variables = {RECORD: str(record)}
        if not is_stock():
            subprocess.run(["cc", "-shared", "-fPIC", "-o", library, HERE / "watched_threads.c", "-ldl"], check=True)
            variables["LD_PRELOAD"] = f"{os.environ.get('LD_PRELOAD', '')} {library}".strip()
        with mock.patch.dict(os.environ, variables):
            yield
        found = Counter(findings(record.read_text("utf-8", "replace").splitlines(), not is_stock()))
    if found:
        raise Uncaused("; ".join(f"{text} ({count} times)" for text, count in found.most_common(5)))
