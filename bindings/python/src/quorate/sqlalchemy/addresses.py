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

    def _read(self, text: str | None) -> object:
        if text is None:
            return None
        if isinstance(self, CIDR):
            return ipaddress.ip_network(text)
        return ipaddress.ip_interface(text) if "/" in text else ipaddress.ip_address(text)


class _Inet(_Converted, INET):
    pass


class _Cidr(_Converted, CIDR):
    pass


ADDRESSES: dict[Any, Any] = {INET: _Inet, CIDR: _Cidr}
"""Those types, by SQLAlchemy's."""
