"""PostgreSQL's INET and CIDR, which are strings with the option `native_inet_types=False`."""

from __future__ import annotations

from typing import Any

from sqlalchemy.dialects.postgresql import CIDR, INET


def _text(value: object) -> object:
    # SQLAlchemy gives `a.op("<<")(b)` the type of `a`, whatever the operator returns.
    return str(value) if type(value).__module__ == "ipaddress" else value


class _Converted:
    def result_processor(self, dialect: Any, coltype: object) -> Any:
        # Early versions of SQLAlchemy 2.0 lack the option.
        return _text if getattr(dialect, "_native_inet_types", None) is False else None


class _Inet(_Converted, INET):
    pass


class _Cidr(_Converted, CIDR):
    pass


ADDRESSES: dict[Any, Any] = {INET: _Inet, CIDR: _Cidr}
"""Those types, by SQLAlchemy's."""
