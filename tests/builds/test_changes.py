"""Our changes to the engine's sources, as files and as commits."""

import hashlib
import json
import random
import re
import shutil
import subprocess
import sys

import pytest
from conftest import ROOT

FILE = "dqlite/src/a.c"
SOURCE = "".join(
    f"int {name}(void)\n{{\n" + "".join(f"\t{name}{n}();\n" for n in range(8)) + "}\n\n" for name in ("one", "two", "three")
)


class Fork:
    def __init__(self, checkout):
        self.checkout, self.engine, self.tree = checkout, checkout.root / "engine", checkout.root / "the tree"

    def tool(self, action):
        command = [sys.executable, "-B", self.engine / "tools/tree.py", action, self.tree]
        done = subprocess.run(command, env=self.checkout.environment, capture_output=True, text=True)
        assert "Traceback" not in done.stderr
        return done.stderr if done.returncode else None

    def git(self, *arguments):
        command = ["git", "-c", "user.name=a", "-c", "user.email=a@localhost", *arguments]
        return subprocess.check_output(command, cwd=self.tree, env=self.checkout.environment, text=True)

    def pin(self, text):
        (self.engine / "sources/dqlite/src").mkdir(parents=True, exist_ok=True)
        (self.engine / "sources" / FILE).write_text(text)
        sums = f"{hashlib.sha256(text.encode()).hexdigest()}  ./{FILE}\n"
        self.checkout.versions.write_text(f"dqlite 1 a.tar {'0' * 64}\ntree {hashlib.sha256(sums.encode()).hexdigest()}\n")

    def commit(self, name, old, new, *trailers):
        text = (self.tree / FILE).read_text()
        assert old in text
        (self.tree / FILE).write_text(text.replace(old, new, 1))
        self.git(
            "commit", "-a", "--allow-empty", "-m", "\n".join([f"{name}: A subject\n\nWhy.\n\nTest: t\nUpstream: u", *trailers])
        )

    def stored(self):
        return {file.name: file.read_bytes() for file in (self.engine / "changes").iterdir()}

    def assert_built_as_in_git(self):
        built = shutil.copytree(self.engine / "sources", self.checkout.root / "built", dirs_exist_ok=True)
        assert self.checkout.run("apply.sh", built).stderr == ""
        assert self.git(f"--work-tree={built}", "diff", "HEAD") == ""


@pytest.fixture
def fork(checkout):
    """One small file, with one change."""
    fork = Fork(checkout)
    shutil.rmtree(fork.engine / "changes")
    (fork.engine / "changes").mkdir()
    fork.pin(SOURCE)
    head = f"# A subject\n#\n# Test: t\n# Upstream: u\n\nfile {FILE} {hashlib.sha256(SOURCE.encode()).hexdigest()[:16]}\n"
    (fork.engine / "changes/first.change").write_text(f"{head}in one: It is wrong.\nat 4 drop 1\n+\tours();\n")
    assert fork.tool("open") is None
    return fork


def test_the_stored_changes_are_what_their_commits_give(checkout, sources):
    fork = Fork(checkout)
    shutil.copytree(sources, fork.engine / "sources")
    before = fork.stored()
    assert (fork.tool("open"), fork.tool("save")) == (None, None)
    assert fork.stored() == before, "run `make engine-tree engine-save`"
    assert len(fork.git("rev-list", "upstream..").split()) == len(before) - 1
    fork.assert_built_as_in_git()
    commands = {one["file"]: one for one in json.loads((fork.tree / "compile_commands.json").read_text())}
    for file in ("dqlite/src/vfs.c", "quorate/raft/lease.c"):
        subprocess.run([*commands[file]["arguments"], "-fsyntax-only"], cwd=commands[file]["directory"], check=True)


def test_a_deletion_is_stored_with_its_function_and_its_reason_and_without_its_text(fork):
    before = fork.stored()
    fork.commit("second", "\ttwo3();\n\ttwo4();\n", "at 1 drop 1\n\\n & %s é\n \n# end\n")
    assert f"second: Deletes: 2 in {FILE} two:" in fork.tool("save")
    assert fork.stored() == before
    fork.commit("fixup! second", "", "", f"Deletes: 2 in {FILE} two: Both: wrong.")
    assert fork.tool("save") is None
    assert (
        fork.stored()["second.change"]
        .decode()
        .endswith("in two: Both: wrong.\nat 18 drop 2\n+at 1 drop 1\n+\\n & %s é\n+ \n+# end\n")
    )
    fork.assert_built_as_in_git()
    fork.commit("fixup! second", "\ttwo7();\n", "")
    assert f"Deletes: 3 in {FILE} two:" in fork.tool("save")


def test_the_build_refuses_a_deletion_without_a_reason(fork):
    file = fork.engine / "changes/first.change"
    file.write_text(file.read_text().replace(": It is wrong.", ""))
    assert "without a reason" in fork.checkout.run("apply.sh", fork.engine / "sources").stderr


