"""A node at its limit of open files says so, and has room for its peers and its operator."""

import os
import socket
import subprocess
import sys
from contextlib import ExitStack, closing

import pytest
import quorate
from dqlite_testing import ROOT, Node, default_program, wire
from owners import ROWS
from support import PATIENCE, Certificates, cli, get, host, until


@pytest.mark.parametrize("has_tls", [False, True])
def test_leaked_connections_leave_room(tmp_path, has_tls):
    tls, machine = Certificates(tmp_path / "tls"), host()
    address, options, context = f"{machine}:9001", tls.of_node * has_tls, tls.context() if has_tls else None
    url = f"dqlite://{address}/shop?{tls.options() * has_tls}"
    limited = {"prefix": ["prlimit", "--nofile=64:256"], "arguments": [*options, "--monitor", f"{machine}:9101"]}
    with Node(address, tmp_path / "1", tmp_path / "log", node_id=1, **limited) as node, ExitStack() as leaked:
        node.wait_until_ready(PATIENCE)
        clients = []
        with pytest.raises(wire.Failure, match="limit of 256 open files"):
            for _ in range(256):
                clients.append(leaked.enter_context(closing(wire.Client(address, PATIENCE, context))).open("shop"))
        assert len(clients) * (3 if has_tls else 1) > 170
        for _ in range(40):
            leaked.enter_context(closing(wire.Client(address, PATIENCE, context))).leader()
        for _ in range(4 if has_tls else 40):
            leaked.enter_context(socket.create_connection((machine, 9001)))
        assert cli("sql", url, ".sessions").count(",idle,") == len(clients)
        # With TLS, two descriptors may be left below the reserve. They suffice if another connection is closed at that moment.
        query = [default_program(), "sql", "--timeout=3s", url, "SELECT 1"]
        assert "open files" in until("a refusal", lambda: subprocess.run(query, capture_output=True, text=True).stderr)
        assert "open files" in get(machine, "/readyz")
        assert node.output().count("too many connections") == 1
        with Node(f"{machine}:9002", tmp_path / "2", tmp_path / "log2", node_id=2, join=[address], arguments=options) as peer:
            peer.wait_until_ready(PATIENCE)
            # Enough for new files of the log, and a snapshot.
            for number in range(30):
                clients[0].exec(f"CREATE TABLE t{number} AS SELECT zeroblob(1000000)")
            leaked.close()
            until("room", lambda: get(machine, "/readyz") == "ok")
            cli("sql", url, "DROP TABLE t0")


@pytest.mark.parametrize("process", ["caller", "separate"])
def test_an_embedded_node_uses_its_hard_limit(tmp_path, process):
    address = f"{host()}:9001"
    url = f"dqlite://{tmp_path}/data/shop?node_linger=0&address={address}&node_process={process}"
    program = f"import quorate, sys; pool = quorate.Pool({url!r}); pool.query('SELECT 1'); print(flush=True); sys.stdin.read()"
    command = ["prlimit", "--nofile=128:1024", sys.executable, "-c", program]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, cwd=ROOT / "bindings/python/src", **pipes) as owner, ExitStack() as clients:
        assert owner.stdout.readline()
        for _ in range(300):
            clients.enter_context(closing(wire.Client(address, PATIENCE))).open("shop")


def test_open_results_leave_the_reserve(tmp_path):
    address = f"{host()}:9001"
    url = f"dqlite://{address}/shop"
    with Node(address, tmp_path / "1", tmp_path / "log", node_id=1, prefix=["prlimit", "--nofile=80"]) as node:
        node.wait_until_ready(PATIENCE)
        with closing(quorate.connect(url, autocommit=True)) as db:
            db.execute(f"CREATE TABLE t AS {ROWS.format(250)} SELECT i FROM n")
            results = []
            for _ in range(60):
                results.append(db.execute("SELECT i, zeroblob(40000) FROM t"))
                results[-1].fetchone()
                db.execute("UPDATE t SET i = -i WHERE rowid = 1")
            assert 60 < len(os.listdir(f"/proc/{node.pid}/fd")) <= 72
            assert ",idle," in cli("sql", url, ".sessions")
