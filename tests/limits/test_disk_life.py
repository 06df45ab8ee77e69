"""The life of a cluster whose data is ten times its memory."""

import os
import random
import re
import shutil
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest
import quorate
from disks import DiskNodes, count_right, fill
from dqlite_testing import default_program
from owners import MIB
from support import cli

MEBIBYTES = int(os.environ.get("MEBIBYTES", "2400"))


def until(what, condition):
    """Each of these waits is for a pass over all data."""
    end = time.monotonic() + 600
    while not condition():
        assert time.monotonic() < end, what
        time.sleep(1)


class Members(DiskNodes):
    """The last one joins later."""

    def start(self):
        for index in range(self.count - 1):
            self.restart(index)

    def await_equal(self):
        until("equal replicas", lambda: cli("check", self.url(), status=None).count("the leader's") == 2)


class Writer:
    """Each commit rewrites a row anywhere in the table, and adds the next number to the ledger."""

    def __init__(self, url):
        self.pool, self.stop = quorate.Pool(url, exactly_once=True, timeout=120), threading.Event()
        self.acknowledged, self.longest = 0, 0

    def run(self):
        chance = random.Random(1)
        with self.pool:
            while not self.stop.wait(0.005):
                began = time.monotonic()
                self.pool.exec("INSERT INTO ledger VALUES (?, ?)", [self.acknowledged + 1, chance.randrange(MEBIBYTES * 1024)])
                self.acknowledged += 1
                self.longest = max(self.longest, time.monotonic() - began)


@contextmanager
def step(name):
    began = time.monotonic()
    yield
    print(f"{name}: {time.monotonic() - began:.0f} s", flush=True)


def ledger(nodes):
    with nodes.connect() as db:
        assert count_right(db) == MEBIBYTES * 1024
        count, last = db.execute("SELECT count(*), max(number) FROM ledger").fetchone()
        assert count == last
        return count


@pytest.mark.long
@pytest.mark.parametrize("limit", ["cgroup"], indirect=True)
def test_a_cluster_with_a_tenth_of_the_memory(tmp_path, limit):
    limits, archive = [limit(256 * MIB) for _ in range(4)], tmp_path / "archive"
    with Members(tmp_path / "cluster", ["disk"] * 4, limits=limits, environment=None) as nodes, ExitStack() as stack:
        first = nodes.progress(nodes.leader()).term
        with step("load"), nodes.connect() as db:
            fill(db, MEBIBYTES, rows=2048)
            db.execute("CREATE TABLE ledger (number INTEGER PRIMARY KEY, id)")
            db.execute("CREATE TRIGGER w AFTER INSERT ON ledger BEGIN REPLACE INTO t SELECT * FROM t WHERE id = new.id; END")
        writer = Writer(nodes.url())
        writing = stack.enter_context(ThreadPoolExecutor()).submit(writer.run)
        stack.callback(writer.stop.set)
        archiver = stack.enter_context(subprocess.Popen([default_program(), "backup", "--follow", nodes.url(), archive]))
        stack.callback(archiver.terminate)
        with step("base backup"):
            until("a base backup", lambda: "covers" in cli("restore", archive, "--list", status=None))
        lost = nodes.leader()
        assert nodes.progress(lost).term == first
        with step("killed leader"):
            nodes.kill(lost)
            term = nodes.progress(nodes.leader()).term
            nodes.launch(lost)
            nodes.running(lost).wait_until_ready(600)
        with step("new member"):
            nodes.kill(lost)
            shutil.rmtree(nodes.folder(lost))
            cli("sql", nodes.url(), f".remove {nodes.address(lost)}")
            nodes.launch(3)
            until("three voters", lambda: cli("sql", nodes.url(), ".cluster").count("voter") == 3)
        before, moment, after = writer.acknowledged, datetime.now(UTC), writer.acknowledged + 1
        with step("backup"):
            cli("backup", nodes.url(), tmp_path / "backup")
            shutil.rmtree(tmp_path / "backup")
        writer.stop.set()
        writing.result()
        print(f"{writer.acknowledged} writes, the longest in {writer.longest:.1f} s")
        with step("comparison"):
            nodes.await_equal()
        assert ledger(nodes) == writer.acknowledged > after
        assert nodes.progress(nodes.leader()).term == term
        nodes.check()
    shutil.rmtree(nodes.directory)
    with step("restore"), DiskNodes(tmp_path / "restored", ["disk"], limits=limits, environment=None) as nodes:
        cli("restore", archive, nodes.url(), "--database", "test", "--at", moment.isoformat())
        assert before <= ledger(nodes) <= after
    shutil.rmtree(tmp_path)


