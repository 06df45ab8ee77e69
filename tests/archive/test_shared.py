"""Several archivers on one remote: of one cluster, of its successor, and of a rehearsal. sharing.py is the campaign."""

import math
import os
import re
import shutil
import signal
import subprocess
import time
from contextlib import ExitStack

import pytest
from archives import PROGRAM, TABLE, Archiver, Refused, end_of, files, insert, moved_copy, now, numbers, run, wait_for
from buckets import Bucket
from releases import last_build
from sharing import predecessor


def choices(remote, *options):
    """Return the folders that a restore offers, by their cluster."""
    with pytest.raises(Refused, match="histories that overlap") as refusal:
        numbers(remote, *options)
    return re.findall(r"(?m)^(\S+) has \S+ to \S+ of ", str(refusal.value))


def rehearsal(origin, top, name="spare"):
    run("restore", origin, top / name)
    return f"dqlite://{top}/{name}/app"


@pytest.mark.parametrize("starts", ["together", "in turn"])
def test_the_copy_goes_on_when_any_machine_is_lost(node, bucket, tmp_path, starts):
    archivers = [Archiver(node.url(), tmp_path / f"archive{n}", "--remote", bucket.remote) for n in range(3)]
    with ExitStack() as stack:
        for archiver in archivers:
            archiver.start()
            stack.callback(archiver.end, signal.SIGKILL)
            if starts == "in turn":
                archiver.upload()
        wait_for("base backups", lambda: len(files(bucket.path, "base")) == 3 or None)
        moments = []
        for number, lost in enumerate(archivers):
            moments.append(insert(node.url(), number))
            insert(node.url(), 10 + number)
            for archiver in archivers[number:]:
                archiver.upload()
            assert "warning" not in lost.log.read_text() and lost.metrics()["remote_shared"] == 0
            lost.end(signal.SIGKILL)
    assert numbers(bucket.remote) == [0, 1, 2, 10, 11, 12]
    assert [numbers(bucket.remote, "--at", at) for at in moments] == [[0], [0, 1, 10], [0, 1, 2, 10, 11]]
    listing = run("restore", bucket.remote, "--list")
    commits = re.findall(r"(?m)^(\d+/\d+) .* app$", listing)
    assert len(commits) == 6 and "gap" not in listing
    assert numbers(bucket.remote, "--before", min(commits, key=lambda one: int(one.split("/")[1]))) == []


@pytest.mark.parametrize("damage", [os.unlink, lambda path: os.truncate(path, 9)])
@pytest.mark.parametrize("kind", ["base", "commits"])
def test_another_archiver_stands_in_for_damaged_files(node, bucket, tmp_path, kind, damage):
    options = "--remote", bucket.remote
    with Archiver(node.url(), tmp_path / "one", *options) as one, Archiver(node.url(), tmp_path / "two", *options) as two:
        moment = insert(node.url(), 1)
        insert(node.url(), 2)
        one.upload()
        two.upload()
    shutil.copytree(bucket.path, tmp_path / "whole")
    for timeline in sorted(bucket.path.iterdir()):
        damage(files(timeline, kind)[0])
        assert (numbers(bucket.remote, "--at", moment), numbers(bucket.remote)) == ([1], [1, 2])
        shutil.copytree(tmp_path / "whole", bucket.path, dirs_exist_ok=True)


@pytest.mark.parametrize("has_folder", [False, True])
@pytest.mark.parametrize("is_embedded", [False, True])
def test_a_rehearsal_keeps_off_the_remote_of_a_living_cluster(node, archive, bucket, tmp_path, is_embedded, has_folder):
    url = f"dqlite://{tmp_path}/live/app" if is_embedded else node.url()
    run("sql", url, f"DROP TABLE IF EXISTS t; {TABLE}")
    with Archiver(url, archive, "--remote", bucket.remote) as production:
        first = insert(url, 1)
        production.upload()
        if has_folder:
            shutil.copytree(archive, tmp_path / "copy", ignore=shutil.ignore_patterns(".*"))
        spare = rehearsal(bucket.remote, tmp_path)
        insert(url, 2)
        production.upload()
        with Archiver(spare, tmp_path / "copy", "--remote", bucket.remote, "--retention", "2s") as other:
            insert(spare, -1)
            insert(url, 3)
            other.await_log("nothing is uploaded")
            assert (other.metrics()["remote_lag_seconds"], other.metrics()["remote_shared"]) == (math.inf, 1)
        production.upload()
    assert (numbers(bucket.remote, "--at", first), numbers(bucket.remote)) == ([1], [1, 2, 3])


