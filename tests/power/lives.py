"""What happens to a data directory, from its creation on. Each life is recorded once, on disks of its own."""

from __future__ import annotations

import itertools
import os
import re
import signal
import tarfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import probe
import sheets
from commits import MONITOR_PORT, Commits
from crowd import Crowd
from dqlite_testing import ROOT
from journal import Journal
from mounts import run
from nodes import DATABASES, TABLE, Nodes, command, content

RELEASED = ROOT / "tests/data/released"
# Short elections, and a snapshot after few entries.
OPTIONS = ["--network-latency", "40", "--roles-interval", "500", "--snapshot-threshold", "64", "--snapshot-trailing", "64"]


def directory(number: int) -> Path:
    """Return the data directory of a machine, whose parent does not exist at first either."""
    return Path(f"disk{number}/lib/data")


def options(number: int, *more: str, address: str = "") -> list[str]:
    return ["--address", address or f"127.0.0.1:{9001 + number}", "--dir", str(directory(number)), *OPTIONS, *more]


MEMBERS = [options(0), *(options(number, "--join", "127.0.0.1:9001") for number in (1, 2))]


class Life:
    """Runs the operations, and notes the plan: what the operator does after a cut, and may expect.

    | key | meaning |
    | --- | --- |
    | `nodes` | the options of each node that is started |
    | `again` | a command that was interrupted, and is run first |
    | `any_two` | whether any two of the nodes must serve, before the third starts |
    | `waits` | whether nodes 1 and 2 must wait for node 0, and say so |
    | `damaged` | whether the disk has damaged a file |
    | `crowd` | whether the cut needs several open writes, and Porcupine judges the calls |
    | `released` | whether the database `main` has the table of a release |
    | `edition` | the last large transaction that was acknowledged; the next may be there too |
    """

    def __init__(self, journal: Journal, nodes: Nodes) -> None:
        self.journal, self.nodes = journal, nodes
        self.plan: dict[str, Any] = {"nodes": []}
        self.numbers = itertools.count(1)

    def begin(self, operation: str | None, **changes: Any) -> None:
        """Begin an operation, or with None what is not to be cut."""
        self.plan |= changes
        self.journal.note(operation=operation, plan=self.plan)

    def start(self, *numbers: int) -> None:
        for number in numbers:
            self.nodes.launch(number, self.plan["nodes"][number])
        self.nodes.wait_until_ready()

    def stop(self, *numbers: int, how: signal.Signals = signal.SIGTERM) -> None:
        for number in numbers:
            self.nodes.end(number, how)

    def write(self, count: int, size: int = 9000, is_done: Callable[[], bool] = lambda: True) -> None:
        """Write `count` rows to each database at the same time, and more until `is_done`."""

        def fill(database: str) -> None:
            with self.nodes.pool(database) as pool:
                self.nodes.execute(pool, TABLE)
                written = itertools.count(1)

                def add() -> bool | None:
                    number = next(self.numbers)
                    self.nodes.execute(pool, "REPLACE INTO power VALUES (?, ?)", number, content(number, size))
                    self.journal.note(row=[database, number, size])
                    return (next(written) >= count and is_done()) or None

                self.nodes.wait_for("the end of the writes", add)

        with ThreadPoolExecutor() as threads:
            list(threads.map(fill, DATABASES))

    def wait_for_files(self, number: int, pattern: str, present: bool = True) -> None:
        self.nodes.wait_for(pattern, lambda: bool(files(number, pattern)) == present or None)

    def wait_for_voters(self) -> None:
        def are_voters() -> bool | None:
            return all((directory(n) / "cluster.yaml").read_text().count("Role: 0") == 3 for n in range(3)) or None

        self.nodes.wait_for("three voters", are_voters)
        self.write(1)
        for number in range(3):
            self.wait_for_files(number, "quorate-behind", present=False)


def files(number: int, pattern: str) -> set[Path]:
    return set(directory(number).glob(pattern))


def used(segment: Path) -> bytes:
    try:
        return segment.read_bytes().rstrip(b"\0")
    except FileNotFoundError:
        # The node has just closed it.
        return b""


