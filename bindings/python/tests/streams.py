"""A cursor whose rows stay with the server, for tests that need more of a stream than its loop."""

from __future__ import annotations

import quorate


def streaming(connection: quorate.Connection) -> quorate.Cursor:
    """Return the cursor that SQLAlchemy gets for `stream_results`."""
    cursor = connection.cursor()
    cursor._streams = True
    return cursor
