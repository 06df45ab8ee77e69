"""One site on three machines, configured by DATABASE_URL, under each server that people deploy Django with. Each machine is
restarted in turn under load, the leader's first. The status is 1 if a request fails or a vote is miscounted.

As behind a load balancer, a machine gets no requests from before its stop until it answers again. The servers of Debian run
Debian's Python, so the packages of this one must suit that too.
"""

from __future__ import annotations

import argparse
import itertools
import os
import pwd
import signal
import socket
import subprocess
import sys
import sysconfig
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import programs
from clusters import wait_for
from load import visit
from sites import Machine, Site

import quorate

_SETTINGS = """
import dj_database_url
dj_database_url.register("dqlite", "quorate.django")
DATABASES = {"default": dj_database_url.config()}
"""
_APACHE = """
ServerName localhost
Listen 127.0.0.1:{port}
PidFile {folder}/{port}.pid
DefaultRuntimeDir {folder}
ErrorLog {folder}/apache.log
LoadModule mpm_event_module /usr/lib/apache2/modules/mod_mpm_event.so
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
LoadModule wsgi_module /usr/lib/apache2/modules/mod_wsgi.so
User #{user}
Group #{group}
WSGISocketPrefix {folder}/wsgi{port}
WSGIDaemonProcess site processes=2 threads=4 home={folder}
WSGIScriptAlias / {folder}/mysite/wsgi.py process-group=site application-group=%{{GLOBAL}}
"""
# Apache does not serve as root.
USER = pwd.getpwnam("nobody") if os.getuid() == 0 else pwd.getpwuid(os.getuid())


def gunicorn(_: Path, port: int) -> list[str]:
    options = ["--log-level=warning", f"--bind=127.0.0.1:{port}", "--preload", "--workers=2"]
    return [sys.executable, "-m", "gunicorn", *options, "mysite.wsgi"]


def uwsgi(folder: Path, port: int) -> list[str]:
    options = [f"--http-socket=127.0.0.1:{port}", "--master", "--processes=2", "--die-on-term", f"--logto={folder}/uwsgi.log"]
    return ["uwsgi-core", "--plugin=python3", *options, "--module=mysite.wsgi"]


def mod_wsgi(folder: Path, port: int) -> list[str]:
    for path in [folder, *folder.rglob("*")]:
        with suppress(FileNotFoundError):
            os.lchown(path, USER.pw_uid, USER.pw_gid)
    configuration = folder / f"{port}.conf"
    configuration.write_text(_APACHE.format(port=port, folder=folder, user=USER.pw_uid, group=USER.pw_gid))
    return ["/usr/sbin/apache2", "-DFOREGROUND", "-f", str(configuration)]


Server = Callable[[Path, int], list[str]]
SERVERS: dict[str, Server] = {server.__name__: server for server in (gunicorn, uwsgi, mod_wsgi)}


class Deployed(Machine):
    """A server that can be started again."""

    def __init__(self, site: Site, server: Server, address: str, url: str) -> None:
        self.site, self.server, self.address, self.url = site, server, address, url
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.port = probe.getsockname()[1]
        self.start()
        site.callback(self.stop)

    def start(self) -> None:
        folder = self.site.folder
        environment = {**self.site.environment({}), "DATABASE_URL": self.url}
        environment["HOME"] = environment["XDG_RUNTIME_DIR"] = str(folder)
        environment["PYTHONPATH"] += os.pathsep + sysconfig.get_path("purelib")
        self.process = subprocess.Popen(self.server(folder, self.port), cwd=folder, env=environment, start_new_session=True)
        wait_for(self.answers, 90)

    def answers(self) -> bool:
        assert self.process.poll() is None, [log.read_text() for log in self.site.folder.glob("*.log")]
        with suppress(ConnectionError):
            return self.ask("/polls/")[0] == 200
        return False

    def has_node(self) -> bool:
        host, port = self.address.split(":")
        with socket.socket() as probe:
            return probe.connect_ex((host, int(port))) == 0

    def restart(self) -> None:
        self.process.send_signal(signal.SIGTERM)
        self.process.wait(60)
        wait_for(lambda: not self.has_node(), 60)
        self.start()


class Balancer(Machine):
    """Passes each request to the next machine that is in service."""

    def __init__(self, machines: list[Deployed]) -> None:
        self.serving, self.turns = list(machines), itertools.count()
        self.open: Counter[Deployed] = Counter()
        self.lock = threading.Lock()

    def ask(self, path: str, form: str | None = None) -> tuple[int, str]:
        with self.lock:
            machine = self.serving[next(self.turns) % len(self.serving)]
            self.open[machine] += 1
        try:
            return machine.ask(path, form)
        finally:
            with self.lock:
                self.open[machine] -= 1

    def restart(self, machine: Deployed) -> None:
        with self.lock:
            self.serving.remove(machine)
        wait_for(lambda: self.open[machine] == 0, 90)
        machine.restart()
        with self.lock:
            self.serving.append(machine)


def deploy(name: str, folder: Path) -> bool:
    with Site(folder) as site:
        site.fill()
        with (folder / "mysite/settings.py").open("a") as settings:
            settings.write(_SETTINGS)
        addresses = [programs.address() for _ in range(3)]
        joins = ["", *[f"&join={addresses[0]}"] * 2]
        machines = [
            Deployed(site, SERVERS[name], address, f"dqlite://./{directory}/main?address={address}{join}&exactly_once=on")
            for address, directory, join in zip(addresses, ("db", "db2", "db3"), joins)
        ]
        balancer = Balancer(machines)
        with quorate.Cluster(f"dqlite://{','.join(addresses)}/main", acquire_timeout=30) as cluster:

            def await_voters() -> None:
                wait_for(lambda: [node.role for node in cluster.nodes()] == [quorate.NodeRole.VOTER] * 3, 90)

            def restart_all() -> None:
                leader = cluster.leader()
                for machine in sorted(machines, key=lambda one: one.address != leader):
                    time.sleep(1)
                    balancer.restart(machine)
                    await_voters()

            await_voters()
            load = visit([balancer], restart_all)
    failed = f"{load.errors} of {load.requests:,} requests failed, and the longest took {load.longest:.1f} s"
    print(f"{name}: {failed}; {load.miscounted} of {load.votes:,} votes were miscounted", flush=True)
    return load.errors == load.miscounted == 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("servers", nargs="*", metavar="SERVER", help=f"{', '.join(SERVERS)}; all without one")
    results = []
    for name in parser.parse_args().servers or SERVERS:
        with tempfile.TemporaryDirectory(prefix="quorate-site-") as folder:
            results.append(deploy(name, Path(folder)))
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
