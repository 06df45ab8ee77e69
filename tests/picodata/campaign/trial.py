"""One cluster, all its clients, and the events, one after the other."""

from __future__ import annotations

import itertools
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from addresses import SEEDS, route
from clients import Client, Load
from judge import Cell, Stored, judge, tally
from network import Network
from pg_wire import ServerError
from real_picodata import PASSWORD, RealPicodata, parse_layout
from report import ORIGINAL

T = TypeVar("T")
LAYOUTS = {"one-tier": "2x2", "unequal-tiers": "2,other=1/30", "arbiter": "1x2,arbiter=1/0"}
ADDRESSES = ["direct", "mapped", "silent", "wildcard"]
# Those that may damage the cluster come last.
EVENTS = ["none", "partition", "kill", "rolling-restart", "safe-join", "safe-expel", "join", "expel"]
USERS = {"full": "admin", "ordinary": "app"}
URLS = {
    "quorate": "picodata://{}/any?sslmode=disable",
    "exactly_once": "picodata://{}/any?sslmode=disable&exactly_once=on",
    ORIGINAL: "postgres://{}/any?sslmode=disable",
}
# In seconds: until the cluster marks a silent instance as offline; how long a fault lasts after that; how long calls go on
# after an event; and the limit of wait_balanced.
OFFLINE, FAULT, AFTER, BALANCING = 10, 10, 10, 150


class Plan(NamedTuple):
    layout: str
    # Either `wildcard` alone, or others.
    addresses: list[str]
    events: list[str]
    rate: float
    timeout: float
    client: Path
    directory: Path


@dataclass
class Result:
    cells: dict[Cell, Counter[str]] = field(default_factory=dict)
    # What fails the campaign besides the counts, and what is only worth knowing.
    faults: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


class Cluster(RealPicodata):
    """Each instance has a machine of its own."""

    def __init__(self, plan: Plan, network: Network) -> None:
        super().__init__(plan.directory, "", LAYOUTS[plan.layout])
        self.network, self.is_wildcard = network, plan.addresses == ["wildcard"]

    def host_of(self, index: int) -> str:
        return self.network.host(index)

    def prefix(self, index: int) -> list[str]:
        return self.network.prefix(index)

    def port(self, index: int) -> int:
        return self.first_port

    def configuration(self, index: int) -> dict[str, object]:
        found: dict[str, Any] = super().configuration(index)
        if self.is_wildcard:
            found["instance"]["pgproto"] = {"listen": f"0.0.0.0:{self.first_port}"}
        return found

    def wait_for(self, what: str, condition: Callable[[], T | None]) -> T:
        """Extend the raft log now and then: an instance whose request to be online has met a conflict repeats it only then."""
        turns = itertools.count(1)

        def nudging() -> T | None:
            if next(turns) % 40 == 0:
                with suppress(OSError, ServerError):
                    self.ask(self.alive()[0], "INSERT INTO nudge VALUES (1) ON CONFLICT DO REPLACE", 1)
            return condition()

        return super().wait_for(what, nudging)


