"""A text of several statements, with the effect that it has as one message to PostgreSQL.

The rules are in https://www.postgresql.org/docs/current/protocol-flow.html, "Multiple Statements in a Simple Query".
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress

from quorate import Connection, Cursor, Error
from quorate._errors import mark_unknown
from quorate._statements import read, statements


def run(cursor: Cursor, text: str, execute: Callable[[Cursor, str], None], commit: Callable[[Connection], None]) -> None:
    """Run the statements in order, until one fails. As in psycopg, the cursor gets the result of the first."""
    script, connection = text.encode(errors="surrogatepass") if ";" in text else b"", cursor.connection
    places = statements(script, False) if script else []
    if len(places) < 2:
        execute(cursor, text)
        return
    # Statements outside of the program's transaction share one that ends with the text.
    is_implicit = has_committed = False
    number = 0
    try:
        with closing(connection.cursor()) as later:
            for number, place in enumerate(places):
                sql = script[place].decode(errors="surrogatepass")
                if not connection.in_transaction:
                    is_implicit = connection.autocommit or number > 0
                    connection.begin()
                command = read(sql, False).command
                is_implicit = is_implicit and command not in ("BEGIN", "START TRANSACTION")
                execute(later if number else cursor, sql)
                has_committed = has_committed or command == "COMMIT"
        if is_implicit:
            commit(connection)
    except BaseException as error:
        # A first statement that streams may have failed behind the rows that were read, which only the next one shows.
        cause = error.__cause__ if getattr(error, "sqlstate", None) == "25P02" else None
        if has_committed and isinstance(error, Error):
            mark_unknown(error)
        if is_implicit:
            # The statement's error comes first.
            with suppress(Error):
                connection.rollback()
        if isinstance(cause, Error) and number == 1 and not has_committed:
            raise cause from None
        raise
