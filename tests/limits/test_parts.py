"""A transaction on disk may be larger than the memory: engine/src/storage/PARTS.md."""

import os
import random
import re
import signal
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import pytest
import quorate
from disks import FREQUENT, RARE, DiskNodes, count_right, fill, mounted
from dqlite_testing import STOCK_NODE, wire
from owners import MIB, ROWS
from support import PATIENCE, cli, preloading, until

SEED = int(os.environ.get("SEED", "1"))
EVERYTHING = "SELECT id, body FROM t ORDER BY id"
QUICK = ["--network-latency", "60"]


def write(chance):
    """From one page to 12 MB. The nodes spill dirty pages from 3 MB on, and frames from 4."""
    key, count = chance.randrange(4000), chance.choice([1, 300, 1200, 3000])
    body = chance.choice([f"printf('%.{chance.choice([10, 900, 3000])}c%d', '{chance.choice('abc')}', id)", "zeroblob(4500)"])
    return chance.choices(
        [
            f"{ROWS.format(count)} REPLACE INTO t SELECT id, {body} FROM (SELECT (i * 37 + {key}) % 4000 AS id FROM n)",
            f"UPDATE t SET body = {body} WHERE id BETWEEN {key} AND {key + count}",
            f"DELETE FROM t WHERE id BETWEEN {key} AND {key + count}",
            "DROP INDEX IF EXISTS i",
            "CREATE INDEX IF NOT EXISTS i ON t (substr(body, -700))",
        ],
        [10, 4, 3, 1, 1],
    )[0]


def transaction(chance):
    if chance.random() < 0.3:
        return [chance.choices([write(chance), "VACUUM"], [5, 1])[0]]
    nested = ["SAVEPOINT a", write(chance), "SAVEPOINT s", write(chance), "ROLLBACK TO s", write(chance)]
    nested += chance.choice([["ROLLBACK TO s"], ["ROLLBACK TO s", "ROLLBACK TO a"], ["RELEASE s", "ROLLBACK TO a"], []])
    steps = [[write(chance)], [write(chance)], ["SAVEPOINT s", write(chance), "ROLLBACK TO s"], nested]
    middle = [sql for step in chance.sample(steps, chance.randint(1, 3)) for sql in step]
    return ["BEGIN", *middle, chance.choices(["COMMIT", "ROLLBACK"], [5, 1])[0]]


@pytest.mark.parametrize(
    ("modes", "snapshots", "vacuum"),
    [(["disk"] * 3, RARE, "NONE"), (["disk"] * 3, FREQUENT, "FULL"), (["disk", "disk", "memory"], RARE, "FULL")],
    ids=["segments", "snapshots", "one entry"],
)
def test_generated_transactions_have_the_results_of_sqlite(tmp_path, modes, snapshots, vacuum, is_long):
    chance, judge = random.Random(SEED), sqlite3.connect(":memory:", isolation_level=None)
    with closing(judge), DiskNodes(tmp_path, modes, [*snapshots, *QUICK]) as nodes:
        with nodes.connect() as db:
            for one in db, judge:
                one.executescript(f"PRAGMA auto_vacuum = {vacuum}; VACUUM; CREATE TABLE t (id INTEGER PRIMARY KEY, body)")
        for _ in range(20 if is_long else 2):
            with ExitStack() as sessions:
                db, readers = sessions.enter_context(nodes.connect()), []
                for _ in range(12):
                    statements = transaction(chance)
                    for sql in statements:
                        for one in db, judge:
                            one.execute(sql)
                    rows = judge.execute(EVERYTHING).fetchall()
                    assert db.execute(EVERYTHING).fetchall() == rows, statements
                    if chance.random() < 0.25:
                        reader = sessions.enter_context(nodes.connect())
                        reader.executescript("BEGIN; SELECT max(id) FROM t")
                        readers.append((reader, rows))
                    if chance.random() < 0.15:
                        sessions.enter_context(closing(wire.Client(nodes.address(chance.randrange(3)), PATIENCE))).pin("test")
                for reader, seen in readers:
                    assert reader.execute(EVERYTHING).fetchall() == seen
            nodes.await_equal()
            stopped = chance.choice([[nodes.leader()], range(3)])
            for index in stopped:
                chance.choice([nodes.kill, nodes.stop])(index)
            for index in stopped:
                nodes.launch(index)
            for index in stopped:
                nodes.running(index).wait_until_ready(PATIENCE)
        with nodes.connect() as db:
            assert db.execute(EVERYTHING).fetchall() == rows
            assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        nodes.await_equal()


