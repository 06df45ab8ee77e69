"""What a node frees, spills and allows before it refuses. test_campaign.py has all of it at once."""

import os
import signal
import socket
import sqlite3
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import pytest
import quorate
from dqlite_testing import wire
from owners import MIB, ROWS, SORT
from support import PATIENCE, InMemory, Nodes, cli, until

MEMORY = 400 * MIB


def connect(nodes, name="test"):
    return closing(quorate.connect(nodes.url(name), autocommit=True, timeout=90))


def fill(db, mebibytes):
    db.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, n, body)")
    for _ in range(mebibytes):
        db.execute(f"{ROWS.format(1024)} INSERT INTO t (n, body) SELECT 0, zeroblob(950) FROM n")


def update(db, mebibytes):
    for step in range(mebibytes):
        db.execute("UPDATE t SET n = n + 1 WHERE id > ?1 AND id <= ?1 + 1024", (step * 1024,))


def nameless_files(node):
    with suppress(OSError):
        return sum("/#" in os.readlink(file) for file in Path(f"/proc/{node.pid}/fd").iterdir())


def version_of(reader):
    """Return the number of updates that an open transaction sees, or None if the node has ended it."""
    try:
        return reader.execute("SELECT n FROM t ORDER BY id DESC LIMIT 1").fetchone()[0]
    except quorate.OperationalError as error:
        if "was idle and kept old versions" not in str(error):
            raise
        return None


# `ulimit -d` does not count the shared pages, so old versions would fill the machine before they reach it.
@pytest.mark.parametrize("limit", ["as", pytest.param("cgroup", marks=pytest.mark.long)], indirect=True)
def test_the_oldest_idle_readers_are_ended_and_told_why(tmp_path, limit, request):
    with InMemory(tmp_path, ["auto"], [limit(MEMORY)]) as nodes, ExitStack() as stack:
        db, readers = stack.enter_context(connect(nodes)), []
        fill(db, 20)
        plain = stack.enter_context(closing(wire.Client(nodes.address(0), PATIENCE))).open("test")
        plain.exec("BEGIN")
        plain.query("SELECT max(n) FROM t")
        while "has ended idle" not in nodes.running(0).output() or len(readers) < 3:
            readers.append(stack.enter_context(connect(nodes)))
            readers[-1].executescript("BEGIN; SELECT n FROM t WHERE id = 1")
            update(db, 20)
        readers.append(stack.enter_context(connect(nodes)))
        readers[-1].executescript("BEGIN; SELECT n FROM t WHERE id = 1")
        update(db, 20)
        # The newest first, since a read can itself end those that are still idle.
        seen = [version_of(reader) for reader in reversed(readers)][::-1]
        ended = seen.count(None)
        assert ended > 0 and seen == [None] * ended + list(range(ended, len(readers)))
        # Under a ulimit, a commit needs a free block in the heap, which the pages of many versions may not leave.
        if request.node.callspec.params["limit"] == "cgroup":
            assert ended < len(readers) / 2
        # No later statement runs outside of the transaction.
        for _ in range(2):
            with pytest.raises(wire.Failure, match="was idle and kept old versions"):
                plain.exec("DELETE FROM t")
        readers[0].rollback()
        assert readers[0].execute("SELECT min(n), count(*) FROM t").fetchone() == (len(readers), 20 * 1024)
        nodes.check()


def test_uploads_take_turns(tmp_path, limit, request):
    def upload(_):
        with connect(nodes) as db:
            db.execute("REPLACE INTO file VALUES (1, ?)", [bytes(8 * MIB)])

    with InMemory(tmp_path, ["auto"], [limit(MEMORY)]) as nodes, connect(nodes) as db, ThreadPoolExecutor(40) as threads:
        db.execute("CREATE TABLE file (id INTEGER PRIMARY KEY, body)")
        failures = [call.exception() for call in [threads.submit(upload, number) for number in range(40)]]
        assert [error for error in failures if error and "memory limit" not in str(error) and error.kind != "busy"] == []
        # A ulimit also counts the stacks of their threads, and the gaps of the heap.
        assert failures.count(None) >= (20 if request.node.callspec.params["limit"] == "cgroup" else 1)
        nodes.check()


WIDE = f"{ROWS.format(30_000)} SELECT i, i * 7919 % 1000 AS k, printf('%.2000c%d', 'x', i) AS v FROM n"
SPILLING = {
    "sort": [f"SELECT i FROM ({WIDE}) ORDER BY k, v DESC"],
    "distinct": [f"SELECT count(*), sum(length(v)) FROM (SELECT DISTINCT k, v FROM ({WIDE}))"],
    "temporary table": [
        f"CREATE TEMP TABLE x AS {WIDE}",
        "BEGIN",
        "UPDATE x SET v = v || 'y' WHERE k % 3",
        "SAVEPOINT s",
        "DELETE FROM x WHERE k % 2",
        "ROLLBACK TO s",
        "COMMIT",
        "CREATE INDEX x_v ON x (v)",
        "SELECT i, length(v) FROM x ORDER BY v",
    ],
}


