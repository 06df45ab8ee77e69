"""The node's loop waits for no lock of SQLite that one of its threads has."""

import os
import subprocess
import time
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from dqlite_testing import Node, wire

import programs

pytestmark = pytest.mark.skipif(os.environ.get("QUORATE_LIBDQLITE") == "libdqlite.so.0", reason="needs the engine")


def wait_for(condition):
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.01)


@pytest.mark.timed
def test_a_node_opens_and_answers_while_a_reader_rebuilds_the_index_of_the_wal(tmp_path):
    holds = tmp_path / "held_thread.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", holds, programs.ROOT / "tests/data/held_thread.c", "-ldl"], check=True)
    with ExitStack() as stack:
        node = Node(
            programs.address(), tmp_path / "node", tmp_path / "log", prefix=["env", f"LD_PRELOAD={holds}"], cwd=tmp_path
        )
        stack.enter_context(node).wait_until_ready()

        def connect():
            return stack.enter_context(closing(wire.Client(node.address, patience=30))).open("test")

        reader, writer = connect(), connect()
        reader.exec("CREATE TABLE t AS SELECT 1 AS n")
        # The entry of another leader invalidates the header in the same way.
        for file in Path(f"/proc/{node.pid}/fd").iterdir():
            if "dqlite-shm" in os.path.realpath(file):
                with file.open("r+b") as index:
                    index.write(b"\x01")
        (tmp_path / "hold").touch()
        reader.start_query("SELECT n FROM t")
        wait_for((tmp_path / "held").exists)

        writer.send(wire.EXEC_SQL, wire.word(0) + wire.text("BEGIN IMMEDIATE"))
        newcomer = connect()
        assert newcomer.leader().address == node.address
        (tmp_path / "held").unlink()
        assert list(wire.rows(reader.receive().body)) == [(1,)]
        writer.receive()
        writer.exec("INSERT INTO t VALUES (2); COMMIT")
        newcomer.exec("INSERT INTO t VALUES (3)")
        assert list(wire.rows(newcomer.query("SELECT sum(n) FROM t"))) == [(6,)]
