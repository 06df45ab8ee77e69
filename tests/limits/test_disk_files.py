"""The files of `storage=disk`: their conversion, their damage, and a full disk."""

import itertools
import os
import shutil
import sqlite3
import tarfile
import tempfile
import time
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import pytest
import quorate
from disks import FREQUENT, RARE, DiskNodes, count_right, fill, mounted
from dqlite_testing import NotReady
from owners import MIB
from support import PATIENCE, cli, until

SAMPLES = sorted((Path(__file__).parents[1] / "data/released").glob("directories-*.tar.xz"))
PAGED = bytes.fromhex("04224d187840")


def content(directory, **options):
    with closing(quorate.connect(f"dqlite://{directory}/main", node_process="caller", **options)) as db:
        assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        tables = [name for (name,) in db.execute("SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY 1").fetchall()]
        return {name: db.execute(f'SELECT * FROM "{name}"').fetchall() for name in tables}


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda path: path.name[12:-7])
def test_a_released_directory_converts_there_and_back(tmp_path, sample):
    for copy in "judge", "ours":
        with tarfile.open(sample) as archive:
            archive.extractall(tmp_path / copy, filter="tar")
    (judge,), (ours,) = ([*(tmp_path / copy).glob("**/alone")] for copy in ("judge", "ours"))
    expected = content(judge, storage="memory")
    assert len(expected["counted"]) == 1100
    for options in {}, {"storage": "disk"}:
        assert content(ours, **options) == expected
        newest = max(ours.glob("snapshot-*[0-9]"), key=lambda path: [*map(int, path.name.split("-")[1:])])
        assert (ours / "quorate-on-disk").exists() and newest.read_bytes().startswith(PAGED)
    assert content(ours, storage="memory") == expected and not (ours / "quorate-on-disk").exists()


def damage(path, key):
    """Changes one byte of each copy of a row, and reports whether the file has one."""
    data, row = path.read_bytes(), f"{key:0950}".encode()
    with path.open("r+b") as file:
        found = start = data.find(row)
        while start >= 0:
            os.pwrite(file.fileno(), b"9", start + 5)
            start = data.find(row, start + 1)
    return found >= 0


def damage_node(nodes, index):
    until("the pages to leave the memory", lambda: nodes.memory(index)["data"] < 2 * MIB)
    files = [*nodes.folder(index).glob("0*-0*"), *nodes.snapshots(index)]
    # The first rows stay in memory until a snapshot, since the data was small then.
    assert sum(damage(path, 2000) for path in files)


@pytest.mark.parametrize("finder", ["query", "backup", "snapshot"])
@pytest.mark.parametrize("snapshots", [RARE, FREQUENT], ids=["segments", "snapshots"])
def test_damage_stops_the_node_and_does_not_spread(tmp_path, snapshots, finder):
    if (finder, snapshots) == ("snapshot", RARE):
        snapshots = ["--snapshot-threshold", "100", "--snapshot-trailing", "100"]
    with DiskNodes(tmp_path, ["disk"] * 3, [*snapshots, "--network-latency", "60"]) as nodes:
        with nodes.connect() as db:
            fill(db, 4, rows=64)
        damage_node(nodes, leader := nodes.leader())
        numbers = itertools.count(1)
        # The node may stop before its error is out. A backup then begins again on the next leader.
        with nodes.connect() as db:
            if finder == "query":
                with pytest.raises(quorate.OperationalError, match=r"a file of the node is damaged|disconnected"):
                    db.execute("SELECT body FROM t WHERE id = 2000").fetchall()
            elif finder == "backup":
                said = cli("backup", nodes.url(), tmp_path / "backup", status=None)
                if copies := [*tmp_path.glob("backup/backup-*/test*")]:
                    with closing(sqlite3.connect(*copies)) as copy:
                        assert count_right(copy) == 4096
                else:
                    assert "is damaged" in said
            while finder == "snapshot" and nodes.running(leader).poll() is None:
                with suppress(quorate.OperationalError):
                    db.execute(f"PRAGMA user_version = {next(numbers)}")
        assert nodes.running(leader).wait(30) == 1 and "is damaged near byte" in nodes.running(leader).output()
        nodes.kill(leader)
        nodes.restart(leader)
        assert "the original files are in" in nodes.running(leader).output()
        nodes.await_equal()
        with nodes.connect() as db:
            assert count_right(db) == 4096


