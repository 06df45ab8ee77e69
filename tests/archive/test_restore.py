"""Restores from an archive: to a moment, under a new name, and with damaged files."""

import hashlib
import json
import random
import re
import shutil
import sqlite3
import struct
import subprocess
from contextlib import closing

import pytest
from archives import ROOT, Archiver, Refused, end_of, files, moment, now, restored, run

# README.md says what it has.
SAMPLE = ROOT / "tests/data/archive"
LAST = {"app": [1, 2, 3], "other ö": [7]}


def column(database):
    return [n for (n,) in database.execute("SELECT n FROM t")]


def test_the_listing_finds_an_accident_and_the_restore_overwrites_nothing(node, archive):
    with Archiver(node.url(), archive):
        run("sql", node.url(), "INSERT INTO t VALUES (1, NULL), (2, NULL)")
        run("sql", node.url("log"), "CREATE TABLE t AS SELECT 7 n")
        before = now()
        run("sql", node.url(), "DELETE FROM t")
    commit, time, size, name = run("restore", archive, "--list", "--at", before, "--database", "app").splitlines()[-1].split()
    assert (moment(time) > before, size, name) == (True, "4096", "app")
    with pytest.raises(Refused, match="not empty: app, log"):
        run("restore", archive, node.url(""), "--before", commit)
    assert "nothing is restored" in run("restore", archive, node.url(""), "--skip-existing")
    with pytest.raises(Refused, match="--database with one of: app, log"):
        run("restore", archive, node.url("old"), "--before", commit)
    assert "old: 2 rows" in run("restore", archive, node.url("old"), "--before", commit, "--database", "app")
    assert restored(archive, "--at", before, read=column) == {"app": [1, 2], "log": [7]}
    assert restored(archive, "--at", time, read=column) == {"app": [], "log": [7]}
    for outside, words in [("1h ago", "it begins at"), (now(), "it ends at")]:
        with pytest.raises(Refused, match=words):
            restored(archive, "--at", outside)


def test_a_full_backup_has_no_points_in_time_and_is_not_passed_over(node, archive):
    run("backup", node.url(), archive)
    assert "copy: 0 rows" in run("restore", archive, node.url("copy"), "--database", "app")
    with pytest.raises(Refused, match="there is no archive"):
        restored(archive, "--at", "1s ago")
    (backup,) = archive.glob("backup-*")
    backup.rename(archive / "backup-000001-21000101T000000Z")
    shutil.copytree(SAMPLE, archive, dirs_exist_ok=True)
    with pytest.raises(Refused, match="is newer than the archive"):
        restored(archive)


def test_the_stored_sample_restores():
    assert restored(SAMPLE, read=column) == LAST


def test_the_listing_marks_a_deleted_database_and_no_hint_offers_it():
    assert re.findall(r"(\w+) \(deleted\)", run("restore", SAMPLE, "--list")) == ["gone"]
    with pytest.raises(Refused, match=r"one of: app, other ö$"):
        restored(SAMPLE, "--database", "gone")


def test_files_in_the_wrong_folder_are_not_passed_over(archive):
    shutil.copytree(SAMPLE, archive)
    for path in files(archive, "commits"):
        path.rename(path.parents[1] / path.name)
    with pytest.raises(Refused, match="is missing"):
        restored(archive)


def test_a_database_that_sqlite_finds_damaged_is_kept_as_a_file(node, archive, tmp_path, monkeypatch):
    with Archiver(node.url(), archive):
        change = "UPDATE sqlite_master SET sql = replace(sql, 'body', 'body NOT NULL')"
        run("sql", node.url(), f"INSERT INTO t VALUES (1, NULL); PRAGMA writable_schema = ON; {change}")
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with pytest.raises(Refused, match="the SQLite files are kept"):
        run("restore", archive, node.url("copy"), "--database", "app")
    with closing(sqlite3.connect(*tmp_path.glob("quorate-restore-*/app.sqlite"))) as database:
        assert column(database) == [1]


def test_a_damaged_database_keeps_no_other_from_being_restored(node, archive, tmp_path, monkeypatch):
    with Archiver(node.url(), archive):
        run("sql", node.url("zoo"), "CREATE TABLE t AS SELECT 7 AS n")
        run("sql", node.url(), "PRAGMA writable_schema = ON; UPDATE sqlite_master SET sql = 'CREATE TABLE t (n'")
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with pytest.raises(Refused, match="app is not restored"):
        run("restore", archive, tmp_path / "new")
    assert run("sql", f"dqlite://{tmp_path}/new/zoo", "SELECT n FROM t").split() == ["n", "7"]


def test_lz4_and_the_manual_suffice_to_read_an_archive(tmp_path):
    with (tmp_path / "app").open("wb") as image:
        for path in files(SAMPLE):
            content = path.read_bytes()
            assert hashlib.sha256(content[:-32]).digest() == content[-32:]
            assert json.loads(content[-36 - int.from_bytes(content[-36:-32], "little") : -36])["name"] == path.name
            rest = subprocess.run(["lz4", "-dc", path], capture_output=True, check=True).stdout
            while rest:
                _, size = struct.unpack_from("<QQ", rest)
                commit, rest = rest[16 : 16 + size], rest[16 + size :]
                name = commit[8:].partition(b"\0")[0]
                start = 16 + len(name) // 8 * 8
                count, page = struct.unpack_from("<16xIH", commit, start)
                for place, number in enumerate(struct.unpack_from(f"<{count}Q", commit, start + 24) * (name == b"app")):
                    image.seek((number - 1) * page)
                    image.write(commit[start + 24 + 8 * count + place * page :][:page])
    with closing(sqlite3.connect(tmp_path / "app")) as database:
        assert column(database) == LAST["app"]


def flip(path):
    content, chance = bytearray(path.read_bytes()), random.Random(path.name)
    content[chance.randrange(len(content))] ^= 1 << chance.randrange(8)
    path.write_bytes(content)


DAMAGE = {
    "missing": lambda path: path.unlink(),
    "empty": lambda path: path.write_bytes(b""),
    "cut": lambda path: path.write_bytes(path.read_bytes()[:-1]),
    "bit": flip,
    "exchanged": lambda path: shutil.copy(files(SAMPLE)[-1], path),
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_a_damaged_file_is_named_with_the_last_moment_before_it(archive, damage):
    shutil.copytree(SAMPLE, archive)
    for later_base in files(archive, "base")[1:]:
        later_base.unlink()
    paths = files(archive)
    for place, path in enumerate(paths[:-1]):
        content = path.read_bytes()
        DAMAGE[damage](path)
        for options in [[], ["--at", end_of(paths[-1])]]:
            with pytest.raises(Refused, match=re.escape(path.name)) as refusal:
                restored(archive, *options)
            reached = re.findall(r"--at (\S+)", str(refusal.value))
            assert list(map(moment, reached)) == list(map(end_of, paths[:place][-1:]))
        if place == 2:
            assert restored(archive, "--at", *reached) == restored(SAMPLE, "--at", *reached) != restored(SAMPLE)
        path.write_bytes(content)


@pytest.mark.parametrize("damage", ["missing", "bit"])
def test_either_base_backup_makes_up_for_the_other(archive, damage):
    assert len(files(SAMPLE, "base")) == 2
    for place in range(2):
        shutil.copytree(SAMPLE, archive, dirs_exist_ok=True)
        DAMAGE[damage](files(archive, "base")[place])
        assert restored(archive, read=column) == LAST
