"""dqlite nodes as processes, each run by the program `quorate`."""

import os
import select
import socket
import struct
import subprocess
from pathlib import Path

from processes import DEADLINE, Processes, wait_for

# The network latency configured on the nodes: a follower starts an election after 15 times as many milliseconds.
# With None, the nodes have their defaults.
LATENCY_MS = 30
ROOT = Path(__file__).resolve().parents[2]


class DqliteNodes(Processes):
    first_port = 9001

    def start(self):
        # One after another, since each node joins the earlier ones.
        for index in range(self.count):
            self.restart(index)

    def url(self):
        return f"dqlite://{','.join(self.addresses())}/test"

    def node_id(self, index):
        return index + 1

    def options(self, index):
        return [] if LATENCY_MS is None else ["--network-latency", str(LATENCY_MS)]

    def launch(self, index):
        """Start a node without waiting until it is a member."""
        if self.processes[index] is not None:
            raise RuntimeError(f"node {index} runs already")
        program = os.environ.get("QUORATE_PROGRAM", ROOT / "target/debug/quorate")
        command = [*self.prefix(index), program, "node", "--die-with-parent", "--id", str(self.node_id(index))]
        command += ["--address", self.address(index), "--dir", self.directory / str(index), *self.options(index)]
        if index > 0:
            command += ["--join", ",".join(self.addresses()[:index])]
        with open(self.directory / f"{index}.log", "ab") as log:
            self.processes[index] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log)

    def restart(self, index):
        self.launch(index)
        process = self.processes[index]
        readable, _, _ = select.select([process.stdout], [], [], DEADLINE)
        line = process.stdout.readline() if readable else b""
        if not line.startswith(b"ready "):
            raise RuntimeError(f"node {index} did not start: {(self.directory / f'{index}.log').read_text()}")

    def leader(self):
        """Wait until a node reports itself as the leader, and return its index."""

        def ask():
            for index, process in enumerate(self.processes):
                if process is not None and self.named_leader(index) == self.address(index):
                    return index
            return None

        return wait_for("a leader", ask)

    def named_leader(self, index):
        """Ask a node for the leader's address: the request LEADER (src/protocol.h of dqlite: type 0, one word)."""
        try:
            with socket.create_connection(self.address(index).split(":"), 1.0) as connection:
                connection.sendall(struct.pack("<QIBBHQ", 1, 1, 0, 0, 0, 0))
                with connection.makefile("rb") as answers:
                    words, kind, _, _ = struct.unpack("<IBBH", answers.read(8))
                    body = answers.read(8 * words)
        except (OSError, struct.error):
            return None
        # Type 1 contains an id of eight bytes, then the address up to a NUL.
        return body[8:].split(b"\0")[0].decode() if kind == 1 else None
