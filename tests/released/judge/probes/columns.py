"""Reads the first column of queries in each way that Python has: columns.py URL [KEY QUERY]..."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any

import pyarrow  # type: ignore[import-untyped]
import quorate
import quorate.sqlite3

url, *rest = sys.argv[1:]
for name in ("REAL", "BOOLEAN", "DATETIME"):
    quorate.sqlite3.register_converter(name, bytes.decode)
own: Any = quorate.connect(url, autocommit=True)
ported: Any = quorate.sqlite3.connect(url, detect_types=quorate.sqlite3.PARSE_DECLTYPES)
WAYS: dict[str, Callable[[str], object]] = {
    "rows": lambda query: own.execute(query).fetchall(),
    "description": lambda query: tuple(own.execute(query).description[0]),
    "arrow": lambda query: [str(one) for one in pyarrow.table(own.execute(query))[0].to_pylist()],
    "sqlite3": lambda query: ported.execute(query).fetchall(),
}
for key, query in zip(rest[::2], rest[1::2]):
    for way, read in WAYS.items():
        try:
            print(f"{way} {key}\t{read(query)!r}")
        except (quorate.Error, quorate.sqlite3.Error, pyarrow.ArrowException, OSError, ValueError) as error:
            print(f"{way} {key}\terror {type(error).__name__}")
own.close()
ported.close()
