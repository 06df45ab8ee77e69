"""Where the suites of other programs have their database."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager

import programs


@contextmanager
def place_options(is_ours: bool) -> Iterator[str]:
    """Yield the options of a path. With SUITE_PLACE=follower, they make it a member beside another leader."""
    if not is_ours or os.environ.get("SUITE_PLACE") != "follower":
        yield ""
        return
    import quorate

    leader = programs.address()
    with tempfile.TemporaryDirectory() as folder, quorate.Pool(f"dqlite://{folder}/main?address={leader}&node_linger=0"):
        yield f"address={programs.address()}&join={leader}"


@contextmanager
def member_of_suite(is_ours: bool) -> Iterator[str]:
    """Yield the connection string of a follower, with NAME for its database, or nothing without SUITE_PLACE=follower."""
    with tempfile.TemporaryDirectory() as folder, place_options(is_ours) as options:
        if not options:
            yield ""
            return
        import quorate

        with quorate.Pool(f"dqlite://{folder}/main?{options}&node_linger=0"):
            yield f"dqlite://{folder}/NAME?{options}"
