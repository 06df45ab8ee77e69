"""What the tests of the limits share."""

import json
import random
import re
import socket
import ssl
import subprocess
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

from dqlite_testing import DqliteNodes, default_program, wire
from processes import wait_for

PATIENCE = 30


def host():
    """Another run may have nodes in some of the subnets."""
    while True:
        subnet = f"127.91.{random.randint(1, 250)}"
        with suppress(OSError), socket.create_server((f"{subnet}.1", 9101)):
            return f"{subnet}.{random.randint(1, 250)}"


def until(what, condition):
    return wait_for(what, lambda: condition() or None)


def cli(*arguments, status=0):
    done = subprocess.run([default_program(), *arguments], capture_output=True, text=True, timeout=300)
    assert status in (done.returncode, None), done
    return done.stdout + done.stderr


def findings(url, *options):
    """Return the message and the advice of each problem and warning of `quorate check`, by level, code and subject."""
    found = [one for one in json.loads(cli("check", url, "--json", *options, status=None))["findings"] if one["code"] != "ok"]
    return {(one["level"], one["code"], one["subject"]): f"{one['message']}: {one['advice']}" for one in found}


def get(address, path):
    with socket.create_connection((address, 9101), PATIENCE) as link:
        link.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        return link.makefile().read().partition("\n\n")[2].strip()


def metric(address, name):
    return next(int(line.split()[1]) for line in get(address, "/metrics").splitlines() if line.startswith(f"{name} "))


class Certificates:
    def __init__(self, folder):
        self.folder = folder
        if not folder.exists():
            cli("certificates", folder)
        self.of_node = ["--ca", folder / "ca.crt", "--cert", folder / "node.crt", "--key", folder / "node.key"]

    def issue(self, name, role, *databases):
        cli("certificates", self.folder, "--name", name, "--role", role, *(f"--database={one}" for one in databases))

    def options(self, name="client"):
        files = self.folder
        return f"sslmode=verify-ca&sslrootcert={files}/ca.crt&sslcert={files}/{name}.crt&sslkey={files}/{name}.key"

    def context(self, name="client"):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.load_verify_locations(self.folder / "ca.crt")
        context.load_cert_chain(self.folder / f"{name}.crt", self.folder / f"{name}.key")
        return context


class Nodes(DqliteNodes):
    """`limits` has the beginning of each node's command."""

    def __init__(self, folder, quotas, limits=None, tls=None, storage=None):
        super().__init__(folder, host().rpartition(".")[0], len(quotas))
        self.quotas, self.limits, self.tls, self.storage = quotas, limits, tls, storage

    def host_of(self, index):
        return f"{self.host}.{index + 1}"

    def options(self, index):
        quota = ["--quota", self.quotas[index]] * bool(self.quotas[index])
        storage = ["--storage", self.storage] * bool(self.storage)
        return ["--monitor", f"{self.host_of(index)}:9101", *quota, *storage, *(self.tls.of_node if self.tls else [])]

    def named_leader(self, index):
        context = self.tls and self.tls.context()
        with suppress(OSError, wire.Failure), closing(wire.Client(self.address(index), 1, context)) as one:
            return one.leader().address

    def prefix(self, index):
        return self.limits[index] if self.limits else []

    def metric(self, name):
        return metric(self.host_of(self.leader()), f"quorate_data_{name}_bytes")

    def memory(self, index):
        """Return the limit, the kernel's figure, and the bytes of each owner."""
        text = get(self.host_of(index), "/metrics")
        found = re.findall(r'(?m)^quorate_memory_(?:(\w+)_bytes|bytes\{owner="(\w+)"\}) (\d+)', text)
        return {total or owner: int(size) for total, owner, size in found}

    def check(self):
        ended = [(node.poll(), node.output()[-2000:]) for node in self.processes if node and node.poll() is not None]
        assert not ended, ended


InMemory = partial(Nodes, storage="memory")


def preloading(name, fails):
    source, library = Path(__file__).with_name(name), fails.with_suffix(".so")
    subprocess.run(["cc", "-shared", "-fPIC", f'-DFAILS="{fails}"', "-o", library, source, "-ldl"], check=True)
    return ["env", f"LD_PRELOAD={library}"]
