"""Each check is in one of the two levels: in `.ci/run`, or in a part of `make release-check`."""

import os
import re
import shlex
import subprocess
from collections import Counter

import pytest
import rust
from parts import GATE, PARTS
from scheduler import Kind
from selection import ROOT
from stages import LOGS, TIERS

CI_TIERS = re.search(r"(?m)^make test TIERS='(.*)' SKIPS=fail$", (ROOT / ".ci/run").read_text())[1].split()
CI = list({stage.name: stage for tier in CI_TIERS for stage in TIERS[tier]}.values())
STAGES = [*CI, *(stage for part in PARTS.values() for stage in part.stages)]
# Targets that look like checks, and that no stage names.
NOT_IN_A_LEVEL = {
    # They run stages, or one language's share of them.
    *("test-all", "test-online", "release-check", "rust-test", "test-programs"),
    # They need a Mac, a real Picodata, or another Python.
    *("test-client", "test-picodata", "python-test-on"),
    # They measure, or fetch the packages of another Debian.
    *("test-engines", "test-debian-13", "test-cowsql"),
}


@pytest.fixture(scope="module")
def rules():
    """For each target, its prerequisites and whether it has a recipe."""
    text = subprocess.check_output(["make", "--print-data-base", "help"], cwd=ROOT, env={"PATH": os.environ["PATH"]}, text=True)
    found = re.findall(r"(?m)^([a-z][\w-]*):([^=\n]*)\n((?:[#\t].*\n)*)", text)
    return {name: (needed.split(), "\n\t" in rest) for name, needed, rest in found}


def targets_in(commands):
    calls = [shlex.split(command.partition("make ")[2]) for command in commands if isinstance(command, str)]
    return {word for words in calls for word in words if re.fullmatch(r"\w[\w-]*", word)}


def left_out(targets, rules):
    reached = targets_in(stage.command for stage in STAGES)
    assert reached <= set(rules)
    while more := {needed for target in reached for needed in rules[target][0] if needed in rules} - reached:
        reached |= more

    def is_run(target):
        needed, has_recipe = rules[target]
        return target in reached or (bool(needed) and not has_recipe and all(map(is_run, needed)))

    return {target for target in targets if not is_run(target)}


def test_a_new_target_that_checks_something_gets_a_level(rules):
    checks = {name for name in rules if re.search(r"^(test|suites?|faults|simulation|check|lint)-|-(test|check|lint)\b", name)}
    assert left_out(checks, rules) == NOT_IN_A_LEVEL


def test_the_gate_consists_of_parts():
    assert len(set(GATE) & set(PARTS)) == len(GATE)


def test_each_schedule_has_what_its_stages_need():
    for stages in [*TIERS.values(), *(part.stages for part in PARTS.values())]:
        names = {stage.name for stage in stages}
        assert len(names) == len(stages)
        assert {name for stage in stages for name in stage.needs} <= names


def test_ci_runs_each_test_of_rust_once_and_the_timed_ones_alone():
    if not (LOGS / "later-programs.json").exists():
        pytest.skip("make test-all has not built the programs")
    expected, found = Counter(), Counter()
    for program in rust.programs(LOGS / "later-programs.json").values():
        names = re.findall(r"(?m)^(.*): test$", subprocess.check_output([program, "--list"], text=True))
        expected.update((program, name, bool(re.search(r"\btimed_\w+$", name))) for name in names)
    for stage in (stage for stage in CI if stage.name.startswith("rust-") and callable(stage.command)):
        for command in map(shlex.split, stage.command()):
            names = re.findall(r"(?m)^(.*): test$", subprocess.check_output([*command, "--list"], text=True))
            found.update((command[0], name, stage.kind == Kind.ALONE) for name in names)
    assert len(expected) > 1000
    assert found == expected
