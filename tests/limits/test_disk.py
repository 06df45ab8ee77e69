"""A node with `storage=disk` has the results of SQLite, and needs less memory than its data has."""

import os
import random
import signal
import sqlite3
import struct
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

import pytest
import quorate
from disks import FREQUENT, RARE, DiskNodes, count_right, fill
from dqlite_testing import default_program, wire
from owners import MIB, ROWS
from support import PATIENCE, cli, preloading, until

SEED = int(os.environ.get("SEED", "1"))
EVERYTHING = "SELECT id, body FROM t ORDER BY id"


def statement(chance):
    key, count, size = chance.randrange(3000), chance.choice([1, 5, 40, 300]), chance.choice([10, 900, 900, 9000])
    body = f"printf('%.{size}c%d', '{chance.choice('abc')}', id)"
    return chance.choices(
        [
            f"{ROWS.format(count)} REPLACE INTO t SELECT id, {body} FROM (SELECT i + {key} AS id FROM n)",
            f"UPDATE t SET body = {body} WHERE id BETWEEN {key} AND {key + count}",
            f"DELETE FROM t WHERE id BETWEEN {key} AND {key + count}",
            "DROP INDEX IF EXISTS i",
            "CREATE INDEX IF NOT EXISTS i ON t (substr(body, -9))",
            "VACUUM",
        ],
        [50, 30, 12, 1, 1, 0.5],
    )[0]


@pytest.mark.parametrize("snapshots", [RARE, FREQUENT], ids=["segments", "snapshots"])
def test_generated_work_has_the_results_of_sqlite(tmp_path, snapshots, is_long):
    chance, names, reads = random.Random(SEED), ["test", "other"], 0
    arguments = [*snapshots, "--network-latency", "60"]
    with DiskNodes(tmp_path, ["disk", "disk", "memory"], arguments) as nodes, ExitStack() as stack:
        judges = {name: stack.enter_context(closing(sqlite3.connect(":memory:", isolation_level=None))) for name in names}
        for name, judge in judges.items():
            with nodes.connect(name) as db:
                for one in db, judge:
                    one.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, body)")
        for turn in range(30 if is_long else 5):
            # The same rows whoever leads, also for readers and backups that began before.
            with ExitStack() as sessions:
                ours, readers = {name: sessions.enter_context(nodes.connect(name)) for name in names}, []
                for _ in range(120):
                    name, sql = chance.choice(names), statement(chance)
                    for db in ours[name], judges[name]:
                        db.execute(sql)
                    if chance.random() < 0.03:
                        reader = sessions.enter_context(nodes.connect(name))
                        reader.executescript("BEGIN; SELECT max(id) FROM t")
                        readers.append((reader, judges[name].execute(EVERYTHING).fetchall()))
                    if chance.random() < 0.02:
                        pinner = sessions.enter_context(closing(wire.Client(nodes.address(chance.randrange(3)), PATIENCE)))
                        pinner.pin(name)
                for reader, rows in [*readers, *((ours[name], judges[name].execute(EVERYTHING).fetchall()) for name in names)]:
                    assert reader.execute(EVERYTHING).fetchall() == rows
            if turn % 2 == 0:
                nodes.await_equal()
            leader = nodes.leader()
            reads += nodes.figure(leader, "page_reads_total")
            stopped = chance.choice([[leader], [leader], range(3)])
            for index in stopped:
                chance.choice([nodes.kill, nodes.stop])(index)
                nodes.modes[index] = chance.choice(["disk", "disk", "memory"])
            for index in stopped:
                nodes.launch(index)
            for index in stopped:
                nodes.running(index).wait_until_ready(PATIENCE)
        nodes.await_equal()
    print(f"\n{reads} pages were read from files")
    assert reads > 1000


def test_a_writer_waits_for_segments_that_close_late(tmp_path, limit, request):
    def write(db):
        """Under a ulimit, it ends with the statement that has waited: the heap may get too fragmented for more."""
        written = 0
        while written < mebibytes and (is_cgroup or hold.exists()):
            fill(db, 2, rows=2048)
            written += 2
        return written

    is_cgroup = request.node.callspec.params["limit"] == "cgroup"
    mebibytes = 128 if is_cgroup else 320
    hold = tmp_path / "hold"
    prefix = [*limit(mebibytes * MIB), *preloading("held_renames.c", hold)]
    with DiskNodes(tmp_path, ["disk"], limits=[prefix], quota="auto", environment=None) as nodes:
        with nodes.connect() as db, ThreadPoolExecutor() as threads:
            hold.touch()
            filling, before = threads.submit(write, db), None
            while before != (applied := nodes.progress(0).applied):
                before = applied
                time.sleep(2)
            has_waited = not filling.done()
            hold.unlink()
            written = filling.result()
            assert has_waited and count_right(db) == written * 1024
        nodes.check()


