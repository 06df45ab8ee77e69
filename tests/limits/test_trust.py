"""A revoked key is out, or somebody is told: by the node, by `check`, by the metrics and by `certificates`."""

import base64
import os
import re
import shutil
import subprocess

import pytest
import quorate
from dqlite_testing import Node
from support import PATIENCE, Certificates, Nodes, cli, findings, get, host, metric, until

REQUEST = "req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


class Machines(Nodes):
    """Each node has its own copy of the files."""

    def __init__(self, folder, tls, count):
        super().__init__(folder / "nodes", [None] * count, tls=tls)
        self.copies = [shutil.copytree(tls.folder, folder / f"tls{index}") for index in range(count)]

    def options(self, index):
        return ["--monitor", f"{self.host_of(index)}:9101", *Certificates(self.copies[index]).of_node]

    def as_(self, name="client", tls=None):
        return f"{self.url('shop').partition('?')[0]}?{(tls or self.tls).options(name)}"

    def send(self, *indexes):
        for index in indexes:
            shutil.copy(self.tls.folder / "ca.crt", self.copies[index])

    def digests(self):
        pages = (get(self.host_of(index), "/metrics") for index in range(self.count))
        return [re.search(r'quorate_tls_trust_info\{digest="(\w+)"', page)[1] for page in pages]


@pytest.fixture
def tls(tmp_path):
    tls = Certificates(tmp_path / "tls")
    tls.issue("leaked", "write", "shop")
    return tls


def is_admitted(url):
    try:
        quorate.connect(url).execute("SELECT 1").connection.close()
    except quorate.Error as error:
        assert error.kind == "tls" or "certificate" in str(error), error
        return False
    return True


def test_check_names_each_node_that_lacks_a_revocation(tmp_path, tls):
    with Machines(tmp_path, tls, 3) as nodes:
        assert findings(nodes.as_()) == {}
        cli("certificates", tls.folder, "--revoke", tls.folder / "leaked.crt")
        for reached in range(3):
            found = findings(nodes.as_())
            assert set(found) == {("problem", "revocation", nodes.address(index)) for index in range(reached, 3)}
            assert all('revocation of "leaked"' in text and "copy the current CA file" in text for text in found.values())
            assert len(set(nodes.digests())) == 1 + (reached > 0)
            # An administrator whose own file is old learns it from the other nodes.
            assert len(findings(nodes.as_(tls=Certificates(nodes.copies[2])))) == (3 - reached) * (reached > 0)
            nodes.send(reached)
        assert findings(nodes.as_()) == {} and not is_admitted(nodes.as_("leaked"))
        listing = cli("certificates", tls.folder, "--list")
        assert re.search(r"(?m)^revokes +leaked +expires 20\d\d-", listing) and listing.count("trusts") == 2
        assert listing == cli("certificates", tls.folder / "ca.crt", "--list") and nodes.digests()[0] in listing


def test_check_names_a_node_that_trusts_less(tmp_path):
    tls = Certificates(tmp_path / "tls")
    with Machines(tmp_path, tls, 3) as nodes:
        tls.issue("reports", "read", "shop")
        nodes.send(0, 2)
        ((key, text),) = findings(nodes.as_()).items()
        assert key == ("warning", "trust", nodes.address(1)) and "the issuer of roles" in text


@pytest.mark.parametrize("mistake", ["cut", "removed", "folder", "other key"])
def test_a_failed_reload_is_reported_until_it_is_mended(tmp_path, tls, mistake):
    with Machines(tmp_path, tls, 1) as nodes:
        file = nodes.copies[0] / ("node.key" if mistake == "other key" else "ca.crt")
        if mistake == "cut":
            file.write_text(file.read_text()[:-40])
        elif mistake == "other key":
            shutil.copy(tls.folder / "client.key", file)
        else:
            file.unlink()
            if mistake == "folder":
                file.mkdir()
        ((key, text),) = findings(nodes.as_()).items()
        assert key == ("problem", "reload", nodes.address(0)) and file.name in text
        assert metric(nodes.host_of(0), "quorate_tls_reload_failed") == 1
        if file.is_dir():
            file.rmdir()
        shutil.copy(tls.folder / file.name, file)
        assert findings(nodes.as_()) == {} and metric(nodes.host_of(0), "quorate_tls_reload_failed") == 0