@pytest.mark.parametrize("name", SPILLING)
def test_what_spills_has_the_results_of_sqlite(tmp_path, limit, name):
    def run(db):
        return [db.execute(sql) for sql in SPILLING[name]][-1].fetchall()

    with InMemory(tmp_path, ["auto"], [limit(MEMORY)]) as nodes, ThreadPoolExecutor() as threads:
        with connect(nodes) as db, closing(sqlite3.connect(":memory:", isolation_level=None)) as judge:
            ours, has_spilled = threads.submit(run, db), False
            while not ours.done():
                has_spilled = has_spilled or nameless_files(nodes.running(0))
                time.sleep(0.002)
            assert ours.result() == run(judge) and has_spilled
        until("the files to be closed", lambda: nameless_files(nodes.running(0)) == 0)


@pytest.mark.long
def test_a_full_disk_fails_only_what_does_not_fit_the_memory(tmp_path, limit):
    assert os.system(f"mount -t tmpfs -o size=100m none {tmp_path}") == 0
    try:
        with InMemory(tmp_path, ["auto"], [limit(MEMORY)]) as nodes, connect(nodes) as db:
            assert db.execute(SORT.format(12_000)).fetchone() == (11_999,)
            with pytest.raises(quorate.OperationalError, match="memory limit"):
                db.execute(SORT.format(200_000))
            fill(db, 5)
            nodes.check()
    finally:
        assert os.system(f"umount {tmp_path}") == 0


def test_a_follower_with_less_memory_keeps_up(tmp_path, limit):
    with InMemory(tmp_path, ["auto"] * 2, [limit(8 * MEMORY), limit(MEMORY)]) as nodes, connect(nodes) as db:
        fill(db, 20)
        for _ in range(15):
            db.execute("UPDATE t SET n = n + 1")
        figures = until("the account", lambda: (found := nodes.memory(1))["data"] > 20 * MIB and found)
        assert figures["limit"] == MEMORY and figures["log"] < MEMORY // 2
        nodes.check()


def test_a_quota_that_is_too_large_is_told(tmp_path, limit):
    with InMemory(tmp_path, ["150MiB", "10MiB"], [limit(MEMORY), limit(MEMORY)]) as nodes:
        until("the warning", lambda: "the quota of 150 MiB is above" in nodes.running(0).output())
        assert "is above" not in nodes.running(1).output()


@pytest.mark.parametrize("adds", ["BEGIN; DELETE FROM u; INSERT INTO u VALUES (1); COMMIT", "DELETE FROM u WHERE a = {}"])
def test_the_backup_of_a_full_node_fits_its_quota(tmp_path, adds):
    def overfill(nodes):
        with quorate.Pool(nodes.url()) as pool, pytest.raises(quorate.Error, match="quota of"):
            while True:
                pool.exec(adds.format("(SELECT min(a) FROM u)"))

    with Nodes(tmp_path / "old", ["2MiB"]) as nodes:
        with connect(nodes) as db:
            db.executescript(f"""CREATE TABLE t (a);
                CREATE TABLE u AS {ROWS.format(1 if "BEGIN" in adds else 500)} SELECT i AS a FROM n;
                CREATE TRIGGER audit AFTER DELETE ON u BEGIN INSERT INTO t VALUES (zeroblob(20000)); END""")
        cli("backup", nodes.url(), tmp_path / "small")
        for _ in range(3):
            overfill(nodes)
            nodes.kill(0)
            nodes.restart(0)
        cli("backup", nodes.url(), tmp_path / "full")
        assert 2 * MIB < until("the size", lambda: nodes.metric("size")) <= (17 / 8 if "BEGIN" in adds else 3) * MIB
        cli("restore", tmp_path / "small", nodes.url(), "--replace")
    with Nodes(tmp_path / "new", ["2MiB"]) as nodes:
        cli("restore", tmp_path / "full", nodes.url())