def test_the_data_is_larger_than_the_memory(tmp_path, limit, request):
    mebibytes = 128 if request.node.callspec.params["limit"] == "cgroup" else 320
    size = mebibytes + 64
    with DiskNodes(tmp_path, ["disk"], limits=[limit(mebibytes * MIB)], quota="auto", environment=None) as nodes:
        with nodes.connect() as db:
            fill(db, size, rows=2048)
        nodes.modes[0] = None

        def recover(index):
            nodes.kill(index)
            subprocess.run([*nodes.prefix(index), default_program(), "recover", nodes.folder(index), "--yes"], check=True)

        for end in nodes.kill, nodes.stop, recover:
            end(0)
            nodes.restart(0)
            with nodes.connect() as db:
                assert count_right(db) == size * 1024
        cli("backup", nodes.url(), tmp_path / "backup")
        with nodes.connect() as db:
            sort = "SELECT count(*) FROM (SELECT body FROM t ORDER BY body DESC LIMIT -1 OFFSET 1)"
            assert db.execute(sort).fetchone() == (size * 1024 - 1,)
            db.executescript("CREATE INDEX i ON t (substr(body, -9)); DROP TABLE t; VACUUM")
            assert db.execute("PRAGMA page_count").fetchone()[0] < 10
        nodes.check()


@pytest.mark.parametrize("limit", ["as"], indirect=True)
def test_a_restarted_leader_needs_a_follower_that_is_far_behind(tmp_path, limit):
    arguments = [*RARE, "--network-latency", "60"]
    with DiskNodes(tmp_path, ["disk"] * 3, arguments, limits=[limit(352 * MIB)] * 3, environment=None) as nodes:
        until("three voters", lambda: cli("sql", nodes.url(), ".cluster").count("voter") == 3)
        leader = nodes.leader()
        behind, lost = (leader + 1) % 3, (leader + 2) % 3
        with nodes.connect() as db:
            fill(db, 1)
            until("the follower", lambda: nodes.progress(behind).applied == nodes.progress(leader).applied)
            nodes.stop(behind)
            fill(db, 158, rows=2048)
        for index in lost, leader:
            nodes.kill(index)
        for index in leader, behind:
            nodes.launch(index)
        # The leader opens its port only when it has read its log.
        with nodes.connect(acquire_timeout=120) as db:
            fill(db, 1)
            assert count_right(db) == 160 * 1024


def test_segments_that_are_put_back_are_not_applied_up_to_a_later_commit(tmp_path):
    def commit(db):
        with suppress(quorate.Error), closing(db):
            db.execute("COMMIT")

    def log_of(folder):
        return [*folder.glob("0000*"), *folder.glob("open-*")]

    with DiskNodes(tmp_path, ["disk"] * 3, RARE) as nodes, ThreadPoolExecutor(24) as threads:
        until("three voters", lambda: cli("sql", nodes.url(), ".cluster").count("voter") == 3)
        leader, databases = (
            nodes.leader(),
            [quorate.connect(nodes.url(f"d{n}"), autocommit=True, timeout=2) for n in range(24)],
        )
        followers, folder = ([(leader + step) % 3 for step in (1, 2)], nodes.folder(leader))
        for db in databases:
            db.execute("CREATE TABLE t (n)")
            db.execute("BEGIN")
            db.execute("INSERT INTO t VALUES (1)")
        for index in followers:
            nodes.running(index).send_signal(signal.SIGSTOP)
        list(threads.map(commit, databases))
        before = nodes.progress(leader)
        for index in range(3):
            nodes.kill(index)
        old = {path: path.read_bytes() for path in log_of(folder)}
        for index in followers:
            nodes.launch(index)
        cli("sql", nodes.url("d0"), "INSERT INTO t VALUES (2)")
        nodes.restart(leader)
        nodes.await_equal()
        after = nodes.progress(leader).applied
        until("the record", lambda: struct.unpack_from("<Q", (folder / "quorate-progress").read_bytes(), 56) == (after,))
        for index in range(3):
            nodes.kill(index)
        assert before.applied < after <= before.stored
        for path in log_of(folder):
            path.unlink()
        for path, content in old.items():
            path.write_bytes(content)
        nodes.launch(leader)
        until("a start", lambda: nodes.named_leader(leader) is not None)
        # The index is raised at a tick of raft.
        time.sleep(1.5)
        assert nodes.progress(leader).applied <= before.applied