def test_an_open_result_goes_on_behind_its_own_commit(tmp_path):
    with DiskNodes(tmp_path, ["disk"]) as nodes, nodes.connect() as db:
        fill(db, 8)
        db.execute("CREATE TABLE other (body)")
        result = db.execute(EVERYTHING)
        assert result.fetchone()[0] == 1
        for rounds in 1, 2:
            db.execute("INSERT INTO other SELECT body FROM t")
            copies = db.execute("SELECT count(*) FROM other JOIN t ON id = other.body + 0 AND t.body = other.body")
            assert copies.fetchone() == (rounds * 8192,)
        assert result.fetchall() == [(key, f"{key:0950}") for key in range(2, 8193)]


def test_a_large_write_whose_rows_nobody_reads_leaves_nothing(tmp_path):
    with DiskNodes(tmp_path, ["disk"]) as nodes, nodes.connect() as db:
        fill(db, 12)
        with closing(wire.Client(nodes.address(0), PATIENCE)) as client, pytest.raises(wire.Failure, match="rows yielded"):
            client.open("test").exec("UPDATE t SET body = 'x' || body RETURNING id")
        fill(db, 1)
        assert count_right(db) == 13 * 1024


def test_a_deleted_database_outlasts_a_spill_that_is_rolled_back(tmp_path):
    with DiskNodes(tmp_path, ["disk"]) as nodes:
        with nodes.connect() as db:
            db.executescript("CREATE TABLE t (a); BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT")
            db.execute("SAVEPOINT s")
            fill(db, 12)
            db.execute("ROLLBACK TO s")
            db.execute("RELEASE s")
            fill(db, 8, rows=8192)
        nodes.kill(0)
        nodes.restart(0)
        with nodes.connect() as db:
            assert count_right(db) == 8 * 1024


def test_a_migration_is_larger_than_the_memory(tmp_path, limit, request):
    mebibytes, size = (128, 160) if request.node.callspec.params["limit"] == "cgroup" else (352, 200)
    with DiskNodes(tmp_path, ["disk"], limits=[limit(mebibytes * MIB)], environment=None) as nodes:
        with nodes.connect() as db:
            fill(db, size, rows=2048)
            db.execute("ALTER TABLE t ADD COLUMN extra")
            cli("backup", nodes.url(), tmp_path / "backup")
            for sql in (
                "UPDATE t SET extra = id",
                "CREATE INDEX i ON t (substr(body, -900)); DROP INDEX i",
                "ALTER TABLE t DROP COLUMN extra",
                "BEGIN; CREATE TABLE new AS SELECT * FROM t; DROP TABLE t; ALTER TABLE new RENAME TO t; COMMIT",
                "BEGIN; SAVEPOINT s; UPDATE t SET body = 'x' || body; ROLLBACK TO s; COMMIT",
                "VACUUM",
            ):
                db.executescript(sql)
                assert count_right(db) == size * 1024, sql
            assert db.execute("PRAGMA freelist_count").fetchone() == (0,)
            db.execute("DELETE FROM t")
        cli("restore", tmp_path / "backup", nodes.url(), "--database", "test", "--replace")
        nodes.kill(0)
        nodes.restart(0)
        with nodes.connect() as db:
            assert count_right(db) == size * 1024
            assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        nodes.check()


def test_parts_wait_for_a_slow_disk(tmp_path):
    slow = preloading("slow_reads.c", tmp_path / "reads")
    with DiskNodes(tmp_path, ["disk"], limits=[slow]) as nodes, nodes.connect() as db, ThreadPoolExecutor() as threads:
        db.execute("CREATE TABLE t (body)")
        (tmp_path / "reads").touch()
        load, most = threads.submit(db.execute, f"{ROWS.format(300_000)} INSERT INTO t SELECT printf('%0950d', i) FROM n"), 0
        while not wait([load], 0.05).done:
            status = Path(f"/proc/{nodes.running(0).pid}/status").read_text()
            most = max(most, sum(int(size) for size in re.findall(r"Rss(?:Anon|Shmem):\s*(\d+)", status)) * 1024)
        load.result()
        assert 16 * MIB < most < 128 * MIB


