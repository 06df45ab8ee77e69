"""What the tests of `storage=disk` share."""

import os
import signal
from contextlib import closing, contextmanager

import quorate
from dqlite_testing import wire
from owners import ROWS
from support import PATIENCE, Nodes, cli, metric, until

# With so small a cache, nearly each read is one of a file.
SMALL_CACHE = {**os.environ, "QUORATE_TEST_DISK": "200000"}
# Snapshots are rare, and so most pages are in segments; or the opposite.
RARE, FREQUENT = (["--snapshot-threshold", str(entries), "--snapshot-trailing", str(entries)] for entries in (5000, 20))


class DiskNodes(Nodes):
    """`modes` has each node's option `storage`, or None."""

    def __init__(self, folder, modes, arguments=(), *, limits=None, quota=None, environment=SMALL_CACHE):
        super().__init__(folder, [quota] * len(modes), limits)
        self.modes, self.arguments, self.environment = list(modes), list(arguments), environment

    def options(self, index):
        return [*super().options(index), *self.arguments, *["--storage", self.modes[index]] * bool(self.modes[index])]

    def connect(self, name="test", **options):
        return closing(quorate.connect(self.url(name), autocommit=True, timeout=120, **options))

    def figure(self, index, name):
        return metric(self.host_of(index), f"quorate_{name}")

    def progress(self, index):
        with closing(wire.Client(self.address(index), PATIENCE)) as client:
            return client.progress()

    def stop(self, index):
        self.running(index).send_signal(signal.SIGTERM)
        assert self.running(index).wait(60) == 0
        self.processes[index] = None

    def snapshots(self, index):
        return sorted(self.folder(index).glob("snapshot-*[0-9]"), key=lambda path: [*map(int, path.name.split("-")[1:])])

    def await_equal(self):
        def is_equal():
            self.check()
            return cli("check", self.url(), status=None).count("the leader's") >= self.count - 1 and cli("check", self.url())

        assert "not compared" not in until("equal replicas", is_equal)


@contextmanager
def mounted(disk, mebibytes):
    disk.mkdir()
    assert os.system(f"mount -t tmpfs -o size={mebibytes}m,mode=700 none {disk}") == 0
    try:
        yield disk
    finally:
        assert os.system(f"umount {disk}") == 0


def fill(db, mebibytes, rows=1024):
    """Each body follows from its id, so that any wrong page shows."""
    db.execute("CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, body)")
    for _ in range(mebibytes * 1024 // rows):
        (last,) = db.execute("SELECT coalesce(max(id), 0) FROM t").fetchone()
        db.execute(f"{ROWS.format(rows)} INSERT INTO t SELECT i + ?1, printf('%0950d', i + ?1) FROM n", (last,))


def count_right(db):
    return db.execute("SELECT count(*) FROM t WHERE body = printf('%0950d', id)").fetchone()[0]