class Trial:
    def __init__(self, plan: Plan) -> None:
        tiers = parse_layout(LAYOUTS[plan.layout])
        # Two replicasets join.
        self.network = Network(sum(tier.replicasets * tier.factor for tier in tiers) + 2 * tiers[0].factor)
        self.plan, self.cluster, self.result = plan, Cluster(plan, self.network), Result()
        self.clients: dict[tuple[str, str, str], Client] = {}
        self.load = Load([], plan.rate, plan.timeout)
        self.joined: list[list[int]] = []
        self.judged: list[str] = []
        self.event = "the start"
        self.began = time.monotonic()

    def say(self, text: str) -> None:
        print(f"{self.plan.directory.name}, {time.monotonic() - self.began:.0f} s: {text}", flush=True)

    def run(self) -> Result:
        try:
            self.start()
            for event in self.plan.events:
                self.event = event
                self.run_event()
        except (OSError, RuntimeError) as error:
            self.result.faults.append(f"{self.plan.directory.name} has not got through {self.event}: {error}")
            self.say(self.result.faults[-1])
        finally:
            for client in self.clients.values():
                client.end()
            self.cluster.end()
        self.record()
        return self.result

    def client(self, name: str, prefix: list[str], url: str, number: int) -> Client:
        return Client([*prefix, str(self.plan.client), url], self.plan.directory / f"{name}.log", number)

    def start(self) -> None:
        cluster = self.cluster
        cluster.start()
        cluster.rows("CREATE TABLE IF NOT EXISTS item (id INT PRIMARY KEY)")
        cluster.rows("CREATE TABLE IF NOT EXISTS counter (id INT PRIMARY KEY, n INT)")
        cluster.rows("CREATE TABLE IF NOT EXISTS nudge (id INT PRIMARY KEY) DISTRIBUTED GLOBALLY")
        # The first write with the option creates the table of receipts.
        url = URLS["exactly_once"].format(f"admin:{PASSWORD}@{cluster.address(0)}")
        first = self.client("first", [], f"{url}&topology=off", 0)
        error = first.run("insert", 120)
        first.end()
        if error:
            raise RuntimeError(error)
        cluster.rows(f"CREATE USER IF NOT EXISTS app WITH PASSWORD '{PASSWORD}' USING md5")
        for right, table in itertools.product(["READ", "WRITE"], ["item", "counter", "quorate_receipts"]):
            cluster.rows(f"GRANT {right} ON TABLE {table} TO app")
        for address in self.plan.addresses:
            prefix, hosts = route(address, self.network, cluster)
            for rights, driver in itertools.product(USERS, URLS):
                url = URLS[driver].format(f"{USERS[rights]}:{PASSWORD}@{','.join(hosts)}")
                client = self.client(f"{address}-{rights}-{driver}", prefix, url, len(self.clients) + 1)
                self.clients[address, rights, driver] = client
                rows = ", ".join(f"({key}, 0)" for key in client.counters)
                cluster.rows(f"INSERT INTO counter VALUES {rows} ON CONFLICT DO NOTHING")
        self.load.clients += self.clients.values()
        threading.Thread(target=self.keep_rebalancer_awake, daemon=True).start()
        self.say("started")

    def keep_rebalancer_awake(self) -> None:
        while True:
            time.sleep(20)
            if self.event.endswith(("join", "expel")):
                self.cluster.wake_rebalancer()

    def run_event(self) -> None:
        if self.event.endswith("expel") and not self.joined:
            self.joined.append(self.cluster.join())
            self.cluster.wait_until_balanced()
        events: dict[str, Callable[[], None]] = {
            "none": lambda: time.sleep(FAULT),
            "partition": self.partition,
            "kill": self.kill,
            "rolling-restart": self.rolling_restart,
            "safe-join": lambda: self.safely(self.join),
            "safe-expel": lambda: self.safely(self.expel),
            "join": self.join,
            "expel": self.expel,
        }
        # No lower than needed, since a busy machine would take healthy instances offline.
        offline = OFFLINE if self.event in ("partition", "kill") else 30
        self.cluster.rows(f"ALTER SYSTEM SET governor_auto_offline_timeout = {offline}")
        # A statement for a dead master keeps its place until that is back. By default, an instance soon answers no client.
        self.cluster.rows("ALTER SYSTEM SET sql_runtime_concurrency_max = 100000")
        with self.load.running(self.event):
            time.sleep(2)
            events[self.event]()
            self.cluster.wait_until_balanced()
            time.sleep(AFTER)
        self.judge()
        self.say(f"{self.event} is judged")

    def partition(self) -> None:
        self.network.mute_to_servers(SEEDS[0], True)
        self.cluster.wait_for_state(SEEDS[0], "Offline")
        time.sleep(FAULT)
        self.network.mute_to_servers(SEEDS[0], False)
        # The instance itself has never learned that it was offline.
        self.cluster.wait_for_state(SEEDS[0], "Online")

    def kill(self) -> None:
        self.cluster.kill(SEEDS[1])
        self.cluster.wait_for_state(SEEDS[1], "Offline")
        time.sleep(FAULT)
        self.cluster.restart(SEEDS[1])
        self.cluster.wait_for_state(SEEDS[1], "Online")

    def rolling_restart(self) -> None:
        for index in self.cluster.members():
            process = self.cluster.running(index)
            process.terminate()
            with suppress(subprocess.TimeoutExpired):
                process.wait(30)
            self.cluster.kill(index)
            self.cluster.wait_for_state(index, "Offline")
            self.cluster.restart(index)
            self.cluster.wait_for_state(index, "Online")
            self.cluster.wait_until_serving(index)

    def join(self) -> None:
        self.joined.append(self.cluster.join())

    def expel(self) -> None:
        self.cluster.expel(self.joined.pop())

    def safely(self, change: Callable[[], None]) -> None:
        """Make a change by the procedure of the manual."""
        with self.load.without_writes():
            change()
            began = time.monotonic()
            error = self.clients[self.plan.addresses[0], "full", "quorate"].run("wait_balanced", BALANCING)
            text = f"{self.plan.directory.name}, {self.event}: wait_balanced took {time.monotonic() - began:.0f} s"
            if error:
                self.result.faults.append(f"{text}, and failed: {error}")
                self.cluster.wait_until_balanced()
            else:
                self.result.notes.append(text)

    def stored(self) -> Stored:
        items = Counter(int(key) for (key,) in self.cluster.rows("SELECT id FROM item"))
        return Stored(items, {int(key): int(n) for key, n in self.cluster.rows("SELECT id, n FROM counter")})

    def judge(self) -> None:
        # A query on all replicasets can freeze their masters while buckets move, and leaves out an instance that is offline.
        self.cluster.wait_until_balanced()
        calls = [call for client in self.clients.values() for call in client.calls]
        judge(calls, self.stored(), self.event, lambda key: bool(self.cluster.rows(f"SELECT id FROM item WHERE id = {key}")))
        self.judged.append(self.event)

    def record(self) -> None:
        """Fill the cells of the events that were judged, and list each call that has gone wrong."""
        with open(self.plan.directory / "calls.log", "w") as log:
            for (address, rights, driver), client in self.clients.items():
                for event in self.judged:
                    cell = Cell(self.plan.layout, address, rights, event, driver)
                    self.result.cells[cell] = tally(call for call in client.calls if call.event == event)
                for call in client.calls:
                    if marks := [column for column in tally([call]) if column != "calls"]:
                        when = time.strftime("%T", time.localtime(call.began))
                        print(when, address, rights, call.event, driver, call.kind, call.key, *marks, call.error, file=log)
                if client.crashes:
                    text = f"{self.plan.layout} {address} {rights} {driver}: crashes: {client.crashes}"
                    (self.result.notes if driver == ORIGINAL else self.result.faults).append(text)
