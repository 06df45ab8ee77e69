"""Generated chains of certificates and passfiles, given to psql and to the driver, with a real PostgreSQL.

QUORATE_LOGIN_SEEDS=FIRST-END chooses the seeds; `make test-logins` runs many. With `pytest -s` it prints what differs.
"""

from __future__ import annotations

import os
import random
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest
import quorate

import generated_chains
from clusters import ROOT
from x509_writer import element, extension, general_name, identifier, sequence

sys.path.insert(0, str(ROOT / "bindings/testing"))

from cluster import loopback
from picodata_servers import SETTINGS, PicodataServers

SEEDS = range(*map(int, os.environ.get("QUORATE_LOGIN_SEEDS", "0-150").split("-")))
USERS = {"one": "first", "two": "se:c\\ond"}
# Lets the server load weak keys and signatures.
LAX = "openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\nCipherString = DEFAULT:@SECLEVEL=0\n"


class Server:
    """It has two addresses and a socket. The superuser needs no password."""

    def __init__(self, directory: Path) -> None:
        self.servers = PicodataServers(directory, loopback(), 1)
        self.hosts: list[str] = [self.servers.host, "127.255." + self.servers.host.split(".", 2)[2]]
        self.data, self.log = directory / "0", directory / "0.log"
        self.servers.create_data(self.data)
        (self.data / "pg_hba.conf").write_text(
            "local all postgres trust\nhost all postgres all trust\nlocal all all md5\nhost all all all md5\n"
        )
        self.settings = SETTINGS.format(host=",".join(self.hosts), port=5432) + f"unix_socket_directories = '{self.data}'\n"
        (self.data / "postgresql.auto.conf").write_text(self.settings)
        (self.data / "server.key").touch(0o600)
        (self.data / "openssl.cnf").write_text(LAX)
        self.servers.give_away(self.data)
        self.data.chmod(0o700)
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("OPENSSL_CONF", str(self.data / "openssl.cnf"))
            self.servers.restart(0)
        self.admin = quorate.connect(f"host={self.data} port=5432 user=postgres dbname=postgres", autocommit=True)
        self.admin.execute("SET password_encryption = md5")
        for user, password in USERS.items():
            self.admin.execute(f"CREATE ROLE {user} LOGIN PASSWORD '{password}'")
        self.number = 0

    def present(self, certificates: str, key: str) -> bool:
        """Have the server present these certificates. Return false if it cannot load them."""
        self.number += 1
        (self.data / "server.crt").write_text(certificates)
        (self.data / "server.key").write_text(key)
        (self.data / "postgresql.auto.conf").write_text(self.settings + f"ssl = on\ntests.number = {self.number}\n")
        self.log.write_text("")
        self.servers.processes[0].send_signal(signal.SIGHUP)
        for _ in range(1_000_000):
            if self.admin.execute("SELECT current_setting('tests.number', true)").fetchone() == (str(self.number),):
                # The server reads its certificates before it accepts another connection.
                assert driver(f"host={self.data} port=5432 user=postgres dbname=postgres") == ""
                return "SSL configuration was not reloaded" not in self.log.read_text()
        raise AssertionError("the server does not read its settings")

    def psql(self, options: str) -> str:
        """Return psql's error, or nothing if it logs in."""
        done = subprocess.run([self.servers.programs() / "psql", "-Xw", "-c", "", options], capture_output=True, text=True)
        return done.stderr.strip() if done.returncode else ""


def driver(options: str) -> str:
    """Return the driver's error, or nothing if it logs in."""
    try:
        with quorate.Pool(options, topology=False, dial_timeout=25, acquire_timeout=25) as pool:
            # Earlier cases may have had the same password refused.
            pool.reset()
            pool.query_row("SELECT 1")
    except quorate.Error as error:
        assert error.kind in ("tls", "config", "authentication", "connect"), error
        return str(error)
    return ""


@pytest.fixture(scope="module")
def running() -> Iterator[Server]:
    # The user of the server cannot enter pytest's directories.
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)
        server = Server(Path(directory))
        yield server
        server.admin.close()
        server.servers.end()


@pytest.fixture
def server(running: Server, monkeypatch: pytest.MonkeyPatch) -> Server:
    for name in [name for name in os.environ if name.startswith("PG")]:
        monkeypatch.delenv(name)
    return running


def judge_chain(server: Server, case: generated_chains.Case) -> tuple[str, str] | None:
    """Return the errors of psql and of the driver, or None if the server cannot present the chain."""
    with tempfile.TemporaryDirectory() as home, pytest.MonkeyPatch.context() as patch:
        patch.setenv("HOME", home)
        certificates, options = case.write(Path(home))
        if not server.present(certificates, case.chain[0].key.pem()):
            return None
        rest = "user=postgres dbname=postgres " + " ".join(f"{option}={value}" for option, value in options.items())
        address = server.hosts[0]
        return server.psql(f"hostaddr={address} host={case.host} {rest}"), driver(
            f"host={address} sslservername={case.host} {rest}"
        )


