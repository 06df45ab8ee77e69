"""Transactions that the nodes replicate in parts, in an archive and in a closed directory."""

import json
import os
import re
import shutil
import struct
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from time import sleep

import pytest
from archives import PROGRAM, TABLE, Archiver, Nodes, Refused, end_of, files, insert, now, periods, quorate, restored, run

# isort: split
import sheets
from processes import wait_for
from releases import last_build

ON_DISK = ["--storage", "disk"]
# The log then keeps all parts.
NO_SNAPSHOTS = [*ON_DISK, "--snapshot-threshold", "100000", "--snapshot-trailing", "100000"]
# The rows of an edition of 33 MB.
ROWS = 8000


def write(nodes, edition, rows=ROWS):
    """Return a moment after the commit."""
    run("sql", nodes.url("large") + "?timeout=120s", sheets.TABLE, sheets.write(edition, rows))
    return now()


def write_beside_commits(nodes, edition, database):
    """Return a moment after each small commit. One that lies between two parts ends a file of the archive."""
    with ThreadPoolExecutor() as background, quorate.Pool(nodes.url(database)) as pool:
        large, acknowledged = background.submit(write, nodes, edition), []
        while not large.done():
            pool.exec("INSERT INTO t (n) VALUES (?)", [len(acknowledged)])
            acknowledged.append(now())
        large.result()
    return acknowledged


def state(archive, *options):
    """Return the edition of the database `large`, and the number of rows in `app`."""

    def read(database):
        is_small = database.execute("SELECT 1 FROM sqlite_master WHERE name = 't'").fetchone()
        return database.execute("SELECT count(*) FROM t").fetchone()[0] if is_small else sheets.edition_in(database)

    found = restored(archive, *options, read=read)
    return found["large"], found["app"]


def trailer(file):
    content = file.read_bytes()[:-32]
    return json.loads(content[-4 - struct.unpack("<I", content[-4:])[0] : -4])


def ending_amid(archive):
    return [file for file in files(archive) if trailer(file).get("unfinished", [0])[0]]


def listed(archive):
    """Return the commit, the time and the bytes of each large transaction."""
    lines = run("restore", archive, "--list", "--window", "1h", "--database", "large").splitlines()
    commits = [line.split()[:3] for line in lines if re.match(r"\d+/\d+ ", line)]
    return [(commit, time, int(size)) for commit, time, size in commits if int(size) > 1 << 20]


def closed_segments(directory):
    return sorted(directory.glob("0*-0*"))


def edition_on_disk(directory):
    folder = run("backup", directory, directory.with_suffix(".backups")).strip()
    return sheets.edition_in_file(Path(folder, "large.sqlite"))


@pytest.fixture
def node(tmp_path):
    with Nodes(tmp_path / "nodes", 1, NO_SNAPSHOTS) as nodes:
        run("sql", nodes.url(), TABLE)
        write(nodes, 1, 1)
        yield nodes


def test_a_transaction_in_parts_is_one_commit_at_the_time_of_its_last_part(node, archive):
    with Archiver(node.url(), archive):
        acknowledged = write_beside_commits(node, 2, "app")
    ((commit, time, size),) = listed(archive)
    assert ROWS * 4096 <= size <= (ROWS + 30) * 4096
    assert [state(archive, *at)[0] for at in (["--before", commit], ["--at", time], [])] == [1, 2, 2]
    # The commits between the parts count without them.
    amid = end_of(ending_amid(archive)[-1])
    edition, rows = state(archive, "--at", amid)
    assert edition == 1 and rows - sum(moment <= amid for moment in acknowledged) in (0, 1)


@pytest.mark.parametrize("place", [0, -1])
def test_an_archive_that_ends_amid_the_parts_is_restored_and_continued(node, archive, place):
    with Archiver(node.url(), archive) as archiver:
        insert(node.url(), 1)
        run("sql", node.url("beside"), TABLE)
        write_beside_commits(node, 2, "beside")
        archiver.catch_up()
    found = files(archive)
    for file in found[found.index(ending_amid(archive)[place]) + 1 :]:
        file.unlink()
    assert (state(archive), listed(archive)) == ((1, 1), [])
    with Archiver(node.url(), archive):
        insert(node.url(), 2)
    assert (state(archive), len(listed(archive)), len(periods(archive))) == ((2, 2), 1, 1)


