"""The life of a cluster whose data is ten times its memory, and the manual's ways round a transaction that does not fit."""

import os
import random
import shutil
import sqlite3
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from datetime import UTC, datetime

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

    def __init__(self, nodes):
        self.pool, self.stop = quorate.Pool(nodes.url(), exactly_once=True, timeout=120), threading.Event()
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
        writer = Writer(nodes)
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


@pytest.mark.parametrize("limit", ["as"], indirect=True)
def test_the_ways_round_a_large_transaction(tmp_path, limit):
    size = 160

    def is_refused(sql):
        with pytest.raises(quorate.OperationalError, match="memory limit"):
            db.execute(sql)

    with DiskNodes(tmp_path, ["disk"], limits=[limit(416 * MIB)], environment=None) as nodes:
        with nodes.connect() as db:
            fill(db, size, rows=2048)
            cli("backup", nodes.url(), tmp_path / "backup")
            is_refused("VACUUM")
            is_refused("CREATE INDEX i ON t (substr(body, -900))")
            db.executescript("CREATE TABLE new (id INTEGER PRIMARY KEY, body); CREATE INDEX i ON new (substr(body, -900))")
            batch = "INSERT INTO new SELECT * FROM t WHERE id > (SELECT coalesce(max(id), 0) FROM new) ORDER BY id LIMIT 1000"
            while db.execute(batch).rowcount:
                pass
            db.executescript("DROP TABLE t; ALTER TABLE new RENAME TO t; DROP INDEX i")
            assert count_right(db) == size * 1024
            with_gaps = db.execute("PRAGMA page_count").fetchone()[0]
        cli("backup", nodes.url(), tmp_path / "second")
        with closing(sqlite3.connect(next(tmp_path.glob("second/*/test*")))) as copy:
            copy.execute("VACUUM INTO ?", [str(tmp_path / "compact.db")])
        cli("restore", tmp_path / "compact.db", nodes.url("compact"))
        with nodes.connect("compact") as db:
            assert count_right(db) == size * 1024 and db.execute("PRAGMA page_count").fetchone()[0] < with_gaps / 2
        assert "memory" in cli("restore", tmp_path / "backup", nodes.url(), "--database", "test", "--replace", status=1)
        cli("sql", nodes.url(), "BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT")
        cli("restore", tmp_path / "backup", nodes.url(), "--database", "test")
        with nodes.connect() as db:
            assert count_right(db) == size * 1024
        nodes.check()
