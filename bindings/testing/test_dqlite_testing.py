"""The package works, and no other Python file does its work."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest
from cluster import loopback
from dqlite_testing import ROOT, STOCK_NODE, DqliteNodes, Node, NotReady, wire

HERE = Path(__file__).resolve().parent
OWN = ("bindings/testing/dqlite_testing/", "bindings/testing/test_dqlite_testing.py")
# The subcommand in a list of words or in a line for a shell, or another way to run a node.
STARTS_NODE = re.compile(r"""[\w"')\]],\s*["']node["']\s*[,\]]|\bnode --\w|--die-with-parent|dqlite_node_start\(|dqlite-demo""")
# The format of a header, with or without the version before it, or a length in words.
FRAMES_MESSAGES = re.compile(r"""["']<Q?I(BBH|2BH|B3x|Bxxx)|len\(\w+\) // 8,|\b8 \* (words|int\.from_bytes)|\bwords \* 8\b""")


def files_with(pattern: re.Pattern[str]) -> set[str]:
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "*.py"]
    names = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    found = {name for name in names if (ROOT / name).exists() and pattern.search((ROOT / name).read_text("utf-8"))}
    assert any(name.startswith(OWN[0]) for name in found), "the pattern does not even find the package"
    return {name for name in found if not name.startswith(OWN)}


def test_no_other_file_starts_a_node() -> None:
    assert files_with(STARTS_NODE) == {
        # The program that `Node` runs for unchanged dqlite.
        "bindings/testing/stock_node.py",
        # An application of go-dqlite, which has a command line of its own.
        "bindings/python/suites/django/test_backend.py",
        # The command lines of the manual, as they stand there.
        "bindings/python/tests/test_real_extensions.py",
    }


def test_no_other_file_encodes_the_protocol() -> None:
    assert files_with(FRAMES_MESSAGES) == set()


def test_the_example_runs_without_the_library() -> None:
    (example,) = re.findall(r"```python\n(.*?)```", (HERE / "README.md").read_text("utf-8"), re.DOTALL)
    example += "assert 'libquorate' not in Path('/proc/self/maps').read_text()"
    subprocess.run([sys.executable, "-c", example], cwd=HERE, check=True, timeout=120)


def test_an_earlier_start_in_the_log_does_not_hide_a_failed_one(tmp_path: Path) -> None:
    place = f"{loopback()}:9001", tmp_path / "data", tmp_path / "log"
    with Node(*place) as node:
        node.wait_until_ready(30)
    with Node(*place, arguments=["--no-such-option"]) as node, pytest.raises(NotReady, match="--no-such-option"):
        node.wait_until_ready(30)


def test_stock_nodes_form_a_cluster_and_load_nothing_of_ours(tmp_path: Path) -> None:
    with DqliteNodes(tmp_path, loopback(), 2, program=STOCK_NODE) as nodes:
        leader = nodes.address(nodes.leader())
        assert wire.ask_once(leader, 30, wire.Client.roles) == dict.fromkeys(nodes.addresses(), "voter")
        assert wire.ask_once(leader, 30, wire.Client.is_engine) is False
        mapped = {Path(word).name for word in Path(f"/proc/{nodes.running(1).pid}/maps").read_text("utf-8").split()}
    assert any("libdqlite" in name for name in mapped) and not any("quorate" in name for name in mapped)