@pytest.mark.parametrize("snapshots", [RARE, FREQUENT], ids=["segments", "snapshots"])
def test_a_slow_disk_holds_up_no_loop(tmp_path, snapshots):
    journal = tmp_path / "reads"
    slow = preloading("slow_reads.c", journal)
    with DiskNodes(tmp_path, ["disk"] * 3, [*snapshots, "--network-latency", "60"], limits=[slow] * 3) as nodes:
        leader = nodes.leader()
        with nodes.connect() as db, ThreadPoolExecutor() as threads:
            db.executescript("PRAGMA auto_vacuum = FULL; VACUUM")
            for number in range(25):
                db.execute(f"CREATE TABLE wide{number} ({', '.join(f'column{column}' for column in range(30))})")
            nodes.kill(follower := (leader + 1) % 3)
            fill(db, 1, rows=32)
            term = nodes.progress(leader).term
            journal.touch()
            backup = threads.submit(cli, "backup", nodes.url(), tmp_path / "backup")
            nodes.restart(follower)
            with nodes.connect() as new:
                new.executescript("BEGIN; DELETE FROM t WHERE id <= 40; SAVEPOINT s; UPDATE t SET body = 1 WHERE id = 700")
                new.execute("ROLLBACK TO s")
                new.execute("COMMIT")
            with closing(wire.Client(nodes.address(leader), PATIENCE)) as client:
                assert len(client.dump("test")["test"]) > MIB
            backup.result()
            until("the follower", lambda: nodes.progress(follower).applied == nodes.progress(leader).applied)
            reads = journal.read_text().split()
            journal.unlink()
            nodes.await_equal()
            assert nodes.progress(leader).term == term and nodes.leader() == leader
            assert reads.count("thread") > 20 and reads.count("loop") == 0
            assert count_right(db) == 1024 - 40


def test_the_archiver_reads_entries_from_their_segments(tmp_path):
    def restored(name):
        done = cli("restore", tmp_path / "archive", nodes.url(name), "--database", "test", status=None)
        return f"{4 * 1024} rows" in done

    def follow():
        command = [default_program(), "backup", "--follow", nodes.url(), tmp_path / "archive"]
        process = stack.enter_context(subprocess.Popen(command))
        stack.callback(process.kill)
        return process

    def listing():
        return cli("restore", tmp_path / "archive", "--list", status=None)

    with DiskNodes(tmp_path, ["disk"], RARE) as nodes, ExitStack() as stack:
        with nodes.connect() as db:
            fill(db, 1, rows=64)
            archiver = follow()
            until("a base backup", lambda: "covers" in listing())
            archiver.terminate()
            archiver.wait()
            fill(db, 3, rows=64)
        nodes.kill(0)
        nodes.restart(0)
        follow()
        until("the last commit", lambda: restored(f"copy{time.monotonic_ns()}"))
        # After a gap, it would have begun another.
        assert listing().count("covers") == 1


@pytest.mark.parametrize("snapshots", ["5000,5000", "20,20"], ids=["segments", "snapshots"])
def test_local_reads_take_pages_from_the_files(tmp_path, monkeypatch, snapshots):
    monkeypatch.setenv("QUORATE_TEST_DISK", "200000")
    with quorate.Pool(f"dqlite://{tmp_path}/data/test", storage="disk", snapshot_params=snapshots) as pool:
        with closing(quorate.connect(f"dqlite://{tmp_path}/data/test", autocommit=True)) as db:
            fill(db, 4, rows=64)
            assert count_right(db) == 4096
        before = pool.stats()["local_reads"]
        for key in random.Random(SEED).sample(range(1, 4096), 500):
            assert pool.query_row("SELECT body FROM t WHERE id = ?", [key]) == (f"{key:0950}",)
        assert pool.stats()["local_reads"] - before > 400


def test_check_warns_of_a_member_that_is_too_small(tmp_path, limit):
    small = limit(232 * MIB if limit(1)[0] == "prlimit" else 64 * MIB)
    with DiskNodes(tmp_path, ["disk", "memory"], limits=[[], small], quota="1GiB") as nodes:
        with nodes.connect() as db:
            fill(db, 1)
            assert "has room for" not in cli("check", nodes.url(), status=None)
            fill(db, 6)
        nodes.stop(1)
        nodes.quotas[1] = None
        nodes.restart(1)
        warning = f"{nodes.address(1)}  the databases have 8 MiB, and it has room for"
        until("the warning", lambda: warning in cli("check", nodes.url(), status=None))
