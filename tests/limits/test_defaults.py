"""What a node has without options: in a new directory, in one of an earlier release, and in the user's process."""

import os
import shutil
import subprocess
import sys
import tarfile
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
import quorate
from disks import FREQUENT, DiskNodes, count_right, fill, mounted
from dqlite_testing import NotReady
from owners import MIB
from support import preloading, until

SAMPLE = Path(__file__).parents[1] / "data/released/directories-39227735.tar.xz"
KEEPS = "keeps its databases in memory"


def storage_of(db):
    return "disk" if db.execute("PRAGMA cache_spill").fetchone()[0] else "memory"


def embedded(directory, **options):
    return closing(quorate.connect(f"dqlite://{directory}/main", autocommit=True, node_linger="0", **options))


def stop_as_of_an_earlier_release(nodes):
    """Such a directory has at most the record of `storage=disk`."""
    for index in range(nodes.count):
        nodes.stop(index)
        for name in "quorate-in-memory", "quorate-has-quota":
            (nodes.folder(index) / name).unlink(missing_ok=True)
    nodes.modes, nodes.quotas = [None] * nodes.count, [None] * nodes.count


def fill_up(db):
    with pytest.raises(quorate.OperationalError, match="quota of"):
        fill(db, 1000, rows=256)
    return db.execute("PRAGMA page_count").fetchone()[0] * 4096 / MIB


@pytest.mark.parametrize("process", ["caller", "separate"])
def test_a_directory_is_on_disk_unless_it_has_chosen_memory(tmp_path, process):
    steps = [(None, "disk"), ("memory", "memory"), (None, "memory"), ("disk", "disk"), (None, "disk")]
    for rows, (option, expected) in enumerate(steps):
        with embedded(tmp_path / "data", node_process=process, **({"storage": option} if option else {})) as db:
            fill(db, 1)
            assert (storage_of(db), count_right(db)) == (expected, (rows + 1) * 1024)


def test_a_throwaway_database_is_in_memory():
    for options, expected in ({}, "memory"), ({"storage": "disk"}, "disk"):
        with closing(quorate.connect("dqlite://:memory:", **options)) as db:
            assert storage_of(db) == expected


def test_a_node_in_memory_has_a_quota_too(tmp_path):
    with DiskNodes(tmp_path, ["memory"], limits=[["prlimit", f"--as={288 * MIB}"]]) as nodes:
        for _ in range(2):
            with nodes.connect() as db:
                assert storage_of(db) == "memory" and 11 < fill_up(db) <= 12
            nodes.stop(0)
            nodes.modes[0] = None
            nodes.restart(0)


def test_a_system_without_disk_mode_starts_by_default(tmp_path):
    without = [preloading("no_arena.c", tmp_path / "unused")]
    with DiskNodes(tmp_path, [None], FREQUENT, limits=without) as nodes:
        for rows, (limits, expected) in enumerate([(without, "memory"), (None, "disk"), (without, "memory")]):
            nodes.stop(0)
            nodes.limits = limits
            nodes.restart(0)
            with nodes.connect() as db:
                fill(db, 1, rows=32)
                assert (storage_of(db), count_right(db)) == (expected, (rows + 1) * 1024)
        assert KEEPS in nodes.running(0).output()
        nodes.stop(0)
        nodes.modes[0] = "disk"
        with pytest.raises(NotReady, match="memfd_create"):
            nodes.restart(0)


def test_a_released_directory_without_room_takes_writes_and_converts_later(tmp_path):
    """Under this limit nothing is safe on disk, and `auto` allows 3 MiB in memory."""

    def run(*prefix, **options):
        program = f"""if True:
            import quorate
            with quorate.Pool("dqlite://{directory}/main?node_process=separate&node_linger=0", log=print, **{options}) as pool:
                pool.exec("CREATE TABLE IF NOT EXISTS more (a)")
                for _ in range(40):
                    pool.exec("INSERT INTO more VALUES (randomblob(200000))")
                print(pool.query_row("SELECT count(*) FROM more"), pool.query_row("SELECT count(*) FROM counted"))"""
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
        done = subprocess.run([*prefix, sys.executable, "-c", program], capture_output=True, text=True, env=environment)
        return done.stdout + done.stderr

    with tarfile.open(SAMPLE) as archive:
        archive.extractall(tmp_path, filter="tar")
    (directory,), small = tmp_path.glob("**/alone"), ("prlimit", f"--as={220 * MIB}")
    said = run(*small)
    assert "(40,) (1100,)" in said and KEEPS in said and not (directory / "quorate-on-disk").exists()
    # The option ends that for good.
    shutil.copytree(directory, tmp_path / "kept", symlinks=True)
    assert "quota of" in run(*small, quota="auto") and "quota of" in run(*small)
    directory = tmp_path / "kept"
    said = run()
    assert "(80,) (1100,)" in said and KEEPS not in said and (directory / "quorate-on-disk").exists()