def test_a_file_that_has_changed_since_the_stop_is_examined(tmp_path):
    with DiskNodes(tmp_path, ["disk"], FREQUENT) as nodes:
        with nodes.connect() as db:
            fill(db, 4, rows=64)
        nodes.stop(0)
        assert damage(nodes.snapshots(0)[-1], 100)
        nodes.arguments += ["--auto-recovery", "false"]
        with pytest.raises(NotReady, match="wrong checksum"):
            nodes.restart(0)


@pytest.mark.parametrize("mode", ["memory", "disk"])
@pytest.mark.parametrize("damaged", ["newest snapshot", "oldest segment", "both snapshots"])
def test_a_single_node_heals_only_what_loses_nothing(tmp_path, mode, damaged):
    def flip(path):
        with path.open("r+b") as file:
            place = path.stat().st_size // 2
            os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, place)[0] ^ 1]), place)

    with DiskNodes(tmp_path, [mode], environment=None) as nodes:
        with nodes.connect() as db:
            db.executescript("CREATE TABLE t (id INTEGER PRIMARY KEY, body); INSERT INTO t VALUES (0, NULL)")
            rows, seen = 0, set()
            # Each round has many small commits before a large one, which alone is as long as the log that is kept.
            while len(seen) < 3:
                for _ in range(40):
                    rows += db.execute("INSERT INTO t (body) VALUES (randomblob(30000))").rowcount
                db.execute("UPDATE t SET body = randomblob(32000000) WHERE id = 0")
                seen |= until("a snapshot", lambda seen=seen: set(nodes.snapshots(0)) - seen)
            rows += db.execute("INSERT INTO t (body) VALUES ('last')").rowcount
            until("the removal of the third", lambda: len(nodes.snapshots(0)) == 2)
        nodes.stop(0)
        segments, snapshots = sorted(nodes.folder(0).glob("0*-0*")), nodes.snapshots(0)
        files = {"newest snapshot": snapshots[1:], "oldest segment": segments[:1], "both snapshots": snapshots}
        for path in files[damaged]:
            flip(path)
        if damaged == "both snapshots":
            with pytest.raises(NotReady, match="quorate salvage"):
                nodes.restart(0)
            return
        nodes.restart(0)
        with nodes.connect() as db:
            assert db.execute("SELECT count(*) FROM t WHERE id > 0").fetchone() == (rows,)
            assert db.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        assert not any(path.exists() for path in files[damaged]) and not any(nodes.folder(0).glob("quorate-copy-*"))


@pytest.mark.parametrize("count", [1, 3])
def test_a_node_whose_files_are_deleted_acknowledges_nothing(tmp_path, count):
    with DiskNodes(tmp_path, ["disk"] * count) as nodes:
        with nodes.connect() as db:
            db.execute("CREATE TABLE t (n)")
        wiped = (nodes.leader() + 1) % count
        if count == 3:
            nodes.kill((wiped + 1) % count)
        # The node may still be allocating segments, so the folder itself cannot always be removed.
        for file in nodes.folder(wiped).iterdir():
            file.unlink(missing_ok=True)
        cli("sql", nodes.url(), "--timeout", "3s", "INSERT INTO t VALUES (1)", status=1)
        assert nodes.running(wiped).wait(PATIENCE) == 1
        assert "dqlite-lock was deleted" in nodes.running(wiped).output()


@pytest.mark.parametrize("deletion", ["DELETE FROM secret", "DELETE FROM secret WHERE n > 0", "DROP TABLE secret"])
def test_no_copy_has_deleted_rows(tmp_path, deletion):
    with DiskNodes(tmp_path, ["disk"]) as nodes, nodes.connect() as db:
        # More pages than one trunk of the free list has, some of them with the overflow of a row.
        rows = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 3000)"
        rows += " SELECT i AS n, printf('%.*c', i * 2, 'q') FROM n"
        db.executescript(f"CREATE TABLE secret AS {rows}; CREATE TABLE kept AS SELECT 7 AS n; {deletion}")
        cli("backup", nodes.url(), tmp_path / "backup")
        cli("dump", nodes.url(), tmp_path / "dump")
    for file in *tmp_path.glob("backup/*/test.sqlite"), tmp_path / "dump/test":
        assert b"q" * 16 not in file.read_bytes()
        with closing(sqlite3.connect(file)) as copy:
            assert copy.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
            assert copy.execute("SELECT n FROM kept").fetchall() == [(7,)]


