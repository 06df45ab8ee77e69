"""The options that type checkers know."""

from __future__ import annotations

import inspect
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import quorate
from quorate import _keywords, _options

from clusters import ROOT


def test_the_options_match_the_tables_of_the_library() -> None:
    script = ROOT / "bindings/python/tools/options.py"
    done = subprocess.run([sys.executable, script, "--check"], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize(
    ("keys", "options", "function"),
    [
        (_keywords.PoolArguments, _options.PoolOptions, quorate.Pool),
        (_keywords.ConnectArguments, _options.Options, quorate.Pool),
        (_keywords.ClusterArguments, _options.PoolOptions, quorate.Cluster),
        (_keywords.CheckoutArguments, dict, quorate.Pool.connection),
    ],
)
def test_arguments_that_are_passed_on_are_all_listed(keys: Any, options: Any, function: Any) -> None:
    named = {name for name, one in inspect.signature(function).parameters.items() if one.kind == one.KEYWORD_ONLY}
    if keys is _keywords.ConnectArguments:
        named -= inspect.signature(quorate.connect).parameters.keys()
    assert keys.__optional_keys__ - getattr(options, "__optional_keys__", set()) == named


PROGRAM = """\
import datetime, pathlib, sqlite3, quorate
quorate.connect("", pool_max_conns=3, busy_timeout=datetime.timedelta(1), sslkey=pathlib.Path(), row_factory=sqlite3.Row)
quorate.Pool("", timeout=0.5, tier=["a"], keepalives=False, log=print)
quorate.connect("", pool_max_cons=3)  # wrong
quorate.Pool("", timout=1)  # wrong
quorate.Pool("", pool_max_conns=[3])  # wrong
quorate.Cluster("", ssl_mode="require")  # wrong
quorate.App("", role_interval=1)  # wrong
quorate.App("").connect("main", auto_commit=True)  # wrong
quorate.Node(1, "", "", diskmode=True)  # wrong
"""


def test_mypy_refuses_a_misspelt_option(tmp_path: Path) -> None:
    (tmp_path / "program.py").write_text(PROGRAM)
    # In this directory, mypy has the package's settings, and its cache.
    command = [sys.executable, "-m", "mypy", tmp_path / "program.py"]
    done = subprocess.run(command, cwd=ROOT / "bindings/python", capture_output=True, text=True)
    wrong = {str(number) for number, line in enumerate(PROGRAM.splitlines(), 1) if line.endswith("wrong")}
    assert set(re.findall(r"program\.py:(\d+): error", done.stdout)) == wrong, done.stdout
