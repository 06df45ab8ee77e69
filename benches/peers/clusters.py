"""Three servers of quorate, of rqlite or of PostgreSQL, each with its defaults."""

from __future__ import annotations

import ctypes
import http.client
import json
import os
import subprocess
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

from callers import delayed
from servers import ROOT

# isort: split
# `servers` has made these importable.
from cluster import loopback
from dqlite_testing import DqliteNodes
from picodata_servers import PicodataServers
from processes import Processes, wait_for

NODES = 3
ACCOUNTS, BALANCE = 1000, 1000
SCHEMA = [
    "CREATE TABLE event (id INTEGER PRIMARY KEY, who INTEGER, what TEXT)",
    "CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER)",
    f"WITH RECURSIVE n (x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < {ACCOUNTS})"
    f" INSERT INTO account SELECT x, {BALANCE} FROM n",
]
# The group of distant nodes, by which the firewall knows the connections that they open.
GROUP = 61000
# <linux/sched.h>
CLONE_NEWNET = 0x40000000


class Cluster(Processes):
    """The ports of `Processes` are those on which the nodes reach each other."""

    name = ""
    is_distant = False

    def __init__(self, directory: Path, host: str, count: int) -> None:
        super().__init__(directory, host, count)
        # The calls by their table, and whether they have succeeded.
        self.calls: Counter[tuple[str, bool]] = Counter()

    def prefix(self, index: int) -> list[str]:
        return ["setpriv", "--regid", str(GROUP), "--clear-groups"] * self.is_distant

    def start(self) -> None:
        raise NotImplementedError

    def entrance(self) -> str | None:
        """Return what a client connects to, once there are three voters and a leader."""
        raise NotImplementedError

    def execute(self, sql: str) -> None:
        raise NotImplementedError

    def number(self, sql: str) -> int:
        raise NotImplementedError

    def verify(self) -> None:
        """Compare the rows and the balances with the calls. One that has failed may have been applied."""
        given = f"SELECT sum({BALANCE} - balance) FROM account WHERE id <= {ACCOUNTS // 2}"
        for table, found in (("event", self.number("SELECT count(*) FROM event")), ("account", self.number(given))):
            done, failed = self.calls[table, True], self.calls[table, False]
            if not done <= found <= done + failed:
                raise SystemExit(f"{self.name} has {found} writes in {table}; {done} have succeeded, and {failed} failed")
        if (total := self.number("SELECT sum(balance) FROM account")) != ACCOUNTS * BALANCE:
            raise SystemExit(f"the balances of {self.name} add up to {total}")


class Quorate(DqliteNodes, Cluster):
    name = "quorate"

    def options(self, index: int) -> list[str]:
        return []

    def shell(self, *commands: str) -> list[str]:
        command = [os.environ["QUORATE_PROGRAM"], "sql", self.url(), ".mode csv", *commands]
        return subprocess.check_output(command, text=True).splitlines()

    def entrance(self) -> str | None:
        return ",".join(self.addresses()) if sum(",voter," in line for line in self.shell(".cluster")) == NODES else None

    def execute(self, sql: str) -> None:
        self.shell(sql)

    def number(self, sql: str) -> int:
        return int(self.shell(sql)[-1])


