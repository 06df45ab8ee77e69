"""The site of docs/django.md, as a project in a folder, served by gunicorn on one machine or on three."""

from __future__ import annotations

import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import programs
from clusters import wait_for

import quorate

_SETTINGS = """
import json, os
DEBUG, ALLOWED_HOSTS, TIME_ZONE, ROOT_URLCONF = False, ["*"], "Europe/Berlin", "polls.urls"
INSTALLED_APPS += ["polls"]
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
DATABASES = {"default": {"ENGINE": "quorate.django", "NAME": BASE_DIR / "db", **json.loads(os.environ["DATABASE"])}}
DATABASES["mirror"] = {**DATABASES["default"], "TEST": {"MIRROR": "default"}}
LOGGING = {"version": 1, "handlers": {"all": {"class": "logging.StreamHandler"}}}
LOGGING["root"] = {"handlers": ["all"], "level": "ERROR"}
"""
_FILL = """
from django.contrib.auth.models import User
from polls.models import Question
User.objects.create_superuser("admin", password="admin")
question = Question.objects.create(question_text="Tea?")
for text in ("Yes", "No", "Later"):
    question.choice_set.create(choice_text=text)
"""


class Site(ExitStack):
    """A new project with the app `polls`. A `database` has the settings that differ from a directory in the project."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder = folder
        subprocess.run([sys.executable, "-m", "django", "startproject", "mysite", folder], check=True)
        shutil.copytree(Path(__file__).parent / "polls", folder / "polls")
        with (folder / "mysite/settings.py").open("a") as settings:
            settings.write(_SETTINGS)

    def environment(self, database: dict[str, Any]) -> dict[str, str]:
        program = os.environ.get("QUORATE_PROGRAM") or Path(os.environ["QUORATE_LIBRARY"]).with_name("quorate")
        return {**os.environ, "DATABASE": json.dumps(database), "QUORATE_PROGRAM": str(program)}

    def manage(self, *arguments: str, typed: str = "", **database: Any) -> str:
        command, environment = [sys.executable, "manage.py", *arguments], self.environment(database)
        done = subprocess.run(command, cwd=self.folder, env=environment, input=typed, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def fill(self, **database: Any) -> None:
        """Create the tables, a user, and a question with three choices."""
        first = "" if (self.folder / "polls/migrations").exists() else "call_command('makemigrations', 'polls')\n"
        script = f"from django.core.management import call_command\n{first}call_command('migrate')\n{_FILL}"
        self.manage("shell", "--command", script, **database)

    def serve(self, *options: str, **database: Any) -> Machine:
        machine = Machine(self, options, database)
        self.callback(machine.stop)
        return machine

    def serve_on_three(self, *options: str, folder: str = "db", more: str = "", **database: Any) -> list[Machine]:
        """Make the directory of the project a cluster, without a request. The machine of the leader is the first.

        `more` has further options for the connection string.
        """
        addresses = [programs.address() for _ in range(3)]
        machines, joins = {}, ""
        for address, directory in zip(addresses, (folder, f"{folder}2", f"{folder}3")):
            name = f"dqlite://{self.folder}/{directory}/main?address={address}{joins}{more}"
            machines[address], joins = self.serve(*options, NAME=name, **database), f"&join={addresses[0]}"
        for address, machine in machines.items():
            machine.wait_for_node(address)
        with quorate.Cluster(f"dqlite://{','.join(addresses)}/main", acquire_timeout=30) as cluster:
            wait_for(lambda: [node.role for node in cluster.nodes()] == [quorate.NodeRole.VOTER] * 3, 90)
            return [machines.pop(cluster.leader()), *machines.values()]


class Machine:
    """gunicorn, and the node that it starts."""

    def __init__(self, site: Site, options: tuple[str, ...], database: dict[str, Any]) -> None:
        self.name = database.get("NAME", "")
        with socket.create_server(("127.0.0.1", 0), backlog=256) as listener:
            self.port, descriptor = listener.getsockname()[1], listener.fileno()
            command = [sys.executable, "-m", "gunicorn", "--log-level=warning", f"--bind=fd://{descriptor}", *options]
            self.process = subprocess.Popen(
                [*command, "mysite.wsgi"],
                cwd=site.folder,
                # gunicorn has a socket for its own commands in the home directory.
                env={**site.environment(database), "HOME": str(site.folder), "XDG_RUNTIME_DIR": str(site.folder)},
                pass_fds=[descriptor],
                start_new_session=True,
            )

    def ask(self, path: str, form: str | None = None) -> tuple[int, str]:
        """Send a request, and return the status and the page."""
        token = "t" * 32
        headers = {"Cookie": f"csrftoken={token}", "X-CSRFToken": token, "Content-Type": "application/x-www-form-urlencoded"}
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=90)
        try:
            connection.request("GET" if form is None else "POST", path, form, headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def wait_for_node(self, address: str) -> None:
        """Wait until Django has loaded, and has started the node. The search for a leader is limited, and begins after that."""
        host, _, port = address.partition(":")

        def listens() -> bool:
            assert self.process.poll() is None, "gunicorn has ended"
            with socket.socket() as probe:
                return probe.connect_ex((host, int(port))) == 0

        wait_for(listens, 90)

    def lead(self) -> None:
        """Make sure that this machine has the leader. On a starved host, the cluster may have elected another one."""
        address = self.name.partition("address=")[2].partition("&")[0]
        with quorate.Cluster(f"dqlite://{address}/main", acquire_timeout=30) as cluster:

            def leads() -> bool:
                if cluster.leader() != address:
                    # A node that is catching up is refused, and asked for again.
                    with suppress(quorate.DatabaseError):
                        cluster.transfer(next(node.id for node in cluster.nodes() if node.address == address))
                return cluster.leader() == address

            wait_for(leads, 60)

    def kill(self) -> None:
        """End all processes of a machine of the cluster at once, while it leads."""
        directory = self.name.removeprefix("dqlite://").partition("/main?")[0]
        nodes = []
        for command in Path("/proc").glob("[0-9]*/cmdline"):
            with suppress(OSError, UnicodeError):
                words = command.read_text().split("\0")
                if "host" in words and directory in (word.partition("-dqlite-")[0] for word in words):
                    nodes.append(int(command.parent.name))
        (node,) = nodes
        self.lead()
        # Stopped, it neither hands over its role when gunicorn dies, nor is it started again.
        os.kill(node, signal.SIGSTOP)
        os.killpg(self.process.pid, signal.SIGKILL)
        os.kill(node, signal.SIGKILL)
        self.process.wait()

    def stop(self) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