def test_the_directory_shrinks_with_its_data(tmp_path):
    def has_shrunk():
        with suppress(FileNotFoundError):
            return all(path.stat().st_size < MIB for path in nodes.snapshots(0))

    with DiskNodes(tmp_path, ["disk"], environment=None) as nodes, nodes.connect() as db:
        fill(db, 100, rows=2048)
        db.executescript("DROP TABLE t; VACUUM")
        until("a snapshot", lambda: nodes.snapshots(0)[-1].stat().st_size < MIB)
        db.execute("PRAGMA user_version = 1")
        until("a small directory", has_shrunk)


@pytest.fixture
def disk(tmp_path):
    with mounted(tmp_path / "0", 400) as disk:
        yield disk


def take_the_rest(disk):
    with suppress(OSError), (disk / "other").open("wb", buffering=0) as other:
        while True:
            other.write(bytes(MIB))


@pytest.mark.long
def test_a_conversion_without_room_keeps_the_mode(tmp_path, disk):
    with DiskNodes(tmp_path, ["memory"], FREQUENT) as nodes:
        with nodes.connect() as db:
            fill(db, 60)
        nodes.stop(0)
        take_the_rest(disk)
        os.truncate(disk / "other", (disk / "other").stat().st_size - 40 * MIB)
        nodes.modes[0] = "disk"
        with pytest.raises(NotReady, match=r"cannot convert .* No space left"):
            nodes.restart(0)
        assert not (disk / "quorate-on-disk").exists()


@pytest.mark.long
def test_idle_readers_do_not_fill_the_disk(tmp_path, disk):
    with DiskNodes(tmp_path, ["disk"], quota="auto", environment=None) as nodes, ExitStack() as stack:
        db, readers = stack.enter_context(nodes.connect()), []
        fill(db, 40)
        # Each keeps the snapshot of its time, also in a database that nobody writes.
        for number in range(1, 10):
            readers.append(reader := stack.enter_context(nodes.connect([f"other{number}", "test"][number % 2])))
            fill(reader, 1 - number % 2)
            for first in range(0, 40960, 1024):
                db.execute("UPDATE t SET body = ?1 || substr(body, 2) WHERE id BETWEEN ?2 AND ?2 + 1023", (str(number), first))
            reader.executescript("BEGIN; SELECT max(id) FROM t")
            # Only then it counts as idle.
            time.sleep(1)
        with pytest.raises(quorate.OperationalError, match="was idle and kept old versions"):
            count_right(readers[0])
        assert "cannot write" not in nodes.running(0).output()


@pytest.mark.long
def test_busy_readers_do_not_fill_the_disk(tmp_path, disk):
    with DiskNodes(tmp_path, ["disk"], quota="auto", environment=None) as nodes, ExitStack() as stack:
        db, readers, ended = stack.enter_context(nodes.connect()), [], []
        fill(db, 40)
        for number in range(1, 10):
            readers.append(stack.enter_context(nodes.connect()))
            readers[-1].executescript("BEGIN; SELECT max(id) FROM t")
            for first in range(0, 40960, 1024):
                db.execute("UPDATE t SET body = ?1 || substr(body, 2) WHERE id BETWEEN ?2 AND ?2 + 1023", (str(number), first))
                for reader in readers.copy():
                    try:
                        assert reader.execute("SELECT max(id) FROM t").fetchall() == [(40960,)]
                    except quorate.OperationalError as error:
                        readers.remove(reader)
                        ended.append(str(error))
                # After a failed snapshot, the log grows until the node has found the room for another.
                time.sleep(0.1)
        assert ended and all("kept old versions" in error for error in ended)