def await_snapshot(nodes, index, db):
    def has_later_one():
        db.execute("PRAGMA user_version = 1")
        return any(int(one.name.split("-")[2]) > last for one in nodes.snapshots(index))

    last = nodes.progress(nodes.leader()).applied
    until("a snapshot", has_later_one)


def begin_parts(nodes, threads):
    """Returns once a third of the parts of an UPDATE is applied, with the leader paused."""

    def update():
        with closing(wire.Client(nodes.address(leader), 4 * PATIENCE)) as client:
            client.open("test").exec("UPDATE t SET body = 'new' || body")

    with nodes.connect() as db:
        fill(db, 120, rows=2048)
    leader = nodes.leader()
    before, updating = nodes.progress(leader).applied, threads.submit(update)
    with closing(wire.Client(nodes.address(leader), PATIENCE)) as watcher:
        while watcher.progress().applied < before + 10:
            assert not updating.done()
    nodes.running(leader).send_signal(signal.SIGSTOP)
    return leader, updating


@pytest.mark.parametrize(("count", "fault"), [(1, "kill"), (3, "kill"), (3, "pause")])
def test_a_commit_that_loses_its_leader_leaves_nothing(tmp_path, count, fault):
    arguments = ["--snapshot-threshold", "40", "--snapshot-trailing", "200", *QUICK]
    with DiskNodes(tmp_path, ["disk"] * count, arguments, environment=None) as nodes, ThreadPoolExecutor() as threads:
        leader, updating = begin_parts(nodes, threads)
        if fault == "kill":
            nodes.kill(leader)
            nodes.restart(leader)
        else:
            until("another leader", lambda: nodes.named_leader((leader + 1) % 3) not in (None, "", nodes.address(leader)))
            nodes.running(leader).send_signal(signal.SIGCONT)
        with pytest.raises((wire.Failure, OSError, EOFError), match="not leader" if fault == "pause" else None):
            updating.result()
        with nodes.connect() as db:
            assert count_right(db) == 120 * 1024
            # No snapshot is taken until the parts are dropped.
            for index in range(count):
                await_snapshot(nodes, index, db)
            assert db.execute("UPDATE t SET body = 'new' || body").rowcount == 120 * 1024
            assert count_right(db) == 0
        nodes.await_equal()


def test_the_quota_counts_the_parts_that_are_under_way(tmp_path):
    with DiskNodes(tmp_path, ["disk"] * 3, ["--network-latency", "1000"], quota="40MiB") as nodes, ExitStack() as stack:
        leader = nodes.leader()
        first, second, watcher = (stack.enter_context(closing(wire.Client(nodes.address(leader), PATIENCE))) for _ in range(3))
        for client, name in (first, "test"), (second, "other"):
            client.open(name).exec(f"BEGIN; CREATE TABLE t AS {ROWS.format(28000)} SELECT randomblob(950) FROM n")
        followers, before = [nodes.running(index) for index in range(3) if index != leader], watcher.progress().stored
        for follower in followers:
            follower.send_signal(signal.SIGSTOP)
        committing = stack.enter_context(ThreadPoolExecutor()).submit(first.exec, "COMMIT")
        until("a part", lambda: watcher.progress().stored > before)
        # COPY_LIMITS makes the leader count its data.
        watcher.ask(wire.COPY, wire.word(14) + wire.word(0) * 3)
        with pytest.raises(wire.Failure, match="exceed the quota"):
            second.exec("COMMIT")
        for follower in followers:
            follower.send_signal(signal.SIGCONT)
        committing.result()


def test_an_endless_insert_ends_at_the_quota(tmp_path):
    with DiskNodes(tmp_path, ["disk"], quota="16MiB") as nodes, nodes.connect() as db:
        fill(db, 1)
        db.execute("BEGIN")
        with pytest.raises(quorate.OperationalError, match="exceed the quota"):
            db.execute(f"{ROWS.format(100000)} INSERT INTO t (body) SELECT randomblob(950) FROM n")
        db.rollback()
        assert db.execute("SELECT count(*) FROM t").fetchone() == (1024,)


