"""Self-managing nodes (App) and plain ones (Node), in this process and in others."""

from __future__ import annotations

import copy
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import quorate
from quorate import NodeInfo, NodeRole

import programs
from clusters import wait_for


@pytest.fixture
def app(tmp_path: Path) -> Iterator[quorate.App]:
    with quorate.App(tmp_path / "app", address=programs.address(), failure_domain=3, weight=7) as app:
        app.ready()
        yield app


def test_an_app_opens_connections_pools_and_its_cluster(app: quorate.App, tmp_path: Path) -> None:
    with app.connect("main") as connection:
        connection.execute("CREATE TABLE item (a INTEGER)")
        connection.execute("INSERT INTO item VALUES (7)")
    with app.pool("main", timeout=9.0) as pool, pool.query("SELECT a FROM item") as rows:
        assert rows.fetchall() == [(7,)]
    with app.cluster() as cluster:
        assert cluster.nodes() == [NodeInfo(app.id, app.address, NodeRole.VOTER)]
        assert cluster.leader() == app.address == app.bind_address
        assert cluster.describe(app.address) == quorate.NodeMetadata(failure_domain=3, weight=7)
    # Other clients reach it at its address.
    with quorate.connect(f"dqlite://{app.address}/main") as connection:
        assert connection.execute("SELECT a FROM item").fetchall() == [(7,)]
    app.handover()
    with pytest.raises(quorate.ProgrammingError, match="the only one"):
        app.leave()
    with pytest.raises(quorate.OperationalError, match="in use"):
        quorate.App(tmp_path / "app")


def test_a_closed_app_raises_an_error(app: quorate.App) -> None:
    pool = app.pool("main")
    connection = app.connect("main")
    app.close()
    app.close()
    calls: list[Callable[[], object]] = [app.ready, app.handover, app.leave, app.cluster]
    calls += [lambda: app.connect("main"), lambda: app.pool("main"), lambda: connection.execute("SELECT 1")]
    for call in calls[:-1]:
        with pytest.raises(quorate.InterfaceError, match="closed") as caught:
            call()
        assert caught.value.kind == "closed"
    with pytest.raises(quorate.Error):
        calls[-1]()
    with pytest.raises(quorate.OperationalError):
        pool.exec("SELECT 1", timeout=0.5)


def test_a_pool_keeps_an_unreferenced_app(tmp_path: Path) -> None:
    pool = quorate.App(tmp_path / "app", address=programs.address()).pool("main")
    assert pool.query_row("SELECT 1") == (1,)
    pool.close()


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({"voters": 2}, "voters"),
        ({"no_such_option": 1}, "no_such_option"),
        ({"address": "nowhere"}, "port"),
        ({"sslcert": "/nowhere/own.crt", "sslkey": "/nowhere/own.key", "sslrootcert": "/nowhere/ca.crt"}, "/nowhere/"),
        ({"sslcert": "/nowhere/own.crt", "sslkey": "/nowhere/own.key"}, "sslrootcert"),
    ],
)
def test_an_option_that_is_wrong_is_named(tmp_path: Path, options: dict[str, Any], text: str) -> None:
    with pytest.raises(quorate.Error, match=text):
        quorate.App(tmp_path / "app", **{"address": programs.address(), **options})


def test_an_error_of_the_roles_callback_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[tuple[int, list[NodeInfo]]] = []
    reported: list[Any] = []
    monkeypatch.setattr("sys.unraisablehook", reported.append)

    def on_roles(leader: int, nodes: list[NodeInfo]) -> None:
        told.append((leader, nodes))
        raise [ValueError, SystemExit][len(told) % 2]

    options: dict[str, Any] = {"on_roles": on_roles, "roles_interval": 0.05}
    with quorate.App(tmp_path / "app", address=programs.address(), **options) as app:
        wait_for(lambda: len(told) > 3)
        assert told[0] == (app.id, [NodeInfo(app.id, app.address, NodeRole.VOTER)])
        assert {one.exc_type for one in reported} == {ValueError, SystemExit}


