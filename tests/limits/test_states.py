"""States of a cluster that only its nodes know of: `check` names each with its cure, and a metric shows it."""

import re
import subprocess
from contextlib import ExitStack

import pytest
import quorate
from dqlite_testing import Node, default_program
from releases import last_build
from support import PATIENCE, Nodes, cli, findings, get, host, metric, until


def fill(db):
    db.execute("CREATE TABLE t (b)")
    for size in (100_000, 4000):
        with pytest.raises(quorate.Error, match="quota"):
            for _ in range(100):
                db.execute("INSERT INTO t VALUES (zeroblob(?))", [size])


@pytest.mark.parametrize("options", [(), ("--write",)])
def test_a_quota_that_refuses_writes(tmp_path, options):
    with Nodes(tmp_path, ["2MiB"]) as nodes, quorate.connect(nodes.url("shop"), autocommit=True) as db:
        assert findings(nodes.url("shop"), *options) == {}
        with pytest.raises(quorate.Error, match="quota"):
            db.execute("CREATE TABLE large AS SELECT zeroblob(3000000)")
        assert findings(nodes.url("shop"), *options) == {}
        fill(db)
        for _ in range(2):
            ((key, text),) = findings(nodes.url("shop"), *options).items()
            assert key == ("problem", "quota", "cluster") and "writes are refused" in text and "VACUUM" in text
        until("the metric", lambda: metric(nodes.host_of(0), "quorate_quota_exhausted") == 1)
        db.execute("DELETE FROM t WHERE rowid = 1")
        assert list(findings(nodes.url("shop"), *options)) == [("problem", "quota", "cluster")]
        db.executescript("DELETE FROM t WHERE rowid = 2; VACUUM")
        assert list(findings(nodes.url("shop"), *options)) == [("warning", "quota", "cluster")]
        until("the metric", lambda: metric(nodes.host_of(0), "quorate_quota_exhausted") == 0)
        db.executescript("DELETE FROM t; VACUUM")
        assert findings(nodes.url("shop"), *options) == {}


def test_quotas_that_differ(tmp_path):
    with Nodes(tmp_path, ["auto", None, "1GiB"]) as nodes:
        ((key, text),) = findings(nodes.url("shop")).items()
        assert key == ("warning", "quota", "cluster") and f"1073741824 at {nodes.address(2)}" in text and "same --quota" in text
        assert text.count(" at ") == 2


@pytest.mark.long
def test_releases_that_differ(tmp_path):
    build = last_build()
    release = subprocess.check_output([build / "quorate", "--version"], text=True).strip()
    as_old = ["env", f"QUORATE_LIBDQLITE={build}/engine/libdqlite.so.0", "sh", "-c", f'exec {build}/quorate "$@"']
    with Nodes(tmp_path, ["auto"] * 3, [[], [], as_old]) as nodes:
        ((key, text),) = findings(nodes.url("shop")).items()
        assert key == ("warning", "versions", "cluster") and f"{release} at {nodes.address(2)}" in text


@pytest.fixture
def two_clusters(tmp_path):
    hosts = [host(), host()]
    with ExitStack() as stack:
        # The ID of a cluster is the millisecond of its founding.
        for at in hosts:
            node = Node(f"{at}:9001", tmp_path / at, tmp_path / f"{at}.log", node_id=1, arguments=["--monitor", f"{at}:9101"])
            stack.enter_context(node).wait_until_ready(PATIENCE)
            assert findings(f"dqlite://{node.address}/shop") == {}
        yield hosts


def test_two_clusters_behind_one_list(two_clusters):
    addresses = [f"{at}:9001" for at in two_clusters]
    for order in (1, -1):
        url = f"dqlite://{','.join(addresses[::order])}/shop"
        with pytest.raises(quorate.Error, match="lead to two clusters") as refusal, quorate.Pool(url) as pool:
            pool.exec("CREATE TABLE t (n)")
        assert all(address in str(refusal.value) for address in addresses)
    assert "lead to two clusters" in cli("sql", url, "SELECT 1", status=1)
    assert "two-clusters" in [code for _, code, _ in findings(url)]
    assert len({re.search(r"quorate_cluster_info\{.*", get(at, "/metrics"))[0] for at in two_clusters}) == 2


def test_a_wrong_port_and_a_missing_file(tmp_path):
    with Nodes(tmp_path, [None]) as nodes:
        monitor = f"{nodes.host_of(0)}:9101"
        found = findings(f"dqlite://{monitor}/shop", "--timeout", "10s")
        assert "correct the port" in found["problem", "protocol", monitor]
        (text,) = findings(f"dqlite://{nodes.address(0)}/shop?sslmode=verify-ca&sslrootcert={tmp_path}/none").values()
        assert "/none" in text and "correct the connection string" in text


@pytest.mark.long
def test_a_port_without_tls(tmp_path):
    alone = ["unshare", "--net", "sh", "-ec", 'ip link set lo up; ip address add 192.0.2.1 dev lo; exec "$@"', "sh"]
    with Node("192.0.2.1:9001", tmp_path / "data", tmp_path / "log", arguments=["--no-tls"], prefix=alone) as node:
        node.wait_until_ready(PATIENCE)
        program, url = ["nsenter", "--net", f"--target={node.pid}", default_program()], f"dqlite://{node.address}/shop"
        subprocess.check_output([*program, "sql", url, "SELECT 1"])
        report = subprocess.check_output([*program, "check", url], text=True)
    assert re.search(r"warning ports .*anybody on the network.* quorate certificates", " ".join(report.split()))
