"""A PostgreSQL server whose TLS settings change from test to test, and the certificates that OpenSSL makes for it."""

from __future__ import annotations

import base64
import hashlib
import hmac
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

from clusters import ROOT, wait_for
from tls_cases import CERTIFICATES, SERVERS

sys.path.insert(0, str(ROOT / "bindings/testing"))

import quorate
from cluster import loopback
from picodata_servers import SETTINGS, PicodataServers

PASSWORD = "T0psecret"
ACCESS = """local all postgres trust
hostssl all certified all cert
hostnossl all only_tls all reject
hostssl all only_plain all reject
host all md5 all md5
host all cleartext all password
host all postgres all trust
host all all all scram-sha-256
local all all scram-sha-256
"""


def make_certificates(directory: Path) -> None:
    """Write NAME.crt, with its intermediate certificate, and NAME.key for each of CERTIFICATES."""

    def openssl(command: str) -> None:
        subprocess.run(["openssl", *command.split()], cwd=directory, check=True, capture_output=True)

    for name, one in CERTIFICATES.items():
        kind = f"ec -pkeyopt ec_paramgen_curve:{one.key}" if one.key.startswith("P-") else one.key
        request = f"req -new -nodes -newkey {kind} -keyout {name}.key -subj /CN={one.name}"
        if one.issuer is None:
            openssl(f"{request} -x509 -out {name}.crt")
            continue
        openssl(f"{request} -out request")
        (directory / "extensions").write_text(one.extensions)
        flags = one.flags + " -extfile extensions" * bool(one.extensions)
        openssl(f"x509 -req -in request -CA {one.issuer}.crt -CAkey {one.issuer}.key -CAcreateserial -out {name}.crt {flags}")
        if CERTIFICATES[one.issuer].issuer is not None:
            with open(directory / f"{name}.crt", "a") as chain:
                chain.write((directory / f"{one.issuer}.crt").read_text())
    openssl("ec -in user-521.key -out sec1.key")
    openssl("pkey -in user-v1.key -aes256 -passout pass:secret -out locked.key")
    (directory / "roots.crt").write_text((directory / "root.crt").read_text() + (directory / "root521.crt").read_text())
    (directory / "with-root.crt/.postgresql").mkdir(parents=True)
    shutil.copy(directory / "root.crt", directory / "with-root.crt/.postgresql")


def scram_secret(iterations: int) -> str:
    """Return what PostgreSQL 16 stores for the password with this `scram_iterations`."""
    salt = b"0123456789abcdef"
    salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), salt, iterations)
    keys = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest(), hmac.digest(salted, b"Server Key", "sha256")
    return "SCRAM-SHA-256${}:{}${}:{}".format(iterations, *(base64.b64encode(part).decode() for part in (salt, *keys)))


class TlsServer:
    """`files` has the certificates and the keys for clients, `data` the server's socket."""

    def __init__(self, directory: Path) -> None:
        self.files, self.data = directory / "files", directory / "0"
        self.files.mkdir()
        make_certificates(self.files)
        self.servers = PicodataServers(directory, loopback(), 1)
        self.host: str = self.servers.host
        self.servers.create_data(self.data)
        shutil.copytree(self.files, self.data / "tls")
        (self.data / "pg_hba.conf").write_text(ACCESS)
        self._write("no TLS")
        self.servers.give_away(self.data)
        self.data.chmod(0o700)
        self.servers.restart(0)
        for name in ("scram", "cleartext", "only_tls", "only_plain", "certified"):
            self.sql(f"CREATE ROLE {name} LOGIN PASSWORD '{PASSWORD}'")
        self.sql(f"CREATE ROLE md5 LOGIN PASSWORD 'md5{hashlib.md5(f'{PASSWORD}md5'.encode()).hexdigest()}'")
        self.sql(f"CREATE ROLE scram600000 LOGIN PASSWORD '{scram_secret(600_000)}'")

    def sql(self, text: str) -> list[Any]:
        """Run a statement as the superuser, on a new connection."""
        with quorate.Pool(f"host={self.data} port=5432 user=postgres dbname=postgres topology=off") as pool:
            return list(pool.query(text))

    def _write(self, name: str) -> None:
        settings = {"ssl": "on", "ssl_ca_file": "tls/roots.crt", "unix_socket_directories": self.data, "tests.name": name}
        settings.update(SERVERS[name])
        settings.pop("host", None)
        if certificate := settings.pop("certificate", None):
            settings.update(ssl_cert_file=f"tls/{certificate}.crt", ssl_key_file=f"tls/{certificate}.key")
        lines = "".join(f"{setting} = '{value}'\n" for setting, value in settings.items())
        (self.data / "postgresql.auto.conf").write_text(SETTINGS.format(host=self.host, port=5432) + lines)
        self.name = name

    def become(self, name: str) -> None:
        """Apply the settings of one of SERVERS."""
        if name != self.name:
            self._write(name)
            self.sql("SELECT pg_reload_conf()")
            # The server reads its certificates before it accepts another connection.
            wait_for(lambda: self.sql("SHOW tests.name") == [(name,)])
            assert "SSL configuration was not reloaded" not in (self.data.parent / "0.log").read_text()
