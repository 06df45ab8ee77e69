"""A certificate with a role can do what docs/logins.md says, and nothing else."""

import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest
import quorate
from cases import SCHEMA, Generator
from client import Client
from dqlite_testing import ROOT, Node, default_program, wire
from dqlite_testing.wire import Failure, text, word
from support import PATIENCE, Certificates, cli, host, until

AUTH, MISUSE = 23, 21
ROLES = ("read", "write", "backup")
EXTENSIONS = (ROOT / "engine/src/extensions.h").read_text()
TABLE = (ROOT / "engine/src/limits/roles.h").read_text()
ACTIONS = {name: int(number) for name, number in re.findall(r"#define (COPY_\w+) (\d+)", EXTENSIONS)}
# In the order of their numbers.
OF_DQLITE = """LEADER CLIENT HEARTBEAT OPEN PREPARE EXEC QUERY FINALIZE EXEC_SQL QUERY_SQL INTERRUPT CONNECT ADD
    PROMOTE_OR_ASSIGN REMOVE DUMP CLUSTER TRANSFER DESCRIBE WEIGHT"""
TYPES = {f"DQLITE_REQUEST_{name}": number for number, name in enumerate(OF_DQLITE.split())}
TYPES |= {name: int(number) for name, number in re.findall(r"#define (REQUEST_(?!COPY)\w+) (\d+)", EXTENSIONS)}
DECISIONS = dict(re.findall(r"(?m)^(?:REQUEST|ACTION)\((\w+), (.*)\)", TABLE))


class Site:
    def __init__(self, folder, **more):
        self.tls = Certificates(folder / "tls")
        for role in ROLES:
            self.tls.issue(role, role, *["shop", "tenant_*"] * (role != "backup"))
        self.node = Node(f"{host()}:9001", folder / "data", folder / "log", node_id=1, arguments=self.tls.of_node, **more)
        self.node.wait_until_ready(PATIENCE)

    def url(self, name, database="shop"):
        return f"dqlite://{self.node.address}/{database}?{self.tls.options(name)}"

    def connect(self, name, database=None, is_native=False):
        client = Client(self.node.address, PATIENCE, self.tls.context(name))
        if database:
            client.ask(wire.OPEN, text(database) + word(0) + text(""), extra=wire.OPENS_NATIVE * is_native)
        return closing(client)

    def state(self):
        """The log's end, the term, the names of the databases, and the members."""
        with self.connect("client") as client:
            return client.ask(wire.COPY, bytes(32)), client.roles()


@pytest.fixture
def site(tmp_path):
    site = Site(tmp_path)
    with site.node:
        for database, sql in (("shop", SCHEMA), ("secrets", "CREATE TABLE secret AS SELECT 'secret'")):
            with site.connect("client", database) as client:
                client.exec(sql)
        yield site
        assert site.node.poll() is None, site.node.output()


def failure_of(client, kind, body):
    try:
        # The node holds that question until the next request.
        client.ask(kind, body, interrupts=(kind, body[:8]) == (wire.COPY, word(ACTIONS["COPY_AWAIT_CHANGES"])))
    except Failure as failure:
        return failure
    return Failure(0, "")


def test_each_request_has_a_decision(site):
    assert DECISIONS.keys() == TYPES.keys() | ACTIONS.keys()
    with site.connect("client", "shop", is_native=True) as client:
        for kind in set(range(256)) - {*TYPES.values(), wire.COPY}:
            assert failure_of(client, kind, bytes(32)).message == "unrecognized request type", kind
        for action in set(range(64)) - set(ACTIONS.values()):
            assert failure_of(client, wire.COPY, word(action) + bytes(24)).code == MISUSE, action


@pytest.mark.parametrize("opened", ["nothing", "plain", "native"])
@pytest.mark.parametrize("role", ROLES)
def test_a_node_follows_the_table(site, role, opened):
    before = site.state()
    decided = {(TYPES.get(name, wire.COPY), ACTIONS.get(name)): decision for name, decision in DECISIONS.items()}
    requests = [(kind, None) for kind in range(256) if kind not in (wire.COPY, wire.CONNECT)]
    with site.connect(role, "shop" * (opened != "nothing"), opened == "native") as client:
        for kind, action in requests + [(wire.COPY, action) for action in range(64)]:
            decision = decided.get((kind, action), "NONE")
            for database in ("shop", "secrets") if "NAMED" in decision else ("",):
                body = (b"" if action is None else word(action) + bytes(16)) + text(database) + bytes(16)
                is_allowed = role.upper() in decision and (database != "secrets" or role == "backup")
                assert (failure_of(client, kind, body).code != AUTH) == is_allowed, (kind, action, database)
    with site.connect(role) as client, pytest.raises(ConnectionError):
        client.ask(wire.CONNECT, word(2) + text("127.0.0.1:1"))
    assert site.state() == before
    until("the refusal in the log", lambda: f'"{role}" has the role' in site.node.output())
    assert site.node.output().count("refused a request") < 5


