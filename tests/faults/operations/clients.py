"""Starts the client processes, pauses them, and reads their journals."""

from __future__ import annotations

import json
import os
import select
import subprocess
import sys
from pathlib import Path

from ledger import Call
from machines import PATIENCE, Cluster, Stuck

WRITERS = 3


class Clients:
    """The writers share a machine, so that a firewall can treat them differently from the readers."""

    def __init__(self, cluster: Cluster, readers: list[str]) -> None:
        self.cluster = cluster
        self.journal = cluster.folder / "journal"
        self.journal.touch()
        self.read_bytes = 0
        self.known: list[Call] = []
        kinds = {f"w{number}": "write" for number in range(WRITERS)} | {f"r{n}": kind for n, kind in enumerate(readers)}
        path = f"{cluster.build.package}:{Path(__file__).resolve().parents[3]}/bindings/testing"
        environment = dict(os.environ, QUORATE_LIBRARY=str(cluster.build.library), PYTHONPATH=path)
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        for name, kind in kinds.items():
            machine = cluster.network.prefix(cluster.writers_machine) if kind == "write" else []
            command = [*machine, sys.executable, str(Path(__file__).with_name("worker.py")), name, kind, str(self.journal)]
            pipe = subprocess.PIPE
            self.processes[name] = subprocess.Popen(command, stdin=pipe, stdout=pipe, bufsize=0, env=environment)

    def order(self, line: str) -> None:
        for name, process in self.processes.items():
            assert process.stdin is not None
            try:
                process.stdin.write(f"{line}\n".encode())
            except BrokenPipeError:
                raise Stuck(f"the client {name} has ended") from None

    def work(self) -> None:
        """Let the clients work on the present members of the cluster."""
        self.order(self.cluster.url(seconds=1))

    def rush(self) -> None:
        """Let them work without pauses, so that writes wait for each other and share commits."""
        self.order(f"rush {self.cluster.url(seconds=1)}")

    def restart(self) -> None:
        """An open pool never moves to a recovered cluster."""
        self.order("restart")

    def pause(self) -> None:
        """Return when no call is running."""
        self.order("")
        for name, process in self.processes.items():
            assert process.stdout is not None
            if not select.select([process.stdout], [], [], PATIENCE)[0] or not process.stdout.readline():
                raise Stuck(f"the client {name} has ended, or its call does not")

    def calls(self) -> list[Call]:
        """Return all calls that have ended."""
        with self.journal.open("rb") as journal:
            journal.seek(self.read_bytes)
            lines = [line for line in journal if line.endswith(b"\n")]
        self.read_bytes += sum(map(len, lines))
        self.known += [Call(*json.loads(line)) for line in lines]
        return self.known

    def served_since(self, moment: int) -> list[Call]:
        return [call for call in self.calls() if call.begin > moment and call.outcome == "ok"]

    def end(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()