def test_a_stalled_upload_gives_way(tmp_path, limit):
    with InMemory(tmp_path, ["auto"], [limit(MEMORY)]) as nodes, connect(nodes) as db, ExitStack() as stack:
        db.execute("CREATE TABLE t (a)")
        for size in (128, 64, 64, 32, 32, 16, 16, 16):
            client = stack.enter_context(closing(wire.Client(nodes.address(0), PATIENCE)))
            client.socket.sendall(wire.header(size * MIB // 8, wire.EXEC_SQL) + bytes(4096))
        until("their claims", lambda: nodes.memory(0)["reserved"] > 60 * MIB)
        db.execute("INSERT INTO t VALUES (?)", [bytes(12 * MIB)])
        nodes.check()


@pytest.mark.long
@pytest.mark.parametrize("limit", ["cgroup"], indirect=True)
def test_a_paused_follower_stops_no_writer_and_survives_its_backlog(tmp_path, limit):
    def write(name):
        with connect(nodes, name) as db:
            fill(db, 2)
            for _ in range(12):
                db.execute("UPDATE t SET n = n + 1")

    with InMemory(tmp_path, ["auto"] * 3, [limit(200 * MIB) for _ in range(3)]) as nodes, ThreadPoolExecutor(8) as threads:
        follower = (nodes.leader() + 1) % 3
        for turn in range(3):
            writers = threads.map(write, [f"tenant{number}" for number in range(8)])
            until("a write", lambda: nodes.memory(follower)["log"] > MIB)
            nodes.running(follower).send_signal(signal.SIGSTOP)
            list(writers)
            nodes.running(follower).send_signal(signal.SIGCONT)
            until(f"turn {turn} to arrive", lambda: nodes.check() or not cli("check", nodes.url(), status=None).count("behind"))
            for number in range(8):
                cli("sql", nodes.url(f"tenant{number}"), "DROP TABLE t")
        nodes.check()


def test_stalled_downloads_give_way(tmp_path, limit):
    def is_admitted(size):
        client = stack.enter_context(closing(wire.Client(nodes.address(0), PATIENCE))).open("test")
        client.start_query(f"SELECT zeroblob({size})")
        return client.socket.recv(8, socket.MSG_PEEK)[4] != wire.FAILURE

    with InMemory(tmp_path, ["auto"], [limit(MEMORY)]) as nodes, connect(nodes) as db, ExitStack() as stack:
        db.execute("CREATE TABLE t (a)")
        while is_admitted(16 * MIB):
            pass

        def inserts():
            with suppress(quorate.OperationalError):
                return db.execute("INSERT INTO t VALUES (?)", [bytes(16 * MIB)])

        until("room for a write", inserts)
        assert "did not read their results" in nodes.running(0).output()
        nodes.check()


def test_a_commit_that_no_quorum_can_take_is_refused(tmp_path, limit):
    with InMemory(tmp_path, ["1GiB"] * 3, [[], limit(MEMORY), limit(MEMORY)]) as nodes, connect(nodes) as db:
        fill(db, 1)
        until("three voters", lambda: "3 of 3 voters" in cli("check", nodes.url(), status=None))
        assert nodes.leader() == 0
        with pytest.raises(quorate.OperationalError, match="the other voters can take a commit of") as raised:
            db.execute("CREATE TABLE large AS SELECT zeroblob(?)", (MEMORY // 2,))
        assert (raised.value.code, raised.value.outcome) == (13, quorate.Outcome.REJECTED)
        db.execute("CREATE TABLE large AS SELECT zeroblob(?)", (10 * MIB,))
        nodes.check()


@pytest.mark.long
@pytest.mark.parametrize("limit", ["cgroup"], indirect=True)
def test_a_leader_gives_way_if_others_have_taken_the_memory_of_its_followers(tmp_path, limit):
    groups = [[], limit(MEMORY), limit(MEMORY)]
    with InMemory(tmp_path, ["1GiB"] * 3, groups) as nodes, connect(nodes) as db, ExitStack() as stack:
        fill(db, 1)
        until("three voters", lambda: "3 of 3 voters" in cli("check", nodes.url(), status=None))
        hog = f"import sys; held = b'x' * {MEMORY * 5 // 8}; print(flush=True); sys.stdin.read()"
        for group in groups[1:]:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
            stack.enter_context(subprocess.Popen([*group, sys.executable, "-c", hog], **pipes)).stdout.readline()
        with pytest.raises(quorate.Error):
            db.execute("CREATE TABLE large AS SELECT zeroblob(?)", (MEMORY // 4,))
        with quorate.Pool(nodes.url(), timeout=60) as pool:
            pool.exec("CREATE TABLE large (n)")
        assert "steps down" in nodes.running(0).output()
        nodes.check()


def test_busy_readers_of_old_versions_give_way_to_a_writer(tmp_path, limit):
    def report(reader):
        while version_of(reader) is not None and not stop.wait(0.05):
            pass

    stop = threading.Event()
    with InMemory(tmp_path, ["auto"], [limit(MEMORY)]) as nodes, ExitStack() as stack:
        db, threads = stack.enter_context(connect(nodes)), ThreadPoolExecutor(40)
        fill(db, 20)
        try:
            while "has ended idle" not in nodes.running(0).output():
                reader = stack.enter_context(connect(nodes))
                reader.executescript("BEGIN; SELECT n FROM t WHERE id = 1")
                threads.submit(report, reader)
                update(db, 20)
        finally:
            stop.set()
            threads.shutdown()
        nodes.check()