@pytest.mark.timed
def test_a_program_that_did_not_close_its_app_ends(tmp_path: Path) -> None:
    program = """
        import quorate, sys, time
        told = []
        def on_roles(*_):
            told.append(1)
            time.sleep(0.01)
        options = dict(on_roles=on_roles, roles_interval=0.001, log=lambda *_: None)
        app = quorate.App(sys.argv[1], address=sys.argv[2], **options)
        app.ready()
        connection = app.connect("main")
        connection.execute("CREATE TABLE IF NOT EXISTS item (a INTEGER)")
        node = quorate.Node(1, sys.argv[3], sys.argv[1] + "-node")
        node.start()
        while not told:
            time.sleep(0.01)
    """
    arguments = (tmp_path / "app", programs.address(), programs.address())
    for _ in range(3):
        start = time.monotonic()
        assert programs.run(program, *arguments) == ""
        assert time.monotonic() - start < 8


def test_a_child_leaves_the_app_to_its_parent(app: quorate.App) -> None:
    child = os.fork()
    if child == 0:
        status = 1
        try:
            for call in (app.ready, app.handover, lambda: app.connect("main")):
                with pytest.raises(quorate.InterfaceError) as caught:
                    call()
                assert caught.value.kind == "forked"
            app.close()
            with quorate.connect(f"dqlite://{app.address}/main", timeout=9) as connection:
                connection.execute("SELECT 1")
            status = 0
        finally:
            os._exit(status)
    assert os.waitpid(child, 0)[1] == 0
    assert app.connect("main").execute("SELECT 1").fetchall() == [(1,)]


def test_an_app_is_not_copied(app: quorate.App) -> None:
    with pytest.raises(TypeError, match="neither copied nor pickled"):
        copy.copy(app)


MEMBER = """
    import quorate, sys
    directory, address, *cluster = sys.argv[1:]
    with quorate.App(directory, address=address, cluster=cluster, roles_interval=0.5, network_latency=0.03) as app:
        app.ready()
        print("ready", flush=True)
        if sys.stdin.readline() == "handover\\n":
            app.handover()
"""


def test_three_processes_lose_their_leader_and_no_row(tmp_path: Path) -> None:
    addresses = [programs.address() for _ in range(3)]
    members: dict[str, subprocess.Popen[str]] = {}
    try:
        for address in addresses:
            arguments = (tmp_path / address, address, *addresses[: len(members)][:1])
            members[address] = programs.start(MEMBER, *arguments)
            assert programs.line(members[address]) == "ready"
        url = f"dqlite://{','.join(addresses)}/main"
        with quorate.Cluster(url) as cluster, quorate.connect(url, autocommit=True) as connection:
            wait_for(lambda: [node.role for node in cluster.nodes()] == [NodeRole.VOTER] * 3)
            connection.execute("CREATE TABLE item (a INTEGER)")
            connection.execute("INSERT INTO item VALUES (1)")
            leader = cluster.leader()
            members.pop(leader).kill()
            # The connection is broken; a new one finds the new leader.
            with quorate.connect(url, timeout=20) as other:
                other.execute("INSERT INTO item VALUES (2)")
            assert cluster.leader() != leader
            assert other.closed
            found = quorate.connect(url).execute("SELECT a FROM item").fetchall()
            assert found == [(1,), (2,)]
        for member in members.values():
            assert member.stdin is not None
            member.stdin.close()
            assert member.wait(20) == 0
    finally:
        for member in members.values():
            member.kill()


def test_tls_between_nodes_and_to_clients(tmp_path: Path) -> None:
    certificate, key = tmp_path / "cluster.crt", tmp_path / "cluster.key"
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "9"]
    command += ["-subj", "/CN=cluster.example", "-out", str(certificate), "-keyout", str(key)]
    subprocess.run(command, check=True, capture_output=True)
    options: dict[str, Any] = {"sslcert": certificate, "sslkey": key, "sslrootcert": certificate}
    first, second = programs.address(), programs.address()
    with quorate.App(tmp_path / "1", address=first, **options) as app:
        app.ready()
        with quorate.App(tmp_path / "2", address=second, cluster=[first], **options) as other:
            other.ready()
            assert other.connect("main").execute("SELECT 1").fetchall() == [(1,)]
            assert len(other.cluster().nodes()) == 2
            with quorate.connect(f"dqlite://{first}/main", sslmode="verify-ca", **options) as connection:
                assert connection.execute("SELECT 1").fetchall() == [(1,)]
            with pytest.raises(quorate.OperationalError):
                quorate.connect(f"dqlite://{first}/main", timeout=0.5).execute("SELECT 1")
            other.leave()


