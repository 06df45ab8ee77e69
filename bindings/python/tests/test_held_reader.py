"""The node's loop waits for no lock of SQLite that one of its threads has."""

import os
import select
import subprocess
import time
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from dqlite_testing import Node, wire

import programs


def wait_for(condition):
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.01)


@pytest.fixture
def node(tmp_path):
    holds = tmp_path / "held_thread.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", holds, programs.ROOT / "tests/data/held_thread.c", "-ldl"], check=True)
    prefix = ["env", f"LD_PRELOAD={holds}"]
    with Node(programs.address(), tmp_path / "node", tmp_path / "log", prefix=prefix, cwd=tmp_path) as started:
        started.wait_until_ready()
        yield started


@pytest.fixture
def connect(node):
    with ExitStack() as stack:
        yield lambda: stack.enter_context(closing(wire.Client(node.address, patience=30))).open("test")


def flip_header(node):
    """The entry of another leader invalidates the header in the same way, and any commit does for a moment."""
    file = next(file for file in Path(f"/proc/{node.pid}/fd").iterdir() if "dqlite-shm" in os.path.realpath(file))
    with file.open("r+b", buffering=0) as index:
        os.pwrite(index.fileno(), bytes([index.read(1)[0] ^ 1]), 0)


def hold(node, reader, folder):
    reader.exec("CREATE TABLE t AS SELECT 1 AS n")
    flip_header(node)
    (folder / "hold").touch()
    reader.start_query("SELECT n FROM t")
    wait_for((folder / "held").exists)


@pytest.mark.timed
@pytest.mark.parametrize("kind", [wire.EXEC_SQL, wire.QUERY_SQL])
def test_a_node_opens_and_answers_while_a_reader_rebuilds_the_index_of_the_wal(tmp_path, node, connect, kind):
    reader, writer = connect(), connect()
    hold(node, reader, tmp_path)
    writer.send(kind, wire.word(0) + wire.text("BEGIN IMMEDIATE"))
    newcomer = connect()
    assert newcomer.leader().address == node.address
    (tmp_path / "held").unlink()
    assert list(wire.rows(reader.receive().body)) == [(1,)]
    assert len(writer.receive().body) == 16
    writer.exec("INSERT INTO t VALUES (2); COMMIT")
    newcomer.exec("INSERT INTO t VALUES (3)")
    assert list(wire.rows(newcomer.query("SELECT sum(n) FROM t"))) == [(6,)]


@pytest.mark.timed
def test_a_reader_does_not_fail_the_only_writer(tmp_path, node, connect):
    reader, writer = connect(), connect()
    hold(node, reader, tmp_path)
    flip_header(node)
    writer.exec("BEGIN")
    writer.query("SELECT n FROM t")
    writer.send(wire.EXEC_SQL, wire.word(0) + wire.text("UPDATE t SET n = 2"))
    assert select.select([writer.socket], [], [], 0.2)[0] == []
    (tmp_path / "held").unlink()
    writer.receive()
    writer.exec("COMMIT")


def test_a_prepared_pragma_of_a_plain_client_follows_the_schema(connect):
    client, other = connect(), connect()
    client.exec("CREATE TABLE t (n)")
    statement = client.ask(wire.PREPARE, wire.word(0) + wire.text("PRAGMA index_info(i)"))[:8]
    other.exec("CREATE INDEX i ON t (n)")
    assert list(wire.rows(client.ask(wire.QUERY, statement))) == [(0, 0, "n")]
