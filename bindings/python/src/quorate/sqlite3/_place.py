"""The database that a path or a URI of SQLite stands for."""

from __future__ import annotations

import os
import re
from typing import NamedTuple, Union
from urllib.parse import parse_qsl, quote, unquote, urlsplit

import quorate.sqlite3._empty_file as _empty_file
from quorate.sqlite3._exceptions import NotSupportedError, OperationalError

Database = Union[str, bytes, "os.PathLike[str]", "os.PathLike[bytes]"]
_CANNOT_OPEN = 14
# A part of the name of a file that a node has from its start.
_OF_A_NODE = re.compile(r"quorate-(node|timing|founded)|quorate\.sock|info\.yaml|^metadata[12]$|^\.(probe|quorate-)")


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
    if options.pop("immutable", "0").lower() in ("1", "yes", "true", "on") and mode in ("rw", "rwc"):
        mode = "ro"
    if options or mode not in ("ro", "rw", "rwc", "memory") or parts.netloc not in ("", "localhost"):
        raise NotSupportedError("a URI may have no host, and only `cache`, `immutable` and `mode` (ro, rw, rwc, memory)")
    if mode == "memory" or path in ("", ":memory:"):
        return Place(f"dqlite://:memory:/shared-{os.fsencode(path).hex()}" if is_shared and path else ":memory:")
    return Place(_of_path(path, may_create=mode == "rwc", may_write=mode != "ro"), mode == "ro")


def _of_path(path: str, may_create: bool, may_write: bool = True) -> str:
    """Return the connection string of the database `main` in the directory `path`."""
    path = os.path.join(os.getcwd(), path) if not os.path.isabs(path) else path
    _empty_file.remove_abandoned()
    try:
        is_new = may_write and _empty_file.convert(path)
    except OSError as failure:
        reason: str | None = f"{path} is an empty file, and cannot be replaced by a link to a directory: {failure.strerror}"
    else:
        reason = _obstacle(path, may_create or is_new)
    if reason is None:
        return f"dqlite://{quote(os.fsencode(path))}/main"
    raise OperationalError(f"unable to open database file: {reason}", kind="config", code=_CANNOT_OPEN)


def _obstacle(path: str, may_create: bool) -> str | None:
    """Return why no database can be opened at a path."""
    try:
        names = [name for name in os.listdir(path) if name != "lost+found"]
    except FileNotFoundError:
        if os.path.islink(path) and _empty_file.is_ours(path):
            return f"{path} is a link to the directory {os.readlink(path)}, which does not exist: move the two together"
        needed = os.path.dirname(path) if may_create else path
        return None if os.path.isdir(needed) else f"there is no directory {needed}"
    except OSError as error:
        if not os.path.isfile(path):
            return f"{path}: {error.strerror}"
        if os.path.getsize(path):
            cure = "to copy an SQLite file there, run `quorate restore FILE dqlite:///NEW/PATH/main`"
        else:
            cure = "an empty file is replaced only for writing, and only if it is the user's own and has no other hard link"
        return f"{path} is a file, and dqlite keeps a database in a directory. Name a path that does not exist yet; {cure}"
    if any(map(_OF_A_NODE.search, names)) or (may_create and not names):
        return None
    return f"the directory {path} has no database" + (", but other files; name a new path" if names else "")
