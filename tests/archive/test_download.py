"""A restore from a remote that fails tries again, and never takes that for damage."""

import http.server
import os
import re
import subprocess
import threading
import time
from functools import partial

import pytest
from archives import HOST, Archiver, Refused, insert, numbers, run


class Handler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        if self.server.refuses(self.path):
            self.server.faults += 1
            self.send_error(503)
        elif os.path.isfile(path := self.translate_path(self.path)):
            self.send_file(path)
        else:
            super().do_GET()

    def send_file(self, path):
        with open(path, "rb") as file:
            data, start = (file.read(), int(re.search(r"\d+", self.headers.get("Range", "0"))[0]))
        self.send_response(206 if start else 200)
        self.send_header("Content-Length", len(data) - start)
        if start:
            self.send_header("Content-Range", f"bytes {start}-{len(data) - 1}/{len(data)}")
        self.end_headers()
        self.server.faults += len(data) - start > self.server.most
        self.wfile.write(data[start : start + self.server.most])


@pytest.fixture
def server(node, archive, monkeypatch):
    run("sql", node.url(), "INSERT INTO t VALUES (1, randomblob(3000000))")
    with Archiver(node.url(), archive):
        insert(node.url(), 2)
    with http.server.ThreadingHTTPServer((HOST, 0), partial(Handler, directory=archive)) as server:
        server.refuses, server.most, server.faults = lambda _: False, 1 << 30, 0
        monkeypatch.setenv("RCLONE_CONFIG_WEB_TYPE", "http")
        monkeypatch.setenv("RCLONE_CONFIG_WEB_URL", f"http://{HOST}:{server.server_port}")
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()
        assert server.faults > 0


def test_a_download_is_resumed(server):
    server.most = 500_000
    assert numbers("web:") == [1, 2]


@pytest.mark.parametrize("what", ["/", ".base.lz4", ".commits.lz4"])
def test_a_short_outage_is_waited_for(server, what):
    first = []
    server.refuses = lambda path: path.endswith(what) and (first.append(time.monotonic()) or first[-1] - first[0] < 3)
    assert numbers("web:") == [1, 2]


def test_a_long_outage_advises_no_earlier_moment(server):
    server.refuses = lambda path: path.endswith(".commits.lz4")
    with pytest.raises(Refused, match=r"unreachable, or does not send .*commits.lz4; repeat") as refusal:
        numbers("web:")
    assert "--at" not in str(refusal.value)


@pytest.mark.parametrize("size", [None, 100, 100_000])
def test_damage_behind_encryption_is_damage(node, archive, tmp_path, monkeypatch, size):
    obscured = subprocess.check_output(["rclone", "obscure", "word"], text=True).strip()
    settings = {"TYPE": "crypt", "REMOTE": str(tmp_path / "box"), "PASSWORD": obscured, "FILENAME_ENCRYPTION": "off"}
    for name, value in settings.items():
        monkeypatch.setenv(f"RCLONE_CONFIG_BOX_{name}", value)
    with Archiver(node.url(), archive, "--remote", "box:") as archiver:
        insert(node.url(), 1)
        archiver.upload()
        run("sql", node.url(), "INSERT INTO t VALUES (2, randomblob(200000))")
    largest = max((tmp_path / "box").glob("*/commits-*/*"), key=os.path.getsize)
    with largest.open("r+b") as file:
        file.seek(100)
        file.truncate(size) if size else file.write(bytes(8))
    with pytest.raises(Refused, match="is damaged") as refusal:
        numbers("box:")
    assert "tried again" not in str(refusal.value)
    assert numbers("box:", "--at", re.search(r"--at (\S+)", str(refusal.value))[1]) == [1]