def test_only_the_keys_are_private(tls):
    mask = os.umask(0)
    os.umask(mask)
    modes = {(path.suffix, path.stat().st_mode & 0o777) for path in tls.folder.iterdir()}
    assert modes == {(".crt", 0o644 & ~mask), (".key", 0o600)}


@pytest.mark.parametrize("new_has_roles", [False, True])
@pytest.mark.parametrize("order", [1, -1])
def test_an_issuer_that_outlives_its_ca_is_named(tmp_path, tls, order, new_has_roles):
    new = Certificates(tmp_path / "new")
    if new_has_roles:
        new.issue("app", "write", "shop")
    old_ca, end, old_issuer = (tls.folder / "ca.crt").read_text().partition("-----END CERTIFICATE-----\n")
    with Machines(tmp_path, new, 1) as nodes:
        ca, text = nodes.copies[0] / "ca.crt", (new.folder / "ca.crt").read_text()
        ca.write_text("".join([old_ca + end + old_issuer, text][::order]))
        ((key, told),) = findings(nodes.as_()).items()
        assert key[:2] == ("warning", "trust") and "also trusts the CA" in told and "overwrite" in told
        assert findings(nodes.as_(tls=Certificates(nodes.copies[0]))) == {}
        ca.write_text("".join([old_issuer, text][::order]))
        ((key, told),) = findings(nodes.as_()).items()
        assert key[:2] == ("warning", "trust") and f"remove certificate number {1 if order == 1 else 2 + new_has_roles}" in told
        assert "left over" in nodes.processes[0].output() and "left over" in cli("certificates", ca, "--list")
        assert metric(nodes.host_of(0), "quorate_tls_trust_faults") == 1


def test_only_the_node_that_has_missed_the_end_of_a_renewal_is_named(tmp_path, tls):
    with Machines(tmp_path, Certificates(tmp_path / "new"), 3) as nodes:
        with (nodes.copies[1] / "ca.crt").open("a") as ca:
            ca.write((tls.folder / "ca.crt").read_text())
        assert list(findings(nodes.as_())) == [("warning", "trust", nodes.address(1))]


def test_an_issuer_whose_key_was_replaced_is_named(tls):
    (tls.folder / "roles.key").unlink()
    tls.issue("app", "read", "shop")
    assert re.findall(r"remove certificate number (\d)", cli("certificates", tls.folder, "--list")) == ["2"]


def test_no_revocation_succeeds_without_an_effect(tmp_path, tls):
    other, ca = Certificates(tmp_path / "other"), tls.folder / "ca.crt"
    other.issue("app", "read", "shop")
    before = ca.read_text()
    (tmp_path / "issuer.crt").write_text(before[before.index("#") :])
    for file in (other.folder / "client.crt", other.folder / "app.crt", tmp_path / "issuer.crt"):
        cli("certificates", tls.folder, "--revoke", file, status=2)
    assert ca.read_text() == before
    (tmp_path / "both.crt").write_text("".join((tls.folder / f"{name}.crt").read_text() for name in ("leaked", "client")))
    cli("certificates", tls.folder, "--revoke", tmp_path / "both.crt")
    assert cli("certificates", tls.folder, "--list").count("revokes") == 2


