"""Values, as the cases write them and as the words of the protocol."""

from __future__ import annotations

import ast
import json
import re
import uuid
from datetime import UTC, date, datetime, timedelta, timezone

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
TOKEN = re.compile(r"(?:(\w+)=)?(?:(\w*)('(?:[^'\\]|\\.)*')|([^\s,;']+))|(;)")
CONSTANTS = {"null": "null:", "true": "bool:1", "false": "bool:0"}


def words(text: str) -> list[str]:
    """Return the words of the protocol for values with `,` between them and `;` between rows. `1..3` is `1; 2; 3`."""
    if TOKEN.sub("", text).strip(", "):
        raise ValueError(f"no list of values: {text}")
    found = []
    for name, prefix, quoted, bare, end_of_row in TOKEN.findall(text):
        if rows := re.fullmatch(r"(\d+)\.\.(\d+)", bare):
            found += " ; ".join(f"int64:{number}" for number in range(int(rows[1]), int(rows[2]) + 1)).split()
        else:
            word = end_of_row or (quoted_word(prefix, ast.literal_eval(quoted)) if quoted else bare_word(bare))
            found.append(f"{name}={word}" if name else word)
    return found


def bare_word(text: str) -> str:
    if text in CONSTANTS:
        return CONSTANTS[text]
    return f"int64:{text}" if re.fullmatch(r"-?\d+", text) else f"double:{float(text)!r}"


def quoted_word(kind: str, text: str) -> str:
    if kind in ("", "decimal", "json"):
        return f"{kind or 'text'}:{text.encode().hex()}"
    if kind in ("blob", "long"):
        return f"{kind}:{text}"
    if kind == "uuid":
        return f"uuid:{uuid.UUID(text).hex}"
    if kind == "date":
        return f"date:{(date.fromisoformat(text) - EPOCH.date()).days}"
    if kind == "timestamp":
        time = datetime.fromisoformat(text)
        since, offset = time - EPOCH, time.utcoffset() or timedelta()
        return f"timestamp:{since.days * 86400 + since.seconds},{since.microseconds * 1000},{int(offset.total_seconds())}"
    raise ValueError(f"unknown type {kind}")


def literal(word: str) -> str:
    """Return a word of the protocol as a case writes it, in one form for each value."""
    kind, _, data = word.partition(":")
    if kind in ("null", "bool"):
        return next(name for name, constant in CONSTANTS.items() if constant == word)
    if kind == "int64":
        return data
    if kind == "double":
        return repr(float(data))
    if kind == "text":
        return repr(bytes.fromhex(data).decode())
    if kind == "decimal":
        data = bytes.fromhex(data).decode()
    elif kind == "json":
        data = json.dumps(json.loads(bytes.fromhex(data)), sort_keys=True)
    elif kind == "uuid":
        data = str(uuid.UUID(data))
    elif kind == "date":
        data = str(EPOCH.date() + timedelta(days=int(data)))
    elif kind == "timestamp":
        seconds, nanoseconds, offset = map(int, data.split(","))
        time = (EPOCH + timedelta(seconds=seconds)).astimezone(timezone(timedelta(seconds=offset)))
        data = f"{time.isoformat()} and {nanoseconds} ns"
    return f"{kind}{data!r}"


def rows(found: list[str]) -> str:
    """Return rows in the words of the protocol as a case writes them."""
    each = [row.split() for row in " ".join(found).split(";")]
    return "; ".join(", ".join(map(literal, row)) for row in each if row) or "no rows"