def change_segment(number: int, pattern: str, change: Callable[[bytes], tuple[int, bytes]]) -> None:
    """Overwrite a part of the fullest segment of these."""
    path = max(files(number, pattern), key=lambda segment: (len(used(segment)), segment.stat().st_size))
    offset, data = change(used(path))
    with path.open("r+b") as file:
        os.pwrite(file.fileno(), data, offset)
        os.fsync(file.fileno())


def flip_last_bit(log: bytes) -> tuple[int, bytes]:
    return len(log) - 1, bytes([log[-1] ^ 1])


def alone(life: Life, address: str = "") -> None:
    life.begin("create", nodes=[options(0, address=address)])
    life.start(0)
    life.begin("write")
    life.write(3)
    life.begin("roll-over")
    life.write(1, 1 << 20, lambda: not files(0, "open-1"))
    life.begin("snapshot")
    closed = max(files(0, "0*-0*"))
    life.write(1, 100, lambda: not closed.exists())
    life.begin("stop")
    life.stop(0)
    life.begin("restart")
    life.start(0)
    life.write(1)
    life.begin(None)
    life.stop(0, how=signal.SIGKILL)
    change_segment(0, "open-*", lambda log: (len(log) + 8192, b"a later block of a torn write"))
    life.begin("trim")
    life.start(0)
    life.wait_for_files(0, "quorate-torn-*")
    life.write(1)


def cluster(life: Life) -> None:
    life.begin(None, nodes=MEMBERS[:1])
    life.start(0)
    life.write(1)
    for number in 1, 2:
        life.begin("join", nodes=MEMBERS[: number + 1])
        life.start(number)
    life.wait_for_voters()
    life.begin("replicate", any_two=True)
    life.write(4, 30000)
    # One of them leads.
    for number in range(3):
        life.begin("election")
        life.stop(number, how=signal.SIGKILL)
        life.write(1)
        life.start(number)
    life.begin(None)
    life.stop(2, how=signal.SIGKILL)
    life.write(60, 100)
    life.begin("install-snapshot")
    life.start(2)
    life.wait_for_files(2, "snapshot-*.meta")
    life.write(2, is_done=lambda: any(map(used, files(2, "open-*"))))
    life.begin(None, any_two=False)
    life.stop(2)
    change_segment(2, "0*-0*", flip_last_bit)
    life.begin("salvage", damaged=True)
    life.start(2)
    life.wait_for_files(2, "quorate-copy-*")
    life.wait_for_voters()
    life.begin("hand-over")
    life.stop(2, 1, 0)
    recover = ["recover", str(directory(0)), "--yes", "--address", "127.0.0.1:9010"]
    life.begin("recover", nodes=[options(0, address="127.0.0.1:9010")], again=recover, damaged=False)
    command(recover)
    life.begin("recover", again=None)
    life.start(0)
    life.write(1)


def crowd(life: Life) -> None:
    """Many writers share commits, under one leader and through its death."""
    life.begin(None, nodes=[[*member, "--monitor", f"127.0.0.1:{MONITOR_PORT + n}"] for n, member in enumerate(MEMBERS)])
    nodes, commits = life.nodes, Commits()
    for number in range(3):
        life.start(number)
    life.wait_for_voters()
    with nodes.pool(probe.DATABASE) as pool:
        for statement in probe.SCHEMA:
            nodes.execute(pool, statement)

    def shared() -> int:
        for number, process in nodes.processes.items():
            commits.look(process.pid, "127.0.0.1", MONITOR_PORT + number)
        return commits.shared()

    def share() -> None:
        before, answered = shared(), clients.answered
        nodes.wait_for("shared commits", lambda: (clients.answered > answered + 40 and shared() > before) or None)

    with Crowd(life.journal, nodes) as clients:
        life.begin("shared-commits", any_two=True, crowd=True)
        share()
        leader = nodes.wait_for("a leader", lambda: next((n for n, at in nodes.addresses.items() if probe.leads(at)), None))
        life.begin("shared-election")
        life.stop(leader, how=signal.SIGKILL)
        share()
        life.begin(None)
    print(f"    the leaders have made {commits}", flush=True)