class Company:
    """OpenSSL's CA, with a second one below it. `openssl verify` judges what a list revokes."""

    def __init__(self, folder):
        self.folder = folder
        folder.mkdir()
        self.run(f"{REQUEST} -x509 -days 99 -subj /CN=ca -keyout ca.key -out ca.crt")
        self.issue("sub", "ca", "basicConstraints=critical,CA:TRUE\nkeyUsage=keyCertSign,cRLSign", 1)
        self.issue("node", "ca", "extendedKeyUsage=serverAuth,clientAuth", 2)
        # Each issuer counts by itself, so a serial number alone names no certificate.
        for name, issuer in (("direct", "ca"), ("below", "sub")):
            self.issue(name, issuer, "extendedKeyUsage=clientAuth", 7)
        with (folder / "below.crt").open("a") as chain:
            chain.write((folder / "sub.crt").read_text())

    def run(self, words, check=True):
        return subprocess.run(["openssl", *words.split()], cwd=self.folder, check=check, capture_output=True, text=True)

    def issue(self, name, issuer, extensions, serial):
        (self.folder / "extensions").write_text(extensions)
        self.run(f"{REQUEST} -subj /CN={name} -keyout {name}.key -out request")
        signer = f"-CA {issuer}.crt -CAkey {issuer}.key -set_serial {serial}"
        self.run(f"x509 -req -in request {signer} -days 99 -extfile extensions -out {name}.crt")

    def list_of(self, issuer, revoked, more=""):
        settings = f"database=index\ndefault_md=sha256\ndefault_crl_days=30\ncertificate={issuer}.crt\nprivate_key={issuer}.key"
        kinds = "[odd]\n1.2.3.4=critical,ASN1:NULL\n[delta]\n2.5.29.27=critical,ASN1:INTEGER:1\n"
        (self.folder / "settings").write_text(f"[ca]\ndefault_ca=c\n[c]\n{settings}\n{kinds}")
        (self.folder / "index").write_text("")
        for name in revoked:
            self.run(f"ca -config settings -revoke {name}.crt")
        return self.run(f"ca -config settings -gencrl {more}").stdout

    def accepts(self, name, lists):
        (self.folder / "lists").write_text(lists)
        verified = self.run(f"verify -CAfile ca.crt -untrusted sub.crt -CRLfile lists -crl_check_all {name}.crt", False)
        return verified.returncode == 0


@pytest.fixture
def company(tmp_path):
    company = Company(tmp_path / "company")
    company.files, company.address = (Certificates(shutil.copytree(company.folder, tmp_path / "etc")), f"{host()}:9001")
    with Node(company.address, tmp_path / "data", tmp_path / "log", node_id=1, arguments=company.files.of_node) as company.node:
        company.node.wait_until_ready(PATIENCE)
        company.url = lambda name: f"dqlite://{company.address}/shop?{Certificates(company.folder).options(name)}"
        yield company


def give(company, lists):
    (company.files.folder / "ca.crt").write_bytes(((company.folder / "ca.crt").read_text() + lists).encode())


def test_a_standard_list_refuses_what_openssl_refuses(company):
    outcomes = set()
    for of_ca, of_sub in (([], []), (["direct"], []), ([], ["below"]), (["sub"], [])):
        lists = company.list_of("ca", of_ca) + company.list_of("sub", of_sub)
        for saved in (lists, "\ufeff" + lists.replace("\n", "\r\n")):
            give(company, saved)
            admitted = [is_admitted(company.url(name)) for name in ("direct", "below")]
            assert admitted == [company.accepts(name, lists) for name in ("direct", "below")]
            outcomes.add(tuple(admitted))
    assert len(outcomes) == 3 and "not honoured" not in company.node.output()


def test_the_list_of_an_earlier_ca_with_the_same_name_spares_the_new_one(company, tmp_path):
    earlier = Company(tmp_path / "earlier")
    give(company, (earlier.folder / "ca.crt").read_text() + earlier.list_of("ca", ["direct"]))
    shutil.copy(company.folder / "ca.crt", earlier.folder)
    assert is_admitted(company.url("direct")) and not is_admitted(company.url("direct").replace("/company/", "/earlier/"))


