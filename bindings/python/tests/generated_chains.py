"""Chains of certificates from a seed: a sound chain, then a few changes to its certificates and revocation lists."""

from __future__ import annotations

import dataclasses
import random
import subprocess
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from x509_writer import (
    NULL,
    TRUE,
    Key,
    bits,
    day,
    element,
    extension,
    general_name,
    identifier,
    integer,
    key,
    name,
    pem,
    sequence,
)

HOST, ADDRESS = "db.test.example", "10.1.2.3"
SIGNATURE, ENCIPHERMENT, AGREEMENT, CERT_SIGN, CRL_SIGN = 0, 2, 4, 5, 6
SERVER, CLIENT, ANY = "1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2", "2.5.29.37.0"
OTHER_EXTENSIONS = {
    "unknown": extension("1.2.3.4", NULL),
    "unknown, critical": extension("1.2.3.4", NULL, True),
    "policy, critical": extension("2.5.29.32", sequence(sequence(identifier("1.2.3.5"))), True),
    "explicit policy": extension("2.5.29.36", sequence(integer(0, 0x80)), True),
    "issuer's names, critical": extension("2.5.29.18", sequence(general_name("dns:ca.example")), True),
    "proxy": extension("1.3.6.1.5.5.7.1.14", sequence(sequence(identifier("1.3.6.1.5.5.7.21.1")))),
    "Netscape client": extension("2.16.840.1.113730.1.1", bits(0)),
    "Netscape server": extension("2.16.840.1.113730.1.1", bits(1)),
    "Netscape CA": extension("2.16.840.1.113730.1.1", bits(5)),
    "malformed distribution point": extension("2.5.29.31", NULL),
    "usage twice": extension("2.5.29.15", bits(SIGNATURE, CERT_SIGN, CRL_SIGN)) * 2,
}


def point(address: str) -> bytes:
    return element(0xA0, element(0xA0, general_name(f"uri:{address}")))


LIST_EXTENSIONS = {
    "unknown, critical": extension("1.2.3.4", NULL, True),
    "delta": extension("2.5.29.27", integer(1), True),
    "only CAs": extension("2.5.29.28", sequence(b"\x82\x01\xff"), True),
    "only others": extension("2.5.29.28", sequence(b"\x81\x01\xff"), True),
    "some reasons": extension("2.5.29.28", sequence(b"\x83\x02\x06\x40"), True),
    "indirect": extension("2.5.29.28", sequence(b"\x84\x01\xff"), True),
    "at a": extension("2.5.29.28", sequence(point("file:a")), True),
    "at b": extension("2.5.29.28", sequence(point("file:b")), True),
}


