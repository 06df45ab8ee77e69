"""`load_extension`, which loads nothing: it makes sure that the node has the file."""

from __future__ import annotations

import hashlib
import os
from pathlib import Path

from quorate._config import extensions_text
from quorate._dump import Query
from quorate._errors import DatabaseError, NotSupportedError


def require_extension(query: Query, name: str, entrypoint: str | None) -> None:
    """Raise unless the node has an extension with the content of the file. A name without a slash is that of a library of the
    system, and only the names are compared."""
    file = next((path for path in (name, f"{name}.so") if "/" in name and os.path.isfile(path)), None)
    if "/" in name and file is None:
        raise NotSupportedError(f"load_extension cannot compare {name} with the extensions of the node: there is no such file")
    key = name.removesuffix(".so") if file is None else hashlib.sha256(Path(file).read_bytes()).hexdigest()
    try:
        [(found,)] = query("SELECT quorate_extension(?)", (key,))
    except DatabaseError as error:
        # Only a node with extensions has it.
        if "no such function" not in str(error):
            raise
        found = None
    if found is None:
        shown = name if file is None else os.path.abspath(file)
        listed = extensions_text([shown])
        raise NotSupportedError(
            f"load_extension needs a node that has loaded this version of {shown}, because the statements run there. For an "
            f"embedded database, set QUORATE_EXTENSIONS={listed} or the option `extensions` before it is opened; in a cluster, "
            f"start each node with --extension {shown}"
        )
    if entrypoint not in (None, found):
        raise NotSupportedError(
            f"the node has loaded {name} by the entry point {found}, not {entrypoint}: for sqlite3_NAME_init, give the node a "
            "link to the file that is named NAME.so"
        )
