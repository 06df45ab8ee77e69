"""Upgrades a cluster of the last release node by node, while clients of both versions write: upgrade.py FOLDER.

FOLDER is what build.sh has printed. `make test-upgrades` runs both. The clients' calls and the verdict are those of
tests/faults/run.py. A run that fails keeps its logs, journals and directories.
"""

from __future__ import annotations

import os
import select
import shutil
import sqlite3
import subprocess
import sys
import tempfile
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import NamedTuple

import probe
import quorate
from checker import Checker, Found, calls
from cluster import loopback
from dqlite_testing import ROOT, DqliteNodes
from processes import DEADLINE, wait_for
from servers import ACCOUNTS, AMOUNT, TABLES, fillings

# The time limit of a call, and how long it may run past that on a busy machine, in seconds.
TIMEOUT, GRACE = 10, 2
# The writes that each client must have had acknowledged in each state of the cluster.
WRITES = 30
NODE_OPTIONS = ["--snapshot-threshold", "128", "--snapshot-trailing", "256", "--roles-interval", "1000"]
CLIENT_OPTIONS = {"plain": "", "once": "&exactly_once=on&group_commit=on"}


class Build(NamedTuple):
    name: str
    # Has the program and the library.
    folder: Path
    python: Path


NEW = Build("new", ROOT / "target/debug", ROOT / "bindings/python/src")


class Nodes(DqliteNodes):
    """Three voters that manage their roles, each of its own build."""

    def __init__(self, directory: Path, build: Build) -> None:
        super().__init__(directory, loopback(), 3, arguments=NODE_OPTIONS)
        self.builds = [build] * self.count

    def __str__(self) -> str:
        leader = self.leader()
        return " ".join(f"[{one.name}]" if index == leader else one.name for index, one in enumerate(self.builds))

    def url(self) -> str:
        return f"dqlite://{','.join(self.addresses())}/{probe.DATABASE}?timeout={TIMEOUT}s&acquire_timeout=0"

    def node_id(self, index: int) -> None:
        return None

    def joins(self, index: int) -> list[str]:
        return [self.address(0)] * (index > 0)

    def program_of(self, index: int) -> Path:
        return self.builds[index].folder / "quorate"

    def prefix(self, index: int) -> list[str]:
        # A node of the release that found no engine would run on the system's libdqlite.
        build = self.builds[index]
        return [] if build == NEW else ["env", f"QUORATE_LIBDQLITE={build.folder}/engine/libdqlite.so.0"]

    def stop(self, index: int) -> None:
        process = self.running(index)
        process.terminate()
        assert process.wait(2 * DEADLINE) == 0, f"node {index} has ended with status {process.returncode}"
        self.processes[index] = None

    def start_as(self, index: int, build: Build) -> None:
        self.builds[index] = build
        self.launch(index)
        self.running(index).wait_until_ready(DEADLINE)

    def await_voters(self) -> None:
        def all_vote() -> bool:
            return all(list(probe.roles(one).values()) == ["voter"] * self.count for one in self.addresses())

        wait_for("each node to know three voters", lambda: all_vote() or None)

    def elect(self, index: int) -> None:
        def leads() -> bool:
            if self.leader() != index:
                with suppress(quorate.Error), quorate.Cluster(self.url()) as cluster:
                    cluster.transfer(next(node.id for node in cluster.nodes() if node.address == self.address(index)))
            return self.leader() == index

        wait_for(f"node {index} to lead", lambda: leads() or None)

    def segment_bounds(self, index: int) -> list[int]:
        """Return the first and the last index of each closed segment of a node's log. A clean stop closes all."""
        return [int(bound) for file in self.folder(index).glob("0*-0*") for bound in file.name.split("-")]

    def needs_snapshot(self, index: int) -> bool:
        """Report whether the others have dropped the entry that a stopped node needs next."""
        snapshots = [int(file.name.split("-")[2]) for file in self.folder(index).glob("snapshot-*.meta")]
        needed = max(self.segment_bounds(index) + snapshots) + 1
        return all(min(self.segment_bounds(other), default=0) > needed for other in range(self.count) if other != index)

    def await_equal_replicas(self) -> None:
        copies: list[probe.Copy | None] = []

        def are_equal() -> bool:
            copies[:] = map(probe.copy, self.addresses())
            return len(set(copies)) == 1 and copies[0] is not None and not copies[0].flaw

        try:
            wait_for("equal replicas", lambda: are_equal() or None)
        except TimeoutError:
            raise AssertionError(f"the replicas differ: {[one and (one.flaw or one.digest[:8]) for one in copies]}") from None

    def content(self) -> Found:
        """Read a replica with SQLite."""
        with probe.dumped(self.address(0)) as file:
            assert file is not None, "node 0 sends no dump"
            with closing(sqlite3.connect(file)) as database:
                written: dict[str, Counter[int]] = defaultdict(Counter)
                for client, value in database.execute("SELECT client, n FROM written"):
                    written[client][value] += 1
                counters = dict(database.execute("SELECT client, n FROM counter"))
                return Found(written, counters, list(database.execute("SELECT sum(amount) FROM account").fetchone()))


