"""The rest of a result in a temporary file: that of the client with PostgreSQL, and that of the node with the engine."""

from __future__ import annotations

import os
import resource
import sys
from contextlib import suppress
from pathlib import Path

import pytest
import quorate
from cluster import loopback
from dqlite_testing import DqliteNodes

from streams import streaming

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs /proc and prlimit")

# 24 MB, with each type that the library decodes.
LARGE = """SELECT n, repeat('x', 40000), n % 2 = 0, -n / 4.0::float8, NULL, '\\xff00'::bytea, -n / 8.0, md5(n::text)::uuid,
           to_json(n), date '1969-01-01' + n, to_timestamp(-n) FROM generate_series(1, 600) AS n"""


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, picodata: str) -> Path:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    return tmp_path


def open_files(folder: Path) -> int:
    count = 0
    for link in Path("/proc/self/fd").iterdir():
        with suppress(FileNotFoundError):
            count += os.readlink(link).startswith(str(folder))
    return count


@pytest.mark.parametrize("end", ["read", "close"])
def test_a_large_rest_is_in_a_file_without_a_name(picodata: str, folder: Path, end: str) -> None:
    with quorate.connect(picodata) as db:
        wanted, cursor = db.execute(LARGE).fetchall(), db.execute(LARGE)
        db.rollback()
        assert (open_files(folder), list(folder.iterdir())) == (1, [])
        if end == "read":
            assert cursor.fetchall() == wanted
        else:
            cursor.close()
        assert open_files(folder) == 0


@pytest.mark.parametrize("fault", ["missing", "full"])
@pytest.mark.parametrize("way", ["transaction", "autocommit", "pool"])
def test_a_result_without_room_fails_and_does_not_deny_its_write(
    picodata: str, table: str, folder: Path, fault: str, way: str
) -> None:
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    with quorate.Pool(picodata) as pool, pool.connection(autocommit=way != "transaction") as db:
        pool.exec(f"CREATE TABLE {table} (n int)")
        run = pool.query if way == "pool" else db.execute
        try:
            folder.rmdir() if fault == "missing" else resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, limits[1]))
            with pytest.raises(quorate.OperationalError, match=f"temporary file in {folder}.*set TMPDIR") as caught:
                run(f"WITH w AS (INSERT INTO {table} VALUES (1)) {LARGE}")
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        db.commit()
        assert (caught.value.outcome, list(run(f"TABLE {table}")), open_files(folder)) == (quorate.Outcome.UNKNOWN, [(1,)], 0)


def test_a_process_without_a_temporary_folder_streams_and_has_results_that_fit(picodata: str, folder: Path) -> None:
    folder.rmdir()
    with quorate.connect(picodata) as db:
        cursors = [db.execute(LARGE.replace("600", "100")) for _ in range(4)]
        assert [len(cursor.fetchall()) for cursor in cursors] == [100] * 4
        assert sum(db.execute("SELECT 1").fetchone()[0] for _ in db.cursor().stream(LARGE)) == 600


@pytest.mark.parametrize("tries_again", [False, True])
def test_a_full_file_fails_the_other_statement(picodata: str, folder: Path, tries_again: bool) -> None:
    with quorate.connect(picodata) as db:
        larger = LARGE.replace("600", "1800")
        wanted, cursor = db.execute(larger).fetchall(), streaming(db).execute(larger)
        limits = resource.getrlimit(resource.RLIMIT_FSIZE)
        resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, limits[1]))
        try:
            with pytest.raises(quorate.OperationalError, match="open result in a temporary file") as caught:
                db.execute("SELECT 1")
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        assert caught.value.outcome == quorate.Outcome.NOT_SENT
        if tries_again:
            assert db.execute("SELECT 1").fetchall() == [(1,)]
        assert (cursor.fetchall(), open_files(folder)) == (wanted, 0)


def test_a_timeout_that_waits_for_the_rest_does_not_end_it(picodata: str) -> None:
    with quorate.connect(picodata) as db, quorate.connect(picodata) as other:
        other.execute("SELECT pg_advisory_xact_lock(900)")
        db.begin()
        cursor = streaming(db).execute(
            "SELECT n, repeat('x', 1000), pg_advisory_xact_lock(n / 900 * 900) FROM generate_series(1, 1000) AS n"
        )
        db.timeout = 0.1
        with pytest.raises(quorate.OperationalError, match="deadline"):
            db.execute("SELECT 1")
        db.timeout = None
        other.rollback()
        assert db.execute("SELECT 1").fetchall() == [(1,)]
        assert [row[0] for row in cursor] == list(range(1, 1001))


def test_a_node_whose_file_is_full_says_so_behind_the_rows(tmp_path: Path) -> None:
    nodes = DqliteNodes(tmp_path, loopback(), 1)
    with nodes, quorate.connect(f"dqlite://{nodes.address(0)}/test", autocommit=True) as db:
        node = nodes.processes[0]
        assert node is not None
        resource.prlimit(node.pid, resource.RLIMIT_FSIZE, (16 << 20, 16 << 20))
        db.execute(
            "CREATE TABLE t AS WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 3000) SELECT n FROM c"
        )
        cursor, count = db.execute("SELECT n, zeroblob(100000) FROM t"), 0
        db.execute("DELETE FROM t")
        with pytest.raises(quorate.OperationalError, match="the node cannot write a temporary file"):
            for count, row in enumerate(cursor, 1):
                assert row[0] == count
        assert count * 100000 > 128 << 20
