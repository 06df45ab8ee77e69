"""The copy that an archiver keeps with rclone, and restores from it. offsite.py has the long tests, on S3."""

import itertools
import math
import os
import re
import shutil
import signal
import time
from datetime import timedelta

import pytest
from archives import HOST, PORTS, TABLE, Archiver, Refused, end_of, files, insert, now, numbers, periods, run, wait_for
from synthetic import Past, merged


def write_until(node, archiver, condition, first=0):
    """Return a moment after each row, of which each is in a file of its own."""
    moments, count = [], itertools.count(first)

    def write():
        moments.append(insert(node.url(), next(count)))
        archiver.catch_up()
        return condition(len(moments)) or None

    wait_for("a condition under writes", write)
    return moments


@pytest.mark.parametrize("folder", ["link", "a: folder"])
def test_each_commit_is_uploaded_also_the_last_before_a_stop(node, bucket, tmp_path, monkeypatch, folder):
    (tmp_path / "disk").mkdir()
    (tmp_path / "link").symlink_to("disk")
    monkeypatch.chdir(tmp_path)
    for name, value in {"DRY_RUN": "true", "MIN_AGE": "1h", "PROGRESS": "true"}.items():
        monkeypatch.setenv(f"RCLONE_{name}", value)
    with Archiver(node.url(), (tmp_path / folder).relative_to(tmp_path), "--remote", bucket.remote) as archiver:
        first = insert(node.url(), 1)
        insert(node.url(), 2)
        archiver.upload()
        assert numbers(bucket.remote, "--at", first) == [1]
        insert(node.url(), 3)
    assert numbers(bucket.remote) == [1, 2, 3]
    assert run("restore", bucket.remote, "--list") == run("restore", folder, "--list")
    assert "warning" not in archiver.log.read_text()


def test_commits_do_not_wait_behind_a_base_backup_but_need_one(node, archive, bucket):
    bucket.set(waits="copyto*base*")
    with Archiver(node.url(), archive, "--remote", bucket.remote, "--retention", "6s") as archiver:
        insert(node.url(), 1)
        wait_for("a commit", lambda: files(bucket.path) or None)
        assert archiver.metrics()["remote_lag_seconds"] == math.inf
        bucket.set(waits="")
        archiver.upload()
        bucket.set(waits="copyto*base*", calls="")
        wait_for("the next base backup", lambda: re.search("copyto.*base", bucket.calls()))
        bases = [archive / path.relative_to(bucket.path) for path in files(bucket.path, "base")]
        wait_for("the expiry of the uploaded ones", lambda: not any(path.exists() for path in bases) or None)
        insert(node.url(), 2)
        archiver.upload()
    assert numbers(bucket.remote) == [1, 2]


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("how", ["fails", "waits"])
def test_an_outage_shows_in_the_lag_and_is_made_up_for(node, archive, bucket, how, restarts):
    with Archiver(node.url(), archive, "--remote", bucket.remote) as archiver:
        archiver.upload()
        bucket.set(**{how: "*bucket*"})
        moments = write_until(node, archiver, lambda count: count == 5)
        if restarts:
            archiver.end(signal.SIGKILL)
            archiver.start()
        assert (now() - moments[0]).total_seconds() < archiver.metrics()["remote_lag_seconds"]
        bucket.set(**{how: ""})
        archiver.upload()
        assert ("the remote is down" in archiver.log.read_text()) == (how == "fails")
    assert merged(bucket.path)
    assert (numbers(bucket.remote, "--at", moments[2]), numbers(bucket.remote)) == ([0, 1, 2], [0, 1, 2, 3, 4])


