"""The log of a `:memory:` database is not synced, and that of any other is."""

from __future__ import annotations

import os
import shutil
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest
import quorate

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs the engine")


def open_segments(folder: Path) -> set[tuple[int, bool]]:
    """Return the process of each open segment below a folder, and whether its writes are synced."""
    found = set()
    for process in filter(str.isdigit, os.listdir("/proc")):
        numbers = []
        with suppress(OSError):
            if bytes(folder) in Path(f"/proc/{process}/cmdline").read_bytes():
                numbers = os.listdir(f"/proc/{process}/fd")
        for number in numbers:
            with suppress(OSError):
                file = Path(os.readlink(f"/proc/{process}/fd/{number}"))
                flags = int(Path(f"/proc/{process}/fdinfo/{number}").read_text().split()[3], 8)
                if folder in file.parents and file.name.startswith("open-") and flags & os.O_WRONLY:
                    found.add((int(process), bool(flags & os.O_DSYNC)))
    return found


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    return tmp_path.resolve()


def test_commits_without_a_sync_outlive_the_node(folder: Path) -> None:
    with quorate.Pool("dqlite://:memory:?node_process=separate") as pool:
        pool.exec("CREATE TABLE t (content)")
        [(node, is_synced)] = open_segments(folder)
        assert not is_synced
        assert sum(file.stat().st_blocks for file in folder.glob("*/open-*")) * 512 < 4 << 20
        # They fill a segment, and one is larger than a whole one.
        sizes = [3 << 20, 3 << 20, 3 << 20, 9 << 20, 10]
        for size in sizes:
            pool.exec("INSERT INTO t VALUES (randomblob(?))", (size,))
        os.kill(node, signal.SIGKILL)
        deadline = time.monotonic() + 60
        while Path(f"/proc/{node}").exists():
            assert time.monotonic() < deadline
            time.sleep(0.01)
        pool.exec("INSERT INTO t VALUES ('a')")
        assert pool.query_row("SELECT sum(length(content)) FROM t") == (sum(sizes) + 1,)


@pytest.mark.parametrize("has_copied_mark", [False, True])
def test_any_other_directory_is_synced(folder: Path, has_copied_mark: bool) -> None:
    kept = folder / "kept"
    url = f"dqlite://{kept}/main?node_process=separate"
    quorate.connect(url).close()
    with quorate.connect(":memory:"):
        if has_copied_mark:
            [mark] = folder.glob("*/quorate-throwaway")
            shutil.copy(mark, kept)
        with quorate.Pool(url) as pool:
            pool.exec("CREATE TABLE t (a)")
            assert any(is_synced for _, is_synced in open_segments(kept))


def test_a_node_without_an_address_syncs_without_aio(folder: Path) -> None:
    with quorate.Pool(f"dqlite://{folder}/kept/main?node_process=separate") as pool:
        pool.exec("CREATE TABLE t (a)")
        [node] = [node for node, is_synced in open_segments(folder) if is_synced]
        assert "[aio]" not in Path(f"/proc/{node}/maps").read_text()
