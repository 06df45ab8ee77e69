"""A cluster of real Picodata instances, run by the program that QUORATE_PICODATA names."""

from __future__ import annotations

import json
import os
import re
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple, TypeVar

from pg_wire import ServerError, query
from processes import Processes

T = TypeVar("T")
PASSWORD = "T0psecret"
# `admin` may do everything. `tester` may create tables and procedures, and read all tables. `few` may only log in.
USERS = [
    f"CREATE USER IF NOT EXISTS tester WITH PASSWORD '{PASSWORD}' USING md5",
    "GRANT CREATE TABLE TO tester",
    "GRANT READ TABLE TO tester",
    "GRANT CREATE PROCEDURE TO tester",
    f"CREATE USER IF NOT EXISTS few WITH PASSWORD '{PASSWORD}' USING md5",
]
# How long a cluster may take to start and to distribute its buckets, in seconds.
DEADLINE = 300.0


class Tier(NamedTuple):
    name: str
    replicasets: int
    factor: int
    is_synchronous: bool
    # None stands for the cluster's number.
    buckets: int | None = None


def parse_layout(layout: str) -> list[Tier]:
    """Parse `[TIER=]REPLICASETS[xFACTOR][s][/BUCKETS]`, or several with commas between.

    `s` asks for synchronous replication. A tier with 0 buckets is one of arbiters.
    """
    tiers = []
    for part in layout.split(","):
        found = re.fullmatch(r"(?:(\w+)=)?([1-9]\d*)(?:x([1-9]))?(s?)(?:/(\d+))?", part)
        if not found:
            raise ValueError(f"{part!r} is no layout such as 3, 2x2, 1x3s, 2,cold=1 or 1x2,arbiter=1/0")
        buckets = int(found[5]) if found[5] else None
        tiers.append(Tier(found[1] or "default", int(found[2]), int(found[3] or 1), bool(found[4]), buckets))
    return tiers


def program() -> str:
    path = os.environ.get("QUORATE_PICODATA", "")
    if not os.access(path, os.X_OK):
        raise RuntimeError(f"QUORATE_PICODATA must be the path of the program picodata, and is {path!r}")
    return os.path.abspath(path)