def test_other_databases_commit_between_the_parts(tmp_path):
    def write_beside():
        with nodes.connect("other") as other:
            other.execute("CREATE TABLE t (a)")
            while not has_ended.is_set():
                other.execute("INSERT INTO t VALUES (1)")

    def read_beside():
        with nodes.connect() as reader:
            while not has_ended.is_set():
                assert reader.execute("SELECT count(DISTINCT length(body)) FROM t WHERE id % 512 = 0").fetchone() == (1,)

    def update(name):
        with nodes.connect(name) as db:
            for _ in range(3):
                db.execute("UPDATE t SET body = '0' || body")

    has_ended = threading.Event()
    with DiskNodes(tmp_path, ["disk"] * 3, environment=None) as nodes, ThreadPoolExecutor(4) as threads:
        for name in "test", "second":
            with nodes.connect(name) as db:
                fill(db, 24)
        term = nodes.progress(nodes.leader()).term
        beside = [threads.submit(write_beside), threads.submit(read_beside)]
        try:
            list(threads.map(update, ["test", "second"]))
        finally:
            has_ended.set()
        for one in beside:
            one.result()
        for name in "test", "second":
            with nodes.connect(name) as db:
                assert db.execute("SELECT count(*) FROM t WHERE body = printf('%0953d', id)").fetchone() == (24 * 1024,)
        assert nodes.progress(nodes.leader()).term == term
        nodes.await_equal()


class WithStockNode(DiskNodes):
    """The last one is a stock server, which joins later."""

    def start(self):
        for index in range(self.count - 1):
            self.restart(index)

    def program_of(self, index):
        return STOCK_NODE if index == self.count - 1 else super().program_of(index)

    def options(self, index):
        return [] if index == self.count - 1 else super().options(index)


def test_a_stock_member_gets_no_part(tmp_path):
    def copy_of_stock_node():
        with suppress(wire.Failure), closing(wire.Client(nodes.address(2), PATIENCE)) as client:
            for name, content in client.dump("test").items():
                (tmp_path / name).write_bytes(content)
            with suppress(sqlite3.Error), closing(sqlite3.connect(tmp_path / "test")) as copy:
                return count_right(copy)

    with WithStockNode(tmp_path / "nodes", ["disk"] * 3, RARE, environment=None) as nodes, nodes.connect() as db:
        fill(db, 12, rows=6144)
        assert not nodes.snapshots(nodes.leader())
        nodes.restart(2)
        until("a snapshot for the stock node", lambda: copy_of_stock_node() == 12 * 1024)
        before = nodes.progress(nodes.leader()).applied
        fill(db, 12, rows=12288)
        until("one entry for the stock node", lambda: copy_of_stock_node() == 24 * 1024)
        nodes.kill(2)
        for _ in range(20):
            db.execute("PRAGMA user_version = 1")
        fill(db, 12, rows=12288)
        assert nodes.progress(nodes.leader()).applied <= before + 22
        nodes.check()


@pytest.mark.parametrize("deletion", ["DELETE FROM secret", "DELETE FROM secret WHERE n % 10 > 0", "DROP TABLE secret"])
def test_no_later_snapshot_has_deleted_rows(tmp_path, deletion):
    with DiskNodes(tmp_path, ["disk"], FREQUENT) as nodes, nodes.connect() as db:
        rows = f"{ROWS.format(3000)} SELECT i AS n, printf('%.*c', i * 2, iif(i % 10, 'q', 'k')) FROM n"
        db.executescript(f"CREATE TABLE secret AS {rows}; {deletion}")
        await_snapshot(nodes, 0, db)
        assert b"q" * 16 not in nodes.snapshots(0)[-1].read_bytes()


@pytest.mark.long
def test_a_transaction_that_the_disk_cannot_hold_fails_by_itself(tmp_path):
    nodes = DiskNodes(tmp_path, ["disk"], quota="1GiB", environment=None)
    with mounted(tmp_path / "0", 400), nodes, nodes.connect() as db:
        fill(db, 40)
        with pytest.raises(quorate.OperationalError, match="needs free disk space"):
            db.execute(f"{ROWS.format(500000)} INSERT INTO t (body) SELECT randomblob(950) FROM n")
        db.execute("VACUUM")
        assert count_right(db) == 40 * 1024 == db.execute("SELECT count(*) FROM t").fetchone()[0]
        nodes.check()