def parts(count: int, life: Life) -> None:
    """Transactions that go in parts, with small commits to the other databases between those."""
    life.begin(None, nodes=[[*member, "--storage", "disk"] for member in MEMBERS[:count]])
    for number in range(count):
        life.start(number)
    if count > 1:
        life.wait_for_voters()
    with life.nodes.pool("large") as pool, ThreadPoolExecutor() as background:
        life.nodes.execute(pool, sheets.TABLE)
        life.begin("parts", edition=0, any_two=count > 1)
        for edition in 1, 2:
            small = background.submit(life.write, 1, 100, lambda edition=edition: life.plan["edition"] >= edition)
            life.nodes.execute(pool, sheets.write(edition))
            life.begin("parts", edition=edition)
            small.result()


def rot(life: Life) -> None:
    """A bit flips in the last entry, which only one other node has. It is acknowledged, and has blank sectors."""
    life.begin(None, nodes=MEMBERS)
    for number in range(3):
        life.start(number)
    life.wait_for_voters()
    life.stop(2, how=signal.SIGKILL)
    life.write(2, 100)
    life.stop(0, 1, how=signal.SIGKILL)
    change_segment(1, "open-*", flip_last_bit)
    life.begin("flipped-bit", waits=True, damaged=True)


def restore(life: Life) -> None:
    life.begin(None, nodes=[options(0)])
    life.start(0)
    life.write(2)
    command(["backup", "dqlite://127.0.0.1:9001", "backups"])
    life.stop(0)
    target = "disk0/restored/data"
    again = ["restore", "backups", target, "--skip-existing"]
    life.begin("restore", nodes=[["--address", "127.0.0.1:9001", "--dir", target]], again=again)
    command(again[:-1])
    life.begin("restore", again=None)
    life.start(0)
    life.write(1)


def convert(life: Life) -> None:
    """A directory with two snapshots goes to `storage=disk` and back."""

    def take_snapshot() -> None:
        before = files(0, "snapshot-*.meta")
        life.write(1, is_done=lambda: bool(files(0, "snapshot-*.meta") - before))

    life.begin(None, nodes=[options(0, "--storage", "memory")])
    life.start(0)
    take_snapshot()
    take_snapshot()
    life.stop(0)
    for mode in "disk", "memory":
        life.begin(f"to-{mode}", nodes=[options(0, "--storage", mode)])
        life.start(0)
        life.write(1)
        life.begin(None)
        take_snapshot()
        life.begin(f"to-{mode}")
        life.stop(0)


def migrate(archive: Path, folders: list[str], life: Life) -> None:
    with tarfile.open(archive) as packed:
        packed.extractall("released")
    members = []
    for number, folder in enumerate(folders):
        directory(number).parent.mkdir()
        run("cp", "-r", f"released/{folder}", directory(number))
        run("sync", "--file-system", directory(number))
        address = re.search(r"127\.[\d.]+:\d+", (directory(number) / "info.yaml").read_text())
        members.append(options(number, address=address[0] if address else ""))
    life.begin("migrate", nodes=members, released=True)
    life.start(*range(len(folders)))
    life.write(1)


# The number of disks of each life, and its operations.
LIVES: dict[str, tuple[int, Callable[[Life], None]]] = {
    "alone": (1, alone),
    # A node with such an address writes its log without the kernel's AIO.
    "embedded": (1, partial(alone, address="@quorate-power")),
    "cluster": (3, cluster),
    "crowd": (3, crowd),
    "parts": (1, partial(parts, 1)),
    "cluster-parts": (3, partial(parts, 3)),
    "rot": (3, rot),
    "restore": (1, restore),
    "convert": (1, convert),
}
for archive in sorted(RELEASED.glob("directories-*.tar.xz")):
    release = archive.name.split(".")[0].removeprefix("directories-")
    LIVES[f"alone-{release}"] = (1, partial(migrate, archive, ["alone"]))
    LIVES[f"cluster-{release}"] = (3, partial(migrate, archive, ["cluster/1", "cluster/2", "cluster/3"]))
