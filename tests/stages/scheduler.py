"""Runs stages side by side, as far as they and the machine allow."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from dataclasses import dataclass
from enum import Enum
from pathlib import Path


class Kind(Enum):
    # Never waits, so it gets the processor time that the tests leave.
    BUILD = "build"
    # Mostly waits for servers.
    TEST = "test"
    # Asserts an upper bound of time, so it runs after all else, with a processor to itself.
    ALONE = "alone"


@dataclass(frozen=True)
class Stage:
    name: str
    kind: Kind
    # For the shell.
    command: str
    needs: tuple[str, ...] = ()


@dataclass(frozen=True)
class Result:
    name: str
    is_ok: bool
    seconds: float
    processor_seconds: float

    def __str__(self) -> str:
        word = "ok" if self.is_ok else "FAILED"
        return f"== {self.name:<22}{self.seconds:5.0f} s,{self.processor_seconds:5.0f} s of processor time  {word}"


def run(stages: list[Stage], limits: dict[Kind, int], logs: Path) -> list[Result]:
    """Start each stage, in their order, when those that it needs have passed. Print its output when it has ended."""
    waiting, names = list(stages), {stage.name for stage in stages}
    running: dict[int, tuple[Stage, subprocess.Popen[bytes], float]] = {}
    results: dict[str, Result] = {}
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    def is_ready(stage: Stage) -> bool:
        return all(name in results and results[name].is_ok for name in stage.needs if name in names)

    def may_start(stage: Stage) -> bool:
        busy = [other.kind for other, _, _ in running.values()]
        if not is_ready(stage) or busy.count(stage.kind) >= limits[stage.kind]:
            return False
        others = [*busy, *(other.kind for other in waiting if is_ready(other))]
        return stage.kind != Kind.ALONE or set(others) == {Kind.ALONE}

    try:
        while True:
            while stage := next(filter(may_start, waiting), None):
                waiting.remove(stage)
                print(f"== {stage.name} begins", flush=True)
                priority = ["nice", "-n", "19"] if stage.kind == Kind.BUILD else []
                with open(logs / f"{stage.name}.log", "wb") as log:
                    command = [*priority, "sh", "-ec", stage.command]
                    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=os.setpgrp)
                running[process.pid] = (stage, process, time.monotonic())
            if not running:
                return list(results.values())
            pid, status, usage = os.wait4(-1, 0)
            stage, process, began = running.pop(pid)
            process.returncode = os.waitstatus_to_exitcode(status)
            results[stage.name] = Result(stage.name, status == 0, time.monotonic() - began, usage.ru_utime + usage.ru_stime)
            sys.stdout.buffer.write((logs / f"{stage.name}.log").read_bytes())
            print(results[stage.name], flush=True)
    finally:
        # After Ctrl-C or SIGTERM, no stage goes on by itself.
        for pid in running:
            os.killpg(pid, signal.SIGTERM)