class Rqlite(Cluster):
    name = "rqlite"
    first_port = 4101
    first_http_port = 4001

    def start(self) -> None:
        for index in range(self.count):
            command = [*self.prefix(index), "setpriv", "--pdeathsig", "KILL", os.environ["RQLITED"], "-node-id", str(index)]
            command += ["-http-addr", self.http_address(index), "-raft-addr", self.address(index)]
            command += ["-bootstrap-expect", str(NODES), "-join", ",".join(self.addresses()), str(self.directory / str(index))]
            with (self.directory / f"{index}.log").open("ab") as log:
                self.processes[index] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def http_address(self, index: int) -> str:
        return f"{self.host}:{self.first_http_port + index}"

    def request(self, path: str, sql: str = "") -> Any:
        method, body = ("POST", json.dumps([sql])) if sql else ("GET", None)
        with closing(http.client.HTTPConnection(self.http_address(0), timeout=30)) as connection:
            connection.request(method, path, body, {"Content-Type": "application/json"})
            return json.load(connection.getresponse())

    def entrance(self) -> str | None:
        try:
            voters = {int(name): node for name, node in self.request("/nodes").items() if node["voter"]}
        except (OSError, ValueError):
            # The node is still starting.
            return None
        leaders = [self.http_address(index) for index, node in voters.items() if node["leader"]]
        return leaders[0] if leaders and len(voters) == NODES else None

    def execute(self, sql: str) -> None:
        if "error" in (result := self.request("/db/execute", sql)["results"][0]):
            raise SystemExit(f"rqlite refuses {sql}: {result['error']}")

    def number(self, sql: str) -> int:
        return int(self.request("/db/query?level=strong", sql)["results"][0]["values"][0][0])


def enter_own_network() -> None:
    """Give the calling thread, and the processes that it starts, a loopback interface and a firewall of their own."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise SystemExit(f"a delay between the nodes needs root, for a network of its own: {os.strerror(ctypes.get_errno())}")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


def keep_apart(cluster: Cluster, milliseconds: int, stack: ExitStack) -> None:
    """Lead the connections between the nodes through relays, which delay both directions. Clients connect directly."""
    cluster.is_distant, rules = True, ""
    for index in range(NODES):
        relay = stack.enter_context(delayed(cluster.address(index), milliseconds // 2, milliseconds // 2))
        rules += f"meta skgid {GROUP} tcp dport {cluster.port(index)} dnat to {relay}; "
    table = f"table ip {cluster.name} {{ chain out {{ type nat hook output priority -100; {rules}}}; }}"
    subprocess.run(["nft", "-f", "-"], input=table, text=True, check=True)


def replicated_postgres(milliseconds: int, stack: ExitStack) -> str:
    """Return the connection string of a primary whose commits wait for one of two standbys, which are so far away."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-standbys-")))
    servers = PicodataServers(folder, loopback(), NODES)
    stack.callback(servers.end)
    servers.give_away(folder)
    servers.run("initdb", "--auth=trust", "--username=postgres", "-D", folder / "0")
    with (folder / "0/pg_hba.conf").open("a") as rules:
        rules.write("host all all samenet trust\nhost replication all samenet trust\n")
    primary, half = servers.address(0), milliseconds // 2
    host, port = (stack.enter_context(delayed(primary, half, half)) if milliseconds else primary).split(":")
    for index in range(NODES):
        data = folder / str(index)
        if index:
            servers.run("pg_basebackup", "-d", f"postgres://postgres@{primary}", "-D", data, "-c", "fast")
            (data / "standby.signal").touch()
        with (data / "postgresql.conf").open("a") as settings:
            settings.write(f"listen_addresses = '{servers.host}'\nport = {servers.port(index)}\n")
            settings.write("unix_socket_directories = ''\nsynchronous_standby_names = 'ANY 1 (*)'\n")
            settings.write(f"primary_conninfo = 'host={host} port={port} user=postgres'\n")
        servers.restart(index)
    return f"postgres://postgres@{primary}/postgres?sslmode=disable"


@contextmanager
def running(kind: type[Cluster], milliseconds: int = 0) -> Iterator[Cluster]:
    """Yield a cluster with its tables, and verify them afterwards. A round trip between the nodes needs `enter_own_network`."""
    os.environ.setdefault("QUORATE_PROGRAM", str(ROOT / "target/prefix/bin/quorate"))
    with ExitStack() as stack:
        cluster = kind(Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-writers-"))), loopback(), NODES)
        if milliseconds:
            keep_apart(cluster, milliseconds, stack)
        stack.callback(cluster.end)
        cluster.start()
        wait_for(f"three voters of {cluster.name}", cluster.entrance)
        for statement in SCHEMA:
            cluster.execute(statement)
        yield cluster
        cluster.verify()
