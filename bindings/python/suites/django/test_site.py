"""A project on quorate.django: its commands, its tests, and gunicorn on three machines."""

from __future__ import annotations

import json
import subprocess

import pytest
from clusters import wait_for
from load import counted, visit
from sites import Site

import quorate


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """A site that began on sqlite3, and has moved as the guide says."""
    with Site(tmp_path_factory.mktemp("site")) as site:
        site.fill(ENGINE="django.db.backends.sqlite3", NAME="db.sqlite3")
        command = [site.environment({})["QUORATE_PROGRAM"], "restore", "db.sqlite3", "db"]
        subprocess.run(command, cwd=site.folder, check=True)
        yield site


def test_commands(site):
    assert site.manage("dbshell", "--", "--no-header", typed="SELECT question_text FROM polls_question;") == "Tea?\n"
    assert "votes = models.IntegerField()" in site.manage("inspectdb", "polls_choice")
    assert json.loads(site.manage("dumpdata", "polls.question"))[0]["fields"]["question_text"] == "Tea?"


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_parallel_tests_do_not_open_the_sites_database(site, tmp_path, method):
    script = f"import multiprocessing as m, django.core.management as c; m.set_start_method({method!r}); "
    script += "c.call_command('test', 'polls', parallel=2)"
    site.manage("shell", "--command", script, NAME=str(tmp_path / "db"))
    assert list(tmp_path.iterdir()) == []


def test_a_named_test_database_is_removed_unless_its_directory_was_there(site, tmp_path):
    directory = tmp_path / "test"
    site.manage("test", "polls", TEST={"NAME": str(directory)})
    assert not directory.exists()
    with quorate.Pool(f"dqlite://{directory}/main") as pool:
        pool.exec("CREATE VIRTUAL TABLE old USING fts5(a)")
    (directory / "notes.txt").touch()
    with pytest.raises(AssertionError, match="Tests cancelled"):
        site.manage("test", "polls", typed="no\n", TEST={"NAME": str(directory)})
    site.manage("test", "polls", typed="yes\n", TEST={"NAME": str(directory)})
    assert (directory / "notes.txt").exists()
    with quorate.Pool(f"dqlite://{directory}/main") as pool:
        assert list(pool.query("SELECT name FROM sqlite_master")) == [("sqlite_sequence",)]


def test_at_most_one_request_fails_when_the_leaders_machine_dies(site):
    leader, *others = site.serve_on_three("--preload", "--workers=2")

    def kill_amid_votes():
        for step in (leader.kill, lambda: None):
            enough = counted(others[0]) + 8
            wait_for(lambda enough=enough: counted(others[0]) >= enough, 60)
            step()

    load = visit(others, kill_amid_votes, visitors=4)
    assert load.errors <= 1 and load.miscounted == 0
