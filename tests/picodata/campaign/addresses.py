"""The ways in which clients reach a cluster. All addresses belong to the campaign's own network."""

from __future__ import annotations

import socket
import threading
from contextlib import suppress
from typing import NamedTuple

from network import NET, Network, run
from real_picodata import RealPicodata

# The instances that a connection string names. The first is cut off by the partition, and the second is killed.
SEEDS = (1, 0)
# A master in every layout.
SILENT = 0
# The numbers of the clients' machines. They are beyond the addresses of servers, which a partition cuts off.
MACHINES = {"mapped": 200, "silent": 201}


class Route(NamedTuple):
    # The beginning of a command that runs on the clients' machine.
    prefix: list[str]
    hosts: list[str]


def route(address: str, network: Network, cluster: RealPicodata) -> Route:
    hosts = [cluster.address(index) for index in SEEDS]
    if address not in MACHINES:
        return Route([], hosts)
    prefix = network.inside_of(network.connect(MACHINES[address]))
    for index in range(len(network.holders)) if address == "mapped" else [SILENT]:
        # No machine has that hardware address, so the packets vanish. A blackhole route would report an error to the client.
        run(*prefix, "ip", "neighbour", "add", network.host(index), "lladdr", "02:00:00:00:00:01", "dev", "eth0")
    return Route(prefix, [forward(host) for host in hosts] if address == "mapped" else hosts)


def forward(target: str) -> str:
    """Return the address of a port that is forwarded to `target`, as by Docker's proxy."""
    host, port = target.split(":")
    listener = socket.create_server((f"{NET}.254", 0))

    def copy(source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                sink.sendall(data)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def serve(client: socket.socket) -> None:
        with client, suppress(OSError), socket.create_connection((host, int(port))) as server:
            back = threading.Thread(target=copy, args=[server, client], daemon=True)
            back.start()
            copy(client, server)
            back.join()

    def accept() -> None:
        while True:
            threading.Thread(target=serve, args=[listener.accept()[0]], daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return "{}:{}".format(*listener.getsockname())
