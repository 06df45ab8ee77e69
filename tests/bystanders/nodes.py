"""Three nodes in a temporary folder, and what an operator does with them."""

from __future__ import annotations

import argparse
import ssl
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import TypeVar

from faults import Fault
from session import Session
from shared import DqliteNodes, default_program, loopback, watched, wire

T = TypeVar("T")


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--quorate", default=default_program(), help="the program; by default QUORATE_PROGRAM or the debug one")
    parser.add_argument("--patience", type=float, default=120, help="the seconds after which a node counts as hanging")


class Nodes(DqliteNodes):
    def __init__(self, directory: Path, options: argparse.Namespace, arguments: list[str]) -> None:
        super().__init__(directory, loopback(), 3, arguments=arguments, program=options.quorate)
        self.patience = options.patience
        self.tls: ssl.SSLContext | None = None
        self.url_options = ""
        self.frozen: set[int] = set()
        # The leader and its term, as `find_leader` has last found them.
        self.leading = self.term = 0

    def use_tls(self) -> None:
        folder = self.directory / "tls"
        self.command("certificates", folder)
        self.arguments += ["--ca", f"{folder}/ca.crt", "--cert", f"{folder}/node.crt", "--key", f"{folder}/node.key"]
        self.url_options = f"?sslmode=verify-ca&sslrootcert={folder}/ca.crt"
        self.url_options += f"&sslcert={folder}/client.crt&sslkey={folder}/client.key"
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname = False
        self.tls.load_verify_locations(folder / "ca.crt")
        self.tls.load_cert_chain(folder / "client.crt", folder / "client.key")

    def joins(self, index: int) -> list[str]:
        return [] if self.folder(index).exists() else super().joins(index)

    def restart(self, index: int) -> None:
        try:
            super().restart(index)
        except RuntimeError as error:
            raise Fault(str(error)) from error

    def freeze(self, index: int) -> None:
        super().freeze(index)
        self.frozen.add(index)

    def thaw(self, index: int) -> None:
        super().thaw(index)
        self.frozen.remove(index)

    def awake(self) -> list[int]:
        return [index for index, process in enumerate(self.processes) if process and index not in self.frozen]

    def url(self, database: str = "") -> str:
        return super().url(database) + self.url_options

    def command(self, *arguments: str | Path) -> str:
        done = subprocess.run([self.program, *arguments], capture_output=True, text=True, timeout=self.patience)
        if done.returncode:
            raise Fault(f"quorate {arguments[0]} has failed: {done.stderr.strip()}")
        return done.stdout.strip()

    def backup(self) -> dict[str, Path]:
        """Return the file of each database. It stays until the next backup."""
        folder = Path(self.command("backup", self.url(), self.directory / "backups", "--keep", "1"))
        return {file.stem: file for file in folder.glob("*.sqlite")}

    def connect(self, index: int) -> Session:
        return Session(self.address(index), self.patience, self.tls)

    def open(self, database: str) -> Session:
        return self.connect(self.leading).open(database)

    def ask(self, index: int, question: Callable[[Session], T]) -> T:
        with closing(self.connect(index)) as session:
            return question(session)

    def progress(self, index: int) -> wire.Progress:
        return self.ask(index, Session.progress)

    def last_snapshot(self, index: int) -> int:
        """Return the last entry of a node's latest snapshot."""
        return max((int(file.name.split("-")[2]) for file in self.folder(index).glob("snapshot-*.meta")), default=0)

    def deaths(self) -> list[str]:
        ended = [(index, one.returncode) for index, one in enumerate(self.processes) if one and one.poll() is not None]
        return [f"node {index} has ended with status {status}" for index, status in ended]

    def check_alive(self) -> None:
        if deaths := self.deaths():
            raise Fault("; ".join(deaths))

    def wait_for(self, what: str, condition: Callable[[], bool], pause: float = 0.01) -> None:
        deadline = time.monotonic() + self.patience
        while not condition():
            self.check_alive()
            if time.monotonic() > deadline:
                raise Fault(f"waited in vain for {what}")
            time.sleep(pause)

    def find_leader(self) -> None:
        def is_agreed() -> bool:
            named = {self.ask(index, Session.leader).id - 1 for index in self.awake()}
            self.leading = min(named)
            return len(named) == 1 and self.leading in self.awake()

        self.wait_for("a leader", is_agreed, 0.05)
        self.term = self.progress(self.leading).term

    def transfer(self, index: int) -> None:
        def leads() -> bool:
            # The manual says to retry.
            with suppress(wire.Failure):
                self.ask(self.leading, lambda session: session.ask(wire.TRANSFER, wire.word(self.node_id(index))))
            self.find_leader()
            return self.leading == index

        self.wait_for(f"node {index} to take the leadership", leads)

    def catch_up(self) -> None:
        self.wait_for("all nodes to store the log", lambda: len({self.progress(index).stored for index in self.awake()}) == 1)

    def had_election(self) -> bool:
        """Report whether all nodes live, and have voted since `find_leader`, as they do on a machine that stalls."""
        term = self.term
        with suppress(Fault, wire.Failure, OSError):
            self.find_leader()
        return self.term != term and not self.deaths()

    def last_words(self) -> str:
        lines = self.deaths()
        for log in sorted(self.directory.glob("*.log")):
            last = log.read_text(errors="replace").splitlines()[-40:]
            lines += [f"node {log.stem}: {line}" for line in last if "open without TLS" not in line]
        return "".join(f"    {line}\n" for line in lines)


@contextmanager
def started(options: argparse.Namespace, *arguments: str, has_tls: bool = False) -> Iterator[Nodes]:
    with watched(), tempfile.TemporaryDirectory(prefix="quorate-bystanders-") as folder:
        nodes = Nodes(Path(folder), options, list(arguments))
        if has_tls:
            nodes.use_tls()
        with nodes:
            yield nodes