def test_a_conversion_that_fails_leaves_the_node_in_memory(tmp_path):
    with DiskNodes(tmp_path, ["memory"], FREQUENT) as nodes:
        with nodes.connect() as db:
            fill(db, 20, rows=256)
        stop_as_of_an_earlier_release(nodes)
        # As with a quota of the user, the file system shows room that the node does not get.
        for rows, (limits, expected) in enumerate([([["prlimit", f"--fsize={12 * MIB}"]], "memory"), (None, "disk")], 21):
            nodes.limits = limits
            nodes.restart(0)
            with nodes.connect() as db:
                fill(db, 1)
                assert (storage_of(db), count_right(db)) == (expected, rows * 1024)
            assert (f"{KEEPS}: " if limits else "is converted") in nodes.running(0).output()
            nodes.stop(0)


def test_a_cluster_above_the_automatic_quota_takes_writes_while_its_nodes_restart(tmp_path):
    with DiskNodes(tmp_path, ["memory"] * 3, quota="1GiB") as nodes:
        with nodes.connect() as db:
            fill(db, 6)
        stop_as_of_an_earlier_release(nodes)
        for index in range(3):
            nodes.launch(index)
        nodes.limits = [[], ["prlimit", f"--as={220 * MIB}"], []]
        # The second has converted by now, and has less than `auto` would need in either mode.
        for index in range(3):
            nodes.running(index).wait_until_ready(30)
        for index in range(3):
            nodes.stop(index)
            nodes.restart(index)
            with nodes.connect() as db:
                fill(db, 2, rows=128)
        nodes.await_equal()


@pytest.mark.long
@pytest.mark.parametrize(("mebibytes", "least", "most"), [(400, 66, 68), (64, 6, 8)])
def test_a_new_directory_has_the_automatic_quota(tmp_path, mebibytes, least, most):
    with mounted(tmp_path / "0", mebibytes), DiskNodes(tmp_path, [None], environment=None) as nodes, nodes.connect() as db:
        assert storage_of(db) == "disk" and least < fill_up(db) <= most
        db.executescript("DROP TABLE t; VACUUM")


@pytest.mark.long
@pytest.mark.parametrize(
    ("mode", "before", "expected"), [("disk", 90, "disk"), ("memory", 40, "disk"), ("memory", 90, "memory")]
)
def test_an_earlier_directory_keeps_the_room_of_a_small_disk(tmp_path, mode, before, expected):
    """`auto` allows 67 MiB."""
    with mounted(tmp_path / "0", 400), DiskNodes(tmp_path, [mode], quota="1GiB", environment=None) as nodes:
        with nodes.connect() as db:
            fill(db, before)
        stop_as_of_an_earlier_release(nodes)
        nodes.restart(0)
        with nodes.connect() as db:
            assert storage_of(db) == expected and (KEEPS in nodes.running(0).output()) == (expected == "memory")
            if expected == "memory":
                fill(db, 60)
                return
            assert 115 < fill_up(db) < 125
            for step in range(300):
                db.execute("UPDATE t SET body = ? || substr(body, 2) WHERE id <= 1000", (str(1 - step % 2),))
            assert count_right(db) > 90 * 1024 and "cannot write" not in nodes.running(0).output()


@pytest.mark.long
@pytest.mark.parametrize("limit", ["cgroup"], indirect=True)
def test_files_in_memory_count_against_the_cgroup(tmp_path, limit):
    with mounted(tmp_path / "0", 4000), DiskNodes(tmp_path, [None], limits=[limit(256 * MIB)], environment=None) as nodes:
        with nodes.connect() as db:
            assert 24 < fill_up(db) <= 25
            for step in range(200):
                db.execute("UPDATE t SET body = ? || substr(body, 2) WHERE id <= 1000", (str(step % 2),))
        until("the warning", lambda: "cannot grow beyond the quota" in nodes.running(0).output())
        nodes.check()


