"""Numbered addresses, at which the nodes of several clusters come and go."""

from contextlib import ExitStack

import quorate
from dqlite_testing import Node, wire
from support import PATIENCE, cli, host, until


def ask(url, sql):
    with quorate.Pool(url) as pool:
        return [tuple(row) for row in pool.query(sql)]


def run(url, sql):
    with quorate.Pool(url) as pool:
        pool.exec(sql)


def kill(*nodes):
    for node in nodes:
        node.kill()
        node.wait()


class Site(ExitStack):
    def __init__(self, folder):
        super().__init__()
        self.folder, self.host = folder, host()

    def at(self, *numbers):
        return ",".join(f"{self.host}:{9000 + number}" for number in numbers)

    def url(self, *numbers):
        return f"dqlite://{self.at(*numbers)}/shop"

    def launch(self, side, number, *arguments, program=None):
        folder = self.folder / f"{side}{number}"
        node = Node(self.at(number), folder, folder.with_suffix(".log"), arguments=arguments, program=program)
        return self.enter_context(node)

    def start(self, *arguments, **more):
        node = self.launch(*arguments, **more)
        node.wait_until_ready(PATIENCE)
        return node

    def cluster(self, side, first, *others, program=None):
        nodes = {first: self.start(side, first, program=program)}
        nodes.update({number: self.start(side, number, "--join", self.at(first), program=program) for number in others})
        return nodes

    def leader(self, *numbers):
        def leads(number):
            return wire.ask_once(self.at(number), 1.0, lambda client: client.leader().address) == self.at(number)

        return until("a leader", lambda: next(filter(leads, numbers), None))

    def embedded(self, name):
        return f"dqlite://{self.folder}/{name}/shop?node_linger=0"

    def backup(self):
        """Return the same backup of an empty table each time."""
        if not (self.folder / "backups").exists():
            run(self.embedded("seed"), "CREATE TABLE t (side)")
            cli("backup", self.folder / "seed", self.folder / "backups")
        return self.folder / "backups"

    def restore(self, name):
        cli("restore", self.backup(), self.folder / name)