def test_an_expired_list_stops_nobody_else_and_ends_open_connections(company):
    with quorate.connect(company.url("direct")) as db:
        db.execute("CREATE TABLE t (n)")
        give(company, company.list_of("ca", ["direct"], "-crl_lastupdate 20200101000000Z -crl_nextupdate 20200201000000Z"))
        until("the end of the connection", lambda: "no longer trusts" in company.node.output())
        with pytest.raises(quorate.Error):
            db.execute("INSERT INTO t VALUES (1)")
    assert is_admitted(company.url("below")) and not is_admitted(company.url("direct"))


@pytest.mark.parametrize("fault", ["unknown extension", "delta", "broken", "amid a line", "label", "DER", "UTF-16"])
def test_a_list_that_is_not_honoured_is_refused(company, tmp_path, fault):
    lists = company.list_of("ca", ["direct"], {"unknown extension": "-crlexts odd", "delta": "-crlexts delta"}.get(fault, ""))
    saved = {
        "broken": lists.replace("\nMI", "\nAA", 1).encode(),
        "amid a line": f"list: {lists}".encode(),
        "label": lists.replace("X509 CRL", "CRL").encode(),
        "DER": base64.b64decode("".join(lists.splitlines()[1:-1])),
        "UTF-16": lists.encode("utf-16"),
    }.get(fault, lists.encode())
    (company.files.folder / "ca.crt").write_bytes((company.folder / "ca.crt").read_bytes() + saved)
    ((key, text),) = findings(company.url("below")).items()
    assert key[:2] == ("problem", "reload") and "is not honoured" in text
    start = "node", "--address", f"{host()}:9002", "--dir", tmp_path / "other", *company.files.of_node
    assert "is not honoured" in cli(*start, status=1)


def test_a_list_behind_a_last_line_without_its_break_is_honoured(company):
    ca = (company.folder / "ca.crt").read_text().rstrip()
    (company.files.folder / "ca.crt").write_text(ca + company.list_of("ca", ["direct"]))
    assert is_admitted(company.url("below")) and not is_admitted(company.url("direct"))


@pytest.mark.parametrize("name", ["client", "leaked"])
def test_a_node_refuses_the_certificate_of_a_client_as_its_own(tmp_path, tls, name):
    files = "--ca", tls.folder / "ca.crt", "--cert", tls.folder / f"{name}.crt", "--key", tls.folder / f"{name}.key"
    assert "is not for servers" in cli("node", "--address", f"{host()}:9001", "--dir", tmp_path / "data", *files, status=1)


def test_check_names_a_node_without_the_issuer_that_no_node_has(tmp_path):
    tls = Certificates(tmp_path / "tls")
    with Machines(tmp_path, tls, 1) as nodes:
        tls.issue("app", "read", "shop")
        ((key, text),) = findings(nodes.as_()).items()
        assert key == ("warning", "trust", nodes.address(0)) and "the issuer of roles" in text
        nodes.send(0)
        assert findings(nodes.as_()) == {}


def test_check_misses_no_list_that_only_its_own_file_has(company):
    old = company.list_of("ca", [], "-crl_lastupdate 20200101000000Z")
    new, plain = (company.list_of("ca", ["direct"]), (company.folder / "ca.crt").read_text())
    earlier = company.list_of("ca", ["direct"], "-crl_lastupdate 20210101000000Z")
    for of_node, own, lacks in (("", new, 1), (old, new, 1), (new, old, 0), (new, new, 0), (earlier, new, 0), ("", old, 0)):
        (company.files.folder / "ca.crt").write_text(plain + of_node)
        (company.folder / "ca.crt").write_text(plain + own)
        assert list(findings(company.url("below"))) == [("problem", "revocation", company.address)] * lacks


def test_a_database_beyond_the_role_has_the_documented_code(tmp_path, tls):
    with Machines(tmp_path, tls, 1) as nodes, pytest.raises(quorate.Error) as refusal:
        quorate.connect(nodes.as_("leaked").replace("/shop", "/wages")).execute("SELECT 1")
    assert refusal.value.code == 23
