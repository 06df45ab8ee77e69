"""The order in which stages run, and what a skip does."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
import scheduler
import selection
from scheduler import Kind, Stage


def test_a_stage_waits_for_what_it_needs_and_one_that_is_alone_for_all(tmp_path):
    def stage(name, kind, *needs, status=0):
        return Stage(name, kind, f"echo {name} >>{tmp_path}/order; exit {status}", needs)

    stages = [
        stage("alone", Kind.ALONE),
        stage("third", Kind.TEST, "second"),
        stage("second", Kind.BUILD, "first"),
        stage("first", Kind.TEST),
        stage("failed", Kind.TEST, "third", status=1),
        stage("never", Kind.TEST, "failed"),
    ]
    results = scheduler.run(stages, dict.fromkeys(Kind, 4), tmp_path)
    assert (tmp_path / "order").read_text().split() == ["first", "second", "third", "failed", "alone"]
    assert [result.name for result in results if not result.is_ok] == ["failed"]


@pytest.mark.parametrize(("skips", "status"), [("print", 0), ("fail", 1)])
def test_a_skip_is_printed_and_can_fail_the_run(tmp_path, skips, status):
    program = f"""if True:
        import pathlib, sys, stages
        stages.LOGS = pathlib.Path("{tmp_path}")
        stages.TIERS["test"] = [stages.build("one", "scripts/not-run.sh 'a test' 'its reason' 2>/dev/null")]
        import run
        sys.exit(run.main())
    """
    command = [sys.executable, "-c", program, "test", "--skips", skips]
    done = subprocess.run(command, cwd=Path(__file__).parent, env={"PATH": os.environ["PATH"]}, capture_output=True, text=True)
    assert done.returncode == status
    assert "NOT RUN: a test: its reason" in done.stdout


def test_the_commands_of_a_stage_run_side_by_side_and_each_can_fail_it(tmp_path):
    os.mkfifo(tmp_path / "meeting")
    commands = ["echo broken; exit 1", f"timeout 60 cat {tmp_path}/meeting", f"timeout 60 sh -c 'echo met >{tmp_path}/meeting'"]
    stages = [Stage("split", Kind.TEST, lambda: commands), Stage("never", Kind.TEST, "true", ("split",))]
    (result,) = scheduler.run(stages, dict.fromkeys(Kind, 2), tmp_path)
    assert (result.is_ok, result.failure) == (False, "broken\n")
    assert (tmp_path / "split.log").read_text() == "broken\nmet\n"


def test_a_stage_without_a_test_fails(tmp_path):
    (result,) = scheduler.run([Stage("empty", Kind.TEST, list)], dict.fromkeys(Kind, 1), tmp_path)
    assert not result.is_ok


def test_a_long_stage_is_named_while_it_runs(tmp_path, monkeypatch, capfd):
    monkeypatch.setattr(scheduler, "SILENCE", 0)
    scheduler.run([Stage("slow", Kind.TEST, "sleep 1")], dict.fromkeys(Kind, 1), tmp_path)
    assert "0 of 1 stages have ended; running: slow" in capfd.readouterr().out


def test_tests_are_skipped_only_by_the_functions_that_report_it():
    command = ["git", "grep", "--untracked", "-lE", r"t\.Skip(f|Now)?\(|NOT RUN", "--", "*.go", "*.rs", "*.sh", "*.mk"]
    found = subprocess.check_output(command, cwd=selection.ROOT, text=True).split()
    assert set(found) == {
        "bindings/go/internal/testcluster/skip.go",
        "scripts/make/bindings.mk",
        "scripts/not-run.sh",
        "tests/common/basic.rs",
    }
