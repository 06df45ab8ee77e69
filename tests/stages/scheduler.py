"""Runs stages side by side, as far as they and the machine allow."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import IO

# After so many seconds without output, the run says what it waits for.
SILENCE = 60.0


class Kind(Enum):
    # Never waits, so it gets the processor time that the tests leave.
    BUILD = "build"
    # Mostly waits for servers.
    TEST = "test"
    # Asserts an upper bound of time, so it runs after all else, with a processor to itself.
    ALONE = "alone"
    # Fills the machine by itself.
    CAMPAIGN = "campaign"


@dataclass(frozen=True)
class Stage:
    name: str
    kind: Kind
    # For the shell. A function is called once all that the stage needs is there, and each of its commands takes a free place.
    command: str | Callable[[], Iterable[str]]
    needs: tuple[str, ...] = ()


@dataclass
class Result:
    name: str
    is_ok: bool = True
    seconds: float = 0
    processor_seconds: float = 0
    # The output of the last command that has failed.
    failure: str = ""

    def __str__(self) -> str:
        word = "ok" if self.is_ok else "FAILED"
        return f"== {self.name:<22}{self.seconds:5.0f} s,{self.processor_seconds:5.0f} s of processor time  {word}"


class Progress:
    """A stage that has begun."""

    def __init__(self, stage: Stage, logs: Path) -> None:
        print(f"== {stage.name} begins", flush=True)
        self.stage, self.result, self.began = stage, Result(stage.name), time.monotonic()
        commands = [stage.command] if isinstance(stage.command, str) else list(stage.command())
        self.waiting = commands or ["echo the stage has chosen no test; exit 1"]
        self.running: dict[int, tuple[subprocess.Popen[bytes], IO[bytes]]] = {}
        self.log = logs / f"{stage.name}.log"
        self.log.write_bytes(b"")
        # One command writes to the log itself, where it can be watched. Several would mix their lines.
        self.is_split = len(commands) > 1

    def start_command(self) -> None:
        priority = ["nice", "-n", "19"] if self.stage.kind == Kind.BUILD else []
        output = tempfile.TemporaryFile() if self.is_split else self.log.open("w+b")  # noqa: SIM115 (end_command closes it)
        command = [*priority, "sh", "-ec", self.waiting.pop(0)]
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, preexec_fn=os.setpgrp)
        self.running[process.pid] = (process, output)

    def end_command(self, pid: int, status: int, processor_seconds: float) -> None:
        process, output = self.running.pop(pid)
        process.returncode = os.waitstatus_to_exitcode(status)
        with output:
            output.seek(0)
            text = output.read()
        if self.is_split:
            with self.log.open("ab") as log:
                log.write(text)
        if status:
            self.result.is_ok, self.result.failure = False, text.decode("utf-8", "replace")
        self.result.seconds = time.monotonic() - self.began
        self.result.processor_seconds += processor_seconds


def run(stages: list[Stage], limits: dict[Kind, int], logs: Path) -> list[Result]:
    """Start each stage, in their order, when those that it needs have passed. Print its output when it has ended."""
    waiting, names = list(stages), {stage.name for stage in stages}
    begun: dict[str, Progress] = {}
    results: dict[str, Result] = {}
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    def is_ready(stage: Stage) -> bool:
        return all(name in results and results[name].is_ok for name in stage.needs if name in names)

    def may_start(stage: Stage) -> bool:
        busy = [other.stage.kind for other in begun.values() for _ in other.running]
        if not is_ready(stage) or busy.count(stage.kind) >= limits[stage.kind]:
            return False
        others = [*busy, *(other.kind for other in waiting if is_ready(other))]
        return stage.kind != Kind.ALONE or set(others) == {Kind.ALONE}

    try:
        spoke = time.monotonic()
        while True:
            while stage := next(filter(may_start, waiting), None):
                if stage.name not in begun:
                    begun[stage.name] = Progress(stage, logs)
                begun[stage.name].start_command()
                if not begun[stage.name].waiting:
                    waiting.remove(stage)
            if not begun:
                return list(results.values())
            while not (ended := os.wait4(-1, os.WNOHANG))[0]:
                time.sleep(0.02)
                if time.monotonic() - spoke > SILENCE:
                    spoke = time.monotonic()
                    ages = ", ".join(f"{name} for {spoke - one.began:.0f} s" for name, one in begun.items())
                    print(f"== {len(results)} of {len(stages)} stages have ended; running: {ages}", flush=True)
            pid, status, usage = ended
            (progress,) = (one for one in begun.values() if pid in one.running)
            progress.end_command(pid, status, usage.ru_utime + usage.ru_stime)
            if not progress.waiting and not progress.running:
                results[progress.stage.name] = begun.pop(progress.stage.name).result
                sys.stdout.buffer.write(progress.log.read_bytes())
                print(progress.result, flush=True)
                spoke = time.monotonic()
    finally:
        # After Ctrl-C or SIGTERM, no stage goes on by itself.
        for progress in begun.values():
            for pid in progress.running:
                os.killpg(pid, signal.SIGTERM)
