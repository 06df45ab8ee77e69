"""The archiver: its sources, its gaps, the leader's clock and the retention."""

import re
import resource
import shutil
import signal
import subprocess
from datetime import timedelta
from pathlib import Path
from time import sleep

import pytest
from archives import ROOT, TABLE, Archiver, Nodes, Refused, end_of, files, insert, now, numbers, periods, quorate, run, wait_for
from dqlite_testing import STOCK_NODE, default_program


def test_an_embedded_database_is_archived_between_its_programs(tmp_path, archive):
    url = f"dqlite://{tmp_path}/data/app?node_linger=0"
    run("sql", url, TABLE)
    with Archiver(url, archive):
        first = insert(url, 1)
        with pytest.raises(Refused, match="another backup"):
            run("backup", "--follow", url, archive)
    second = insert(url, 2)
    insert(url, 3)
    with Archiver(url, archive):
        insert(url, 4)
    assert [numbers(archive, "--at", first), numbers(archive, "--at", second), numbers(archive)] == [[1], [1, 2], [1, 2, 3, 4]]


def test_the_directory_of_a_server_is_left_to_that_server(node, archive):
    with Archiver(node.directory / "0", archive) as archiver:
        described = re.findall(r"quorate_archive_(\w+)", (ROOT / "docs/disaster-recovery.md").read_text())
        assert set(archiver.metrics()) == set(described) - {"remote_lag_seconds", "remote_shared", "upload_interval_seconds"}
        node.kill(0)
        wait_for("a lag", lambda: archiver.metrics()["lag_seconds"] > 1 or None)
        node.restart(0)
        insert(node.url(), 1)
        archiver.catch_up()
    assert numbers(archive) == [1]


def test_a_cluster_with_tls_is_followed_from_one_address_to_its_next_leader(tmp_path, archive):
    run("certificates", tls := tmp_path / "tls")
    options = f"?sslmode=verify-ca&sslrootcert={tls}/ca.crt&sslcert={tls}/client.crt&sslkey={tls}/client.key"
    with Nodes(tmp_path / "nodes", 3, ["--ca", tls / "ca.crt", "--cert", tls / "node.crt", "--key", tls / "node.key"]) as nodes:
        run("sql", url := nodes.url() + options, TABLE)
        with Archiver(f"dqlite://{nodes.address(0)}{options}", archive) as archiver:
            first = insert(url, 1)
            nodes.freeze(0)
            insert(url + "&timeout=30s", 2)
            archiver.catch_up()
    assert (len(periods(archive)), numbers(archive, "--at", first), numbers(archive)) == (1, [1], [1, 2])


def test_a_stopped_archiver_holds_nothing_back_and_reports_its_gap(node, archive):
    with Archiver(node.url(), archive) as archiver, quorate.Pool(node.url()) as pool:
        before = insert(node.url(), 1)
        insert(node.url(), 2)
        archiver.catch_up()
        archiver.process.send_signal(signal.SIGSTOP)
        for turn in range(300):
            pool.exec("REPLACE INTO t VALUES (3, randomblob(500000))")
            if turn == 150:
                within = now()
        archiver.process.send_signal(signal.SIGCONT)
        archiver.catch_up()
        assert archiver.metrics()["gaps_total"] == 1
    assert "after a gap: commits were missed" in archiver.log.read_text()
    assert "gap: commits were missed" in run("restore", archive, "--list")
    assert (numbers(archive, "--at", before), numbers(archive)) == ([1], [1, 2, 3])
    with pytest.raises(Refused, match="it has a gap from"):
        numbers(archive, "--at", within)


def test_small_commits_do_not_push_a_large_one_out_of_the_log(node, archive):
    with Archiver(node.url(), archive) as archiver, quorate.Pool(node.url(), timeout=30) as pool:
        pool.exec("INSERT INTO t VALUES (0, zeroblob(100000000))")
        pool.exec("DELETE FROM t; VACUUM")
        for number in range(1000):
            pool.exec("INSERT INTO t (n) VALUES (?)", [number])
        archiver.catch_up()
    assert (len(periods(archive)), numbers(archive)) == (1, list(range(1000)))


