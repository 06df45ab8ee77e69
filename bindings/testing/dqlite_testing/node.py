"""One process `quorate node`."""

from __future__ import annotations

import math
import os
import subprocess
import time
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
# As the `program` of a node, this runs a stock libdqlite.
STOCK_NODE = ROOT / "bindings/testing/stock_node.py"
STOCK_VARIABLE = "QUORATE_TEST_LIBDQLITE"
# The addresses in the namespaces of tests/faults/network.py.
OWN_NETWORK = "10.79.0."


def default_program() -> str:
    return os.environ.get("QUORATE_PROGRAM", str(ROOT / "target/debug/quorate"))


def stock_library() -> str:
    return os.environ.get(STOCK_VARIABLE) or "libdqlite.so.0"


def is_stock() -> bool:
    """Report whether the clusters that name no program consist of stock nodes."""
    return bool(os.environ.get(STOCK_VARIABLE))


@cache
def plain_text(program: str | Path) -> list[str]:
    """Return the option that opens a port without TLS, which stock nodes and earlier releases neither need nor take."""
    return ["--no-tls"] * ("--no-tls" in subprocess.check_output([program, "node", "--help"], text=True))


class NotReady(RuntimeError):
    """A node has ended, or the time is over, before it has reported that it serves."""


class Node(subprocess.Popen[bytes]):
    """Starts a node without waiting for it. It is killed when its block ends, or the thread that has started it.

    All that it prints is appended to `log`. Without a `node_id`, it manages its id and the roles itself. `prefix` is a command
    that execs the rest, such as `prlimit` or `nsenter`. `environment` replaces that of this process.
    """

    def __init__(
        self,
        address: str,
        directory: Path,
        log: Path,
        *,
        node_id: int | None = None,
        join: Sequence[str] = (),
        arguments: Sequence[str | Path] = (),
        program: str | Path | None = None,
        prefix: Sequence[str] = (),
        environment: Mapping[str, str] | None = None,
        cwd: Path | None = None,
    ) -> None:
        self.address, self.directory, self.log = address, directory, log
        command = [*prefix, program or default_program(), "node", "--die-with-parent", "--address", address, "--dir", directory]
        if node_id is not None:
            command += ["--id", str(node_id)]
        if join:
            command += ["--join", ",".join(join)]
        command += arguments
        if address.startswith(OWN_NETWORK) and "--cert" not in arguments:
            command += plain_text(program or default_program())
        with log.open("ab") as output:
            self._log_start = output.tell()
            super().__init__(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment, cwd=cwd)

    def __exit__(self, *_: object) -> None:
        self.kill()
        self.wait()

    def output(self) -> str:
        """Return the log from the start of this process on."""
        with self.log.open("rb") as log:
            log.seek(self._log_start)
            return log.read().decode(errors="replace")

    def last_words(self) -> str:
        return self.output().strip().rpartition("\n")[2]

    def has_started(self) -> bool:
        """Report whether the node has said that it is ready. It may have ended since."""
        return "ready id=" in self.output()

    def wait_until_ready(self, seconds: float = math.inf) -> None:
        """Wait until the node serves, as a member if it joins. Raises `NotReady`, with its output."""
        deadline = time.monotonic() + seconds
        while not self.has_started() and self.poll() is None and time.monotonic() < deadline:
            time.sleep(0.005)
        if not self.has_started():
            raise NotReady(f"the node at {self.address} did not start: {self.output()}")
