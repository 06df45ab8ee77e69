"""A web server and a copy of engine/, for the tests of the ways to build and install."""

import functools
import http.server
import os
import shutil
import subprocess
import sys
import threading
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bindings/testing"))
from not_run import pytest_terminal_summary  # noqa: E402, F401


class Site:
    """Serves a folder on loopback, and remembers what was asked for."""

    def __init__(self, folder):
        self.folder, self.asked = folder, []
        asked = self.asked

        class Handler(http.server.SimpleHTTPRequestHandler):
            def log_request(self, *_):
                asked.append(self.path)

            def log_error(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Handler, directory=folder))
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, args=[0.01], daemon=True).start()

    def put(self, path, content):
        (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / path).write_bytes(content)


@pytest.fixture
def site(tmp_path):
    (tmp_path / "site").mkdir()
    site = Site(tmp_path / "site")
    yield site
    site.server.shutdown()
    site.server.server_close()


class Checkout:
    """What the build of the engine reads, in a folder with a space in its name. It has an empty cache, and knows no host but
    the site."""

    def __init__(self, folder, site):
        self.root, self.site = folder / "a checkout", site
        shutil.copytree(ROOT / "engine", self.root / "engine")
        self.versions = self.root / "engine/versions"
        self.versions.write_text(self.versions.read_text().replace("https://", f"{site.url}/"))
        self.cache = folder / "cache/quorate/engine"
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(folder),
            "XDG_CACHE_HOME": str(folder / "cache"),
            "DEBIAN_MIRROR": f"{site.url}/debian",
        }

    def run(self, script, *arguments, **variables):
        command = ["sh", self.root / "engine" / script, *arguments]
        environment = self.environment | {name: str(value) for name, value in variables.items()}
        return subprocess.run(command, env=environment, cwd=self.root, capture_output=True, text=True)


@pytest.fixture
def checkout(tmp_path, site):
    return Checkout(tmp_path, site)


@pytest.fixture(scope="session")
def sources():
    """The pinned sources, unpacked."""
    return Path(subprocess.check_output([ROOT / "engine/sources.sh"], text=True).strip())


@pytest.fixture(scope="session")
def archives(sources):
    return sources.parent / "archives"
