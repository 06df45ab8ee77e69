"""The types of columns and the values in the matrix of SQLAlchemy."""

from __future__ import annotations

import ipaddress
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID

import sqlalchemy as sa
from sqlalchemy.dialects import postgresql as pg

Subject = tuple[Any, Any, Any]
"""A type, a value that it holds, and a value nearby: finer, longer or of another kind."""


def decorated(kind: Any) -> Any:
    return type("Decorated", (sa.TypeDecorator,), {"impl": kind, "cache_ok": True})()


class Custom(sa.types.UserDefinedType[Any]):
    cache_ok = True

    def __init__(self, name: str) -> None:
        self.name = name

    def get_col_spec(self, **kw: Any) -> str:
        return self.name


NOON, MOMENT = datetime(2024, 3, 1, 12), timedelta(microseconds=400)
UTC, EAST, WEST = (NOON.replace(tzinfo=timezone(timedelta(hours=hours))) for hours in (0, 5.75, -8))
PRICES = Decimal("100.00"), Decimal("100.004")
SPANS = timedelta(1), timedelta(1) + MOMENT
BOTH: dict[str, Subject] = {
    "integer": (sa.Integer, 7, 2**40),
    "bigint, float": (sa.BigInteger, 7, 7.4),
    "numeric": (sa.Numeric(10, 2), *PRICES),
    "numeric, large": (sa.DECIMAL(3), Decimal(5), Decimal("12345.5")),
    "numeric, float": (sa.Numeric(10, 2, asdecimal=False), 100.0, 100.004),
    "numeric, integer": (sa.Numeric(3, 2), Decimal("1.50"), 1000),
    "decorated numeric": (decorated(sa.Numeric(10, 2)), *PRICES),
    "twice decorated numeric": (decorated(decorated(sa.Numeric(10, 2))), *PRICES),
    "variant": (sa.Float().with_variant(sa.Numeric(10, 2), "postgresql", "sqlite"), *PRICES),
    "double": (sa.Double, 0.1, float("inf")),
    "double, decimal": (sa.Float, 0.5, Decimal("0.1")),
    "real": (sa.REAL, 0.5, 0.1),
    "float(24)": (sa.Float(24), 0.5, 0.1),
    "varchar": (sa.String(3), "abc", "abcd"),
    "char": (sa.CHAR(3), "ab", "ab d"),
    "text": (sa.Text, "007", '{"\\, $1 ?'),
    "boolean": (sa.Boolean, False, True),
    "bytes": (sa.LargeBinary, b"\\x41", b"\0\xff"),
    "twice decorated bytes": (decorated(sa.PickleType()), 1, "a"),
    "uuid": (sa.Uuid, UUID(int=10), UUID(int=11)),
    "uuid as text": (sa.Uuid(native_uuid=False), UUID(int=10), UUID(int=11)),
    "enum": (sa.Enum("z", "a b", name="letter"), "z", "a b"),
    "json": (sa.JSON, {"b": [1.0, None], "a": "é"}, "1"),
    "date": (sa.Date, date(2024, 3, 1), NOON),
    "time": (sa.Time, time(12), time(12, 0, 0, 400)),
    "interval": (sa.Interval(second_precision=1), *SPANS),
    **{
        f"{column}, {name}": (sa.DateTime(timezone=column == "instant"), value, value + MOMENT)
        for column in ("clock", "instant")
        for name, value in {"naive": NOON, "utc": UTC, "east": EAST, "west": WEST}.items()
    },
    "decorated clock, utc": (decorated(sa.TIMESTAMP()), UTC, UTC - MOMENT),
}
_POSTGRES: dict[str, Subject] = {
    **BOTH,
    "integer, decimal": (sa.Integer, 7, Decimal("7.4")),
    "timestamp(0)": (pg.TIMESTAMP(precision=0), NOON, NOON + MOMENT),
    "time(0)": (pg.TIME(precision=0), time(12), time(12, 0, 0, 400)),
    "interval day": (pg.INTERVAL(fields="DAY"), *SPANS),
    "bit": (pg.BIT(3), "101", "110"),
    "varbit": (pg.BIT(3, varying=True), "10", "101"),
    "jsonb": (pg.JSONB, {"a": 1}, [1, [2]]),
    "citext": (pg.CITEXT, "Ann", "ANN"),
    "decorated citext": (decorated(pg.CITEXT()), "Ann", "ANN"),
    "hstore": (pg.HSTORE, {"a": None}, {'"': "\\"}),
    "inet": (pg.INET, "10.0.0.1", ipaddress.ip_address("10.0.0.2")),
    "money": (pg.MONEY, "1.50", "2"),
    "range": (pg.NUMRANGE, pg.Range(*PRICES), pg.Range(PRICES[1], None)),
    "domain": (pg.DOMAIN("price", sa.Numeric(10, 2)), *PRICES),
    "cube": (Custom("cube"), "(1, 2)", "(1, 2.5)"),
    "custom numeric": (Custom("NUMERIC(10, 2)"), *PRICES),
    "custom bytes": (Custom("bytea"), b"\\x41", b"\0\xff"),
}
POSTGRES: dict[str, Subject] = {
    **_POSTGRES,
    **{f"array of {name}": (pg.ARRAY(kind, dimensions=1), [a, None], [b, None]) for name, (kind, a, b) in _POSTGRES.items()},
    "nested array": (sa.ARRAY(sa.Text), [["a", "NULL"], [None, ""]], []),
    "nested documents": (pg.ARRAY(pg.JSONB, dimensions=2), [[[1], "a"]], [[{"a": 1}], [2]]),
    "decorated array": (decorated(pg.ARRAY(sa.Integer)), [1], [1, 2]),
    "custom list": (pg.DOMAIN("tags", pg.ARRAY(sa.Text)), ["a"], ["a", "b"]),
}
SHORT = {"numeric", "variant", "float(24)", "interval", "clock, utc", "clock, east", "instant, utc", "citext", "custom bytes"}
SHORT |= {"array of bytes", "array of enum", "array of hstore", "array of uuid as text", "array of inet", "nested documents"}
