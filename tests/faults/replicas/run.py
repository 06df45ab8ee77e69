"""The campaign for local reads: processes read the directory of their machine, while they and the nodes suffer faults.

Porcupine judges the reads with the defaults, and the transactions. Reads with `max_staleness` are compared with the writes
before them.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import causes
import history
import quorate
from ledger import Call
from network import Network

CLIENT = Path(__file__).with_name("client.py")
# In nanoseconds.
STALENESS = 300_000_000
OPTIONS = "timeout=1s&network_latency=30ms&snapshot_params=64,128"
SCHEMA = """CREATE TABLE debit (key, value, pad); CREATE TABLE credit (key, value, pad); CREATE TABLE churn (bytes);
    CREATE INDEX debits ON debit (key); CREATE INDEX credits ON credit (key);
    CREATE TRIGGER balance AFTER INSERT ON debit BEGIN INSERT INTO credit VALUES (new.key, new.value, new.pad); END;
    CREATE TABLE ballast AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100) SELECT i FROM n"""
# A checkpoint, two changes of the schema, and one that moves all pages.
CHANGES = [
    "REPLACE INTO churn (rowid, bytes) VALUES (1, randomblob(4200000))",
    "CREATE INDEX IF NOT EXISTS extra ON credit (value)",
    "DROP INDEX IF EXISTS extra",
    "VACUUM",
]
# dqlite gives up a transfer if the node has not caught up within an election timeout.
LEAVE_A_NODE_BEHIND = {"kill a node", "stop the leader", "stop a follower", "cut off the leader", "cut off a follower"}
# The calls of each kind that a run needs, for its verdict to say something about them.
FEWEST = {"write": 1, "write after reads": 5, "read-local": 1, "stale-local": 1, "before-write-local": 20, "large-local": 5}
FEWEST |= {"read-vfs": 1, "stale-vfs": 1, "before-write-vfs": 20, "after-write-vfs": 5, "read-forked": 3}


def stale_faults(calls: Sequence[Call]) -> Iterator[str]:
    """Compare each read with `max_staleness` with the writes of its key, and with the reads of its client before it."""
    writes: dict[int, list[Call]] = defaultdict(list)
    for call in calls:
        if call.kind == "write":
            writes[call.key].append(call)
    seen: dict[tuple[str, int], set[str]] = defaultdict(set)
    for read in sorted((call for call in calls if call.kind.startswith("stale")), key=lambda call: call.begin):
        found = set(read.values)
        missed = [write for write in writes[read.key] if write.outcome == "ok" and write.values[0] not in found]
        if any(write.end < read.begin - STALENESS for write in missed):
            yield "older than the bound"
        if any(write.client == read.client and write.end < read.begin for write in missed):
            yield "without its own write"
        if not seen[read.client, read.key] <= found:
            yield "back in time"
        if found - {write.values[0] for write in writes[read.key] if write.outcome != "refused" and write.begin < read.end}:
            yield "with a write that was never made"
        seen[read.client, read.key] = found


def kill(client: subprocess.Popen[bytes]) -> None:
    """End a client and the children that it has forked. The host of its node is in another group."""
    os.killpg(client.pid, signal.SIGKILL)
    client.communicate()


class Campaign:
    def __init__(self, network: Network, folder: Path, machines: int, seed: int) -> None:
        self.network, self.folder, self.machines, self.chance = network, folder, machines, random.Random(seed)
        self.clients: dict[tuple[int, str], subprocess.Popen[bytes]] = {}
        self.started = 0
        self.url = f"dqlite://{','.join(map(self.address, range(machines)))}/main?timeout=3s"

    def address(self, machine: int) -> str:
        return f"{self.network.host(machine)}:9001"

    def start(self, machine: int, kind: str) -> None:
        self.started += 1
        url = f"dqlite://{self.folder}/{machine}/main?{OPTIONS}&sslmode=disable&address={self.address(machine)}"
        url += f"&join={self.address(0)}" * (machine > 0)
        if kind.startswith("vfs remote"):
            url = self.url
        url += f"&max_staleness={STALENESS}ns" * kind.endswith("stale") + "&early_answers=on" * ("early" in kind)
        name = f"{kind.replace(' ', '-')}{self.started}"
        command = [*self.network.prefix(machine), sys.executable, str(CLIENT), name, kind.split()[-1], url]
        command.append(str(self.folder / "journal"))
        with (self.folder / "errors").open("ab") as errors:
            client = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, process_group=0)
        self.clients[machine, kind] = client
        if client.stdout is None or not client.stdout.readline():
            raise SystemExit(f"a client has not opened {url}: see {self.folder}/errors")

    def signal_node(self, machine: int, number: int) -> None:
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                words = (process / "cmdline").read_text().split("\0")
                if words[:2] == ["quorate", "host"] and words[-2] == f"{self.folder}/{machine}":
                    os.kill(int(process.name), number)

    def fault(self, name: str, cluster: quorate.Cluster, pool: quorate.Pool) -> None:
        leader = [self.address(machine) for machine in range(self.machines)].index(cluster.leader())
        # Long enough for the writers to give up their calls, and to write to the next leader.
        other, pause = (leader + 1) % self.machines, self.chance.uniform(3, 4)
        if name in ("cut off the leader", "cut off a follower"):
            self.network.isolate(leader if name == "cut off the leader" else other, True)
            time.sleep(pause)
            self.network.isolate(leader if name == "cut off the leader" else other, False)
        elif name in ("stop the leader", "stop a follower"):
            self.signal_node(leader if name == "stop the leader" else other, signal.SIGSTOP)
            time.sleep(pause)
            self.signal_node(leader if name == "stop the leader" else other, signal.SIGCONT)
        elif name == "kill a node":
            self.signal_node(self.chance.choice([leader, other]), signal.SIGKILL)
            time.sleep(pause)
        elif name == "transfer":
            cluster.transfer(next(node.id for node in cluster.nodes() if node.address == self.address(other)))
        elif name == "kill a reader":
            for kind in ("read", "transact", "vfs transact"):
                kill(self.clients[leader, kind])
                self.start(leader, kind)
        elif name == "stop a reader":
            # Not the one with transactions, which may hold the write lock.
            reader = self.clients[leader, self.chance.choice(["read", "vfs read"])]
            reader.send_signal(signal.SIGSTOP)
            try:
                for change in CHANGES:
                    pool.exec(change)
            finally:
                reader.send_signal(signal.SIGCONT)
        else:
            pool.exec(self.chance.choice(CHANGES))

    def run(self, seconds: float) -> Counter[str]:
        # The writers begin before their cluster is complete.
        with causes.injected("no such table", aftermath=1):
            for machine in range(self.machines):
                self.start(machine, "write")
            with quorate.Pool(self.url) as pool:
                # A write between the tables and their trigger would lack its credit.
                pool.exec(f"BEGIN IMMEDIATE; {SCHEMA}; COMMIT", timeout=30)
        names = ["kill a node", "kill a reader", "stop a reader", "change", "stop the leader"]
        names += ["cut off the leader", "cut off a follower", "stop a follower", "transfer"] * (self.machines > 1)
        faults: Counter[str] = Counter()
        with quorate.Pool(self.url) as pool, quorate.Cluster(self.url) as cluster:
            for machine in range(self.machines):
                for kind in ["read", "stale", "transact", "vfs read", "vfs transact", "vfs early write"]:
                    self.start(machine, kind)
            for kind in ["vfs stale", "vfs remote transact"]:
                self.start(self.machines - 1, kind)
            end = time.monotonic() + seconds
            while time.monotonic() < end:
                for name in self.chance.sample(names, len(names)):
                    time.sleep(0.7)
                    try:
                        with causes.injected("leadership transfer failed" * (name in LEAVE_A_NODE_BEHIND)):
                            self.fault(name, cluster, pool)
                        faults[name] += 1
                    except quorate.Error as error:
                        causes.note(error)
                        print(f"not done: {name}: {error}")
        return faults

    def stored(self) -> list[str]:
        """End the clients that write, and return all values. The others keep the nodes running."""
        for place in [place for place in self.clients if place[1] != "read"]:
            kill(self.clients.pop(place))
        with quorate.Pool(f"{self.url}&consistency=linearizable") as pool:
            return [value for (value,) in pool.query("SELECT value FROM debit", timeout=30)]

    def end(self) -> None:
        for client in self.clients.values():
            kill(client)
        for machine in range(self.machines):
            self.signal_node(machine, signal.SIGKILL)


def judge(folder: Path, stored: Sequence[str]) -> Counter[str]:
    journal = [Call(*json.loads(line)) for line in (folder / "journal").read_text().splitlines()]
    # A write has a line before its call, and one after it.
    calls = [call for call in journal if call.kind != "write"]
    calls += {call.values[0]: call for call in journal if call.kind == "write"}.values()
    kinds = Counter(call.kind for call in calls if call.outcome == "ok")
    kinds["write after reads"] = sum(call.found is not None for call in calls)
    kinds.setdefault("after-write-local", 0)
    print("calls:", dict(sorted(kinds.items())))
    failures = Counter(stale_faults(calls))
    failures.update("a part of a commit" for call in calls if call.outcome == "torn")
    failures.update("a transaction has left its snapshot" for call in calls if call.outcome == "unrepeatable")
    failures.update("a forked child has crashed" for call in calls if call.outcome == "crashed")
    failures.update(f"too few calls of the kind {kind}" for kind, fewest in FEWEST.items() if kinds[kind] < fewest)
    # A transaction's first read stands for the others, which are equal to it and end later.
    current = [call for call in calls if not call.kind.startswith("stale") and call.form != "repeated"]
    # Porcupine's program needs a last read, to know which writes with an unknown outcome have taken effect.
    last_write = max(call.end for call in calls if call.kind == "write")
    current += history.final_reads(calls, stored, last_write + 1, time.monotonic_ns())
    failures.update(f"Porcupine: {failure.kind}" for _, failure in history.judge(current, [], folder))
    return failures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=60, help="after so many, no further round of all faults begins")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--machines", type=int, choices=[1, 3], default=3)
    asked = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="quorate-replicas-")).resolve()
    campaign = Campaign(Network(asked.machines), folder, asked.machines, asked.seed)
    try:
        print("faults:", dict(campaign.run(asked.seconds)))
        stored = campaign.stored()
    finally:
        campaign.end()
    if failures := judge(folder, stored):
        raise SystemExit(f"FAILED: {dict(failures)}; the journal is in {folder}")
    shutil.rmtree(folder)
    print("no read was stale")


if __name__ == "__main__":
    with causes.watched():
        main()
