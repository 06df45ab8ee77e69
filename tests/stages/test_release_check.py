"""What `make release-check` remembers, in a repository of its own."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

PROGRAM = """
import os, pathlib, sys, parts, stages
root = pathlib.Path.cwd()
stages.LOGS = root / "target/stages"
import release_check, run
release_check.ROOT = run.ROOT = root
parts.PARTS.clear()
parts.GATE[:] = ["one", "two"]
parts.RELEASES[:] = [["released"]]
for name in os.environ.get("NAMES", "one two").split():
    parts.PARTS[name] = parts.Part([stages.build(name, f"echo {name} has $SEED; " + os.environ.get(name, ""))])
sys.exit(release_check.main())
"""
COMMIT = "git add . && git -c user.name=test -c user.email=test@localhost commit --quiet --allow-empty --message Next"
CHANGE = f"echo >>code && {COMMIT}"


@pytest.fixture
def check(tmp_path):
    """Runs with these arguments and commands of parts. Returns the status, the seed of each part that ran, and what is left."""
    setup = "git init --quiet && echo target >.gitignore && mkdir scripts && ln -s /bin/true scripts/install-deps.sh"
    subprocess.run(f"{setup} && {COMMIT} && git tag released && {CHANGE}", shell=True, cwd=tmp_path, check=True)

    def check(*arguments, **commands):
        variables = {"PATH": os.environ["PATH"], "PYTHONPATH": str(Path(__file__).parent), **commands}
        command = [sys.executable, "-c", PROGRAM, *arguments]
        done = subprocess.run(command, cwd=tmp_path, env=variables, stdout=subprocess.PIPE, text=True)
        seeds = dict(re.findall(r"(?m)^(\w+) has (\d+)$", done.stdout))
        assert all(f"PARTS={part} SEED={seed}\n" in done.stdout for part, seed in seeds.items())
        return done.returncode, seeds, done.stdout.rpartition("Left: ")[2].strip()

    return check


def test_a_run_goes_on_with_the_parts_that_are_left_on_this_commit(check, tmp_path):
    assert check("--status") == (1, {}, "one two")
    assert check("one", "--seed", "0") == (0, {"one": "0"}, "two")
    status, seeds, left = check()
    assert (status, list(seeds), left) == (0, ["two"], "none")
    assert check("two")[1] != seeds
    assert check("--status") == check() == (0, {}, "none")
    subprocess.run(f"mkdir docs && touch docs/chart.svg README.md && {COMMIT}", shell=True, cwd=tmp_path, check=True)
    assert check("--status") == (0, {}, "none")
    subprocess.run(CHANGE, shell=True, cwd=tmp_path, check=True)
    assert check("--status") == (1, {}, "one two")


def test_a_part_of_the_rotation_passes_once_for_a_release_and_its_failure_blocks_that(check, tmp_path):
    def after(command, *arguments, **commands):
        subprocess.run(command, shell=True, cwd=tmp_path, check=True)
        return check(*arguments, NAMES="one two other", **commands)

    assert after("", "--seed", "1") == (0, {"one": "1", "two": "1"}, "other")
    assert after("", "rotation", "--seed", "7", other="exit 1") == (1, {"other": "7"}, "other")
    assert after(CHANGE, "other", "--seed", "8") == (0, {"other": "8"}, "one two other")
    assert after("", "rotation") == (0, {"other": "7"}, "one two")
    assert after(CHANGE, "--seed", "2") == (0, {"one": "2", "two": "2"}, "none")
    assert after(f"git tag --force released && {CHANGE}", "--status") == (1, {}, "one two other")


@pytest.mark.parametrize("failure", ["exit 1", 'echo "NOT RUN: a test: its reason" >>"$QUORATE_TEST_REPORT"'])
def test_a_part_is_left_until_the_seed_that_failed_has_passed(check, failure):
    assert check("--seed", "7", one=failure) == (1, {"one": "7", "two": "7"}, "one")
    assert check("--seed", "8") == (1, {"one": "8"}, "one")
    assert check() == (0, {"one": "7"}, "none")


@pytest.mark.parametrize(
    ("before", "meanwhile"), [("touch new", "rm new"), ("", "touch new"), ("", CHANGE), ("", "kill $PPID; sleep 60")]
)
def test_a_run_counts_only_if_it_ends_and_the_files_were_those_of_the_commit(check, tmp_path, before, meanwhile):
    subprocess.run(before, shell=True, cwd=tmp_path, check=True)
    check("one", one=meanwhile)
    assert not list(tmp_path.glob("target/release-check/*/*"))


@pytest.mark.parametrize("arguments", [["one", "three"], ["--seed", "-1"], ["--seed", "x"]])
def test_a_wrong_argument_runs_nothing(check, arguments):
    assert check(*arguments)[:2] == (2, {})


def test_a_variable_that_narrows_a_target_is_refused(check):
    assert check(RUNS="1")[:2] == (2, {})


def test_a_skip_can_be_excused_and_a_failure_cannot(check):
    skip = 'echo "NOT RUN: a test: its reason" >>"$QUORATE_TEST_REPORT"'
    assert check("--skips", "print", one=skip, two="exit 1")[::2] == (1, "two")


@pytest.mark.parametrize(("variable", "status"), [("PARTS", 0), ("PART", 2), ("ONLY", 2)])
def test_make_refuses_a_misspelt_variable(variable, status):
    command = ["make", "--dry-run", "release-check", f"{variable}=faults"]
    assert subprocess.run(command, cwd=Path(__file__).parents[2], env={"PATH": os.environ["PATH"]}).returncode == status