def log_size(nodes, index):
    while True:
        with suppress(FileNotFoundError):
            return sum(path.stat().st_size for path in nodes.folder(index).glob("0*-0*"))


MIGRATIONS = {
    "UPDATE": "UPDATE t SET extra = id",
    "CREATE INDEX": "CREATE INDEX i ON t (substr(body, -200))",
    "DROP COLUMN": "ALTER TABLE t DROP COLUMN extra",
    "copy": "BEGIN; CREATE TABLE new AS SELECT * FROM t; DROP TABLE t; ALTER TABLE new RENAME TO t; COMMIT",
    "VACUUM": "VACUUM",
}


@pytest.mark.long
@pytest.mark.parametrize("limit", ["cgroup"], indirect=True)
def test_migrations_of_ten_times_the_memory(tmp_path, limit):
    def migrate(sql):
        with closing(quorate.connect(nodes.url(), autocommit=True, timeout=1800)) as db:
            db.executescript(sql)

    def peak(index):
        return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{nodes.running(index).pid}/status").read_text())[1]) // 1024

    limits = [limit(256 * MIB) for _ in range(3)]
    with DiskNodes(tmp_path / "cluster", [None] * 3, limits=limits, environment=None) as nodes, ExitStack() as stack:
        with step("load"), nodes.connect() as db, nodes.connect("other") as other:
            fill(db, MEBIBYTES, rows=2048)
            db.execute("ALTER TABLE t ADD COLUMN extra")
            other.execute("CREATE TABLE ledger (number INTEGER PRIMARY KEY, id)")
        writer, threads = Writer(nodes.url("other")), stack.enter_context(ThreadPoolExecutor())
        writing = threads.submit(writer.run)
        stack.callback(writer.stop.set)
        with step("killed leader"):
            lost = nodes.leader()
            size, updating = log_size(nodes, lost), threads.submit(migrate, "BEGIN; UPDATE t SET body = 'x' || body; COMMIT")
            until("a quarter of the parts", lambda: updating.done() or log_size(nodes, lost) > size + MEBIBYTES * MIB / 4)
            nodes.kill(lost)
            assert updating.exception() is not None
            term = nodes.progress(nodes.leader()).term
            nodes.launch(lost)
            nodes.running(lost).wait_until_ready(600)
        for name, sql in MIGRATIONS.items():
            writer.longest = 0
            with step(name):
                migrate(sql)
            print(f"    the longest small write: {writer.longest:.1f} s; peaks in MiB: {[*map(peak, range(3))]}")
        with step("backup"):
            cli("backup", nodes.url(), tmp_path / "backup", "--database", "test")
        with step("restore --replace"):
            migrate("DROP TABLE t")
            cli("restore", tmp_path / "backup", nodes.url(), "--database", "test", "--replace")
        writer.stop.set()
        writing.result()
        print(f"    the longest small write: {writer.longest:.1f} s; peaks in MiB: {[*map(peak, range(3))]}")
        with step("comparison"):
            for url in nodes.url(), nodes.url("other"):
                until("equal replicas", lambda url=url: cli("check", url, status=None).count("the leader's") >= 2)
        with nodes.connect() as db, nodes.connect("other") as other:
            assert count_right(db) == MEBIBYTES * 1024
            assert other.execute("SELECT count(*), max(number) FROM ledger").fetchone() == (writer.acknowledged,) * 2
        assert nodes.progress(nodes.leader()).term == term
        nodes.check()
    shutil.rmtree(tmp_path)