def test_the_parts_of_a_lost_leader_never_show(tmp_path, archive):
    with Nodes(tmp_path / "nodes", 3, NO_SNAPSHOTS) as nodes:
        run("sql", nodes.url(), TABLE)
        write(nodes, 1, 1)
        with Archiver(nodes.url(), archive) as archiver:
            leader = nodes.leader()
            command = [PROGRAM, "sql", f"dqlite://{nodes.address(leader)}/large?timeout=120s", sheets.write(2, 10 * ROWS)]
            with subprocess.Popen(command, stderr=subprocess.DEVNULL) as writer:
                follower = nodes.folder((leader + 1) % 3)
                wait_for("some parts", lambda: len(closed_segments(follower)) > 3 or None)
                nodes.kill(leader)
                writer.kill()
            between = insert(nodes.url() + "?timeout=30s", 1)
            write(nodes, 3)
            archiver.catch_up()
        assert edition_on_disk(nodes.folder(leader)) == 1
    assert any(trailer(file).get("has_parts") for file in files(archive) if end_of(file) < between)
    assert (state(archive, "--at", between), state(archive)) == ((1, 1), (3, 1))
    assert (len(listed(archive)), len(periods(archive))) == (1, 1)


def test_no_base_backup_lies_amid_the_parts(tmp_path):
    def keep_writing():
        edition = 1
        while not ends.is_set():
            write(nodes, edition := edition + 1, sheets.ROWS)
        return edition

    ends = threading.Event()
    with Nodes(tmp_path / "nodes", 1, NO_SNAPSHOTS) as nodes, ThreadPoolExecutor() as background:
        run("sql", nodes.url(), TABLE)
        write(nodes, 1, 1)
        writer = background.submit(keep_writing)
        try:
            for number in range(8):
                archiver = Archiver(nodes.url(), tmp_path / f"archive{number}")
                archiver.start()
                archiver.await_log("base backup of")
                assert archiver.end() == 0
        finally:
            ends.set()
        last = writer.result()
    for number in range(8):
        archive = tmp_path / f"archive{number}"
        (base,) = files(archive, "base")
        assert 1 <= state(archive, "--at", end_of(base))[0] <= last and len(periods(archive)) == 1


def test_merged_files_and_a_remote_have_whole_transactions(node, archive, bucket):
    # A short retention makes the periods short.
    with Archiver(node.url(), archive, "--retention", "60s", "--remote", bucket.remote) as archiver:
        moments = [write(node, edition, sheets.ROWS) for edition in (2, 3, 4)]

        def merged():
            return [file for file in files(archive) if file.name.count("-") == 4 and trailer(file).get("has_parts")] or None

        wait_for("a merged file with parts", merged)
        archiver.upload()
    for source in archive, bucket.remote:
        assert [state(source, "--at", moment)[0] for moment in moments] == [2, 3, 4]
        assert len(listed(source)) == 3


def test_pages_of_zeros_and_a_database_that_shrinks_and_grows_are_restored_as_the_node_has_them(node, archive, tmp_path):
    steps = ["DELETE FROM sheet", "VACUUM", "CREATE TABLE zeros AS SELECT zeroblob(20000000)", sheets.write(3), "VACUUM"]
    with Archiver(node.url(), archive):
        write(node, 2)
        backups = []
        for sql in steps:
            run("sql", node.url("large") + "?timeout=120s", sql)
            backups.append((now(), Path(run("backup", node.url("large"), tmp_path / "backups").strip(), "large.sqlite")))
    node.kill(0)
    closed = Path(run("backup", node.folder(0), tmp_path / "closed").strip(), "large.sqlite")
    assert closed.read_bytes() == backups[-1][1].read_bytes()
    for number, (moment, backup) in enumerate(backups):
        run("restore", archive, f"dqlite://{tmp_path}/{number}/?node_linger=0", "--at", moment)
        copy = Path(run("backup", tmp_path / str(number), tmp_path / f"copy{number}").strip(), "large.sqlite")
        # A restore gives the header another schema version.
        assert copy.read_bytes()[100:] == backup.read_bytes()[100:], steps[number]