class RealPicodata(Processes):
    """The instances are numbered tier by tier and replicaset by replicaset. The first of a replicaset begins as its master."""

    first_port = 4327
    # A tenth of the default, so that a new cluster has fewer to move.
    buckets = 300

    def __init__(self, directory: Path, host: str, layout: str) -> None:
        self.tiers = parse_layout(layout)
        self.places = [
            (tier.name, replicaset + 1, member + 1)
            for tier in self.tiers
            for replicaset in range(tier.replicasets)
            for member in range(tier.factor)
        ]
        self.expelled: set[int] = set()
        super().__init__(directory, host, len(self.places))

    def name(self, index: int) -> str:
        return "{}_{}_{}".format(*self.places[index])

    def url(self, user: str = "admin") -> str:
        return f"picodata://{user}:{PASSWORD}@{','.join(self.addresses())}/any"

    def start(self) -> None:
        # One after the other, so that the raft ids and the masters are the same in every run.
        for index in range(self.count):
            self.launch(index)
            self.wait_until_serving(index)
        for sql in USERS:
            self.rows(sql)
        self.wait_until_balanced()

    def restart(self, index: int) -> None:
        """Start an instance again. It may need others that are still down, so this does not wait for it."""
        if self.processes[index] is not None:
            raise RuntimeError(f"instance {index} runs already")
        self.launch(index)

    def join(self) -> list[int]:
        """Add a replicaset to the first tier, and return its instances once they are online. Buckets move after that."""
        tier = self.tiers[0]
        self.tiers[0] = tier._replace(replicasets=tier.replicasets + 1)
        replicaset = 1 + max(number for name, number, _ in self.places if name == tier.name)
        added = list(range(self.count, self.count + tier.factor))
        for member, index in enumerate(added):
            self.places.append((tier.name, replicaset, member + 1))
            self.processes.append(None)
            self.count += 1
            self.launch(index)
            self.wait_until_serving(index)
        return added

    def expel(self, replicaset: list[int]) -> None:
        """Expel all instances of a replicaset of the first tier. Return once that is accepted; buckets move after that."""
        self.tiers[0] = self.tiers[0]._replace(replicasets=self.tiers[0].replicasets - 1)
        self.expelled.update(replicaset)
        password = self.directory / "password"
        password.write_text(PASSWORD)
        peer = self.peer_address(self.alive()[0])
        login = ["--peer", f"admin@{peer}", "--password-file", password.name, "--auth-type", "md5"]
        # The master comes last, so that no replica takes over.
        for index in sorted(replicaset, key=self.masters().__contains__):
            ((uuid,),) = self.rows(f"SELECT uuid FROM _pico_instance WHERE name = '{self.name(index)}'")
            # The command itself would wait until the buckets have moved.
            words = [program(), "expel", "--force", *login, uuid]
            with subprocess.Popen(words, stdout=subprocess.DEVNULL, cwd=self.directory) as command:
                try:
                    self.wait_for_state(index, "Expelled", "target_state")
                finally:
                    command.kill()

    def wake_rebalancer(self) -> None:
        """vshard's rebalancer misses a change of weights that comes during one of its rounds, and then sleeps for an hour."""
        for index, process in enumerate(self.processes):
            if process is not None:
                with suppress(OSError), socket.socket(socket.AF_UNIX) as console:
                    console.settimeout(1)
                    console.connect(os.path.relpath(self.directory / str(index) / "admin.sock"))
                    console.sendall(b"\\set language lua\nvshard.storage.rebalancer_wakeup()\n")
                    console.shutdown(socket.SHUT_WR)
                    while console.recv(1024):
                        pass

    def peer_address(self, index: int) -> str:
        return f"{self.host_of(index)}:{self.port(index) - 1000}"

    def configuration(self, index: int) -> dict[str, object]:
        tiers: dict[str, dict[str, object]] = {}
        for one in self.tiers:
            buckets = self.buckets if one.buckets is None else one.buckets
            tiers[one.name] = {"replication_factor": one.factor, "bucket_count": buckets}
            if one.is_synchronous:
                tiers[one.name]["replication_mode"] = "sync"
        tier, replicaset, _ = self.places[index]
        instance = {
            "name": self.name(index),
            "tier": tier,
            "replicaset_name": f"{tier}_{replicaset}",
            "peer": [self.peer_address(0)],
            "memtx": {"memory": "512M"},
            "http": {"enabled": False},
            "iproto": {"listen": self.peer_address(index)},
            "pgproto": {"listen": self.address(index)},
        }
        return {"cluster": {"name": "test", "tier": tiers}, "instance": instance}

    def launch(self, index: int) -> None:
        data = self.directory / str(index)
        data.mkdir(exist_ok=True)
        # JSON is YAML.
        (data / "picodata.yaml").write_text(json.dumps(self.configuration(index)))
        environment = {name: value for name, value in os.environ.items() if not name.startswith("PICODATA_")}
        environment["PICODATA_ADMIN_PASSWORD"] = PASSWORD
        command = [*self.prefix(index), "setpriv", "--pdeathsig", "KILL", "--", program(), "run", "--config", "picodata.yaml"]
        with open(self.directory / f"{index}.log", "ab") as log:
            self.processes[index] = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=data, env=environment
            )

    def ask(self, index: int, sql: str, timeout: float = 10) -> list[list[str]]:
        return query(self.address(index), "admin", PASSWORD, sql, timeout)

    def members(self) -> list[int]:
        return [index for index in range(self.count) if index not in self.expelled]

    def alive(self) -> list[int]:
        return [index for index in self.members() if self.processes[index] is not None]

    def wait_for(self, what: str, condition: Callable[[], T | None]) -> T:
        """Call `condition` until it returns a value that is not None, and no error of a server."""
        end, last = time.monotonic() + DEADLINE, ""
        while time.monotonic() < end:
            for index in self.alive():
                if self.running(index).poll() is not None:
                    log = (self.directory / f"{index}.log").read_text(errors="replace")
                    raise RuntimeError(f"instance {index} has ended: {log[-2000:]}")
            try:
                if (found := condition()) is not None:
                    return found
            except (OSError, ServerError) as error:
                last = f": {error}"
            time.sleep(0.4)
        raise TimeoutError(f"waited {DEADLINE:.0f} s for {what}{last}")

    def rows(self, sql: str) -> list[list[str]]:
        """Run a statement that may be run twice, until it succeeds."""
        return self.wait_for(f"an answer to {sql[:40]}…", lambda: self.ask(self.alive()[0], sql, 60))

    def leader(self) -> int:
        """Return the raft leader that the first running instance names, which may be one that was killed."""
        sql = "SELECT name FROM _pico_instance WHERE raft_id = (SELECT pico_raft_leader_id())"
        ((name,),) = self.wait_for("a leader", lambda: self.ask(self.alive()[0], sql) or None)
        return [self.name(index) for index in range(self.count)].index(name)

    def make_master(self, index: int) -> None:
        """Ask for an instance to become the master of its replicaset."""
        tier, replicaset, _ = self.places[index]
        self.rows(f"UPDATE _pico_replicaset SET target_master_name = '{self.name(index)}' WHERE name = '{tier}_{replicaset}'")

    def masters(self) -> list[int]:
        names = [name for (name,) in self.rows("SELECT current_master_name FROM _pico_replicaset")]
        return [index for index in range(self.count) if self.name(index) in names]

    def wait_until_serving(self, index: int) -> None:
        sql = f"SELECT current_state, target_state FROM _pico_instance WHERE name = '{self.name(index)}'"
        self.wait_for(f"instance {index}", lambda: str(self.ask(index, sql)).count("Online") == 2 or None)

    def wait_for_state(self, index: int, state: str, column: str = "current_state") -> None:
        """Wait until the first of the other instances lists an instance in a state."""
        sql = f"SELECT {column} FROM _pico_instance WHERE name = '{self.name(index)}'"
        witness = next(other for other in self.alive() if other != index)
        self.wait_for(f"instance {index} to be {state}", lambda: state in str(self.ask(witness, sql)) or None)

    def wait_until_balanced(self) -> None:
        """Wait until all instances are online, and each knows that every replicaset has its share of the buckets."""
        for index in self.members():
            self.wait_until_serving(index)
        for index in self.expelled:
            self.wait_for_state(index, "Expelled")
        for tier in self.tiers:
            if tier.buckets != 0:
                self.wait_for(f"the buckets of {tier.name}", partial(self.even_shares, tier))

    def even_shares(self, tier: Tier) -> dict[str, int] | None:
        """Return the number of buckets of each replicaset, if they are even and all instances agree."""
        # An arbiter has no map.
        arbiters = {one.name for one in self.tiers if one.buckets == 0}
        routers = [index for index in self.members() if self.places[index][0] not in arbiters]
        maps = (json.loads(self.ask(index, f"SELECT _pico_bucket('{tier.name}')")[0][0]) for index in routers)
        first = next(maps)
        shares: dict[str, int] = {}
        for part in first:
            owner = part["current_replicaset_uuid"]
            shares[owner] = shares.get(owner, 0) + part["bucket_id_end"] - part["bucket_id_start"] + 1
        is_even = len(shares) == tier.replicasets and max(shares.values()) <= 1.03 * min(shares.values())
        is_settled = is_even and all(part["state"] == "active" for part in first) and all(one == first for one in maps)
        return shares if is_settled else None