class Writer:
    def __init__(self, name: str, build: Build, url: str, directory: Path) -> None:
        self.name, self.journal = name, directory / f"journal-{name}"
        self.journal.touch()
        environment = dict(
            os.environ,
            QUORATE_LIBRARY=str(build.folder / "libquorate.so"),
            PYTHONPATH=f"{build.python}:{ROOT}/tests/faults:{ROOT}/bindings/testing",
            QUORATE_FAULTS_TIMEOUT=str(TIMEOUT),
        )
        command = [sys.executable, str(Path(__file__).with_name("writer.py")), url, name, str(self.journal)]
        self.process = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)

    def acknowledged(self) -> int:
        assert self.process.poll() is None, f"the client {self.name} has ended"
        # A read has `ok=NUMBER`.
        return self.journal.read_text().count("ok\t")

    def await_acknowledged(self, count: int) -> None:
        wait_for(f"writes of the client {self.name}", lambda: self.acknowledged() >= count or None)

    def pause(self) -> None:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(b"pause\n")
        wait_for(f"the client {self.name} to pause", lambda: select.select([self.process.stdout], [], [], 0)[0] or None)
        assert self.process.stdout.readline() == b"paused\n", f"the client {self.name} has ended"

    def resume(self) -> None:
        assert self.process.stdin
        self.process.stdin.write(b"resume\n")

    def finish(self) -> None:
        self.process.communicate(timeout=DEADLINE)
        assert self.process.returncode == 0, f"the client {self.name} has failed"


def await_writes(writers: list[Writer]) -> None:
    for writer, before in [(writer, writer.acknowledged()) for writer in writers]:
        writer.await_acknowledged(before + WRITES)


def steps(nodes: Nodes, writers: list[Writer], old: Build) -> Iterator[tuple[str, Build | None]]:
    """Take the cluster through the upgrade. After each step, yield its description and the build that has to lead."""

    def fall_behind(index: int) -> None:
        nodes.stop(index)
        for _ in range(100):
            await_writes(writers)
            if nodes.needs_snapshot(index):
                return
        raise AssertionError("the nodes do not shorten their logs")

    nodes.elect(2)
    wait_for("a snapshot on each node", lambda: all(any(nodes.directory.glob(f"{one}/snapshot-*")) for one in range(3)) or None)
    yield "the release runs, with snapshots", old
    fall_behind(0)
    nodes.start_as(0, NEW)
    yield "a follower is upgraded, and needs an old leader's snapshot", old
    nodes.elect(0)
    yield "it leads two old nodes", NEW
    fall_behind(1)
    nodes.start_as(1, old)
    yield "an old follower needs its snapshot", NEW
    nodes.kill(0)
    await_writes(writers)
    nodes.start_as(0, NEW)
    yield "the new leader is killed, and returns", old
    nodes.elect(1)
    nodes.kill(1)
    nodes.start_as(1, NEW)
    yield "an old leader is killed, and upgraded", None
    nodes.elect(2)
    yield "the last old node leads two new ones", old
    nodes.stop(2)
    nodes.start_as(2, NEW)
    yield "it is stopped, and upgraded", NEW


def upgrade(old: Build, directory: Path) -> Checker:
    nodes = Nodes(directory, old)
    clients = {f"{build.name}-{kind}": (build, more) for build in (old, NEW) for kind, more in CLIENT_OPTIONS.items()}
    with ExitStack() as running:
        running.callback(nodes.end)
        nodes.start()
        nodes.await_voters()
        with quorate.Pool(nodes.url()) as pool:
            for sql in fillings(TABLES, list(clients)):
                pool.exec(sql)
        writers = [Writer(name, build, nodes.url() + more, directory) for name, (build, more) in clients.items()]
        for writer in writers:
            running.callback(writer.process.kill)

        for step, leader in steps(nodes, writers, old):
            nodes.await_voters()
            await_writes(writers)
            print(f"  {nodes}  {step}", flush=True)
            assert leader in (None, nodes.builds[nodes.leader()]), "an election has replaced the leader that this step needs"
            # After each step, because a later snapshot would replace a replica that differs.
            for writer in writers:
                writer.pause()
            nodes.await_equal_replicas()
            for writer in writers:
                writer.resume()
            await_writes(writers)

        for writer in writers:
            writer.finish()
        journals = [writer.journal for writer in writers]
        subprocess.check_output([sys.executable, ROOT / "tests/faults/settle.py", nodes.url(), *journals])
        # The verdict is on what the disks hold.
        nodes.end()
        for index in range(nodes.count):
            nodes.launch(index)
        with quorate.Pool(nodes.url()) as pool:
            pool.exec("CREATE TABLE restarted (n)", timeout=DEADLINE)
        nodes.await_equal_replicas()
        checker = Checker(nodes.content(), ACCOUNTS * AMOUNT, TIMEOUT + GRACE)
    for writer in writers:
        before = checker.unknown
        checker.client(writer.name, calls(writer.journal))
        if writer.name.endswith("once") and checker.unknown > before:
            checker.fault("unsettled", f"{writer.name}: {checker.unknown - before} writes have no outcome and no token")
    return checker


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    folder = Path(sys.argv[1]).resolve()
    directory = Path(tempfile.mkdtemp(prefix="quorate-upgrade-"))
    print(f"upgrade from {folder.name}, in {directory}; the leader is in brackets", flush=True)
    checker = upgrade(Build("old", folder, folder / "python"), directory)
    counts = ", ".join(f"{kind} {checker.counts[kind]}" for kind in ("lost", "doubled", "ghost", "torn", "stale", "late"))
    print(f"{checker.calls} calls, {checker.unknown} unknown, longest {checker.longest:.2f} s; {counts}; equal replicas")
    if checker.examples:
        sys.exit("\n".join(checker.examples))
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