@pytest.mark.parametrize("is_down", [False, True])
@pytest.mark.parametrize("loss", ["archive", "archive and data", "rollback of the archive", "rollback of both"])
def test_a_local_loss_takes_nothing_from_the_remote_and_mixes_nothing(node, archive, bucket, tmp_path, loss, is_down):
    archiver, data = Archiver(node.url(), archive, "--remote", bucket.remote, "--retention", "1h"), node.folder(0)
    with archiver:
        insert(node.url(), 1)
    node.kill(0)
    for folder in (archive, data):
        shutil.copytree(folder, tmp_path / "snapshot" / folder.name, ignore=shutil.ignore_patterns("*.sock"))
    node.restart(0)
    with archiver:
        old = insert(node.url(), 2)
    node.kill(0)
    stored = {path: path.read_bytes() for path in files(bucket.path)}
    for folder in [archive] if loss.endswith("archive") else [archive, data]:
        shutil.rmtree(folder)
        if "rollback" in loss:
            (tmp_path / "snapshot" / folder.name).rename(folder)
    node.restart(0)
    if loss == "archive and data":
        run("sql", node.url(), TABLE)
    bucket.set(fails="*bucket*" * is_down)
    with archiver:
        write_until(node, archiver, lambda count: count == 3, 3)
        bucket.set(fails="")
        if "rollback" in loss or not is_down:
            archiver.await_log("timeline 2 begins")
        archiver.upload()
    assert all(path.read_bytes() == content for path, content in stored.items())
    assert len(list(bucket.path.iterdir())) == 2
    kept = {"archive and data": [], "rollback of both": [1]}.get(loss, [1, 2])
    assert (numbers(bucket.remote, "--at", old), numbers(bucket.remote)) == ([1, 2], [*kept, 3, 4, 5])


def test_a_remote_that_leads_to_the_archive_is_no_copy(node, archive):
    with Archiver(node.url(), archive, "--remote", f":local:{archive}") as archiver:
        insert(node.url(), 1)
        archiver.await_log("the archive's own folder")
        assert archiver.metrics()["remote_lag_seconds"] == math.inf
    assert numbers(archive) == [1]


@pytest.mark.parametrize("damage", [os.unlink, lambda path: os.truncate(path, 9)])
@pytest.mark.parametrize("kind", ["base", "commits"])
def test_what_the_remote_has_lost_is_uploaded_again(node, archive, bucket, kind, damage):
    with Archiver(node.url(), archive, "--remote", bucket.remote) as archiver:
        insert(node.url(), 1)
        archiver.upload()
    damage(files(bucket.path, kind)[0])
    with archiver:
        archiver.upload()
    assert numbers(bucket.remote) == [1]


def test_a_remote_that_is_emptied_is_not_taken_for_current(node, archive, bucket):
    with Archiver(node.url(), archive, "--remote", bucket.remote, "--retention", "1m") as archiver:
        insert(node.url(), 1)
        archiver.upload()
        bucket.set(fails="copyto*")
        shutil.rmtree(bucket.path)
        wait_for("an endless lag", lambda: archiver.metrics()["remote_lag_seconds"] == math.inf or None)
        bucket.set(fails="")
        archiver.upload()
    assert numbers(bucket.remote) == [1]


@pytest.mark.parametrize("may_delete", [True, False])
def test_the_remote_is_merged_and_expires_and_keeps_the_files_of_others(node, archive, bucket, may_delete):
    bucket.set(fails="" if may_delete else "delete*")
    with Archiver(node.url(), archive, "--remote", bucket.remote, "--retention", "10s") as archiver:
        archiver.upload()
        first = files(bucket.path, "base")[0]
        (note := first.with_name("note.lz4")).write_text("mine")
        moments = write_until(node, archiver, lambda _: not first.exists() or "is down" in archiver.log.read_text())
        archiver.upload()
    ((start, end),) = periods(bucket.remote)
    assert note.exists() and merged(bucket.path) and (first.exists() or end - start >= timedelta(seconds=10))
    oldest = next(moment for moment in moments if moment >= start)
    assert numbers(bucket.remote, "--at", oldest) == list(range(moments.index(oldest) + 1))
    assert numbers(bucket.remote) == list(range(len(moments)))


def test_an_expired_timeline_leaves_no_folder(node, bucket, tmp_path):
    options = "--remote", bucket.remote, "--retention", "4s"
    with Archiver(node.url(), tmp_path / "one", *options) as archiver:
        write_until(node, archiver, lambda count: count == 2)
        archiver.upload()
    (first,) = bucket.path.iterdir()
    with Archiver(node.url(), tmp_path / "two", *options) as archiver:
        write_until(node, archiver, lambda _: not first.exists(), 2)
        assert "is down" not in archiver.log.read_text()


