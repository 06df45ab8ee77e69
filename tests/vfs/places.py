"""The ways in which a program reaches a database through the VFS."""

import os
import sqlite3
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass

import quorate
import vfs_testing
from dqlite_testing import DqliteNodes, default_program
from quorate.cluster import Cluster, NodeRole
from support import host, until

os.environ.setdefault("QUORATE_PROGRAM", default_program())
vfs_testing.load()


def connect(uri, timeout=30):
    return closing(sqlite3.connect(uri, uri=True, timeout=timeout, autocommit=True, check_same_thread=False))


def value(db, sql, *parameters):
    return db.execute(sql, parameters).fetchone()[0]


class Members(DqliteNodes):
    """Nodes that keep their own roles, so a program can join them."""

    def __init__(self, folder, count=3, arguments=("--network-latency", "30"), **keywords):
        super().__init__(folder, host().rpartition(".")[0], count, arguments=arguments, **keywords)

    def node_id(self, index):
        return None

    def host_of(self, index):
        return f"{self.host}.{index + 1}"

    def start(self):
        super().start()
        if self.count == 3:
            with Cluster(self.url()) as client:
                until("three voters", lambda: all(node.role == NodeRole.VOTER for node in client.nodes()))

    def uri(self, options="", hosts=None):
        return f"file:test?vfs=quorate&host={hosts or ','.join(self.addresses())}&{options}"

    @contextmanager
    def joined(self, options=""):
        """Give the URI of one more member, which follows and has all data."""
        address = f"{self.host}.9:9001"
        options = f"address={address}&join={self.address(0)}&node_linger=0&{options}"
        uri = f"file:{self.directory}/member?vfs=quorate&database=test&{options}"
        with connect(uri), Cluster(self.url()) as client:
            until("its role", lambda: any(node.address == address and node.role != NodeRole.SPARE for node in client.nodes()))
            yield uri

    def driver(self):
        return closing(quorate.connect(self.url(), autocommit=True))


@dataclass
class Place:
    uri: str
    url: str

    def connect(self, timeout=30):
        return connect(self.uri, timeout)

    def driver(self):
        return closing(quorate.connect(self.url, autocommit=True))


@contextmanager
def open_place(name, folder):
    options = {
        "in the caller": "node_process=caller",
        "stale follower": "max_staleness=10s",
        "early": "early_answers=on",
        "early client": "early_answers=on",
        "memory": "storage=memory",
    }.get(name, "")
    with ExitStack() as stack:
        if name.endswith("client"):
            nodes = stack.enter_context(Members(folder / "nodes", 1))
            yield Place(nodes.uri(options), nodes.url())
        elif name.endswith("follower"):
            nodes = stack.enter_context(Members(folder / "nodes", 1))
            yield Place(stack.enter_context(nodes.joined(options)), nodes.url())
        else:
            options = "&".join(filter(None, ["node_linger=0", options]))
            place = Place(f"file:{folder}/data?vfs=quorate&{options}", f"dqlite://{folder}/data/main?{options}")
            # It keeps the node running.
            stack.enter_context(place.connect())
            yield place
