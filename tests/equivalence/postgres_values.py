"""Types of PostgreSQL, with values that they take and values that they may refuse."""

from __future__ import annotations

from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any, NamedTuple
from uuid import UUID

EAST = timezone(timedelta(hours=5, minutes=30))
TEXTS = ("", "plain", "tab\there", "line\nbreak\r", "back\\slash", "\\N", "\\.", "é€😀", " blank ", 'a "b", c')
NUMBERS = (0, -1, 7, 2.0, "12", " 12 ", "+3", Decimal(4))
ODD_NUMBERS = (1.5, Decimal("2.5"), "1.0", "1e2", "x", "", True, 2**15, 2**31, 2**63, float("nan"), b"1")
FRACTIONS = (0, 19.99, -0.0, 0.1, 16_777_217, Decimal("1.005"), "1.5", "1e2", " 2.5 ", ".5", "NaN", 2.675)
ODD_FRACTIONS = (1e39, 1e-50, float("inf"), "x", "-Infinity", 2**63, True, Decimal("1e400"), "1,5")
MOMENTS = (
    datetime(2026, 3, 29, 2, 30, tzinfo=UTC),
    datetime(1999, 12, 31, 23, 59, 59, 999_999, tzinfo=EAST),
    datetime(1, 1, 2, tzinfo=UTC),
    "2026-01-02 03:04:05+01:00",
    "2026-01-02T03:04:05.5Z",
)
# In the format `binary`, the driver parses texts, and takes only those in ISO form and with an offset (docs/copy.md).
LOCAL_MOMENTS = (datetime(2026, 7, 1, 12), date(2026, 7, 1), "2026-01-02 03:04:05", "02/03/2026")


class Type(NamedTuple):
    name: str
    good: tuple[Any, ...]
    odd: tuple[Any, ...] = ()
    only_as_text: tuple[Any, ...] = ()


BINARY_TYPES = (
    Type("smallint", NUMBERS, ODD_NUMBERS),
    Type("integer", NUMBERS, ODD_NUMBERS),
    Type("bigint", (*NUMBERS, 2**63 - 1, -(2**63)), ODD_NUMBERS),
    Type("real", FRACTIONS, ODD_FRACTIONS),
    Type("double precision", FRACTIONS, ODD_FRACTIONS),
    Type("numeric", (*FRACTIONS, Decimal("1.500"), Decimal("1E+3"), 10**30), ODD_FRACTIONS),
    Type("numeric(10, 2)", FRACTIONS, ODD_FRACTIONS),
    Type("positive", (1, "2", 3.0), (0, -1, *ODD_NUMBERS)),
    Type("text", TEXTS, ("a\0b", 1, 1.5, True, b"bytes", date(2026, 1, 2), Decimal("1.50"), {"a": 1})),
    Type("varchar(5)", ("", "abc", "ééééé", "abcde  "), ("abcdef", 123456, 12)),
    Type("char(3)", ("", "a", "abc", "abc  "), ("abcd", 1)),
    Type("boolean", (True, False, "t", "false", "yes", "OFF", " true "), (0, 1, 2, "x", "", "tr")),
    Type("bytea", (b"", b"\0\xff\\", b"\\x41", "\\x41", "plain"), ("\\x4", "a\\\\b", "a\\001", 1)),
    Type("date", (date(2026, 2, 28), date(1, 1, 1), "2026-02-03"), ("2026-02-30", 1, *MOMENTS[:2]), ("02/03/2026", "epoch")),
    Type("timestamp", (*MOMENTS, *LOCAL_MOMENTS[:3]), ("x", 1), LOCAL_MOMENTS),
    Type("timestamp(0)", (*MOMENTS, *LOCAL_MOMENTS[:3]), ("x", 1), LOCAL_MOMENTS),
    Type("timestamptz", MOMENTS, ("x", 1), LOCAL_MOMENTS),
    Type("uuid", (UUID(int=1), str(UUID(int=2**127)), UUID(int=0xABC).hex.upper()), ("x", bytes(16), f"{{{UUID(int=3)}}}")),
    Type("json", ({"a": [1, "\t\\"]}, '{"b":  1}', "null", "1.50"), ("{", "", 1, True, [1, 2])),
    Type("jsonb", ({"a": [1, "\t\\"]}, '{"b":  1}', "null", "1.50"), ("{", '"\\u0000"', 1, True, [1, 2])),
)
TEXT_TYPES = (
    Type("integer[]", ([], [1, None], "{1,2}", [[1], [2]]), (["x"], [1.5], 1, "[1,2]")),
    Type("text[]", ([], list(TEXTS), ["NULL", None, "{}"], "{a,b}"), ("x",)),
    Type("interval", (timedelta(days=-1, seconds=5), "1 mon", "P1D"), ("x", 1)),
    Type("time", (time(0), time(23, 59, 59, 999_999), "03:04:05", "3:04 pm"), ("25:00:00", MOMENTS[1], 1)),
    Type("mood", ("sad", "glad"), ("mad", 1)),
    Type("inet", ("10.0.0.1", "::1/64"), ("x",)),
)