@pytest.mark.parametrize("options", ["", "&quota=auto"])
def test_only_an_option_changes_the_heap_of_the_caller(tmp_path, options):
    """Once glibc has freed a mapped block, it takes the next of that size from the heap, unless somebody has called mallopt."""
    program = f"""if True:
        import ctypes, quorate
        quorate.Pool("dqlite://{tmp_path}/data/main?node_process=caller{options}").exec("CREATE TABLE t (a)")
        libc = ctypes.CDLL(None)
        libc.malloc.restype = ctypes.c_void_p
        libc.free(ctypes.c_void_p(libc.malloc(16 << 20)))
        print("mapped" if ctypes.c_size_t.from_address(libc.malloc(8 << 20) - 8).value & 2 else "heap")"""
    said = subprocess.check_output(
        [sys.executable, "-c", program], text=True, env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    )
    assert said.strip() == ("mapped" if options else "heap")


class WithRoles(DiskNodes):
    def node_id(self, index):
        return None


@pytest.mark.parametrize(
    ("is_earlier", "option", "has_quota"), [(True, None, False), (True, "auto", True), (False, None, True)]
)
def test_a_new_member_has_a_quota_only_if_its_cluster_has(tmp_path, is_earlier, option, has_quota):
    """Under its limit, `auto` allows the new members 12 MiB."""
    with WithRoles(tmp_path, ["memory"] * 3, limits=[[], *[["prlimit", f"--as={288 * MIB}"]] * 2]) as nodes:
        for index in 2, 1, 0:
            nodes.kill(index)
            shutil.rmtree(nodes.folder(index))
        nodes.restart(0)
        if is_earlier:
            nodes.stop(0)
            (nodes.folder(0) / "quorate-has-quota").unlink()
            nodes.restart(0)
        nodes.quotas = [None, option, option]
        for index in 1, 2:
            nodes.restart(index)
            assert (nodes.folder(index) / "quorate-has-quota").exists() == has_quota
        with nodes.connect() as db:
            until("the limit of the new members", lambda: fill(db, 1) or nodes.metric("limit") < 200 * MIB)
            assert (nodes.metric("limit") <= 12 * MIB) == has_quota


def test_old_readers_keep_their_pages_in_files(tmp_path):
    def shared_memory():
        status = Path(f"/proc/{nodes.running(0).pid}/status").read_text()
        return int(status.split("RssShmem:")[1].split()[0]) * 1024

    def has_nameless_file():
        return any("/#" in str(link.resolve()) for link in Path(f"/proc/{nodes.running(0).pid}/fd").iterdir())

    with DiskNodes(tmp_path, [None], environment=None) as nodes, nodes.connect() as db, ExitStack() as stack:
        fill(db, 20)
        db.execute("ALTER TABLE t ADD COLUMN n DEFAULT 0")
        readers = []
        for _ in range(8):
            readers.append(stack.enter_context(nodes.connect()))
            readers[-1].executescript("BEGIN; SELECT n FROM t WHERE id = 1")
            for step in range(20):
                db.execute("UPDATE t SET n = n + 1 WHERE id > ?1 AND id <= ?1 + 1024", (step * 1024,))
        until("the end of the old pages", lambda: shared_memory() < 70 * MIB)
        for version, reader in enumerate(readers):
            assert reader.execute("SELECT min(n), max(n) FROM t").fetchone() == (version, version)
            assert count_right(reader) == 20 * 1024
            reader.rollback()
        until("the end of their files", lambda: db.execute("UPDATE t SET n = n + 1 WHERE id = 1") and not has_nameless_file())
        nodes.check()


def test_a_spare_of_an_earlier_release_gets_no_quota(tmp_path):
    with WithRoles(tmp_path, [None] * 4, ["--standbys", "0"]) as nodes:
        stop_as_of_an_earlier_release(nodes)
        for index in range(4):
            nodes.launch(index)
        for index in range(4):
            nodes.running(index).wait_until_ready(30)
        assert list(tmp_path.glob("*/quorate-has-quota")) == []


@pytest.mark.long
def test_a_file_of_the_user_in_the_directory_is_no_room(tmp_path):
    with mounted(tmp_path / "0", 400), DiskNodes(tmp_path, [None], environment=None) as nodes:
        nodes.stop(0)
        (nodes.folder(0) / "export.csv").write_bytes(b"x" * 250 * MIB)
        nodes.restart(0)
        assert nodes.metric("limit") < 25 * MIB