def test_older_files_are_uploaded_once_and_fetched_only_if_needed(node, archive, bucket):
    past = Past(archive, start := int(time.time()) // 300 * 300 - 3600)
    for _ in range(2):
        past.add(20)
        past.add_base()
    with Archiver(node.url(), archive, "--remote", bucket.remote) as archiver:
        wait_for("the merge", lambda: len(merged(past.timeline)) == 2 or None)
        bucket.await_files(archive, files(archive, "base") + merged(past.timeline))
    bucket.set(calls="")
    with archiver:
        for number in range(4):
            insert(node.url(), number)
            archiver.upload()
    assert past.timeline.name not in bucket.calls() and bucket.calls().count("max-depth=3") <= 2
    bucket.set(calls="")
    assert numbers(bucket.remote, "--at", f"@{start + 30}") == [start + 30]
    fetched = re.findall(r".*lz4", bucket.calls())
    assert sorted(end_of(archive / name).timestamp() - start for name in fetched) == [20, 40]
    bucket.set(calls="")
    assert "1/31" in run("restore", bucket.remote, "--list", "--at", f"@{start + 30}", "--window", "1s")
    assert "base" not in bucket.calls()


def test_an_interval_saves_requests_and_shows_in_the_lag(node, archive, bucket):
    with Archiver(node.url(), archive, "--remote", bucket.remote, "--upload-interval", "1h") as archiver:
        insert(node.url(), 0)
        archiver.upload()
        bucket.set(calls="")
        moments = write_until(node, archiver, lambda count: count == 4, 1)
        metrics = archiver.metrics()
        assert "copyto" not in bucket.calls() and metrics["upload_interval_seconds"] == 3600
        assert metrics["remote_lag_seconds"] > (moments[-1] - moments[0]).total_seconds()
    assert (numbers(bucket.remote, "--at", moments[1]), numbers(bucket.remote)) == ([0, 1, 2], [0, 1, 2, 3, 4])
    with Archiver(node.url(), archive, "--remote", bucket.remote, "--upload-interval", "3s") as archiver:
        for number in (5, 6):
            insert(node.url(), number)
            archiver.upload()
        assert numbers(bucket.remote) == list(range(7))


def test_a_missing_rclone_and_a_wrong_remote_are_errors_at_the_start(node, archive, monkeypatch):
    for remote, words in [("", "needs a name"), (archive / "copy", "would be lost with it")]:
        with pytest.raises(Refused, match=words):
            run("backup", "--follow", node.url(), archive, "--remote", remote)
    with pytest.raises(Refused, match="give the remote with --remote"):
        run("backup", "--follow", node.url(), "name,key=secret:bucket")
    with pytest.raises(Refused, match="there is no archive in the remote"):
        run("restore", f":local:{archive}/none", "--list")
    monkeypatch.setenv("PATH", "/nowhere")
    for words in [("backup", "--follow", node.url(), archive, "--remote", "s3:b"), ("restore", "s3:b", "--list")]:
        with pytest.raises(Refused, match="needs the program rclone"):
            run(*words)


@pytest.mark.parametrize(
    "remote",
    [
        ":webdav,url='http://{0}',bearer_token={1}:bucket",
        ":webdav,url='http://me:{1}@{0}/?sig={1}':bucket",
        ':webdav,url="http://{0}/{1} é""{1}":bucket',
        ":webdav,pass={1},url=http://{0},user={1}:bucket",
        ":webdav,pass='{1}:bucket",
        "unknown,key={1}:bucket",
        "unknown,key={1}",
        "named:bucket",
        "unknown://me:{1}@bucket",
    ],
)
def test_no_message_shows_a_secret(node, archive, remote, monkeypatch):
    monkeypatch.chdir(archive.parent)
    monkeypatch.setenv("RCLONE_VERBOSE", "2")
    parts = f"{HOST}:{next(PORTS)}", "Hunter2+Swordfish"
    monkeypatch.setenv("RCLONE_CONFIG_NAMED_TYPE", "webdav")
    monkeypatch.setenv("RCLONE_CONFIG_NAMED_URL", "http://{1}@{0}/?sig={1}".format(*parts))
    remote = remote.format(*parts)
    with pytest.raises(Refused) as refusal:
        run("restore", remote, "--list")
    archiver = Archiver(node.url(), archive, "--remote", remote)
    archiver.start()
    try:
        archiver.await_log("the remote")
    finally:
        archiver.end(signal.SIGKILL)
    assert not re.search("(?i)hunter|sword", f"{refusal.value} {archiver.log.read_text()}")
