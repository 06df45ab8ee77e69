"""The databases of the campaign. Each server has its own machine in the campaign's network.

The tables are read by programs other than the driver: go-dqlite's shell, psql, and the client of bindings/testing/pg_wire.py.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterable
from functools import partial
from pathlib import Path

from commits import MONITOR_PORT, Commits
from network import Network, run

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bindings/testing"))

from dqlite_testing import DqliteNodes, is_stock  # noqa: E402
from picodata_servers import PicodataServers  # noqa: E402
from processes import wait_for  # noqa: E402
from real_picodata import RealPicodata, parse_layout  # noqa: E402

TABLES = [
    "CREATE TABLE written (client TEXT, n BIGINT)",
    "CREATE TABLE counter (client TEXT PRIMARY KEY, n BIGINT)",
    "CREATE TABLE account (id BIGINT PRIMARY KEY, amount BIGINT)",
]
ACCOUNTS, AMOUNT = 10, 100
# The size of a node's disk, which is more than a run writes.
DISK = "256m"


def fillings(tables: list[str], clients: list[str]) -> list[str]:
    accounts = ", ".join(f"({number}, {AMOUNT})" for number in range(ACCOUNTS))
    counters = ", ".join(f"('{client}', 0)" for client in clients)
    return [*tables, f"INSERT INTO account VALUES {accounts}", f"INSERT INTO counter VALUES {counters}"]


class Machines:
    """The part that all databases share: a machine for each server."""

    network: Network
    processes: list[subprocess.Popen[bytes] | None]
    # The number of servers that always run.
    residents = 1
    # The number of machines for servers that join and leave.
    guests = 0
    tables = TABLES
    counters: tuple[str, ...] = ("counter",)
    # Whether many rows are written together or not at all.
    has_transactions = True

    def host_of(self, index: int) -> str:
        return self.network.host(index)

    def prefix(self, index: int) -> list[str]:
        return self.network.prefix(index)

    def has_ended(self, index: int) -> bool:
        """Report whether a server has ended by itself."""
        process = self.processes[index]
        return process is not None and process.poll() is not None

    def revive(self) -> list[str]:
        """Restart the servers that have ended by themselves, and return the signal or the exit status of each."""
        causes = []
        for index in filter(self.has_ended, range(self.residents)):
            status = self.running(index).returncode
            causes.append(signal.Signals(-status).name if status < 0 else f"status {status}")
            last_line = (self.directory / f"{index}.log").read_text(errors="replace").strip().rpartition("\n")[2]
            print(f"server {index} has ended with {causes[-1]}; its log ends with: {last_line}", file=sys.stderr)
            self.processes[index] = None
            self.restart(index)
        return causes


class Dqlite(Machines, DqliteNodes):
    """Three nodes whose disks can be filled, and a machine for a fourth, the guest, which joins and leaves."""

    residents = GUEST = 3
    guests = 1

    def __init__(self, directory: Path, network: Network) -> None:
        super().__init__(directory, "", self.residents + self.guests)
        self.network = network
        # A node that has left returns with a new id.
        self.guest_id = self.GUEST + 1
        self.commits = Commits()
        for index in range(self.count):
            disk = directory / str(index)
            disk.mkdir()
            run("mount", "-t", "tmpfs", "-o", f"size={DISK}", "tmpfs", disk)

    def addresses(self) -> list[str]:
        """Return the addresses that clients are given. They learn that of the guest from the other nodes."""
        return [self.address(index) for index in range(self.GUEST)]

    def node_id(self, index: int) -> int:
        return self.guest_id if index == self.GUEST else index + 1

    def options(self, index: int) -> list[str]:
        return [*super().options(index), *["--monitor", f"{self.host_of(index)}:{MONITOR_PORT}"] * (not is_stock())]

    def count_commits(self) -> Commits:
        for index, process in enumerate(self.processes):
            if process is not None:
                self.commits.look(process.pid, self.host_of(index))
        return self.commits

    def start(self) -> None:
        for index in range(self.GUEST):
            self.restart(index)

    def end(self) -> None:
        super().end()
        # The directory can be removed only after the disks are unmounted.
        for index in range(self.count):
            run("umount", "--lazy", self.directory / str(index))

    def restart(self, index: int) -> None:
        if index == self.GUEST:
            # It may not become a member again, and nobody waits for it.
            self.launch(index)
        else:
            super().restart(index)

    def invite(self) -> None:
        """Start the guest, which then joins by itself."""
        self.processes[self.GUEST] = None
        self.launch(self.GUEST)

    def dismiss(self) -> None:
        """End the guest, which is no longer a member, and clear its disk."""
        self.kill(self.GUEST)
        self.guest_id += 1
        for file in (self.directory / str(self.GUEST)).iterdir():
            file.unlink()

    def former_guests(self, members: Iterable[int]) -> list[int]:
        """Return the guests that were dismissed and are members again: a new leader does not know of their removal if
        the old one was cut off."""
        return [node for node in members if self.GUEST < node < self.guest_id]

    def rows(self, sql: str) -> list[list[str]]:
        """Run a query in go-dqlite's shell, which separates the cells with bars."""

        def ask() -> list[list[str]] | None:
            command = ["dqlite", "-s", ",".join(self.addresses()), "test", sql]
            try:
                done = subprocess.run(command, capture_output=True, text=True, timeout=10)
            except subprocess.TimeoutExpired:
                return None
            if done.returncode != 0 or done.stderr or done.stdout.startswith("Error"):
                return None
            return [line.split("|") for line in done.stdout.splitlines()]

        return wait_for(f"an answer to {sql[:40]}…", ask)

    def fill_disk(self, index: int, full: bool) -> None:
        filler = self.directory / str(index) / "filler"
        if not full:
            filler.unlink(missing_ok=True)
            return
        # The error means that the disk is full, which the data may have caused already.
        with contextlib.suppress(OSError), open(filler, "wb") as file:
            while True:
                file.write(bytes(1 << 20))
                file.flush()

    def ask_for(self, commands: str) -> subprocess.Popen[str]:
        """Pass commands to the shell, which ends after some seconds, whatever their result."""
        program = [ROOT / "target/debug/quorate", "sql", f"{self.url()}?timeout=3s"]
        shell = subprocess.Popen(program, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        assert shell.stdin is not None
        shell.stdin.write(commands)
        shell.stdin.close()
        shell.stdin = None
        return shell

    def pass_leadership_on(self) -> None:
        self.ask_for(".transfer\n").communicate(timeout=30)

    def members(self) -> dict[int, str]:
        """Return the role of each node by its id, or nothing if the cluster does not respond."""
        lines = self.ask_for(".mode csv\n.cluster\n").communicate(timeout=30)[0].splitlines()[1:]
        return {int(identity): role for identity, _, role, _ in (line.split(",") for line in lines)}

    together = "group_concat(n)"


class PicodataTables(Machines, PicodataServers):
    """Three PostgreSQL servers with the tables that describe a Picodata cluster. The driver discovers them, spreads
    its calls, and ejects those that fail. Each server has only the rows that were written to it."""

    residents = 3
    together = "string_agg(n::text, ',')"

    def __init__(self, directory: Path, network: Network) -> None:
        super().__init__(directory, "", self.residents)
        self.network = network

    def url(self) -> str:
        return f"{super().url()}?placeholders=question"

    def freeze(self, index: int) -> None:
        super().freeze(index)
        self.signal_sessions(index, signal.SIGSTOP)

    def thaw(self, index: int) -> None:
        self.signal_sessions(index, signal.SIGCONT)
        super().thaw(index)

    def signal_sessions(self, index: int, number: signal.Signals) -> None:
        """Send a signal to the children of a stopped server: each session is a process."""
        server = self.running(index).pid
        for child in Path(f"/proc/{server}/task/{server}/children").read_text().split():
            os.kill(int(child), number)

    def rows(self, sql: str) -> list[list[str]]:
        """Run a statement on each server, and return the rows of all."""

        def ask(index: int) -> list[list[str]] | None:
            place = ["-h", self.host_of(index), "-p", self.port(index), "-U", "postgres", "-d", "postgres"]
            command = self.command("psql", "-X", "-A", "-t", *place, "-c", sql)
            done = subprocess.run(command, capture_output=True, text=True, cwd="/")
            return [line.split("|") for line in done.stdout.splitlines()] if done.returncode == 0 else None

        what = f"an answer to {sql[:40]}…"
        return [row for index in range(self.count) for row in wait_for(what, partial(ask, index))]


class Postgres(PicodataTables):
    """A single PostgreSQL server, whose topology is not read."""

    residents = 1

    def write(self) -> None:
        """Do nothing: there is no cluster to describe."""

    def url(self) -> str:
        return f"{super().url()}&topology=off"


class Picodata(Machines, RealPicodata):
    """A real cluster. A table needs a key there, so a row that is sent twice is refused: it counts as a ghost."""

    layout = os.environ.get("QUORATE_PICODATA_LAYOUT", "3")
    residents = sum(tier.replicasets * tier.factor for tier in parse_layout(layout))
    tables = [
        "CREATE TABLE written (client TEXT, n BIGINT, PRIMARY KEY (client, n))",
        *TABLES[1:],
        "CREATE TABLE global_counter (client TEXT PRIMARY KEY, n BIGINT) DISTRIBUTED GLOBALLY",
        "INSERT INTO global_counter VALUES ('global', 0)",
    ]
    counters = ("counter", "global_counter")
    has_transactions = False
    together = "string_agg(n::text, ',')"

    def __init__(self, directory: Path, network: Network) -> None:
        super().__init__(directory, "", self.layout)
        self.network = network

    def url(self, user: str = "admin") -> str:
        return f"{super().url(user)}?placeholders=question"

    def restart(self, index: int) -> None:
        super().restart(index)
        self.wait_until_serving(index)

    def switch_master(self, index: int) -> None:
        """Make an instance the master of its replicaset, or the next one if it is that already."""
        members = [other for other, place in enumerate(self.places) if place[:2] == self.places[index][:2]]
        self.make_master(members[(members.index(index) + (index in self.masters())) % len(members)])

    def route_to_masters(self) -> None:
        """After a switch in a synchronous tier, the instances ask the former master, which may hang (docs/picodata.md)."""
        self.rows("UPDATE _pico_tier SET target_vshard_config_version = target_vshard_config_version + 1")
        behind = "SELECT name FROM _pico_tier WHERE current_vshard_config_version <> target_vshard_config_version"
        self.wait_for("the new routes", lambda: not self.rows(behind) or None)


Servers = Dqlite | PicodataTables | Picodata
DATABASES: dict[str, type[Servers]] = {
    "dqlite": Dqlite,
    "postgres": Postgres,
    "picodata-tables": PicodataTables,
    "picodata": Picodata,
}
