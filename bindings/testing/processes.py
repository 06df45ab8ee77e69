"""Code that the clusters share: numbered processes, and waiting with a deadline."""

from __future__ import annotations

import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

DEADLINE = 30.0


def wait_for[T](what: str, condition: Callable[[], T | None]) -> T:
    """Call `condition` until it returns a value that is not None, for at most 30 s."""
    end = time.monotonic() + DEADLINE
    while True:
        found = condition()
        if found is not None:
            return found
        if time.monotonic() > end:
            raise TimeoutError(f"waited {DEADLINE:.0f} s for {what}")
        time.sleep(0.02)


def is_stopped(pid: int) -> bool:
    """Report whether every thread of a process is stopped."""
    try:
        stats = [stat.read_text() for stat in Path(f"/proc/{pid}/task").glob("*/stat")]
    except OSError:
        # A thread has ended meanwhile.
        return False
    # The state follows the name, which is in parentheses and can contain anything.
    return all(stat.rsplit(") ", 1)[1].startswith("T") for stat in stats)


class Processes[Process: subprocess.Popen[bytes]]:
    """The instances of a cluster: one process each, on one host."""

    first_port = 0
    kill_signal = signal.SIGKILL

    def __init__(self, directory: Path, host: str, count: int) -> None:
        self.directory = directory
        self.host = host
        self.count = count
        self.processes: list[Process | None] = [None] * count

    def port(self, index: int) -> int:
        return self.first_port + index

    def host_of(self, index: int) -> str:
        return self.host

    def address(self, index: int) -> str:
        return f"{self.host_of(index)}:{self.port(index)}"

    def addresses(self) -> list[str]:
        return [self.address(index) for index in range(self.count)]

    def prefix(self, index: int) -> list[str]:
        """Return the beginning of the command of an instance that runs on its own machine."""
        return []

    def running(self, index: int) -> Process:
        process = self.processes[index]
        if process is None:
            raise RuntimeError(f"instance {index} does not run")
        return process

    def kill(self, index: int) -> None:
        self.end_process(index)

    def end_process(self, index: int) -> None:
        process = self.running(index)
        process.send_signal(self.kill_signal)
        process.send_signal(signal.SIGCONT)
        process.wait(DEADLINE)
        self.processes[index] = None

    def freeze(self, index: int) -> None:
        process = self.running(index)
        process.send_signal(signal.SIGSTOP)
        # A thread may continue to run for a moment after the signal.
        wait_for("a process to stop", lambda: True if is_stopped(process.pid) else None)

    def thaw(self, index: int) -> None:
        self.running(index).send_signal(signal.SIGCONT)

    def end(self) -> None:
        for index, process in enumerate(self.processes):
            if process is None:
                continue
            try:
                self.end_process(index)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
