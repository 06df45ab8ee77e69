"""The servers on which the drivers are measured: dqlite nodes and PostgreSQL, each on its own loopback address."""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bindings/testing"))

from cluster import loopback  # noqa: E402
from dqlite_testing import STOCK_NODE, DqliteNodes  # noqa: E402
from picodata_servers import PicodataServers  # noqa: E402


class Postgres(PicodataServers):
    """A PostgreSQL server without the tables that make it look like Picodata."""

    # A server with these tables may run at the same time.
    first_port = 5532
    offers_tls = False

    def start(self):
        data = self.directory / "0"
        data.mkdir()
        self.give_away(data)
        self.run("initdb", "--no-sync", "--encoding=UTF8", "--locale=C", "--auth=trust", "--username=postgres", "-D", data)
        settings = {
            "listen_addresses": self.host,
            "port": self.port(0),
            "unix_socket_directories": "",
            "fsync": "off",
            "max_connections": 200,
            "shared_buffers": "256MB",
            "autovacuum": "off",
            "ssl": "on" if self.offers_tls else "off",
        }
        if self.offers_tls:
            new = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost"]
            subprocess.run([*new, "-keyout", data / "server.key", "-out", data / "server.crt"], check=True, capture_output=True)
        lines = "".join(f"{name} = '{value}'\n" for name, value in settings.items())
        (data / "postgresql.auto.conf").write_text(lines)
        self.give_away(data)
        data.chmod(0o700)
        self.restart(0)


class PostgresWithTls(Postgres):
    offers_tls = True


class SystemNodes(DqliteNodes):
    """Stock nodes on the system's libdqlite, which on Debian 12 is 1.11.1."""

    first_port = 9201

    def program_of(self, index):
        return STOCK_NODE


KINDS = {
    "dqlite": DqliteNodes,
    "system's dqlite": SystemNodes,
    "postgres": Postgres,
    "postgres with TLS": PostgresWithTls,
    "picodata": PicodataServers,
}


@contextlib.contextmanager
def running_servers(kind, count):
    """Start this many servers, yield the object that kills and restarts them, and stop them."""
    directory = Path(tempfile.mkdtemp(prefix="quorate-peers-"))
    # PostgreSQL runs as another user if this one is root.
    directory.chmod(0o755)
    os.environ.setdefault("QUORATE_PROGRAM", str(ROOT / "target/prefix/bin/quorate"))
    servers = KINDS[kind](directory, loopback(), count)
    try:
        servers.start()
        yield servers
    finally:
        servers.end()
        shutil.rmtree(directory, ignore_errors=True)


@contextlib.contextmanager
def running(kind):
    """Start a server, yield its connection string, and stop it."""
    with running_servers(kind, 1) as server:
        yield server.url()