def test_a_rehearsal_with_the_folder_of_a_silent_archiver_deletes_nothing(node, archive, bucket, tmp_path):
    with Archiver(node.url(), archive, "--remote", bucket.remote, "--retention", "1h"):
        insert(node.url(), 1)
    old, spare = files(bucket.path), rehearsal(archive, tmp_path)
    other = Archiver(spare, shutil.copytree(archive, tmp_path / "copy"), "--remote", bucket.remote, "--retention", "2s")
    for _ in range(2):
        with other:
            other.upload()
            base = max(files(bucket.path, "base"))
            wait_for("an expiry", lambda base=base: not base.exists() or None)
    assert "waits for" in other.log.read_text() and all(path.exists() for path in old)


@pytest.mark.parametrize("writes", [False, True])
def test_a_planned_move_may_overlap(node, archive, bucket, tmp_path, writes):
    with Archiver(node.url(), archive, "--remote", bucket.remote) as old:
        insert(node.url(), 1)
        old.upload()
        with Archiver(new := rehearsal(bucket.remote, tmp_path), tmp_path / "new", "--remote", bucket.remote) as successor:
            moment = insert(new, 2)
            if writes:
                insert(node.url(), 3)
            successor.await_log("nothing is uploaded")
            old.end()
            successor.upload()
    if writes:
        assert [numbers(folder) for folder in choices(bucket.remote)] == [[1, 3], [1, 2]]
    else:
        assert numbers(bucket.remote) == numbers(bucket.remote, "--at", moment) == [1, 2]


@pytest.mark.parametrize("writes", [False, True])
def test_a_lost_site_comes_back_for_a_while(node, archive, bucket, tmp_path, writes):
    lost = Archiver(node.url(), archive, "--remote", bucket.remote)
    lost.start()
    insert(node.url(), 1)
    lost.upload()
    lost.end(signal.SIGKILL)
    with Archiver(new := rehearsal(bucket.remote, tmp_path), tmp_path / "new", "--remote", bucket.remote) as successor:
        moment = insert(new, 2)
        successor.upload()
        timeline = min(bucket.path.iterdir())
        lost.start()
        if writes:
            insert(node.url(), 3)
        wait_for("a file of the lost site", lambda: end_of(files(timeline)[-1]) > moment or None)
        lost.upload()
        lost.end(signal.SIGKILL)
        assert len(choices(bucket.remote)) == 2
        time.sleep(13)
    if writes:
        assert len(choices(bucket.remote)) == 2
    else:
        assert numbers(bucket.remote) == numbers(bucket.remote, "--at", moment) == [1, 2]


@pytest.mark.parametrize("survivor", ["production", "rehearsal"])
def test_after_an_outage_both_go_on_and_a_restore_asks(node, archive, bucket, tmp_path, survivor):
    link = Bucket(tmp_path, "link")
    production = Archiver(node.url(), archive, "--remote", bucket.remote, "--retention", "1m")
    production.command[:0] = link.entrance()
    with production:
        first = insert(node.url(), 1)
        production.upload()
        spare = rehearsal(bucket.remote, tmp_path)
        link.set(fails="*bucket*")
        with Archiver(spare, tmp_path / "other", "--remote", bucket.remote, "--retention", "4s") as other:
            other.upload()
            both = insert(node.url(), 2)
            insert(spare, -1)
            # By now its retention has passed several times.
            other.await_log("deleted")
            link.set(fails="")
            production.upload()
            production.await_log("will ask which is meant")
            assert production.metrics()["remote_shared"] == 1
            if survivor == "rehearsal":
                production.end()
                # No file of its own is from the time of the other any more.
                time.sleep(8)
    assert [numbers(folder) for folder in choices(bucket.remote)] == [[1, 2], [-1, 1]]
    assert numbers(choices(bucket.remote, "--at", both)[0], "--at", both) == [1, 2]
    assert numbers(bucket.remote, "--at", first) == [1]
    assert "two histories overlap" in run("restore", bucket.remote, "--list")


@pytest.mark.parametrize("writer", ["original", "copy"])
def test_a_copy_of_a_directory_has_the_same_id_and_is_told_apart(node, bucket, tmp_path, writer):
    insert(node.url(), 1)
    with moved_copy(node, tmp_path / "copy") as address:
        urls = {"original": node.url(), "copy": f"dqlite://{address}/app"}
        one, two = (Archiver(url, tmp_path / f"{name}-archive", "--remote", bucket.remote) for name, url in urls.items())
        with one, two:
            insert(urls[writer], 2)
            one.upload()
            two.upload()
            one.end()
    assert sorted(numbers(folder) for folder in choices(bucket.remote)) == [[1], [1, 2]]