def test_a_node_starts_and_stops(tmp_path: Path) -> None:
    address = programs.address()
    node = quorate.Node(1, address, tmp_path / "node", snapshot_params=(128, 256), stop_timeout=5.0)
    with pytest.raises(quorate.InterfaceError, match="does not run"):
        node.handover()
    for _ in range(2):
        with node:
            node.start()
            assert (node.is_running, node.bind_address) == (True, address)
            with quorate.connect(f"dqlite://{address}/main") as connection:
                connection.execute("CREATE TABLE IF NOT EXISTS item (a INTEGER)")
        node.stop()
        assert not node.is_running
    with pytest.raises(quorate.ProgrammingError, match="belongs to node 1"):
        quorate.Node(2, address, tmp_path / "node").start()
    with pytest.raises(quorate.ProgrammingError, match="no_such_option"):
        quorate.Node(1, address, tmp_path / "node", no_such_option=1)
    with pytest.raises(quorate.DataError, match="the id is"):
        quorate.Node(-1, address, tmp_path / "node")
    assert quorate.Node.generate_id(address) != quorate.Node.generate_id(address)


def test_a_cluster_without_its_majority_is_recovered_with_one_node(tmp_path: Path) -> None:
    first, second = programs.address(), programs.address()
    other = quorate.Node(quorate.Node.generate_id(second), second, tmp_path / "2")
    with quorate.Node(1, first, tmp_path / "1"), other, quorate.Cluster(f"dqlite://{first}/main") as cluster:
        cluster.add(other.id, second)
        cluster.assign(other.id, NodeRole.VOTER)
        with quorate.connect(f"dqlite://{first}/main") as connection:
            connection.execute("CREATE TABLE item (a INTEGER)")
    quorate.Node.reconfigure(tmp_path / "1", [NodeInfo(1, first, NodeRole.VOTER)])
    with quorate.Node(1, first, tmp_path / "1"), quorate.connect(f"dqlite://{first}/main") as connection:
        assert connection.execute("SELECT count(*) FROM item").fetchall() == [(0,)]


def test_threads_use_one_app(app: quorate.App) -> None:
    failures: list[BaseException] = []
    app.connect("main").execute("CREATE TABLE item (a INTEGER)")

    def work(number: int) -> None:
        try:
            with app.connect("main") as connection:
                connection.execute("INSERT INTO item VALUES (?)", (number,))
        except BaseException as failure:
            failures.append(failure)

    threads = [threading.Thread(target=work, args=(number,)) for number in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(30)
    assert failures == []
    assert app.connect("main").execute("SELECT count(*) FROM item").fetchall() == [(8,)]


def test_the_programs_of_the_manual(tmp_path: Path) -> None:
    place = tmp_path / "0"
    assert programs.run(programs.documented(0, place)) == "[('apple', 3)]\n"
    addresses = [programs.address() for _ in range(3)]
    rows = [("apple", 3)]
    members = []
    try:
        for number, address in enumerate(addresses):
            program = programs.documented(1, tmp_path / str(number))
            # With a longer latency, the leader keeps its role on a busy machine.
            program = program.replace("cluster=cluster", "cluster=cluster, network_latency=0.05")
            members.append(programs.start(program, address, *addresses[:number][:1]))
            rows.append((address, 1))
            assert programs.line(members[-1]) == str(rows)
        for member in members:
            output, errors = member.communicate("\n", timeout=20)
            assert (output, errors, member.returncode) == ("", "", 0)
    finally:
        for member in members:
            member.kill()
