"""A restore that is killed and continued loads all databases at one moment, although its source has gone on."""

import re
import shutil
import subprocess
import time

import pytest
from archives import PROGRAM, Nodes, Refused, quorate, run, wait_for
from synthetic import Past

NAMES = ("a", "b", "c")


def interrupt(source, target, *options):
    """Kill a restore while it waits for the lock of its second database."""
    with quorate.connect(target + "b", autocommit=True) as blocker, quorate.Pool(target + "a") as pool:
        blocker.execute("BEGIN IMMEDIATE")
        with subprocess.Popen([PROGRAM, "restore", source, target, *options]) as restore:
            try:
                wait_for("the first database", lambda: pool.query_row("SELECT count(*) FROM sqlite_master")[0] or None)
            finally:
                restore.kill()
        blocker.execute("ROLLBACK")


@pytest.mark.parametrize("how", ["again", "one by one", "another moment", "replace"])
@pytest.mark.parametrize("kind", ["archive", "remote", "backups"])
@pytest.mark.parametrize("place", ["cluster", "directory"])
def test_a_continued_restore_is_of_one_moment(node, archive, tmp_path, monkeypatch, place, kind, how):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    past = Past(archive, int(time.time()) - 100, NAMES)
    source = {"archive": archive, "remote": f":local:{archive}", "backups": tmp_path / "backups"}[kind]
    target = node.url("") if place == "cluster" else f"dqlite://{tmp_path}/data/"

    def go_on():
        past.add(2)
        if kind != "backups":
            return [source, "--at", f"@{past.time}"]
        run("restore", archive, data := tmp_path / "original")
        made = run("backup", data, source).strip()
        shutil.rmtree(data)
        return [made]

    earlier, first = go_on(), past.time
    interrupt(source, target)
    later = go_on()
    if how == "another moment":
        with pytest.raises(Refused, match="b is of another moment"):
            run("restore", *later, target, "--skip-existing")
    if how == "replace":
        with pytest.raises(Refused, match="name that moment"):
            run("restore", source, target + "b", "--replace")
        run("restore", *earlier, target + "b", "--replace")
    if how == "one by one":
        run("restore", source, target + "b")
        run("restore", source, target, "--database", "c")
    else:
        run("restore", source, target, "--skip-existing")
    run("restore", source, target + "new", "--database", "a")
    found = [run("sql", target + name, "SELECT n FROM t", "--format", "csv").split()[-1] for name in (*NAMES, "new")]
    assert list(map(int, found)) == [first, first, first, past.time]
    assert "restore" not in run("sql", target + "a", ".databases").replace(str(tmp_path), "")


def test_an_interrupted_replacement_is_not_taken_for_complete(node, archive, tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    Past(archive, int(time.time()), NAMES)
    run("sql", node.url("b"), "CREATE TABLE old (n)")
    interrupt(archive, node.url(""), "--replace")
    assert "has yet to load" in subprocess.run([PROGRAM, "check", node.url("a")], capture_output=True, text=True).stdout
    with pytest.raises(Refused, match="again with --replace"):
        run("restore", archive, node.url(""), "--skip-existing")
    assert run("restore", archive, node.url(""), "--replace").count("1 rows") == 3
    assert "each database was skipped" in run("restore", archive, node.url(""), "--skip-existing")


@pytest.mark.parametrize("choice", [0, 1])
def test_a_replacement_is_not_repeated_at_a_time_that_has_moved(node, archive, tmp_path, monkeypatch, choice):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    past = Past(archive, int(time.time()) - 3000, NAMES)
    start = past.time
    past.add(2800, 100)
    interrupt(archive, node.url(""), "--replace", "--at", "40m ago")
    first = int(run("sql", node.url("a"), "SELECT n FROM t", "--format", "csv").split()[-1])
    for name in ("b", ""):
        with pytest.raises(Refused, match="continue it with --at") as refusal:
            run("restore", archive, node.url(name), "--replace", "--at", "20m ago")
    run("restore", archive, node.url(""), "--replace", "--at", re.findall(r"--at (\S+Z)", str(refusal.value))[choice])
    [value] = {int(run("sql", node.url(name), "SELECT n FROM t", "--format", "csv").split()[-1]) for name in NAMES}
    assert value == first if choice == 0 else value >= start + 1800
    run("restore", archive, node.url(""), "--replace", "--at", "20m ago")


def test_a_time_without_a_year_needs_an_archive_of_less_than_one(archive):
    past = Past(archive, int(time.time()) - 400 * 86400)
    past.time = int(time.time()) - 100
    past.add(2)
    at = time.strftime("%b %d %T UTC", time.gmtime(past.time))
    with pytest.raises(Refused, match="add the year"):
        run("restore", archive, "--list", "--at", at)
    next(past.timeline.glob("*.base.lz4")).unlink()
    assert "1/3" in run("restore", archive, "--list", "--at", at)


def test_a_certificate_for_some_databases_restores_them(archive, tmp_path):
    Past(archive, int(time.time()), NAMES)
    run("certificates", tls := tmp_path / "tls")
    run("certificates", tls, "--name", "some", "--role", "write", "--database", ",".join(NAMES))
    options = f"?sslmode=verify-ca&sslrootcert={tls}/ca.crt&sslcert={tls}/some.crt&sslkey={tls}/some.key"
    with Nodes(tmp_path / "nodes", 1, ["--ca", tls / "ca.crt", "--cert", tls / "node.crt", "--key", tls / "node.key"]) as nodes:
        assert "c: 1 rows" in run("restore", archive, nodes.url("") + options, "--skip-existing")
