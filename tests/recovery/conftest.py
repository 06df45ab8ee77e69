import os
import sys
from pathlib import Path

import pytest

TESTS = Path(__file__).resolve().parents[1]
sys.path += [str(TESTS / name) for name in ("../bindings/testing", "../bindings/python/src", "limits")]
os.environ.setdefault("QUORATE_LIBRARY", str(TESTS.parent / "target/debug/libquorate.so"))


def pytest_addoption(parser):
    parser.addoption("--long", action="store_true", help="the full sizes and times")
    parser.addoption("--earlier", help="the program of the last release")


@pytest.fixture
def is_long(request):
    return request.config.getoption("--long")


@pytest.fixture
def site(tmp_path):
    from machines import Site

    with Site(tmp_path) as site:
        yield site
