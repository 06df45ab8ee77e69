"""The database that a path or a URI of SQLite stands for."""

from __future__ import annotations

import os
from typing import NamedTuple, Union
from urllib.parse import parse_qsl, quote, unquote, urlsplit

from quorate._errors import NotSupportedError, OperationalError

Database = Union[str, bytes, "os.PathLike[str]", "os.PathLike[bytes]"]
_CANNOT_OPEN = 14


class Place(NamedTuple):
    url: str
    is_read_only: bool = False


def place_of(database: Database, uri: bool) -> Place:
    """Return the connection string for the first argument of sqlite3's `connect`."""
    text = os.fsdecode(database)
    if uri and text.startswith("file:"):
        return _of_uri(text)
    if text in ("", ":memory:"):
        return Place(":memory:")
    scheme, is_url, _ = text.partition("://")
    if not is_url:
        return Place(_of_path(text, may_create=True))
    if scheme.strip().lower() != "dqlite":
        raise NotSupportedError("quorate.sqlite3 opens paths and dqlite://; open other databases with quorate.connect")
    return Place(text)


def _of_uri(text: str) -> Place:
    """Read a URI (https://sqlite.org/uri.html)."""
    parts = urlsplit(text)
    path, options = unquote(parts.path, errors="surrogateescape"), dict(parse_qsl(parts.query))
    mode, is_shared = options.pop("mode", "rwc"), options.pop("cache", "private") == "shared"
    if options or mode not in ("ro", "rw", "rwc", "memory") or parts.netloc not in ("", "localhost"):
        raise NotSupportedError("a URI may have no host, and only the parameters `cache` and `mode` (ro, rw, rwc, memory)")
    if mode == "memory" or path in ("", ":memory:"):
        return Place(f"dqlite://:memory:/shared-{os.fsencode(path).hex()}" if is_shared and path else ":memory:")
    return Place(_of_path(path, may_create=mode == "rwc"), mode == "ro")


def _of_path(path: str, may_create: bool) -> str:
    """Return the connection string of the database `main` in the directory `path`."""
    path = os.path.join(os.getcwd(), path) if not os.path.isabs(path) else path
    url = f"dqlite://{quote(os.fsencode(path))}/main"
    if os.path.isdir(path) or (may_create and not os.path.exists(path) and os.path.isdir(os.path.dirname(path))):
        return url
    if not os.path.exists(path):
        reason = f"there is no directory {os.path.dirname(path) if may_create else path}"
    else:
        reason = (
            f"{path} is a file, and dqlite keeps a database in a directory. Name a path that does not exist yet; to copy an "
            "SQLite file there, run `quorate restore FILE dqlite:///NEW/PATH/main`"
        )
    error = OperationalError(f"unable to open database file: {reason}")
    error.kind, error.code = "config", _CANNOT_OPEN
    raise error
