#!/usr/bin/env python3
"""A stock dqlite node: a libdqlite that others have built, in a process that has loaded nothing of quorate.

    stock_node.py node --id 1 --address 127.0.0.1:9001 --dir data

It takes the place of the program `quorate`, with those options of `quorate node` that every libdqlite has. The library is
QUORATE_TEST_LIBDQLITE, or the system's. SIGTERM makes it call dqlite_node_stop.
"""

from __future__ import annotations

import argparse
import ctypes
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

from dqlite_testing import stock_library, wire

PR_SET_PDEATHSIG = 1


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=["node"])
    parser.add_argument("--id", type=int, required=True)
    parser.add_argument("--address", required=True)
    parser.add_argument("--dir", type=Path, required=True)
    parser.add_argument("--bind")
    parser.add_argument("--join")
    parser.add_argument("--network-latency", type=int)
    parser.add_argument("--snapshot-threshold", type=int)
    parser.add_argument("--snapshot-trailing", type=int)
    parser.add_argument("--die-with-parent", action="store_true")
    return parser.parse_args()


def use_loader_beside(library: str) -> None:
    """The library of another Debian needs that system's libc, so start again under its loader (scripts/debian-engine.sh)."""
    folder = Path(library).parent
    for loader in folder.glob("ld-linux*.so.?") if "/" in library else ():
        if not loader.samefile("/proc/self/exe"):
            os.execv(loader, [str(loader), "--library-path", str(folder), sys.executable, *sys.argv])


def system_file(name: str) -> str:
    """Return the path that the system's loader has for a library."""
    listed = subprocess.check_output(["/sbin/ldconfig", "-p"], text=True)
    return next(line.rpartition(" => ")[2] for line in listed.splitlines() if line.split()[0] == name)


class Server:
    def __init__(self, file: str) -> None:
        if "/" not in file:
            # A Python that brings its own SQLite would have the system's library load that one.
            ctypes.CDLL(system_file("libsqlite3.so.0"))
        self.library, self.handle = ctypes.CDLL(file), ctypes.c_void_p()
        self.prefix = "cowsql" if hasattr(self.library, "cowsql_node_create") else "dqlite"

    def call(self, name: str, *arguments: object) -> int:
        return int(self.library[f"{self.prefix}_{name}"](*arguments))

    def check(self, name: str, *arguments: object) -> None:
        if code := self.call(name, *arguments):
            message = self.library[f"{self.prefix}_node_errmsg"]
            message.restype = ctypes.c_char_p
            sys.exit(f"{self.prefix}_{name} has returned {code}: {message(self.handle) if self.handle else ''}")

    def start(self, options: argparse.Namespace) -> None:
        options.dir.mkdir(parents=True, exist_ok=True)
        address = options.address.encode()
        self.check("node_create", ctypes.c_uint64(options.id), address, bytes(options.dir), ctypes.byref(self.handle))
        self.check("node_set_bind_address", self.handle, (options.bind or options.address).encode())
        if options.network_latency:
            self.check("node_set_network_latency_ms", self.handle, options.network_latency)
        if options.snapshot_threshold or options.snapshot_trailing:
            threshold, trailing = options.snapshot_threshold or 1024, options.snapshot_trailing or 8192
            self.check("node_set_snapshot_params", self.handle, threshold, trailing)
        self.check("node_start", self.handle)

    def version(self) -> str:
        """Return what the library calls itself, which is often the release before."""
        number = self.call("version_number")
        return f"{number // 10000}.{number // 100 % 100}.{number % 100}"


def join(number: int, address: str, others: list[str]) -> None:
    """Become a voter, unless the node is a voter or a stand-by already."""

    def advance(client: wire.Client) -> bool:
        role = client.roles().get(address)
        if role is None:
            client.ask(wire.ADD, wire.word(number) + wire.text(address))
        elif role == "spare":
            client.ask(wire.ASSIGN, wire.word(number) + wire.word(wire.ROLES.index("voter")))
        return role not in (None, "spare")

    while True:
        for other in others:
            leader = wire.ask_once(other, 1, lambda client: client.leader().address)
            if leader and wire.ask_once(leader, 10, advance):
                return
        time.sleep(0.05)


def main() -> None:
    options = parse()
    if options.die_with_parent:
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
    use_loader_beside(stock_library())
    # The threads of the node inherit the mask.
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    server = Server(stock_library())
    server.start(options)

    def announce() -> None:
        if options.join:
            join(options.id, options.address, options.join.split(","))
        print(f"ready id={options.id} address={options.address} version={server.version()}", flush=True)

    threading.Thread(target=announce).start()
    signal.sigwait([signal.SIGTERM])
    os._exit(server.call("node_stop", server.handle))


if __name__ == "__main__":
    main()
