"""The cases of test_logins.py: the server's settings, a connection string, and what psql and the driver make of them."""

from __future__ import annotations

from typing import NamedTuple

TLS, PLAIN, REFUSED = "TLS", "plain text", "refused"


class Case(NamedTuple):
    server: str
    options: str
    psql: str
    quorate: str = ""
    """The driver's result, if it differs from psql's; `reason` then says why."""
    reason: str = ""
    error: str = ""
    """A part of the driver's error."""


class Certificate(NamedTuple):
    """How OpenSSL makes a certificate. Without extensions, one that a CA signs is of version 1."""

    key: str
    issuer: str | None
    name: str = "db.example"
    extensions: str = ""
    flags: str = ""


CA = "basicConstraints=critical,CA:TRUE"
NAMES = "subjectAltName=DNS:db.example"
PSS = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest"
CERTIFICATES = {
    "root": Certificate("rsa", None, "root"),
    "root521": Certificate("P-521", None, "root521"),
    "root384": Certificate("P-384", None, "root384"),
    "namesake": Certificate("P-256", None, "root"),
    "middle": Certificate("P-256", "root", "middle", CA),
    "limited": Certificate("P-256", "root", "limited", f"{CA}\nnameConstraints=critical,permitted;DNS:other.example"),
    "self": Certificate("rsa", None),
    "v3": Certificate("P-256", "root", "other.example", NAMES),
    "v1": Certificate("rsa", "root"),
    "v1-chain": Certificate("P-256", "middle"),
    "v1-star": Certificate("P-256", "root", "*.example"),
    "v1-expired": Certificate("P-256", "root", flags="-days -1"),
    "v1-limited": Certificate("P-256", "limited"),
    "v1-of-leaf": Certificate("P-256", "v3"),
    "v1-521": Certificate("P-521", "root521"),
    "p521": Certificate("P-521", "root521", extensions=NAMES, flags="-sha512"),
    "sha512": Certificate("P-256", "root384", extensions=NAMES, flags="-sha512"),
    "pss-signed": Certificate("P-256", "root", extensions=NAMES, flags=f"-sha384 {PSS}"),
    "pss": Certificate("rsa-pss", "root", extensions=NAMES),
    "user-v1": Certificate("rsa", "root", "certified"),
    "user-521": Certificate("P-521", "root521", "certified"),
}

# The settings of the server. `certificate` is a key of CERTIFICATES, and `host` the way to it.
TLS12 = {"ssl_max_protocol_version": "TLSv1.2"}
SERVERS: dict[str, dict[str, str]] = {
    "no TLS": {"ssl": "off"},
    "usual certificate": {"certificate": "v3"},
    "Unix socket": {"certificate": "v3", "host": "socket"},
    "self-signed, as in the manual": {"certificate": "self"},
    "version 1, as in the manual": {"certificate": "v1"},
    "version 1, TLS 1.2": {"certificate": "v1", **TLS12},
    "version 1, intermediate CA": {"certificate": "v1-chain"},
    "version 1 for `*.example`": {"certificate": "v1-star"},
    "version 1, expired": {"certificate": "v1-expired"},
    "version 1, by a CA for other names": {"certificate": "v1-limited"},
    "version 1, signed by no CA": {"certificate": "v1-of-leaf"},
    "version 1, P-521": {"certificate": "v1-521"},
    "P-521": {"certificate": "p521"},
    "P-521, TLS 1.2": {"certificate": "p521", **TLS12},
    "P-521 throughout, TLS 1.2": {"certificate": "p521", "ssl_ecdh_curve": "secp521r1", **TLS12},
    "key exchange on P-521": {"certificate": "v3", "ssl_ecdh_curve": "secp521r1"},
    "signed by P-384 with SHA-512": {"certificate": "sha512"},
    "signed with RSA-PSS": {"certificate": "pss-signed"},
    "RSA-PSS key": {"certificate": "pss"},
    "only CBC ciphers": {"certificate": "v1", "ssl_ciphers": "ECDHE-RSA-AES256-SHA384", **TLS12},
}

