"""What each event has: a directory, host names, proxies, and the processes of two clients that make the same calls."""

from __future__ import annotations

import socket
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

from processes import wait_for

ROOT = Path(__file__).resolve().parents[2]
CLIENT = ROOT / "target/harmless/client"
# The calls that each process begins in a second, if it is alone and if it is not.
CALLS_A_SECOND = (10, 3)
HAPROXY = """global
  maxconn 2000
defaults
  mode tcp
  timeout connect 2s
  timeout client 60s
  timeout server 60s
  option redispatch 1
  balance roundrobin
"""


def accepts(address: str) -> bool | None:
    host, port = address.split(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0 or None


class Scene(ExitStack):
    """The process must have a network and mounts of its own."""

    drivers: tuple[str, str]
    work: list[str]

    def __init__(self, directory: Path, processes: int) -> None:
        super().__init__()
        self.processes = processes
        self.directory = directory
        self.clients: list[subprocess.Popen[str]] = []
        self.calls = 0
        self.name()
        self.write("nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n")
        for file in ("hosts", "nsswitch.conf"):
            subprocess.run(["mount", "--bind", directory / file, f"/etc/{file}"], check=True)

    def start(self) -> None:
        """Start the servers that all events of this kind need."""

    def write(self, name: str, text: str) -> Path:
        (self.directory / name).write_text(text)
        return self.directory / name

    def name(self, **addresses: str) -> None:
        """Let only these host names resolve."""
        self.write("hosts", "127.0.0.1 localhost\n" + "".join(f"{address} {name}\n" for name, address in addresses.items()))

    def launch(self, *command: object) -> subprocess.Popen[str]:
        """Start a program that ends with the scene."""
        log = self.enter_context((self.directory / "log").open("a"))
        words = ["setpriv", "--pdeathsig", "KILL", *map(str, command)]
        process = self.enter_context(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=log, stderr=log, text=True))
        self.callback(process.kill)
        return process

    def haproxy(self, address: str, targets: list[str], *arguments: object) -> subprocess.Popen[str]:
        servers = "".join(f"  server s{index} {target}\n" for index, target in enumerate(targets))
        file = self.write(f"{address}.cfg", f"{HAPROXY}listen db\n  bind {address}\n{servers}")
        process = self.launch("haproxy", "-db", "-f", file, *arguments)
        wait_for("HAProxy", lambda: accepts(address))
        return process

    def connect(self, urls: tuple[str, str], lifetime: str) -> None:
        for driver, url in zip(self.drivers, urls):
            # Go's own resolver keeps the file of hosts for five seconds.
            script = 'GODEBUG=netdns=cgo exec "$@" 3>"$0"'
            for number in range(self.processes):
                answers = self.write(f"{driver}-{number}", "")
                self.clients.append(self.launch("sh", "-c", script, answers, CLIENT, driver, url, lifetime))
        self.call("SELECT 1")
        self.finish()
        self.run(1)

    def call(self, *statements: str) -> None:
        """Begin a call of each process."""
        self.calls += 1
        for client in self.clients:
            print(*statements, sep="\t", file=client.stdin, flush=True)

    def run(self, seconds: float) -> None:
        """Make the usual calls on a schedule, and wait for their end."""
        rate = CALLS_A_SECOND[self.processes > 1]
        for _ in range(round(seconds * rate)):
            self.call(self.work[self.calls % len(self.work)])
            time.sleep(1 / rate)
        self.finish()

    def answers(self) -> list[list[str]]:
        """Return those of each driver, process by process."""
        files = [[self.directory / f"{driver}-{number}" for number in range(self.processes)] for driver in self.drivers]
        return [[line for file in own for line in file.read_text().splitlines()] for own in files]

    def finish(self) -> None:
        def have_ended() -> bool | None:
            if any(client.poll() is not None for client in self.clients):
                raise RuntimeError(f"a client has ended: {(self.directory / 'log').read_text()[-2000:]}")
            return all(len(lines) == self.calls * self.processes for lines in self.answers()) or None

        wait_for("the calls to end", have_ended)
