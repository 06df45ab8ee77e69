"""The URI with which SQLite opens what a program has named."""

from __future__ import annotations

import os
import re
import sqlite3
from typing import NamedTuple, Union
from urllib.parse import parse_qs, quote, unquote

from quorate._config import configured, seconds, sets_option
from quorate._errors import Error

Database = Union[str, bytes, "os.PathLike[str]", "os.PathLike[bytes]"]
# In seconds. SQLite counts its milliseconds in 32 bits.
LONGEST_WAIT = 2_000_000.0
_ON_CONNECT = re.compile(r"(?<=[?&])on_connect=([^&]*)")


class Place(NamedTuple):
    name: Database
    is_replicated: bool = True
    busy_timeout: float | None = None
    on_connect: str = ""


def uri_of(path: Database) -> str:
    """Return SQLite's URI for a path. Without the empty authority, one that begins with two slashes would have a host."""
    raw = os.fsencode(path)
    return f"file:{'//' * raw.startswith(b'/')}{quote(raw)}"


def place_of(database: Database, uri: bool) -> Place:
    """Read the first argument of sqlite3's `connect`."""
    text = os.fsdecode(database)
    if text in ("", ":memory:") or "\0" in text:
        return Place(database, False)
    if uri and text.startswith("file:"):
        return _of_uri(text)
    if re.match(r"\ufeff?\s*[\w+]+://", text):
        return _of_url(text)
    return Place(f"{uri_of(text)}?vfs=quorate")


def _of_uri(text: str) -> Place:
    """https://sqlite.org/uri.html has the rules."""
    path, _, query = text.partition("#")[0].partition("?")
    options = {name: values[-1] for name, values in parse_qs(query).items()}
    if path in ("file:", "file://") and "host" in options:
        raise sqlite3.OperationalError("unable to open database file: the URI needs a name, as in file:NAME?host=ADDRESS")
    is_in_memory = path in ("file:", "file://", "file::memory:") or options.get("mode") == "memory"
    if is_in_memory or options.get("vfs", "quorate") != "quorate":
        return Place(text, False)
    pairs = [pair for pair in query.split("&") if pair and not pair.startswith("immutable=")]
    # SQLite would take no locks, and so no snapshots.
    if options.get("immutable", "0").lower() in ("1", "yes", "true", "on"):
        pairs.append("mode=ro")
    return Place(f"{path}?{'&'.join(pairs)}&vfs=quorate")


def _of_url(url: str) -> Place:
    if not re.match(r"\ufeff?\s*dqlite:", url, re.IGNORECASE):
        raise sqlite3.NotSupportedError("quorate.sqlite3 opens paths and dqlite://; open other databases with quorate.connect")
    try:
        with configured(url, {}, None, None) as config:
            wait = seconds(config, "busy_timeout")
    except Error as error:
        raise sqlite3.OperationalError(f"unable to open database file: {error}") from None
    # The last one counts.
    statements, bare = unquote(["", *_ON_CONNECT.findall(url)][-1]), _ON_CONNECT.sub("", url)
    busy_timeout = min(wait or 0, LONGEST_WAIT) if sets_option(url, "busy_timeout") else None
    return Place(f"file:dqlite?vfs=quorate&url={quote(bare, safe='')}", True, busy_timeout, statements)
