"""Merged files: each moment stays, in the archive and in any copy of it."""

import os
import shutil
import signal
import subprocess
import time

import pytest
from archives import Archiver, Refused, files, insert, numbers, run, wait_for
from synthetic import Past, age, merged

START = int(time.time()) // 300 * 300 - 3600
# The upload of the manual of 0.4.0.
LOOP = """
test -e copied || touch -d @0 copied
while sleep 0.5; do
    touch -d '1 second ago' next
    find "$ARCHIVE" -name '*.lz4' -cnewer copied -printf '%P\\n' >new &&
        rclone copy --files-from-raw new --no-traverse "$ARCHIVE" "$REMOTE" &&
        mv next copied
done
"""


@pytest.fixture
def past(archive):
    """The ends of a period, a base backup and a jump of the clock divide its files into four series."""
    past = Past(archive, START + 280)
    past.add(30)
    past.add_base()
    past.add(10)
    past.time += 60
    past.add(10)
    return past


def merge(node, archive, is_done):
    with Archiver(node.url(), archive):
        wait_for("the merge", lambda: is_done() or None)


def listing(past):
    return run("restore", past.timeline, "--list", "--window", "1h")


def test_a_merge_keeps_each_moment_and_its_parts_for_a_while(node, archive, past):
    parts, listed = files(archive), listing(past)
    for _ in range(2):
        merge(node, archive, lambda: len(merged(past.timeline)) == 4)
    assert all(path.exists() for path in parts) and listing(past) == listed
    age(merged(archive))
    merge(node, archive, lambda: len(files(past.timeline)) == 6)
    assert listing(past) == listed
    for second in (280, 281, 299, 300, 310, 315, 385, 390):
        assert numbers(archive, "--at", f"@{START + second}") == [START + second]
    assert numbers(archive, "--before", "1/5") == [START + 283]
    with pytest.raises(Refused, match="it has a gap"):
        numbers(archive, "--at", f"@{START + 350}")


@pytest.mark.parametrize("form", ["{}", ":local:{}"])
@pytest.mark.parametrize("state", ["whole, all", "whole, some", "whole, cut", "cut, all", "cut, some"])
def test_a_copy_restores_if_it_has_the_merged_file_or_its_parts(node, archive, past, form, state):
    parts = files(archive, "commits")
    merge(node, archive, lambda: len(merged(past.timeline)) == 4)
    for path in merged(archive) * state.startswith("cut") + parts * state.endswith("cut"):
        os.truncate(path, 100)
    for path in parts[1::2] * state.endswith("some"):
        path.unlink()
    if state == "cut, some":
        with pytest.raises(Refused, match="nothing is restored"):
            numbers(form.format(past.timeline))
    else:
        assert numbers(form.format(past.timeline)) == [past.time]
        assert run("restore", form.format(past.timeline), "--list", "--window", "1h").count(" app\n") == 50


def test_damage_costs_no_moment_that_could_be_restored_before(node, archive, past):
    files(archive, "commits")[9].write_bytes(b"damaged")
    merge(node, archive, lambda: len(merged(past.timeline)) == 5)
    merged(past.timeline)[-1].write_bytes(b"damaged")
    age(merged(archive))
    merge(node, archive, lambda: len(files(past.timeline, "commits")) == 5 + 1 + 10)
    assert numbers(archive, "--at", f"@{START + 289}") + numbers(past.timeline) == [START + 289, past.time]


@pytest.mark.parametrize("was_down", [False, True])
def test_the_upload_loop_of_an_earlier_release_gives_a_copy_that_restores(node, archive, past, tmp_path, was_down):
    bucket = tmp_path / "bucket"
    if not was_down:
        shutil.copytree(archive, bucket)
    merge(node, archive, lambda: len(merged(past.timeline)) == 4)
    age(merged(archive))
    merge(node, archive, lambda: len(files(past.timeline)) == 6)
    settings = {**os.environ, "ARCHIVE": str(archive), "REMOTE": str(bucket)}
    with subprocess.Popen(["sh", "-c", LOOP], cwd=tmp_path, env=settings, start_new_session=True) as loop:
        try:
            with Archiver(node.url(), archive):
                insert(node.url(), 1)
            ended = time.time()
            wait_for("a pass", lambda: any(path.stat().st_mtime > ended for path in tmp_path.glob("copied")) or None)
        finally:
            os.killpg(loop.pid, signal.SIGKILL)
    assert numbers(bucket) + numbers(bucket, "--at", f"@{START + 305}") == [1, START + 305]
