import pytest
from archives import Nodes, run
from buckets import Bucket


@pytest.fixture
def archive(tmp_path):
    return tmp_path / "archive"


@pytest.fixture
def node(tmp_path):
    with Nodes(tmp_path / "nodes") as nodes:
        run("sql", nodes.url(), "CREATE TABLE t (n INTEGER PRIMARY KEY, body)")
        yield nodes


@pytest.fixture
def bucket(tmp_path, monkeypatch):
    bucket = Bucket(tmp_path)
    monkeypatch.setenv("PATH", str(bucket.tools), prepend=":")
    return bucket