@dataclass(eq=False)
class Certificate:
    name: str
    owner: str
    """Whose key it has."""
    serial: int
    issuer: Certificate | None = None
    version: int = 3
    kind: str = "P-256"
    hash: str = "SHA-256"
    days: tuple[int, int] = (-9, 9)
    is_ca: bool | None = True
    path_length: int | None = None
    usage: tuple[int, ...] = ()
    purposes: tuple[str, ...] = ()
    names: tuple[str, ...] = ()
    email: str = ""
    permitted: tuple[str, ...] = ()
    excluded: tuple[str, ...] = ()
    other: str = ""
    list_at: str = ""
    issuer_id: str = "key"
    """How it identifies its issuer, besides by name."""
    is_forged: bool = False
    is_trusted: bool = False
    is_sent: bool = True

    @property
    def key(self) -> Key:
        return key(self.kind, self.owner)

    @property
    def subject(self) -> bytes:
        return name(self.name, self.email)

    def extensions(self) -> bytes:
        issuer = self.issuer or self
        ids = {
            "key": element(0x80, issuer.key.id),
            "wrong key": element(0x80, b"another"),
            "serial": element(0xA1, element(0xA4, (issuer.issuer or issuer).subject)) + integer(issuer.serial, 0x82),
            "wrong serial": element(0xA1, element(0xA4, (issuer.issuer or issuer).subject)) + integer(999, 0x82),
        }
        trees = [(0xA0, self.permitted), (0xA1, self.excluded)]
        limits = [element(tag, *(sequence(general_name(one)) for one in tree)) for tag, tree in trees if tree]
        length = b"" if self.path_length is None else integer(self.path_length)
        wanted = [
            (self.issuer_id, extension("2.5.29.14", element(0x04, self.key.id))),
            (self.issuer_id, extension("2.5.29.35", sequence(ids.get(self.issuer_id, b"")))),
            (self.is_ca is not None, extension("2.5.29.19", sequence(TRUE * bool(self.is_ca), length), True)),
            (self.usage, extension("2.5.29.15", bits(*self.usage or [0]), True)),
            (self.purposes, extension("2.5.29.37", sequence(*map(identifier, self.purposes)))),
            (self.names, extension("2.5.29.17", sequence(*map(general_name, self.names)))),
            (limits, extension("2.5.29.30", sequence(*limits), True)),
            (self.list_at, extension("2.5.29.31", sequence(sequence(point(self.list_at))))),
            (self.other, OTHER_EXTENSIONS.get(self.other, b"")),
        ]
        return b"".join(encoded for is_wanted, encoded in wanted if is_wanted)

    def pem(self) -> str:
        issuer = self.issuer or self
        fields = [integer(self.serial), issuer.key.algorithm(self.hash), issuer.subject, sequence(*map(day, self.days))]
        fields += [self.subject, self.key.public]
        if self.version == 3:
            extensions = self.extensions()
            fields = [element(0xA0, integer(2)), *fields, element(0xA3, sequence(extensions)) if extensions else b""]
        return pem("CERTIFICATE", issuer.key.sign(fields, self.hash, self.is_forged))


@dataclass
class RevocationList:
    issuer: Certificate
    version: int
    days: tuple[int, int | None] = (-5, 5)
    revoked: tuple[int, ...] = (77,)
    hash: str = "SHA-256"
    other: str = ""
    has_critical_entry: bool = False
    is_forged: bool = False
    is_in_ca_file: bool = False

    def pem(self) -> str:
        is_new = self.version == 2 or bool(self.other) or self.has_critical_entry
        more = sequence(extension("1.2.3.4", NULL, True)) * self.has_critical_entry
        entries = [sequence(integer(serial), day(-6), more) for serial in self.revoked]
        fields = [integer(1) * is_new, self.issuer.key.algorithm(self.hash), self.issuer.subject]
        fields += [day(offset) for offset in self.days if offset is not None] + [sequence(*entries)] * bool(entries)
        extensions = extension("2.5.29.20", integer(2)) + LIST_EXTENSIONS.get(self.other, b"")
        fields.append(element(0xA0, sequence(extensions)) * is_new)
        return pem("X509 CRL", self.issuer.key.sign(fields, self.hash, self.is_forged))


