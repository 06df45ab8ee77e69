import os
import re
import sys
from pathlib import Path

import pytest

TESTS = Path(__file__).resolve().parents[1]
sys.path += [str(TESTS / name) for name in ("../bindings/testing", "../bindings/python/src", "surface", "faults")]
os.environ.setdefault("QUORATE_LIBRARY", str(TESTS.parent / "target/debug/libquorate.so"))


def pytest_addoption(parser):
    parser.addoption("--long", action="store_true", help="the full sizes and times")


def pytest_configure(config):
    config.addinivalue_line("markers", "long: it needs root or much time, and has no shorter form")


def pytest_collection_modifyitems(config, items):
    items[:] = [item for item in items if config.getoption("--long") or not item.get_closest_marker("long")]


@pytest.fixture
def is_long(request):
    return request.config.getoption("--long")


def pytest_generate_tests(metafunc):
    has_own = any(mark.args[0] == "limit" for mark in metafunc.definition.iter_markers("parametrize"))
    if "limit" in metafunc.fixturenames and not has_own:
        kinds = ["as", "data", "cgroup"] if metafunc.config.getoption("--long") else ["as"]
        metafunc.parametrize("limit", kinds, indirect=True)


@pytest.fixture
def limit(request):
    """Gives the beginning of a command that runs with so many bytes."""
    groups = []

    def in_group(size):
        own = re.search(r":memory:(.*)", Path("/proc/self/cgroup").read_text())
        if own is None and Path("/run/systemd/system").exists():
            # Version 2 gives the children of a group with processes no controller, unless that is the root.
            return ["systemd-run", "--quiet", "--scope", f"--property=MemoryMax={size}", "--property=MemorySwapMax=0"]
        groups.append(Path("/sys/fs/cgroup", f"memory{own[1]}" if own else "", f"quorate-{os.getpid()}-{len(groups)}"))
        groups[-1].mkdir()
        (groups[-1] / ("memory.limit_in_bytes" if own else "memory.max")).write_text(str(size))
        return ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', groups[-1]]

    yield in_group if request.param == "cgroup" else lambda size: ["prlimit", f"--{request.param}={size}"]
    for group in groups:
        group.rmdir()