@pytest.mark.parametrize(("retention", "expires"), [((), False), (("--retention", "1h"), False), (("--retention", "5s"), True)])
def test_a_successor_goes_on_and_expires_the_lost_site_by_both_retentions(node, archive, bucket, tmp_path, retention, expires):
    with Archiver(node.url(), archive, "--remote", bucket.remote, *retention):
        insert(node.url(), 1)
    old, new = files(bucket.path), rehearsal(bucket.remote, tmp_path)
    with Archiver(new, tmp_path / "successor", "--remote", bucket.remote, "--retention", "4s") as successor:
        insert(new, 2)
        successor.upload()
        base = max(files(bucket.path, "base"))
        wait_for("an expiry", lambda: not any(path.exists() for path in [base, *old * expires]) or None)
    assert expires or all(path.exists() for path in old)
    assert numbers(bucket.remote) == [1, 2]


def test_a_long_interval_is_not_taken_for_the_end_of_a_cluster(node, archive, bucket, tmp_path):
    with Archiver(node.url(), archive, "--remote", bucket.remote, "--upload-interval", "10m") as production:
        insert(node.url(), 1)
        production.upload()
        link = Bucket(tmp_path, "link")
        other = Archiver(rehearsal(bucket.remote, tmp_path), tmp_path / "other", "--remote", bucket.remote)
        other.command[:0] = link.entrance()
        with other:
            wait_for("a fourth listing", lambda: link.calls().count("lsf") > 3 or None)
    assert "copyto" not in link.calls() and "waits for" in other.log.read_text()


@pytest.mark.parametrize("restarts", [False, True])
def test_a_recovered_cluster_waits_neither_for_its_own_interval_nor_for_a_rival(node, archive, bucket, tmp_path, restarts):
    with Archiver(node.url(), archive, "--remote", bucket.remote, "--upload-interval", "1h") as production:
        insert(node.url(), 1)
        production.end()
        with Archiver(rehearsal(archive, tmp_path), tmp_path / "other", "--remote", bucket.remote) as other:
            other.upload()
            production.start()
            production.catch_up()
            if restarts:
                production.end(signal.SIGKILL)
            node.kill(0)
            run("recover", node.folder(0), "--yes")
            node.restart(0)
            if restarts:
                production.start()
            production.await_log("after a gap")
            insert(node.url(), 2)
            production.catch_up()
            production.end()
    assert numbers(f"{bucket.remote}/{max(archive.glob('timeline-*')).name}") == [1, 2]


def test_a_later_timeline_of_a_cluster_keeps_its_earlier_ones(node, archive, bucket, tmp_path):
    for number, retention in enumerate(("4s", "1h")):
        with Archiver(node.url(), tmp_path / retention, "--remote", bucket.remote, "--retention", retention):
            insert(node.url(), number)
    old = files(bucket.path)
    with Archiver(node.url(), archive, "--remote", bucket.remote, "--retention", "4s") as archiver:
        # The others count as living for 12 s.
        time.sleep(20)
        assert "deleted" in archiver.log.read_text()
    assert all(path.exists() for path in old)


def test_a_successor_that_is_stopped_at_once_still_uploads(node, archive, bucket, tmp_path):
    with Archiver(node.url(), archive, "--remote", bucket.remote):
        insert(node.url(), 1)
    with Archiver(new := rehearsal(bucket.remote, tmp_path), tmp_path / "successor", "--remote", bucket.remote):
        moment = insert(new, 2)
    assert numbers(bucket.remote) == [1, 2]
    assert numbers(predecessor(bucket.remote, moment.timestamp())) == [1]


@pytest.mark.parametrize("keeps_folder", [True, False])
def test_the_remote_of_a_release_is_continued(node, archive, bucket, keeps_folder):
    program = str(last_build() / "quorate")
    old = Archiver(node.url(), archive, "--remote", bucket.remote)
    old.command[old.command.index(PROGRAM)] = program
    with old:
        first = insert(node.url(), 1)
        insert(node.url(), 2)
    if not keeps_folder:
        shutil.rmtree(archive)
    with Archiver(node.url(), archive, "--remote", bucket.remote):
        insert(node.url(), 3)
        second = now()
    assert [numbers(bucket.remote, *at) for at in (["--at", first], ["--at", second], [])] == [[1], [1, 2, 3], [1, 2, 3]]
    assert len(list(bucket.path.iterdir())) == 2 - keeps_folder
    subprocess.run([program, "restore", bucket.remote, node.url("back"), "--database", "app"], check=True)
    assert "3" in run("sql", node.url("back"), "SELECT max(n) FROM t")