def test_generated_requests_of_a_reader_change_nothing_and_learn_nothing(site, monkeypatch, is_long):
    before, generator, read, seen = site.state(), Generator(91, is_heavy=False), Client.read_message, []

    def read_message(client, *deadline):
        message = read(client, *deadline)
        assert b"secret" not in message.body
        seen.append("refused" if b"has the role" in message.body else message.kind)
        return message

    with monkeypatch.context() as patch:
        patch.setattr(Client, "read_message", read_message)
        for case in (case for _ in range(4 if is_long else 1) for case in generator.round()):
            with site.connect("read", "shop" * case.opens, case.native is not None) as client, suppress(OSError):
                client.patience = 0.5
                for request, form in zip(case.requests, case.native or [(0, False)] * len(case.requests)):
                    with suppress(Failure):
                        client.ask(*request, *form)
                client.socket.sendall(case.rest)
        with site.connect("read") as client:
            assert b"shop" in client.ask(wire.COPY, bytes(32))
    print(f"{len(seen)} answers, {seen.count('refused')} refused, {seen.count(wire.ROWS)} with rows")
    assert seen.count("refused") > 100 and seen.count(wire.ROWS) > 1000
    assert site.state() == before


def test_programs_work_within_their_roles(site, tmp_path):
    for database in ("shop", "tenant_7"):
        with quorate.Pool(site.url("write", database) + "&exactly_once=on") as pool:
            pool.exec("CREATE TABLE sale (a)")
            pool.exec("INSERT INTO sale VALUES (1)")
        with quorate.connect(site.url("read", database) + "&exactly_once=on") as reader:
            assert reader.execute("SELECT a FROM sale").fetchall() == [(1,)]
            assert re.search(r"(?m)certificate$[\s\S]*,read$", cli("sql", site.url("client"), ".sessions"))
    for sql in ("DELETE FROM sale", "BEGIN IMMEDIATE", "VACUUM", "PRAGMA user_version = 1", "CREATE TEMP TABLE x (a)"):
        assert "may not write" in cli("sql", site.url("read"), sql, status=1)
    for database in ("secrets", "tenant", "shops", "Shop"):
        assert "may not use the database" in cli("sql", site.url("write", database), "SELECT 1", status=1)
    assert "no such database" in cli("sql", site.url("read", "tenant_8"), "SELECT 1", status=1)
    assert "not authorized" in cli("sql", site.url("write"), ".sessions", status=1)
    cli("backup", site.url("backup", ""), tmp_path / "backup")
    assert list((tmp_path / "backup").rglob("secrets*"))


def test_a_backup_names_the_role_that_it_needs(site, tmp_path):
    said = cli("backup", site.url("read", ""), tmp_path / "backup", "--database", "shop", status=1)
    assert said.count("needs a certificate with the role backup") == 1 and "~backup" not in said


def test_a_check_names_the_certificate_that_it_needs(site):
    said = subprocess.run([default_program(), "check", site.url("read")], capture_output=True, text=True).stdout
    assert "without a role" in said and "check again" not in said


def test_the_shell_of_go_dqlite_works_with_a_role(site):
    def shell(name, sql):
        # It trusts what is in the file of its certificate.
        files = site.tls.folder
        (files / "both").write_text((files / f"{name}.crt").read_text() + (files / "ca.crt").read_text())
        command = ["dqlite", "-s", site.node.address, "-c", files / "both", "-k", files / f"{name}.key", "shop", sql]
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=PATIENCE).stdout

    assert shell("write", "CREATE TABLE sale AS SELECT 42 AS a").strip() == ""
    assert shell("read", "SELECT a FROM sale").strip() == "42"
    assert "may not write" in shell("read", "DELETE FROM sale")


@pytest.mark.parametrize("name", ["client", "read"])
def test_a_revoked_certificate_loses_its_connections_and_no_other_does(site, name):
    def is_closed(client):
        with suppress(OSError):
            return not client.leader()
        return True

    with site.connect(name, "shop") as leaked, site.connect("write", "shop") as other:
        cli("certificates", site.tls.folder, "--revoke", site.tls.folder / f"{name}.crt")
        # Python's ssl leaves a reset in OpenSSL's errors of the thread, and would raise it again for the other socket.
        with ThreadPoolExecutor(1) as thread:
            thread.submit(until, "the end of the connection", lambda: is_closed(leaked)).result()
        other.exec("DELETE FROM t")
    assert "revoked" in cli("sql", site.url(name) + "&timeout=3s", "SELECT 1", status=1).lower()
    cli("sql", site.url("backup"), "SELECT 1")
    cli("certificates", site.tls.folder, "--revoke", site.tls.folder / "node.crt", status=2)


def test_openssl_takes_no_role_for_a_client(site):
    for name in ("client", *ROLES):
        command = ["openssl", "verify", "-purpose", "sslclient", "-CAfile", "ca.crt", f"{name}.crt"]
        assert (subprocess.run(command, cwd=site.tls.folder).returncode == 0) == (name == "client")