@pytest.mark.parametrize("commits", [0, 2, 5])
@pytest.mark.parametrize("how", ["new cluster", "recover", "copy"])
def test_two_histories_are_never_mixed(node, archive, tmp_path, how, commits):
    data, copy = node.directory / "0", tmp_path / "copy"
    node.kill(0)
    shutil.copytree(data, copy, ignore=shutil.ignore_patterns("*.sock"))
    node.restart(0)
    with Archiver(node.url(), archive):
        insert(node.url(), 1)
        old = insert(node.url(), 2)
    node.kill(0)
    if how == "recover":
        run("recover", data, "--yes")
    else:
        shutil.rmtree(data)
    if how == "copy":
        copy.rename(data)
    node.restart(0)
    if how == "new cluster":
        run("sql", node.url(), TABLE)
    new = list(range(10, 10 + commits))
    for number in new:
        insert(node.url(), number)
    with Archiver(node.url(), archive):
        pass
    assert "gap: the source has another history" in run("restore", archive, "--list")
    assert (numbers(archive, "--at", old), numbers(archive)) == ([1, 2], [1, 2] * (how == "recover") + new)


def test_a_full_disk_is_reported_and_loses_nothing(node, archive):
    archiver = Archiver(node.url(), archive)
    archiver.command = ["env", "--ignore-signal=XFSZ", *archiver.command]
    with archiver:
        limits = resource.prlimit(archiver.process.pid, resource.RLIMIT_FSIZE)
        resource.prlimit(archiver.process.pid, resource.RLIMIT_FSIZE, (50000, limits[1]))
        run("sql", node.url(), "INSERT INTO t VALUES (1, randomblob(100000)); INSERT INTO t VALUES (2, randomblob(3000000))")
        wait_for("a report", lambda: "cannot write" in archiver.log.read_text() or None)
        resource.prlimit(archiver.process.pid, resource.RLIMIT_FSIZE, limits)
        archiver.catch_up()
    assert (len(periods(archive)), numbers(archive)) == (1, [1, 2])


def test_a_leader_that_cannot_send_its_log_is_refused(tmp_path, archive):
    nodes = Nodes(tmp_path / "nodes")
    nodes.program = STOCK_NODE
    with nodes, pytest.raises(Refused, match="engine of"):
        run("backup", "--follow", nodes.url(), archive)


@pytest.fixture
def shifted(tmp_path):
    """The start of a command whose clock is ahead by the seconds that the link `shift` points to."""
    subprocess.run(["cc", "-shared", "-fPIC", "-o", tmp_path / "clock.so", Path(__file__).with_name("clock.c")], check=True)
    return ["env", f"LD_PRELOAD={tmp_path}/clock.so", f"CLOCK_SHIFT={tmp_path}/shift"]


def test_a_time_that_the_clock_skips_or_repeats_is_refused(tmp_path, archive, shifted):
    link = tmp_path / "shift"

    def shift(seconds):
        (tmp_path / "next").symlink_to(str(seconds))
        (tmp_path / "next").replace(link)
        archiver.catch_up()

    with Nodes(tmp_path / "nodes", before=shifted) as nodes:
        run("sql", url := nodes.url(), TABLE)
        with Archiver(url, archive, "--retention", "1h") as archiver:
            first = insert(url, 1)
            archiver.catch_up()
            shift(86400)
            insert(url, 2)
            shift(0)
            third = insert(url, 3)
            insert(url, 4)
            shift(-1000)
        assert (numbers(archive, "--at", first), numbers(archive, "--at", third)) == ([1], [1, 2, 3])
        # The archiver does not see this jump, so to it the clock runs through those times again.
        link.unlink()
        with archiver:
            insert(url, 5)
    for time, words in [(first + timedelta(hours=2), "does not cover"), (third, "ambiguous")]:
        with pytest.raises(Refused, match=words):
            numbers(archive, "--at", time)
    last = run("restore", archive, "--list").splitlines()[-1].split()[0]
    assert (numbers(archive, "--before", last), numbers(archive)) == ([1, 2, 3, 4], [1, 2, 3, 4, 5])


def test_retention_keeps_each_moment_within_it_and_the_files_of_others(node, archive):
    moments = []
    with Archiver(node.url(), archive, "--retention", "3s") as archiver:
        (first,) = files(archive, "base")
        (note := first.with_name("note.txt")).write_text("mine")

        def has_deleted_twice():
            moments.append(insert(node.url(), len(moments)))
            return archiver.log.read_text().count("expired files") >= 2 or None

        wait_for("expired files", has_deleted_twice)
        moments.append(insert(node.url(), len(moments)))
    assert note.exists() and not first.exists()
    ((start, _),) = periods(archive)
    assert start <= end_of(files(archive)[-1]) - timedelta(seconds=3)
    assert len(numbers(archive, "--at", start)) - sum(time <= start for time in moments) in (0, 1)
    oldest = next(time for time in moments if time >= start)
    assert numbers(archive, "--at", oldest) == list(range(moments.index(oldest) + 1))
    with pytest.raises(Refused, match="it begins at"):
        numbers(archive, "--at", end_of(first))