def test_a_line_that_is_put_back_is_not_stored(fork):
    fork.commit("fixup! first", "ours", "one1")
    assert fork.tool("save") is None
    assert list(fork.stored()) == ["README.md"]


@pytest.mark.parametrize(
    ("name", "old", "cure"),
    [
        ("../x", "{", "small letters"),
        ("first", "{", "--fixup"),
        ("fixup! none", "{", "of its own"),
        ("second", "ours", "fixup of first"),
    ],
)
def test_a_commit_that_cannot_be_stored_changes_nothing(fork, name, old, cure):
    before = fork.stored()
    fork.commit(name, old, "new")
    assert cure in fork.tool("save")
    assert fork.stored() == before


def test_no_work_is_overwritten(fork):
    (fork.tree / "new.c").write_text("")
    assert all("not committed" in fork.tool(action) for action in ("open", "save", "rebase"))
    fork.git("add", "new.c")
    fork.commit("second", "", "")
    assert "not saved" in fork.tool("open")
    assert "engine/src" in fork.tool("save")
    (fork.engine / "changes/first.change").rename(fork.engine / "changes/pulled.change")
    assert "has changed since" in fork.tool("save")
    fork.tree = fork.engine
    assert "has not made" in fork.tool("open")


def test_an_upgrade_is_a_rebase(fork):
    fork.pin("/* New. */\n" + SOURCE)
    assert "another version" in fork.tool("open")
    assert "engine-rebase" in fork.tool("save")
    assert (fork.tool("rebase"), fork.tool("save")) == (None, None)
    assert b"at 5 drop 1" in fork.stored()["first.change"]
    fork.assert_built_as_in_git()
    fork.pin(SOURCE.replace("one1", "theirs"))
    assert "resolve the conflict" in fork.tool("rebase")
    assert "in progress" in fork.tool("save")


def test_generated_commits_are_built_as_git_has_them_or_refused(fork):
    choose, saved = random.Random(1), 0
    for step in range(20):
        lines = (fork.tree / FILE).read_text().splitlines(keepends=True)
        at, name = choose.randrange(len(lines) + 1), choose.choice(["a", "a-b", "first", "z"])
        new = [
            *lines[:at],
            *choose.sample([f"\tnew{step}();\n", "\n", "}\n"], choose.randrange(3)),
            *lines[at + choose.randrange(3) :],
        ]
        fork.commit(f"fixup! {name}" if f"{name}: " in fork.git("log", "--format=%s") else name, "".join(lines), "".join(new))
        refusal = fork.tool("save")
        for owner, line in re.findall(r"(\S+): (Deletes: \d.*)", refusal or ""):
            fork.commit(f"fixup! {owner}", "", "", line.replace("...", "It is wrong."))
        if refusal and (refusal := fork.tool("save")):
            assert re.search("make that a fixup|move them apart", refusal)
            fork.git("reset", "--hard", "saved")
        saved += not refusal
        fork.assert_built_as_in_git()
    assert saved >= 12


def test_each_c_file_has_its_row_and_wraps_no_function_of_dqlite(sources):
    table = (ROOT / "engine/src/README.md").read_text()
    of_dqlite = {
        name for file in (sources / "dqlite").rglob("*.c") for name in re.findall(r"^\w[\w *]*?(\w+)\(", file.read_text(), re.M)
    }
    assert "tickCb" in of_dqlite
    for file in (ROOT / "engine/src").rglob("*.*c"):
        assert f"`{file.name}`" in table
        assert not of_dqlite & set(re.findall(r"__wrap_(\w+)", file.read_text()))


def test_a_detached_head_loses_neither_commits_nor_files(fork):
    before = fork.stored()
    fork.commit("second", "\ttwo1();\n", "\ttwo1();\n\tmore();\n")
    fork.git("checkout", "saved")
    assert "not saved" in fork.tool("open")
    fork.git("checkout", "upstream")
    assert "not on the branch engine" in fork.tool("save")
    assert fork.stored() == before


@pytest.mark.parametrize(
    ("added", "cause"), [("\tmore();\r\n", "CRLF"), ("".join(f"  three{n}();\n" for n in range(8)), "copies")]
)
def test_lines_of_upstream_are_not_saved(fork, added, cause):
    fork.commit("second", "\ttwo1();\n", f"\ttwo1();\n{added}")
    assert cause in fork.tool("save")


def test_a_change_may_have_a_bom_and_crlf(fork):
    before, file = fork.git("rev-parse", "HEAD"), fork.engine / "changes/first.change"
    file.write_bytes(b"\xef\xbb\xbf" + file.read_bytes().replace(b"\n", b"\r\n"))
    assert fork.tool("open") is None
    assert fork.git("rev-parse", "HEAD") == before
    fork.assert_built_as_in_git()
