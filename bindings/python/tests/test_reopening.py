"""What a program is spared that opens a directory for each request."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest
import quorate

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs a node")


def request(directory: Path, linger: str) -> None:
    with quorate.Pool(f"dqlite://{directory}/main?node_process=separate&node_linger={linger}") as pool:
        assert pool.query_row("SELECT 1") == (1,)


def bell_of(directory: Path) -> str:
    found = directory.stat()
    return f"\0quorate-{found.st_dev:x}-{found.st_ino:x}-bell"


def test_the_bell_of_a_lingering_node_lets_nobody_in(tmp_path: Path) -> None:
    deadline = time.monotonic() + 20
    try:
        with socket.socket(socket.AF_UNIX) as caller:
            caller.settimeout(60)
            while caller.connect_ex(bell_of(tmp_path)):
                assert time.monotonic() < deadline
                request(tmp_path, "120s")
            with suppress(ConnectionResetError):
                assert caller.recv(1) == b""
        assert not (tmp_path / "quorate.sock").exists()
        request(tmp_path, "120s")
    finally:
        request(tmp_path, "0")


def test_a_node_is_found_if_the_name_of_its_bell_is_taken(tmp_path: Path) -> None:
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(bell_of(tmp_path))
        other.listen(0)
        for linger in ["120s"] * 6 + ["0"]:
            request(tmp_path, linger)


def test_the_end_of_an_unchanged_log_is_not_recorded_again(tmp_path: Path) -> None:
    request(tmp_path, "0")
    record = tmp_path / "quorate-log-end"
    before = record.read_text()
    os.utime(record, (0, 0))
    request(tmp_path, "0")
    assert record.stat().st_mtime == 0 and record.read_text() == before


@pytest.mark.parametrize("ending", ["pool.close()", "os._exit(0)"])
def test_a_node_that_ends_without_a_stop_gives_back_its_reserve(tmp_path: Path, ending: str) -> None:
    url = f"dqlite://{tmp_path}/main?node_process=separate&node_linger=500ms"
    program = f"""import os, quorate
for last in [False] * 4 + [True]:
    pool = quorate.Pool({url!r})
    pool.exec("CREATE TABLE IF NOT EXISTS t (b); INSERT INTO t VALUES (zeroblob(30000))")
    {ending} if last else pool.close()"""
    subprocess.run([sys.executable, "-c", program], check=True)
    deadline = time.monotonic() + 20
    while sum(file.stat().st_blocks for file in tmp_path.glob("open-*")) * 512 > 1_000_000:
        assert time.monotonic() < deadline
        time.sleep(0.1)
    with quorate.Pool(url) as pool:
        assert pool.query_row("SELECT sum(length(b)) FROM t") == (150000,)
