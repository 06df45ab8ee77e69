"""The servers of each database, what a case may know of them, and the faults that stop them."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

from protocol import ROOT

sys.path.insert(0, str(ROOT / "bindings/testing"))

from cluster import STANDIN, loopback
from dqlite_testing import DqliteNodes
from pg_wire import query
from picodata_servers import SETTINGS, PicodataServers
from processes import wait_for
from real_picodata import PASSWORD, RealPicodata

# An election then begins after 1.5 s of silence, which a busy machine does not cause.
NODE_ARGUMENTS = ["--network-latency", "100"]
# How long a restarted server stays down at least, in seconds: long enough for several attempts to fail, and for
# the driver to check a connection that the program holds, which it does only after a pause.
DOWNTIME = 0.3
# In seconds; longer than the time after a statement in which a connection that the program holds is used without a look at its
# socket. A server that is lost within that time seems to have gone down during the next statement.
UNCHECKED = 0.1
# Seconds: longer than a pool trusts a leader that it has not heard.
UNHEARD = 1.1
HOST: str = loopback()
ACCESS = """host all guarded all scram-sha-256
host all cleartext all password
hostssl all certified all cert
host all postgres,+limited all trust
"""
ROLES = "".join(f"CREATE ROLE {name} LOGIN PASSWORD 'T0psecret';" for name in ("guarded", "cleartext", "certified"))
# The languages run a case at the same time, so each has a role with a limit of its own.
ROLES += "CREATE ROLE limited;" + "".join(
    f"CREATE ROLE limited_{name} LOGIN CONNECTION LIMIT 1 IN ROLE limited;" for name in ("rust", "c", "go", "python")
)


class Server:
    """`url` has the place `{hosts}`, and `variables` are for the cases."""

    url: str
    addresses: list[str]

    def __init__(self) -> None:
        self.stopped: list[int] = []
        self.restarting: Future[None] | None = None
        # A server ends with the thread that has started it, so one thread that stays starts them again.
        self.starter = ThreadPoolExecutor(1)
        self.variables: dict[str, str] = {}

    def command(self, word: str, index: int) -> None:
        """Run `kill` or `restart` for one instance."""
        raise NotImplementedError

    def leader(self) -> int:
        return 0

    def end(self) -> None:
        raise NotImplementedError

    def stop(self, indexes: list[int]) -> None:
        for index in indexes:
            self.command("kill", index)
            self.stopped.append(index)

    def start(self, delay: float) -> None:
        time.sleep(delay)
        while self.stopped:
            self.command("restart", self.stopped.pop(0))

    def restore(self) -> None:
        if self.restarting is not None:
            self.restarting.result()
            self.restarting = None
        self.starter.submit(self.start, 0).result()
        self.leader()

    def fault(self, name: str) -> None:
        everyone = list(range(len(self.addresses)))
        if name == "stop":
            self.stop(everyone)
            time.sleep(UNCHECKED)
        elif name == "start":
            time.sleep(DOWNTIME)
            self.restore()
        elif name == "restart":
            self.stop(everyone)
            self.restarting = self.starter.submit(self.start, DOWNTIME)
            time.sleep(UNCHECKED)
        elif name == "kill-leader":
            self.stop([self.leader()])
        else:
            raise ValueError(f"unknown fault {name}")


class Dqlite(Server):
    url = "dqlite://{hosts}/{t}"

    def __init__(self, directory: Path, count: int, first_port: int) -> None:
        super().__init__()
        self.nodes = DqliteNodes(directory, HOST, count, arguments=NODE_ARGUMENTS)
        self.nodes.first_port = first_port
        self.addresses = self.nodes.addresses()
        self.nodes.start()
        self.silent: list[int] = []

    def command(self, word: str, index: int) -> None:
        getattr(self.nodes, word)(index)

    def restore(self) -> None:
        # Only a node that is killed is sure not to take itself for the leader for a moment.
        self.stop(self.silent)
        self.silent = []
        super().restore()

    def leader(self) -> int:
        return self.nodes.leader()

    def fault(self, name: str) -> None:
        if name == "silence-leader":
            self.silent.append(self.leader())
            self.nodes.freeze(self.silent[-1])
            time.sleep(UNHEARD)
            return
        if name != "kill-followers":
            super().fault(name)
            return
        leader = self.leader()
        self.stop([index for index in range(len(self.addresses)) if index != leader])
        wait_for("the leader to step down", lambda: True if self.nodes.named_leader(leader) == "" else None)

    def end(self) -> None:
        self.nodes.end()


class Postgres(Server):
    """One plain server with TLS. Its certificate is for the name `localhost`; the user `certified` needs one too."""

    url = "postgres://postgres@{hosts}/postgres"

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.servers = PicodataServers(directory, HOST, 1)
        self.addresses = self.servers.addresses()
        data = directory / "0"
        data.mkdir()
        self.servers.give_away(data)
        self.servers.run("initdb", "--no-sync", "--encoding=UTF8", "--locale=C", "--auth=trust", "-U", "postgres", "-D", data)
        for name in ("localhost", "certified"):
            make_certificate(directory, name)
            shutil.copy(directory / f"{name}.crt", data)
        shutil.copy(directory / "localhost.key", data)
        tls = "ssl = on\nssl_cert_file = 'localhost.crt'\nssl_key_file = 'localhost.key'\nssl_ca_file = 'certified.crt'\n"
        (data / "postgresql.auto.conf").write_text(SETTINGS.format(host=HOST, port=self.servers.port(0)) + tls)
        (data / "pg_hba.conf").write_text(ACCESS)
        (directory / "passfile").touch(0o600)
        (directory / "passfile").write_text("*:*:*:guarded:T0psecret\n")
        self.servers.give_away(data)
        self.servers.restart(0)
        self.servers.psql(0, ROLES)
        self.variables = {"files": str(directory)}

    def command(self, word: str, index: int) -> None:
        (self.servers.end_process if word == "kill" else self.servers.restart)(index)

    def end(self) -> None:
        self.servers.end()


def make_certificate(directory: Path, name: str) -> None:
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"]
    command += ["-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{name}", "-addext", "basicConstraints=CA:FALSE"]
    subprocess.run([*command, "-keyout", f"{name}.key", "-out", f"{name}.crt"], cwd=directory, check=True, capture_output=True)


class Instances(Server):
    """A server whose instances list their addresses."""

    is_misadvertised = False

    def advertise(self, addresses: list[str]) -> None:
        for raft_id, address in enumerate(addresses, 1):
            row = f"raft_id = {raft_id} AND connection_type = 'pgproto'"
            sql = f"UPDATE _pico_peer_address SET address = '{address}' WHERE {row}"
            query(self.addresses[0], "admin", PASSWORD, sql, 30)
        self.is_misadvertised = addresses != self.addresses

    def fault(self, name: str) -> None:
        if name == "misadvertise":
            self.advertise([f"{HOST}:{port}" for port in range(1, len(self.addresses) + 1)])
        else:
            super().fault(name)

    def restore(self) -> None:
        super().restore()
        if self.is_misadvertised:
            self.advertise(self.addresses)


class StandIn(Instances):
    """Two instances of the stand-in for Picodata."""

    def __init__(self) -> None:
        super().__init__()
        self.process = subprocess.Popen([STANDIN, "2", "1", "26.2"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        url = self.reply("ready")
        hosts = url.partition("@")[2].partition("/")[0]
        self.url, self.addresses = url.replace(hosts, "{hosts}"), hosts.split(",")
        self.variables["user"], self.variables["password"] = url.partition("://")[2].partition("@")[0].split(":")

    def reply(self, first_word: str) -> str:
        assert self.process.stdout
        word, _, rest = str(self.process.stdout.readline()).strip().partition(" ")
        if word != first_word:
            raise RuntimeError(f"the stand-in for Picodata replied: {word} {rest}")
        return rest

    def command(self, word: str, index: int) -> None:
        print(word, index, file=self.process.stdin, flush=True)
        self.reply("ok")

    def end(self) -> None:
        self.process.communicate()


class Picodata(Instances):
    """Two replicasets of the real server."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self.cluster = RealPicodata(directory, HOST, "2")
        self.cluster.start()
        self.addresses = self.cluster.addresses()
        self.url = self.cluster.url("tester").replace(",".join(self.addresses), "{hosts}")
        self.variables = {"user": "tester", "password": PASSWORD}

    def command(self, word: str, index: int) -> None:
        getattr(self.cluster, word)(index)

    def restore(self) -> None:
        super().restore()
        self.cluster.wait_until_balanced()

    def end(self) -> None:
        self.cluster.end()


def start(database: str, directory: Path) -> Server:
    directory.mkdir()
    if database == "picodata":
        return Picodata(directory) if os.environ.get("QUORATE_PICODATA") else StandIn()
    if database == "postgres":
        return Postgres(directory)
    return Dqlite(directory, 3, 9011) if database == "cluster" else Dqlite(directory, 1, 9001)