TREES = [
    ("dns:test.example",),
    ("dns:.TEST.example",),
    (f"dns:{HOST}",),
    ("dns:est.example",),
    ("dns:other.example",),
    ("dns:other.example", "dns:example"),
    ("ip:10.0.0.0.255.0.0.0",),
    ("ip:192.168.0.0.255.255.0.0",),
    ("email:test.example",),
    ("email:.example",),
    (f"subject:{HOST}",),
]
# The values that a change gives to a field of any certificate, of a CA, of the server's, and of a list.
OF_ANY: dict[str, list[Any]] = {
    "version": [1],
    "kind": ["P-384", "Ed25519", "RSA-2048", "RSA-1024"],
    "hash": ["SHA-1", "SHA-384"],
    "days": [(-9, -1), (1, 9), (9, -9)],
    "is_ca": [True, False, None],
    "usage": [(SIGNATURE,), (ENCIPHERMENT,), (AGREEMENT,), (CERT_SIGN,), (CRL_SIGN,), (SIGNATURE, CERT_SIGN, CRL_SIGN)],
    "purposes": [(SERVER,), (CLIENT,), (ANY,), (CLIENT, SERVER)],
    "other": list(OTHER_EXTENSIONS),
    "email": ["dba@test.example", "dba@other.org"],
    "issuer_id": ["", "serial", "wrong key", "wrong serial"],
    "list_at": ["file:a"],
    "is_forged": [True],
    "is_trusted": [True, False],
}
OF_CA: dict[str, list[Any]] = {
    "kind": ["P-192", "RSA-1024", "RSA-2048"],
    "path_length": [0, 1, 2],
    "permitted": TREES,
    "excluded": TREES,
    "names": [("dns:ca.other.example",)],
    "is_sent": [True, False],
}
OF_SERVER: dict[str, list[Any]] = {
    "name": ["other.example", "*.test.example", "*.example", HOST.upper(), ADDRESS, "db", "root"],
    "names": [
        (),
        ("dns:other.example",),
        ("dns:*.test.example",),
        ("dns:d*.test.example",),
        ("dns:*.example",),
        (f"ip:{ADDRESS}",),
        (f"dns:{ADDRESS}",),
        ("ip:10.9.9.9",),
        ("email:dba@other.org",),
        ("dns:other.example", f"dns:{HOST.upper()}"),
    ],
}
OF_LIST: dict[str, list[Any]] = {
    "days": [(-5, -1), (1, 5), (-5, None), (-2, 5), (-8, 5)],
    "revoked": [(), (1,), (2,), (3,), (77, 200), (200,)],
    "hash": ["SHA-1", "SHA-384"],
    "other": list(LIST_EXTENSIONS),
    "has_critical_entry": [True],
    "is_forged": [True],
    "is_in_ca_file": [True],
}


@dataclass
class Case:
    chain: list[Certificate]
    """From the server's certificate to the root."""
    others: list[Certificate] = field(default_factory=list)
    """Further ones, which come first in the files."""
    lists: list[RevocationList] = field(default_factory=list)
    mode: str = "verify-full"
    host: str = HOST
    ca_in: str = "sslrootcert"
    lists_in: str = "sslcrl"
    changes: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        lists = f", lists in {self.lists_in}" if self.lists else ""
        return (
            f"{self.mode} for {self.host}, {len(self.chain)} certificates, CA in {self.ca_in}{lists}: {'; '.join(self.changes)}"
        )

    def write(self, home: Path) -> tuple[str, dict[str, str]]:
        """Write the client's files. Return the server's certificates, and the client's options."""
        texts = {one: one.pem() for one in self.others + self.chain}
        own = self.chain[0]
        sent = texts[own] + "".join(text for one, text in texts.items() if one.is_sent and one is not own)
        trusted = "".join(text for one, text in texts.items() if one.is_trusted)
        trusted += Certificate("unrelated", "unrelated", 99).pem() + "".join(
            one.pem() for one in self.lists if one.is_in_ca_file
        )
        (home / ".postgresql").mkdir()
        options = {"sslmode": self.mode}

        def place(option: str, default: str) -> Path:
            if option == "home":
                return home / ".postgresql" / default
            options[option] = str(home / option)
            return home / option

        place(self.ca_in, "root.crt").write_text(trusted)
        lists = [one.pem() for one in self.lists if not one.is_in_ca_file]
        if lists and self.lists_in == "sslcrldir":
            directory = place(self.lists_in, "")
            directory.mkdir()
            for number, text in enumerate(lists):
                (directory / f"{number}.crl").write_text(text)
            subprocess.run(["openssl", "rehash", directory], check=True, capture_output=True)
        elif lists:
            place(self.lists_in, "root.crl").write_text("".join(lists))
        return sent, options

    def has_namesakes(self) -> bool:
        """Report whether certificates with different keys have the same name."""
        every = self.others + self.chain
        return len({one.subject for one in every}) < len({(one.subject, one.key) for one in every})

    def rename_namesakes(self) -> None:
        """Give each key a name of its own, and change nothing else. The server keeps its name."""
        for one in self.others + self.chain:
            if one.key is not self.chain[0].key:
                one.name += f" of {one.owner} {one.kind}"


def change(rng: random.Random, target: Any, label: str, *tables: dict[str, list[Any]]) -> str:
    attribute, values = rng.choice([pair for table in tables for pair in table.items()])
    value = rng.choice(values)
    setattr(target, attribute, value)
    return f"{label}.{attribute}={value!r}"