VERIFY_CA = "sslmode=verify-ca sslrootcert=root.crt"
VERIFY = "sslmode=verify-full sslrootcert=root.crt"
VERIFY_521 = "sslmode=verify-full sslrootcert=root521.crt"
BOUND = "user=scram channel_binding=require"
CLIENT_V1 = "user=certified sslcert=user-v1.crt sslkey=user-v1.key"
CLIENT_521 = "user=certified sslcert=user-521.crt sslkey=user-521.key"
NO_KEY = "keys of this type cannot be verified"
CASES = [
    Case("no TLS", "", PLAIN),
    Case("no TLS", "sslmode=require", REFUSED, error="does not support tls"),
    Case("no TLS", "user=scram", PLAIN),
    Case("no TLS", "user=md5", PLAIN),
    Case("no TLS", "user=scram600000", PLAIN),
    Case("no TLS", "user=scram password=wrong", REFUSED, error="password authentication failed"),
    Case("no TLS", "user=cleartext", PLAIN, REFUSED, "needs `allow_cleartext_password=on`", "clear text"),
    Case("no TLS", "sslrootcert=root.crt", PLAIN, REFUSED, "a CA makes `verify-full` the default", "does not support tls"),
    Case("usual certificate", "", TLS),
    Case("usual certificate", "sslmode=disable", PLAIN),
    Case("usual certificate", "sslmode=allow", PLAIN),
    Case("usual certificate", "user=only_tls sslmode=allow", TLS),
    Case("usual certificate", "user=only_plain", PLAIN),
    Case("usual certificate", "user=cleartext", TLS),
    Case("usual certificate", BOUND, TLS),
    Case("usual certificate", "user=md5 require_auth=none", REFUSED, error="require_auth"),
    Case("usual certificate", VERIFY, TLS),
    Case("usual certificate", f"{VERIFY} host=other.example", REFUSED, error="is for `db.example`, not"),
    Case("usual certificate", "sslmode=verify-full", REFUSED, error="needs a ca"),
    Case("usual certificate", "sslmode=verify-full HOME=with-root.crt", TLS),
    Case("usual certificate", "sslmode=require sslrootcert=root521.crt", REFUSED, error="unknown issuer"),
    Case("usual certificate", "sslmode=prefer sslrootcert=root521.crt", PLAIN, TLS, "`prefer` verifies nothing"),
    Case("usual certificate", CLIENT_V1, TLS),
    Case("usual certificate", CLIENT_521, TLS),
    Case("usual certificate", "user=certified sslcert=user-521.crt sslkey=sec1.key", TLS),
    Case("usual certificate", "sslmode=require sslcert=user-v1.crt sslkey=user-521.key", REFUSED, error="does not belong"),
    Case(
        "usual certificate",
        "user=certified sslcert=user-v1.crt sslkey=locked.key sslpassword=secret",
        TLS,
        REFUSED,
        "encrypted keys are not read",
        "is encrypted",
    ),
    Case("Unix socket", "sslmode=require", PLAIN),
    Case("Unix socket", "sslmode=verify-full", PLAIN),
    Case("Unix socket", BOUND, REFUSED, error="channel_binding"),
    Case("self-signed, as in the manual", "sslmode=require", TLS),
    Case("self-signed, as in the manual", "sslmode=verify-full sslrootcert=self.crt", TLS),
    Case("version 1, as in the manual", "", TLS),
    Case("version 1, as in the manual", "sslmode=require", TLS),
    Case("version 1, as in the manual", BOUND, TLS),
    Case("version 1, as in the manual", VERIFY, TLS),
    Case("version 1, as in the manual", f"{VERIFY} host=other.example", REFUSED, error="is for `db.example`, not"),
    Case("version 1, as in the manual", "sslmode=verify-ca sslrootcert=namesake.crt", REFUSED, error="certificate"),
    Case("version 1, TLS 1.2", f"{VERIFY} {CLIENT_V1}", TLS),
    Case("version 1, intermediate CA", VERIFY, TLS),
    Case("version 1 for `*.example`", VERIFY, TLS),
    Case("version 1 for `*.example`", f"{VERIFY} host=a.db.example", REFUSED, error="is for `*.example`, not"),
    Case("version 1, expired", VERIFY_CA, REFUSED, error="expired"),
    Case("version 1, by a CA for other names", VERIFY, REFUSED, error="no subject alternative name"),
    Case("version 1, signed by no CA", VERIFY_CA, REFUSED, error="certificate"),
    Case("version 1, P-521", VERIFY_521, TLS),
    Case("P-521", "", TLS),
    Case("P-521", f"{VERIFY_521} {BOUND}", TLS),
    Case("P-521, TLS 1.2", VERIFY_521, TLS),
    Case("P-521 throughout, TLS 1.2", f"{VERIFY_521} {CLIENT_521}", TLS),
    Case("key exchange on P-521", "", TLS),
    Case("signed by P-384 with SHA-512", "sslmode=verify-full sslrootcert=root384.crt", TLS),
    Case("signed with RSA-PSS", f"{VERIFY} {BOUND}", TLS),
    Case("RSA-PSS key", "", TLS),
    Case("RSA-PSS key", VERIFY, TLS, REFUSED, NO_KEY, "unsupported type"),
    Case("RSA-PSS key", BOUND, TLS, REFUSED, NO_KEY, "supported type"),
    Case("only CBC ciphers", "sslmode=prefer", TLS, REFUSED, "rustls has no CBC ciphers", "plain text is not tried"),
    Case("only CBC ciphers", "", TLS, REFUSED, "the same", "plain text is not tried"),
]


def table() -> str:
    """Return the table of logins.md."""
    lines = ["| server | options | psql | quorate |", "| --- | --- | --- | --- |"]
    for case in CASES:
        ours = f"**{case.quorate}**: {case.reason}" if case.quorate else "the same"
        lines.append(f"| {case.server} | {f'`{case.options}`' if case.options else 'none'} | {case.psql} | {ours} |")
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    print(table(), end="")