@pytest.mark.parametrize("days", [-365, 365])
@pytest.mark.parametrize("whose", ["archiver", "leader", "both", "archiver for ever"])
def test_a_wrong_clock_at_the_start_does_not_stop_retention(tmp_path, archive, shifted, days, whose):
    (link := tmp_path / "shift").symlink_to(str(days * 86400))
    with Nodes(tmp_path / "nodes", before=shifted * ("archiver" not in whose)) as nodes:
        run("sql", nodes.url(), TABLE)
        archiver = Archiver(nodes.url(), archive, "--retention", "2s")
        archiver.command[:0] = shifted * (whose != "leader")
        with archiver:
            if "ever" not in whose:
                link.unlink()
            archiver.catch_up()
            moment = insert(nodes.url(), 1)
            archiver.catch_up()
            early = files(archive, "commits")
            wait_for("their deletion", lambda: not any(path.exists() for path in early) or None)
            assert now() - moment > timedelta(seconds=2)
    assert numbers(archive) == [1]


def test_a_clock_that_goes_back_hides_no_lag(node, archive, tmp_path, shifted):
    archiver = Archiver(node.url(), archive)
    archiver.command[:0] = shifted
    with archiver:
        node.kill(0)
        (tmp_path / "shift").symlink_to("-86400")
        wait_for("a lag", lambda: archiver.metrics()["lag_seconds"] > 1 or None)


def test_retention_keeps_the_end_of_a_timeline_until_the_next_one_is_old(node, archive, tmp_path, shifted):
    (tmp_path / "shift").symlink_to("-86400")
    with Nodes(tmp_path / "lost", before=shifted) as lost, Archiver(lost.url(), archive):
        run("sql", lost.url(), TABLE)
        insert(lost.url(), 1)
    (old,) = archive.glob("timeline-*")
    for _ in range(2):
        with Archiver(node.url(), archive, "--retention", "5m"):
            pass
    assert numbers(old) == [1]
    with Archiver(node.url(), archive, "--retention", "1s"):
        wait_for("its deletion", lambda: not old.exists() or None)


@pytest.mark.parametrize("kind", ["base", "commits", "base while it runs"])
def test_a_lost_file_is_made_up_for_by_a_new_base_backup(node, archive, kind):
    with Archiver(node.url(), archive) as archiver:
        insert(node.url(), 1)
    if " " not in kind:
        files(archive, kind)[0].write_bytes(b"damaged")
    with archiver:
        if " " in kind:
            files(archive, "base")[0].unlink()
        wait_for("a report", lambda: "a new base backup is taken" in archiver.log.read_text() or None)
        archiver.catch_up()
    assert numbers(archive) == [1]


def test_two_copies_whose_commits_have_no_time_are_not_mixed(node, archive, tmp_path):
    data, copy = node.directory / "0", tmp_path / "copy"
    node.kill(0)
    data.rename(copy)
    for number in (1, 2):
        shutil.copytree(copy, data, ignore=shutil.ignore_patterns("*.sock"))
        node.program = STOCK_NODE
        node.restart(0)
        insert(node.url(), number)
        node.kill(0)
        node.program = default_program()
        node.restart(0)
        with Archiver(node.url(), archive):
            pass
        node.destroy()
    assert numbers(archive) == [2]


def test_the_lag_follows_a_series_of_large_commits(node, archive):
    with Archiver(node.url(), archive) as archiver, quorate.Pool(node.url()) as pool:

        def is_archived():
            pool.exec("REPLACE INTO t VALUES (1, randomblob(1100000))")
            # Less than the interval between two files, and enough for the archiver to keep up.
            sleep(0.4)
            return (now() - began).total_seconds() - 2 > archiver.metrics()["lag_seconds"] or None

        began = now()
        wait_for("a short lag", is_archived)


def test_a_copy_restores_after_the_archiver_has_gone_on_from_an_older_disk(node, archive, tmp_path):
    with Archiver(node.url(), archive) as archiver:
        for number in range(4):
            insert(node.url(), number)
            archiver.catch_up()
    shutil.copytree(archive, bucket := tmp_path / "bucket")
    for path in files(archive, "commits")[1:]:
        path.unlink()
    insert(node.url(), 4)
    with archiver:
        pass
    shutil.copytree(archive, bucket, dirs_exist_ok=True)
    assert numbers(bucket) == [0, 1, 2, 3, 4]