def test_no_chain_is_accepted_that_psql_refuses(server: Server) -> None:
    counts: Counter[str] = Counter()
    for seed in SEEDS:
        case = generated_chains.generate(seed)
        errors = judge_chain(server, case)
        if errors is None:
            counts["not loaded by the server"] += 1
            continue
        theirs, ours = errors
        verdict = {
            (0, 0): "both accept",
            (1, 1): "both refuse",
            (0, 1): "only psql accepts",
            (1, 0): "only the driver accepts",
        }[bool(theirs), bool(ours)]
        if verdict == "only the driver accepts" and case.has_namesakes():
            # OpenSSL takes the first certificate of the issuer's name, even if its key has not signed.
            case.rename_namesakes()
            if judge_chain(server, case) == ("", ""):
                verdict = "psql accepts once namesakes are renamed"
        counts[verdict] += 1
        if not verdict.startswith("both"):
            print(f"seed {seed}, {verdict}: {case}\n    {theirs or ours}")
    print(f"{len(SEEDS)} chains: {dict(counts)}")
    assert counts["only the driver accepts"] == 0
    # Neither the generator nor the driver may get there by refusing everything.
    assert counts["both refuse"] > len(SEEDS) / 5 and counts["both accept"] > max(
        len(SEEDS) / 5, 8 * counts["only psql accepts"]
    )


@pytest.mark.parametrize(
    ("point", "is_valid"),
    [
        (element(0xA0, general_name("subject:mine")), True),
        (element(0xA0, general_name("subject:other")), False),
        (element(0xA1, sequence(identifier("2.5.4.3"), element(0x0C, b"other"))), False),
    ],
    ids=["its directory name", "another directory name", "a name relative to the issuer"],
)
def test_a_list_counts_only_at_its_distribution_point(
    server: Server, monkeypatch: pytest.MonkeyPatch, point: bytes, is_valid: bool
) -> None:
    named = extension("2.5.29.31", sequence(sequence(element(0xA0, element(0xA0, general_name("subject:mine"))))))
    monkeypatch.setitem(generated_chains.OTHER_EXTENSIONS, "point", named)
    monkeypatch.setitem(generated_chains.LIST_EXTENSIONS, "point", extension("2.5.29.28", sequence(element(0xA0, point)), True))
    root = generated_chains.Certificate("root", "root", 1, other="point", is_trusted=True)
    own = generated_chains.Certificate(generated_chains.HOST, "server", 2, root, is_ca=False, other="point")
    case = generated_chains.Case([own, root], lists=[generated_chains.RevocationList(root, 2, other="point")])
    errors = judge_chain(server, case)
    assert errors is not None and [not error for error in errors] == [is_valid] * 2, errors


def generate_passfile(rng: random.Random, hosts: list[str]) -> str:
    def line() -> str:
        passwords = [password.replace("\\", "\\\\").replace(":", "\\:") for password in USERS.values()]
        fields = [
            rng.choice(
                [*hosts, *hosts, "*", "*", "\\*", "localhost", hosts[1][:-1], hosts[1] + "0", "127.*", hosts[-1].upper()]
            ),
            rng.choice(["*"] * 5 + ["5432"] * 3 + ["543", "", "5\\432"]),
            rng.choice(["*"] * 6 + ["postgres", "postgres", "Postgres", "template1"]),
            rng.choice(["*"] * 5 + ["one", "one", "two", "ONE"]),
            rng.choice([*passwords * 4, "", "", "wrong", "first ", "first:more", "f\\irst", "se:c\\ond"]),
        ]
        return rng.choice([""] * 12 + ["#"]) + ":".join(fields[: rng.choice([5] * 12 + [4])])

    end = rng.choice(["\n", "\n", "\r\n"])
    return end.join(line() for _ in range(rng.randint(2, 12))) + rng.choice([end, end, "", "\r"])


def test_no_password_is_sent_that_psql_keeps(server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    counts: Counter[str] = Counter()
    hosts = [str(tmp_path / "absent"), *server.hosts, str(server.data)]
    # The last has a socket's directory as the name of an address, and a line for it in capitals.
    for seed in [*SEEDS, 829300039]:
        rng = random.Random(seed)
        for name in (".pgpass", "passfile"):
            (tmp_path / name).write_bytes(generate_passfile(rng, hosts).encode())
            (tmp_path / name).chmod(rng.choice([0o600] * 12 + [0o640, 0o604]))
        # Nothing listens at the first of `hosts`.
        given = [hosts[0]] * rng.randint(0, 1) + rng.sample(hosts[1:], rng.randint(1, 2))
        option = "hostaddr" if set(given) <= set(server.hosts) and rng.random() < 0.3 else "host"
        settings = [
            f"{option}={','.join(given)}",
            f"user={rng.choice(['one', 'one', 'two'])}",
            "dbname=postgres",
            "sslmode=disable",
        ]
        if option == "hostaddr" and seed % 2:
            # The passfile knows each address by another name.
            settings.append(f"host={','.join(hosts[(hosts.index(one) + 1) % len(hosts)] for one in given)}")
        settings += [f"passfile={tmp_path}/passfile"] * rng.randint(0, 1)
        rng.shuffle(settings)
        in_service = rng.choice([0, 0, 2, 5])
        (tmp_path / ".pg_service.conf").write_text(
            "\n".join(["[other]", "password=first", "[app]", *settings[:in_service], ""])
        )
        options = " ".join(["service=app"] * bool(in_service) + settings[in_service:])
        theirs, ours = (
            "the right one" if not error else "a wrong one" if "password authentication failed" in error else "none"
            for error in (server.psql(options), driver(options))
        )
        counts[f"both send {ours}" if ours == theirs else f"psql sends {theirs}, the driver {ours}"] += 1
        if ours != theirs:
            files = [(tmp_path / name).read_bytes() for name in (".pgpass", "passfile")]
            print(f"seed {seed}: psql sends {theirs}, the driver {ours}: {settings} {files}")
    print(f"{sum(counts.values())} passfiles: {dict(counts)}")
    assert set(counts) == {"both send the right one", "both send a wrong one", "both send none"}
