"""PostgreSQL's INET and CIDR as the objects of `ipaddress`, as on psycopg. The driver returns their text."""

from __future__ import annotations

import ipaddress
from typing import Any

from sqlalchemy.dialects.postgresql import CIDR, INET

from quorate._values import Typed

# PostgreSQL's numbers of `inet` and `cidr`. An interface is a kind of address.
_NUMBERS = {ipaddress.IPv4Address: 869, ipaddress.IPv6Address: 869, ipaddress.IPv4Network: 650, ipaddress.IPv6Network: 650}


def _typed(value: Any) -> Any:
    return next((Typed(number, str(value)) for kind, number in _NUMBERS.items() if isinstance(value, kind)), value)


class _Converted:
    def bind_processor(self, dialect: Any) -> Any:
        return _typed

    def result_processor(self, dialect: Any, coltype: object) -> Any:
        # Early versions of SQLAlchemy 2.0 lack the option `native_inet_types`.
        return None if getattr(dialect, "_native_inet_types", None) is False else self._read

    def _read(self, text: object) -> object:
        # SQLAlchemy gives `a.op("<<")(b)` the type of `a`, whatever the operator returns.
        if not isinstance(text, str):
            return text
        if "/" not in text:
            return ipaddress.ip_address(text)
        found = ipaddress.ip_interface(text)
        return found.network if isinstance(self, CIDR) and found.ip == found.network.network_address else found


class _Inet(_Converted, INET):
    pass


class _Cidr(_Converted, CIDR):
    pass


ADDRESSES: dict[Any, Any] = {INET: _Inet, CIDR: _Cidr}
"""Those types, by SQLAlchemy's."""