@pytest.mark.parametrize("way", ["start", "recover"])
def test_a_log_that_is_cut_amid_the_parts_has_none_of_them(node, way):
    write(node, 2, sheets.ROWS)
    before = len(closed_segments(directory := node.folder(0)))
    write(node, 3)
    node.kill(0)
    assert edition_on_disk(directory) == 3
    with closed_segments(directory)[before + 2].open("r+b") as segment:
        segment.seek(5000)
        segment.write(b"damage")
    with pytest.raises(Refused, match="is damaged"):
        edition_on_disk(directory)
    run("salvage", directory, "--yes")
    assert edition_on_disk(directory) == 2
    if way == "recover":
        run("recover", directory, "--yes")
    node.restart(0)
    with quorate.Pool(node.url("large"), timeout=30) as pool:
        assert sheets.edition_of(pool.query_row(sheets.SUMMARY)) == 2
        pool.exec("CREATE TABLE later (n)")
    node.end_process(0)
    assert edition_on_disk(directory) == 2
    node.restart(0)
    write(node, 4)
    node.kill(0)
    assert edition_on_disk(directory) == 4


def peak(*words):
    """Run the program, and return its most memory in bytes."""
    process, most = subprocess.Popen([PROGRAM, *map(str, words)], stdout=subprocess.DEVNULL), 0
    while process.poll() is None:
        # The figure of wait4 would include the memory of Python before the exec.
        most = peak_of(process) or most
        sleep(0.01)
    assert process.returncode == 0 and most
    return most


def peak_of(process):
    found = re.search(r"VmHWM:\s*(\d+) kB", Path(f"/proc/{process.pid}/status").read_text())
    return found and int(found[1]) << 10


def test_no_reader_needs_the_memory_for_a_transaction(node, archive, tmp_path):
    """QUORATE_TEST_MEGABYTES sets its size."""
    rows = int(os.environ.get("QUORATE_TEST_MEGABYTES", "200")) * 250
    with Archiver(node.url(), archive) as archiver:
        write(node, 2, rows)
        archiver.catch_up()
        peaks = {"archiver": peak_of(archiver.process)}
    run("sql", node.url("copy"), TABLE)
    peaks["restore"] = peak("restore", archive, node.url("copy"), "--database", "large", "--replace")
    with quorate.Pool(node.url("copy"), timeout=120) as pool:
        assert sheets.edition_of(pool.query_row(sheets.SUMMARY)) == 2
    node.kill(0)
    peaks["backup"] = peak("backup", f"dqlite://{node.folder(0)}/copy", tmp_path / "backups")
    assert sheets.edition_in_file(next(tmp_path.glob("backups/*/copy.sqlite"))) == 2
    print(peaks)
    assert max(peaks.values()) < 120e6


def test_the_last_release_refuses_parts_and_a_directory_of_this_one(node, archive, tmp_path):
    def old(*words):
        program = str(last_build() / "quorate")
        # The variable names the program that runs the node of an embedded database.
        environment = dict(os.environ, QUORATE_PROGRAM=program)
        return subprocess.run([program, *map(str, words)], capture_output=True, text=True, timeout=60, env=environment)

    with Archiver(node.url(), archive):
        before = insert(node.url(), 1)
        insert(node.url(), 2)
        write(node, 2)
    assert old("restore", archive, node.url("early"), "--database", "app", "--at", before).returncode == 0
    assert "the format of a later version" in old("restore", archive, node.url("late"), "--database", "large").stderr
    node.kill(0)
    shutil.copytree(node.folder(0), directory := tmp_path / "copy", ignore=shutil.ignore_patterns("*.sock"))
    contents = {file.name: file.read_bytes() for file in directory.iterdir()}
    for words, error in [
        (["node", "--id", "1", "--address", node.address(0), "--dir", directory], "needs quorate 0.7 or later"),
        (["sql", f"dqlite://{directory}/large", "SELECT 1"], "quorate-node.yaml does not describe a node"),
        (["recover", directory, "--yes"], "quorate-node.yaml"),
        (["backup", directory, tmp_path / "backups"], "a part of a transaction"),
    ]:
        done = old(*words)
        assert done.returncode in (1, 2) and error in done.stdout + done.stderr, done
        assert {name: (directory / name).read_bytes() for name in contents} == contents, words
    assert edition_on_disk(directory) == 2
    # The way back.
    back = old("restore", directory.with_suffix(".backups"), f"dqlite://{tmp_path}/back/?node_linger=0")
    assert f"large: {ROWS} rows" in back.stdout, back
