"""Writes certificates and revocation lists in DER, also those that no library would issue, such as version 1."""

from __future__ import annotations

import base64
import functools
import hashlib
import time
from collections.abc import Sequence
from typing import Any

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa

NULL, TRUE = b"\x05\x00", b"\x01\x01\xff"
CURVES = {"P-256": ec.SECP256R1, "P-384": ec.SECP384R1, "P-192": ec.SECP192R1}
# Each hash, with the identifiers of its signatures with RSA and with ECDSA.
HASHES = {
    "SHA-1": (hashes.SHA1, "1.2.840.113549.1.1.5", "1.2.840.10045.4.1"),
    "SHA-256": (hashes.SHA256, "1.2.840.113549.1.1.11", "1.2.840.10045.4.3.2"),
    "SHA-384": (hashes.SHA384, "1.2.840.113549.1.1.12", "1.2.840.10045.4.3.3"),
}
# The tags of general names.
KINDS = {"email": 0x81, "dns": 0x82, "subject": 0xA4, "uri": 0x86, "ip": 0x87}


def element(tag: int, *parts: bytes) -> bytes:
    content = b"".join(parts)
    size = len(content).to_bytes(2, "big").lstrip(b"\0")
    return bytes([tag, len(content)]) + content if len(content) < 128 else bytes([tag, 0x80 | len(size)]) + size + content


def sequence(*parts: bytes) -> bytes:
    return element(0x30, *parts)


def integer(value: int, tag: int = 0x02) -> bytes:
    return element(tag, value.to_bytes(value.bit_length() // 8 + 1, "big"))


def identifier(dotted: str) -> bytes:
    first, second, *rest = map(int, dotted.split("."))
    encoded = bytearray()
    for arc in [40 * first + second, *rest]:
        shifts = range((max(arc.bit_length(), 1) - 1) // 7 * 7, -1, -7)
        encoded += bytes(arc >> shift & 0x7F | (0x80 if shift else 0) for shift in shifts)
    return element(0x06, encoded)


def bits(*numbers: int) -> bytes:
    """Return a bit string in which these bits, from 0 to 7, are set."""
    return element(0x03, bytes([7 - max(numbers), sum(0x80 >> number for number in numbers)]))


def day(offset: int) -> bytes:
    """Return the noon of a day, counted from today. -1 is always past, and 1 always to come."""
    return element(0x17, time.strftime("%y%m%d120000Z", time.gmtime(time.time() + 86400 * offset)).encode())


def name(common_name: str, email: str = "") -> bytes:
    parts = [("2.5.4.3", 0x0C, common_name), ("1.2.840.113549.1.9.1", 0x16, email)]
    return sequence(*(element(0x31, sequence(identifier(id), element(tag, text.encode()))) for id, tag, text in parts if text))


def general_name(text: str) -> bytes:
    """Encode `kind:value`. An IP address, which may be followed by its mask, has dots between its bytes."""
    kind, _, value = text.partition(":")
    content = bytes(map(int, value.split("."))) if kind == "ip" else name(value) if kind == "subject" else value.encode()
    return element(KINDS[kind], content)


def extension(id: str, content: bytes, critical: bool = False) -> bytes:
    return sequence(identifier(id), TRUE * critical, element(0x04, content))


def pem(label: str, der: bytes) -> str:
    text = base64.b64encode(der).decode()
    lines = "".join(text[start : start + 64] + "\n" for start in range(0, len(text), 64))
    return f"-----BEGIN {label}-----\n{lines}-----END {label}-----\n"


class Key:
    def __init__(self, kind: str) -> None:
        self.private: Any
        if kind in CURVES:
            self.private = ec.generate_private_key(CURVES[kind]())
        elif kind == "Ed25519":
            self.private = ed25519.Ed25519PrivateKey.generate()
        else:
            self.private = rsa.generate_private_key(65537, int(kind.partition("-")[2]))
        self.kind = kind
        formats = serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
        self.public: bytes = self.private.public_key().public_bytes(*formats)
        self.id = hashlib.sha256(self.public).digest()[:20]

    def pem(self) -> str:
        formats = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        return str(self.private.private_bytes(*formats).decode())

    def algorithm(self, hash: str) -> bytes:
        if self.kind == "Ed25519":
            return sequence(identifier("1.3.101.112"))
        _, with_rsa, with_ecdsa = HASHES[hash]
        return sequence(identifier(with_ecdsa)) if self.kind in CURVES else sequence(identifier(with_rsa), NULL)

    def sign(self, fields: Sequence[bytes], hash: str, is_forged: bool = False) -> bytes:
        """Return a certificate or a revocation list. A forged one has the signature of other content."""
        content, function = sequence(*fields), HASHES[hash][0]()
        how = [ec.ECDSA(function)] if self.kind in CURVES else [] if self.kind == "Ed25519" else [padding.PKCS1v15(), function]
        signature = self.private.sign(content + NULL * is_forged, *how)
        return sequence(content, self.algorithm(hash), element(0x03, b"\0", signature))


@functools.cache
def key(kind: str, owner: str) -> Key:
    """Return the key of an owner. RSA's are slow to make, so all chains share them."""
    return Key(kind)
