"""One server of each database for these programs, and an empty database for each program."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

import pytest
from clusters import Cluster
from not_run import pytest_terminal_summary  # noqa: F401

_numbers = itertools.count()


@pytest.fixture(scope="session")
def dqlite_server() -> Iterator[str]:
    cluster = Cluster("dqlite", 1)
    yield cluster.url
    cluster.end()


@pytest.fixture(scope="session")
def postgres_server() -> Iterator[str]:
    cluster = Cluster("picodata", 1)
    yield cluster.url
    cluster.end()


@pytest.fixture
def dqlite(dqlite_server: str) -> str:
    return dqlite_server.replace("/test", f"/app{next(_numbers)}")


@pytest.fixture
def postgres(postgres_server: str) -> str:
    import quorate

    name = f"app{next(_numbers)}"
    # The server's first database looks like an instance of Picodata.
    with quorate.connect(postgres_server, autocommit=True, topology="off") as connection:
        connection.execute(f"CREATE DATABASE {name} TEMPLATE template0")
    return postgres_server.removesuffix("postgres") + name


@pytest.fixture(params=["dqlite", "postgres"])
def url(request: pytest.FixtureRequest) -> str:
    """The connection string of an empty database of each kind in turn."""
    found: str = request.getfixturevalue(request.param)
    return found


@pytest.fixture
def engine_url(url: str) -> str:
    """The same connection string for SQLAlchemy's `create_engine`."""
    scheme, _, rest = url.partition(":")
    return f"{'sqlite' if scheme == 'dqlite' else 'postgresql'}+quorate:{rest}"