def change_certificate(rng: random.Random, case: Case) -> None:
    one = rng.choice(case.chain + case.others)
    label = f"chain[{case.chain.index(one)}]" if one in case.chain else f"others[{case.others.index(one)}]"
    case.changes.append(change(rng, one, label, OF_ANY, OF_SERVER if one is case.chain[0] else OF_CA))


def add_other(rng: random.Random, case: Case) -> None:
    """Add another edition of a certificate, or one of the same name with another key, and change it."""
    index = rng.randrange(len(case.chain))
    model = case.chain[index]
    owner = rng.choice([model.owner, model.owner, "stranger"])
    other = dataclasses.replace(model, owner=owner, serial=50 + len(case.others), is_trusted=rng.random() < 0.6)
    case.others.append(other)
    case.changes.append(f"a copy of chain[{index}] with the key of {owner}, trusted: {other.is_trusted}")
    case.changes.append(change(rng, other, "copy", OF_ANY, OF_CA))


def change_lists(rng: random.Random, case: Case) -> None:
    index = rng.randrange(len(case.lists))
    label = f"list of {case.lists[index].issuer.owner}"
    if rng.random() < 0.1 and len(case.lists) > 1:
        del case.lists[index]
        case.changes.append(f"no {label}")
        return
    if rng.random() < 0.3:
        label, days = f"second {label}", rng.choice([(-8, 5), (-5, 5), (-2, 5)])
        case.lists.insert(index, dataclasses.replace(case.lists[index], days=days))
        case.changes.append(f"{label} of the days {days}")
    case.changes.append(change(rng, case.lists[index], label, OF_LIST, {"revoked": OF_LIST["revoked"]}))


def generate(seed: int) -> Case:
    rng = random.Random(seed)
    issuer_id = rng.choice(["key", "key", ""])
    chain: list[Certificate] = []
    for serial, owner in enumerate(["root", "upper", "lower"][: rng.choice([0, 1, 1, 2, 2, 2, 3])], 1):
        chain.insert(0, Certificate(owner, owner, serial, chain[0] if chain else None, issuer_id=issuer_id))
    own = Certificate(HOST, "server", 200, chain[0] if chain else None, issuer_id=issuer_id)
    own.is_ca, own.names = rng.choice([None, False]) if chain else rng.choice([None, True]), (f"dns:{HOST}", f"ip:{ADDRESS}")
    own.version = rng.choice([1, 3, 3])
    chain.insert(0, own)
    chain[-1].is_trusted, chain[-1].is_sent = True, rng.random() < 0.3
    case = Case(
        chain, mode=rng.choice(["verify-full", "verify-full", "verify-ca", "require"]), changes=[f"version {own.version}"]
    )
    case.host, case.ca_in = rng.choice([HOST] * 5 + [ADDRESS]), rng.choice(["sslrootcert", "sslrootcert", "home"])
    steps = [change_certificate] * 6 + [add_other]
    if rng.random() < 0.3:
        version = rng.choice([1, 2])
        case.lists = [RevocationList(one, version) for one in chain[1:] or chain]
        case.lists_in = rng.choice(["sslcrl", "sslcrldir", "home"])
        steps += [change_lists] * 10
    elif len(chain) > 1 and rng.random() < 0.25:
        case.changes.append(change(rng, rng.choice(chain[1:]), "a CA", {"permitted": TREES, "excluded": TREES}))
        case.changes.append(change(rng, own, "chain[0]", OF_SERVER, {"email": OF_ANY["email"]}))
        own.is_ca = own.is_ca or rng.random() < 0.2
        if len(chain) > 2 and rng.random() < 0.5:
            names = [("dns:ca.test.example",), ("dns:ca.other.example",), ("email:dba@test.example",), (f"ip:{ADDRESS}",)]
            case.changes.append(change(rng, chain[1], "chain[1]", {"names": names}))
    for _ in range(rng.choice([0, 1, 1, 1, 2, 2, 3, 4])):
        rng.choice(steps)(rng, case)
    return case
