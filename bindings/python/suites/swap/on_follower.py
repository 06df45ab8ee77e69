"""Puts the files of a program on the follower that SUITE_MEMBER names."""

from __future__ import annotations

import os
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote


def _database_of(path: Path, may_create: bool) -> str | None:
    """The file has the name of its database, so a deleted one is new. The module judges any other path itself."""
    try:
        with path.open("a+" if may_create else "r") as file:
            if may_create and file.tell() == 0:
                file.write(uuid.uuid4().hex)
            file.seek(0)
            return uuid.UUID(file.read(32)).hex
    except OSError, ValueError:
        return None


def placed(connect: Callable[..., Any]) -> Callable[..., Any]:
    """Return `connect`, with a database of the follower for each path."""
    if not (member := os.environ.get("SUITE_MEMBER")):
        return connect

    def connect_to_follower(database: Any, *arguments: Any, **options: Any) -> Any:
        path, query = os.fsdecode(database), ""
        if is_uri := options.get("uri") and path.startswith("file:"):
            path, _, query = path.removeprefix("file:").partition("?")
            path = unquote(path)
        is_file = path not in ("", ":memory:") and "mode=memory" not in query and "vfs=" not in query
        if is_file and (name := _database_of(Path(path), "mode=r" not in query or "mode=rwc" in query)):
            url = member.replace("NAME", name)
            database = f"file:dqlite?url={quote(url, safe='')}&{query}" if is_uri else url
        return connect(database, *arguments, **options)

    return connect_to_follower
