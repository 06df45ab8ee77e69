"""The order in which stages run, what a skip does, and which tests count as timed."""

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


def test_a_test_is_timed_also_through_its_helpers():
    text = (
        "fn helper() {\n    assert!(\n        start.elapsed() < SOON\n    );\n}\n"
        "fn outer() {\n    helper();\n}\n"
        "#[test]\nfn through() {\n    outer();\n}\n"
        "#[test]\nfn lower_bound() {\n    assert!(start.elapsed() >= SOON);\n}\n"
    )
    assert selection.timed_in(text, ".rs") == ["through"]


def test_tests_are_skipped_only_by_the_functions_that_report_it():
    command = ["git", "grep", "--untracked", "-lE", r"t\.Skip(f|Now)?\(|NOT RUN", "--", "*.go", "*.rs", "*.sh", "*.mk"]
    found = subprocess.check_output(command, cwd=selection.ROOT, text=True).split()
    assert set(found) == {
        "bindings/go/internal/testcluster/skip.go",
        "scripts/make/bindings.mk",
        "scripts/not-run.sh",
        "tests/common/basic.rs",
    }
