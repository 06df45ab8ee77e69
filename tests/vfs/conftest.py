import os
import sys
from pathlib import Path

import pytest

TESTS = Path(__file__).resolve().parents[1]
sys.path += [str(TESTS / name) for name in ("../bindings/testing", "../bindings/python/src", "limits")]
os.environ.setdefault("QUORATE_LIBRARY", str(TESTS.parent / "target/debug/libquorate.so"))


def pytest_addoption(parser):
    parser.addoption("--seed", type=int, default=1)


@pytest.fixture
def seed(request):
    return request.config.getoption("--seed")


@pytest.fixture(params=["embedded", "in the caller", "client", "follower", "stale follower", "early", "early client", "memory"])
def place(request, tmp_path):
    from places import open_place

    with open_place(request.param, tmp_path) as opened:
        yield opened