@pytest.mark.long
def test_room_that_returns_is_for_the_snapshot(tmp_path, disk):
    def write():
        db.execute("UPDATE t SET body = randomblob(950) WHERE id <= 1024")
        time.sleep(0.05)

    def leave_free(mebibytes):
        with (disk / "other").open("ab") as other:
            size = other.tell() + shutil.disk_usage(disk).free - mebibytes * MIB
            other.truncate(size)
            os.posix_fallocate(other.fileno(), 0, size)

    with DiskNodes(tmp_path, ["disk"], environment=None) as nodes:
        with nodes.connect() as db:
            fill(db, 80)
        nodes.stop(0)
        # A snapshot needs 112 MiB. With a second name, the node's files free nothing when it removes them.
        for path in [*disk.glob("0*-0*"), *nodes.snapshots(0)]:
            os.link(path, disk / f"kept-{path.name}")
        leave_free(110)
        nodes.restart(0)
        with nodes.connect() as db:
            while "cannot write a snapshot" not in nodes.running(0).output():
                write()
            # This is less than the log would grow in the pause after a failure.
            for path in disk.glob("kept-*"):
                path.unlink()
            leave_free(170)
            for _ in range(200):
                write()


@pytest.mark.long
@pytest.mark.parametrize("taker", ["reader", "sort", "another program"])
def test_only_the_files_of_others_lower_the_automatic_quota(tmp_path, taker):
    with mounted(tmp_path / "0", 900) as disk, ExitStack() as stack:
        nodes = stack.enter_context(DiskNodes(tmp_path, ["disk"], FREQUENT, quota="auto", environment=None))
        db, other = stack.enter_context(nodes.connect()), stack.enter_context(nodes.connect())
        before = nodes.figure(0, "data_limit_bytes")
        fill(db, 50)
        if taker == "reader":
            other.executescript("BEGIN; SELECT max(id) FROM t")
            for step in range(100):
                db.execute("UPDATE t SET body = '1' || substr(body, 2) WHERE id % 50 = ?", (step % 50,))
                db.execute(f"PRAGMA user_version = {step}")
        elif taker == "sort":
            other.execute("CREATE TEMP TABLE sorted AS SELECT * FROM t ORDER BY body DESC")
        else:
            stack.enter_context(tempfile.TemporaryFile(dir=disk, buffering=0)).write(bytes(50 * MIB))
        quotas, end = [], time.monotonic() + 40
        while time.monotonic() < end:
            quotas.append(nodes.figure(0, "data_limit_bytes"))
            time.sleep(0.5)
        assert shutil.disk_usage(disk).used - sum(path.stat().st_blocks * 512 for path in disk.iterdir()) > 25 * MIB
        if taker == "another program":
            assert quotas[-1] == pytest.approx(before - 10 * MIB, abs=2 * MIB)
        else:
            assert min(quotas) >= before - 2 * MIB and max(quotas) <= before + 2 * MIB


@pytest.mark.long
def test_the_automatic_quota_leaves_room_on_the_disk(tmp_path, disk):
    with DiskNodes(tmp_path, ["disk"], quota="auto", environment=None) as nodes:
        with nodes.connect() as db:
            with pytest.raises(quorate.OperationalError, match="quota of"):
                fill(db, 100)
            rows = count_right(db)
            for step in range(300):
                db.execute("UPDATE t SET body = ? || substr(body, 2) WHERE id <= 1000", (str(1 - step % 2),))
            assert rows > 50 * 1024 and "cannot write" not in nodes.running(0).output()
            take_the_rest(disk)
            with pytest.raises(quorate.Error):
                while True:
                    rows -= db.execute("DELETE FROM t WHERE id = (SELECT max(id) FROM t)").rowcount
                    db.execute("REPLACE INTO t VALUES (-1, randomblob(500000))")
        nodes.kill(0)
        nodes.restart(0)
        with nodes.connect() as db:
            assert count_right(db) in (rows - 1, rows)
            cli("backup", nodes.url(), tmp_path / "backup")
            db.executescript("DROP TABLE t; VACUUM")
            fill(db, 20)
        with closing(sqlite3.connect(next((tmp_path / "backup").glob("**/test.*")))) as copy:
            assert copy.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
