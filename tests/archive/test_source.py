"""The archiver follows what its source names now, and is in nobody's way."""

import os
import re
import shutil
import signal
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from archives import HOST, PORTS, TABLE, Archiver, Nodes, insert, numbers, periods, quorate, run, serving, wait_for

SERVICE = "import archives, sys; pool = archives.quorate.Pool(sys.argv[1]); print(flush=True); sys.stdin.read(); pool.close()"


@contextmanager
def service(url):
    command = [sys.executable, "-c", SERVICE, url]
    with subprocess.Popen(command, cwd=Path(__file__).parent, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline()
        yield process


def host_of(directory):
    """Return the process that has locked a directory, or None."""
    found = re.search(rf"FLOCK +\w+ +WRITE (\d+) \S+:{directory.stat().st_ino} ", Path("/proc/locks").read_text())
    return found and int(found[1])


def address():
    return f"node_linger=0&address={HOST}:{next(PORTS)}"


@pytest.mark.parametrize("has_address", [False, True])
@pytest.mark.parametrize("how", ["link", "link above", "rename"])
def test_a_directory_that_takes_the_place_of_another_is_followed(tmp_path, archive, how, has_address):
    link = tmp_path / "now"
    path = link / "data" if how == "link above" else link

    def switch(name):
        (tmp_path / name).mkdir()
        if link.exists():
            link.rename(tmp_path / "former")
        (tmp_path / name).rename(link) if how == "rename" else link.symlink_to(name)
        return quorate.Pool(f"dqlite://{path}/app?{address() * has_address}")

    with switch("first") as first, Archiver(path, archive) as archiver:
        first.exec(TABLE)
        old = insert(f"dqlite://{path}/app", 1)
        first.exec("DELETE FROM t")
        archiver.catch_up()
        with switch("second") as second:
            second.exec(f"{TABLE}; INSERT INTO t (n) VALUES (2)")
            archiver.catch_up()
            assert (numbers(archive, "--at", old), numbers(archive)) == ([1], [2])


def test_a_link_to_nothing_shows_in_the_lag_and_frees_the_directory(tmp_path, archive):
    run("sql", f"dqlite://{tmp_path}/data/app", TABLE)
    (link := tmp_path / "link").symlink_to("data")
    with Archiver(link, archive) as archiver:
        link.unlink()
        wait_for("a lag", lambda: archiver.metrics()["lag_seconds"] > 2 or None)
        wait_for("the end of the node", lambda: not host_of(tmp_path / "data") or None)
    assert not link.exists()


def test_an_address_that_another_cluster_has_taken_is_followed_though_the_first_lives(tmp_path, archive):
    with Nodes(tmp_path / "old", 3) as old, Archiver(f"dqlite://{old.address(2)}", archive) as archiver:
        run("sql", old.url(), TABLE)
        old.kill(2)
        run("sql", f"dqlite://{tmp_path}/new/app", f"{TABLE}; INSERT INTO t (n) VALUES (2)")
        with serving(tmp_path / "new", old.address(2)):
            archiver.await_log("another history")
            archiver.catch_up()
    assert numbers(archive) == [2]


def test_a_cluster_that_replaces_a_lost_one_is_followed(tmp_path, archive):
    with Nodes(tmp_path / "old") as old, Archiver(f"dqlite://{old.address(0)}", archive) as archiver:
        run("sql", old.url(), TABLE)
        archiver.catch_up()
        old.kill(0)
        run("sql", f"dqlite://{tmp_path}/new/app", f"{TABLE}; INSERT INTO t (n) VALUES (2)")
        with serving(tmp_path / "new", old.address(0)):
            archiver.await_log("another history")
            archiver.catch_up()
    assert numbers(archive) == [2]


def test_a_second_cluster_among_the_addresses_is_reported(node, tmp_path, archive):
    other = f"{HOST}:{next(PORTS)}"
    with Archiver(f"dqlite://{other},{node.address(0)}", archive) as archiver, serving(tmp_path / "other", other):
        archiver.await_log("also leads to another cluster")
        insert(node.url(), 1)
    assert (len(periods(archive)), numbers(archive)) == (1, [1])


def test_another_cluster_at_the_address_of_a_directory_is_not_archived(node, tmp_path, archive):
    insert(node.url(), 1)
    with Archiver(node.folder(0), archive) as archiver:
        node.kill(0)
        with quorate.Pool(f"dqlite://{tmp_path}/new/app?node_linger=0&address={node.address(0)}") as new:
            new.exec(TABLE)
            lag = archiver.metrics()["lag_seconds"]
            wait_for("a lag", lambda: archiver.metrics()["lag_seconds"] > lag + 4 or None)
    assert numbers(archive) == [1]


@pytest.mark.parametrize("form", ["{}/app?{}", "{}?{}", "{}", "path"])
@pytest.mark.parametrize("node", ["private", "address", "tls", "tls without its key", "in its program"])
def test_each_source_of_a_backup_is_one_of_the_archiver(tmp_path, archive, node, form):
    run("certificates", tls := tmp_path / "tls")
    options = ["node_linger=1s", "max_staleness=1s"] + [address()] * (node != "private")
    options += [f"sslmode=verify-ca&sslrootcert={tls}/ca.crt&sslcert={tls}/node.crt&sslkey={tls}/node.key"] * ("tls" in node)
    options += ["node_process=caller"] * ("program" in node)
    data, options = tmp_path / "data", "&".join(options)
    source = data if form == "path" else form.format(f"dqlite://{data}", options)
    with quorate.Pool(f"dqlite://{data}/app?{options}") as pool:
        pool.exec(TABLE)
        if "key" in node and "?" not in form:
            shutil.rmtree(tls)
        run("backup", source, tmp_path / "backups")
        with Archiver(source, archive):
            pool.exec("INSERT INTO t (n) VALUES (1)")
    assert numbers(archive) == [1]


@pytest.mark.parametrize("archivers", [1, 2])
@pytest.mark.parametrize("how", ["SIGTERM", "close", "another user"])
def test_the_node_of_a_stopped_service_ends(tmp_path, how, archivers):
    data, folders = tmp_path / "data", [tmp_path / f"archive{n}" for n in range(archivers)]
    with service(url := f"dqlite://{data}/app") as program, ExitStack() as stack:
        run("sql", url, TABLE)
        host, running = host_of(data), [stack.enter_context(Archiver(url, folder)) for folder in folders]
        if how == "SIGTERM":
            os.kill(host, signal.SIGTERM)
            program.terminate()
        elif how == "close":
            program.communicate()
        else:
            with quorate.Pool(url) as pool:
                program.communicate()
                for number in range(5):
                    pool.exec(f"PRAGMA user_version = {number}")
                    running[0].catch_up()
                assert host_of(data) == host
        wait_for("the end of its node", lambda: host_of(data) != host or None)
        insert(url, 1)
        for archiver in running:
            archiver.catch_up()
    assert [(len(periods(folder)), numbers(folder)) for folder in folders] == [(1, [1])] * archivers


@pytest.mark.parametrize("options", ["", "node_process=caller"])
@pytest.mark.parametrize("who", ["quorate node", "a program with an address", "quorate recover"])
def test_the_directory_is_left_to_whoever_needs_it(tmp_path, archive, who, options):
    nodes = Nodes(tmp_path / "nodes")
    run("sql", url := f"dqlite://{nodes.folder(0)}/app", TABLE)
    with Archiver(f"{url}?{options}", archive) as archiver:
        insert(url, 1)
        for number in (2, 3):
            with ExitStack() as stack:
                if who == "quorate node":
                    url = stack.enter_context(serving(nodes.folder(0), nodes.address(0)))
                elif who == "quorate recover":
                    run("recover", nodes.folder(0), "--yes")
                else:
                    stack.enter_context(service(f"{url}?node_linger=0&address={nodes.address(0)}"))
                insert(url, number)
                archiver.catch_up()
    assert numbers(archive) == [1, 2, 3]


def test_a_first_node_that_has_lost_its_disk_is_not_taken_for_a_successor(tmp_path, archive):
    with Nodes(tmp_path / "nodes", 2) as nodes:
        run("sql", nodes.url(), TABLE)
        with Archiver(nodes.url(), archive) as archiver:
            insert(nodes.url(), 1)
            archiver.catch_up()
            nodes.destroy()
            nodes.restart(0)
            run("sql", f"dqlite://{nodes.address(0)}/app", f"{TABLE}; INSERT INTO t (n) VALUES (2)")
            # The archiver takes a cluster for lost after 5 s, and asks each address every 3 s.
            wait_for("a long lag", lambda: archiver.metrics()["lag_seconds"] > 12 or None)
            assert numbers(archive) == [1]
            nodes.restart(1)
            archiver.catch_up()
            assert numbers(archive) == [2]
