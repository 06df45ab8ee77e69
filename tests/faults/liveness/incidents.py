"""What happens to a cluster. After each, all nodes run and reach each other."""

from __future__ import annotations

import contextlib
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from random import Random

import causes
import quorate
from contents import Contents
from nodes import PROGRAM, Nodes, Violation, until

# The limit of open files in the condition `few-descriptors`.
DESCRIPTORS = 128


def follower(nodes: Nodes, random: Random) -> int:
    leader = nodes.leader()
    return random.choice([index for index in nodes.all if index != leader])


def restart_all(nodes: Nodes, _: Contents, random: Random) -> None:
    order = random.sample(nodes.all, len(nodes.all))
    nodes.stop(*order, how=random.choice([signal.SIGKILL, signal.SIGTERM, signal.SIGTERM]))
    for index in order:
        nodes.start(index)


def lose_leader(nodes: Nodes, _: Contents, random: Random) -> None:
    leader = nodes.leader()
    nodes.stop(leader, how=random.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGTERM]))
    if len(nodes.all) > 2:
        nodes.await_write()
    nodes.start(leader)


def fall_behind(nodes: Nodes, contents: Contents, random: Random) -> None:
    """A node misses writes and the deletion of a database. It leads afterwards, if it is a voter."""
    away, name = follower(nodes, random), f"brief{nodes.written}"
    contents.create(name)
    contents.age(70)
    nodes.await_replicas()
    nodes.stop(away)
    contents.delete(name)
    contents.grow(10)
    contents.age(140)
    nodes.start(away)
    nodes.await_replicas()

    def transfer() -> None:
        with quorate.Cluster(nodes.url("probe")) as cluster:
            [node] = [node for node in cluster.nodes() if node.address == nodes.addresses[away]]
            if node.role == quorate.NodeRole.VOTER and nodes.leader() != away:
                cluster.transfer(node.id)

    until("no transfer", nodes.catch_up_limit, transfer)


def replace(nodes: Nodes, _: Contents, random: Random) -> None:
    index = follower(nodes, random)
    nodes.stop(index)
    shutil.rmtree(nodes.folder / str(index))
    nodes.start(index)
    nodes.await_ready(index)


def outage(nodes: Nodes, _: Contents, random: Random) -> None:
    for index in nodes.all:
        nodes.network.firewall(index, [other for other in nodes.all if other != index], rejects=False)
    time.sleep(random.choice([8, 32]))
    for index in nodes.all:
        nodes.network.remove_firewall(index)


def crowd(nodes: Nodes, _: Contents, random: Random) -> None:
    """Idle clients take the descriptors of a node while the log grows. It may stop if it says why, and is then restarted."""
    index = random.choice(nodes.all)
    with nodes.pool("crowd") as pool, contextlib.ExitStack() as clients:
        pool.exec("CREATE TABLE IF NOT EXISTS t (a)")
        with contextlib.suppress(OSError):
            for _client in range(DESCRIPTORS):
                clients.enter_context(socket.create_connection((nodes.network.host(index), nodes.port), timeout=2))
        try:
            for _row in range(30):
                pool.exec("REPLACE INTO t (rowid, a) VALUES (1, randomblob(1000000))", timeout=5)
        except quorate.Error as error:
            causes.note(error)
    with contextlib.suppress(subprocess.TimeoutExpired):
        if nodes.processes[index].wait(2) > 0 and "open files" in nodes.processes[index].last_words():
            nodes.stop(index)
            nodes.start(index)


def restore(nodes: Nodes, contents: Contents, _: Random) -> None:
    """What a backup accepts comes back, under another name."""
    folder = nodes.folder / f"dump{nodes.written}"
    for name in [name for name, mark in contents.marks.items() if mark == name and name.isalpha()]:
        if subprocess.run([PROGRAM, "dump", nodes.url(name), folder], capture_output=True).returncode == 0:
            copy = f"copy{nodes.written}{name}"
            restored = subprocess.run([PROGRAM, "restore", folder / name, nodes.url(copy)], capture_output=True, text=True)
            if restored.returncode != 0:
                raise Violation(f"no restore: {restored.stderr.strip()}")
            contents.marks[copy] = name


INCIDENTS: dict[str, Callable[[Nodes, Contents, Random], None]] = {
    one.__name__.replace("_", "-"): one for one in (restart_all, lose_leader, fall_behind, replace, outage, crowd, restore)
}
