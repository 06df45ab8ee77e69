"""The machines of a run, each with an address, a disk and a process `quorate node`."""

from __future__ import annotations

import contextlib
import errno
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

import probe

sys.path.append(str(Path(__file__).resolve().parents[1]))
sys.path.append(str(Path(__file__).resolve().parents[3] / "bindings/testing"))

from commits import MONITOR_PORT, Commits
from dqlite_testing import Node
from network import Network, run

# How long anything that has to happen may take, in seconds. A run that passes never waits for that long.
PATIENCE = float(os.environ.get("QUORATE_FAULTS_PATIENCE", "120"))
# How long a node has between SIGTERM and SIGKILL, in seconds.
STOP_TIME = 4
DISK = "500m"


class Stuck(Exception):
    """The operator has done what the manual says, and the cluster does not work."""


class Build(NamedTuple):
    """What is tested."""

    program: Path
    library: Path
    # The folder with the Python package.
    package: Path
    # Whether its nodes share commits, and count them.
    shares_commits: bool


class Machine:
    def __init__(self, index: int, network: Network, folder: Path) -> None:
        self.index = index
        self.address = f"{network.host(index)}:9001"
        self.disk = folder / f"disk{index + 1}"
        self.directory = self.disk / "data"
        self.log = folder / f"node{index + 1}.log"
        self.process: Node | None = None
        # Unlike `process`, it stays when the operator stops the node.
        self.last_started: Node | None = None
        self.disk.mkdir()
        run("mount", "-t", "tmpfs", "-o", f"size={DISK}", "tmpfs", self.disk)

    def __str__(self) -> str:
        return f"node {self.index + 1}"

    def runs(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def output(self) -> str:
        """Return what the node has printed since its last start."""
        return self.last_started.output() if self.last_started else ""

    def last_words(self) -> str:
        return self.last_started.last_words() if self.last_started else ""

    def is_ready(self) -> bool:
        return self.process is not None and self.runs() and self.process.has_started()

    def empty(self) -> None:
        if self.directory.exists():
            shutil.rmtree(self.directory)

    def fill_disk(self) -> None:
        with open(self.disk / "filler", "wb") as filler:
            # A smaller disk saves the filler most of its memory. The margin is for what the node reserves meanwhile.
            run("mount", "-o", f"remount,size={shutil.disk_usage(self.disk).used + (40 << 20)}", self.disk)
            try:
                while True:
                    os.write(filler.fileno(), bytes(1 << 20))
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise

    def make_room(self) -> None:
        run("mount", "-o", f"remount,size={DISK}", self.disk)
        (self.disk / "filler").unlink()


class Cluster:
    """`members` are the machines that the operator wants in the cluster. The others can replace a majority of them."""

    def __init__(self, build: Build, folder: Path, size: int, voters: int, options: list[str]) -> None:
        self.build, self.folder = build, folder
        self.voters = voters
        self.options = options
        self.writers_machine = size + voters // 2 + 1
        self.network = Network(self.writers_machine + 1)
        self.machines = [Machine(index, self.network, folder) for index in range(self.writers_machine)]
        self.members = self.machines[:size]
        self.began = time.monotonic()
        self.commits = Commits()

    def note(self, text: str) -> None:
        """Add to the record of what was done and seen."""
        with (self.folder / "operator.log").open("a") as log:
            print(f"{time.monotonic() - self.began:6.1f} {text.rstrip()}".replace("\n", "\n         "), file=log)

    def others(self, machine: Machine) -> list[Machine]:
        return [member for member in self.members if member is not machine]

    def url(self, seconds: int, machines: list[Machine] | None = None) -> str:
        addresses = ",".join(machine.address for machine in machines or self.members)
        return f"dqlite://{addresses}/{probe.DATABASE}?timeout={seconds}s"

    def command(self, *arguments: object) -> subprocess.CompletedProcess[str]:
        """Run the program, with its errors in its output."""
        words = [str(word) for word in (self.build.program, *arguments)]
        try:
            return subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=PATIENCE)
        except subprocess.TimeoutExpired:
            raise Stuck(f"quorate {arguments[0]} does not end") from None

    def sql(self, *statements: str, at: list[Machine] | None = None) -> bool:
        done = self.command("sql", self.url(4, at), *statements)
        if done.returncode != 0:
            self.note(f"{statements[-1][:40]}: {done.stdout[:300]}")
        return done.returncode == 0

    def start(self, machine: Machine, join: list[Machine] | None = None) -> None:
        """Start a node, with the other members as `--join` unless that is given."""
        assert not machine.runs()
        join = self.others(machine) if join is None else join
        self.note(f"starts {machine}{'' if join else ' without --join'}")
        monitor = ["--monitor", f"{self.network.host(machine.index)}:{MONITOR_PORT}"] * self.build.shares_commits
        with machine.log.open("a") as log:
            print(f"--- started at {time.monotonic() - self.began:.1f}", file=log)
        machine.process = machine.last_started = Node(
            machine.address,
            machine.directory,
            machine.log,
            join=[other.address for other in join],
            arguments=self.options + monitor,
            program=self.build.program,
            prefix=self.network.prefix(machine.index),
        )

    def stop(self, machine: Machine, gently: bool = False) -> None:
        process, machine.process = machine.process, None
        if process is None:
            return
        if process.poll() is None:
            self.note(f"{'stops' if gently else 'kills'} {machine}")
        if gently:
            process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(STOP_TIME)
        process.kill()
        process.wait()

    def stop_all(self) -> None:
        for machine in self.machines:
            self.stop(machine)

    def leader(self) -> Machine | None:
        return next((member for member in self.members if member.runs() and probe.leads(member.address)), None)

    def count_commits(self) -> Commits:
        for machine in self.members:
            if machine.process is not None and self.build.shares_commits:
                self.commits.look(machine.process.pid, self.network.host(machine.index))
        return self.commits

    def end(self, keep_disks: bool) -> None:
        self.stop_all()
        for machine in self.machines:
            if keep_disks and machine.directory.exists():
                run("cp", "-a", "--sparse=always", machine.directory, self.folder / f"data{machine.index + 1}")
            run("umount", "--lazy", machine.disk)
            machine.disk.rmdir()
