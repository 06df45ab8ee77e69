"""`postgresql+quorate`: the dialect for PostgreSQL, with the statements and the parameters of SQLAlchemy on psycopg.

A parameter has the type of its value, and a cast only where it has one there.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from sqlalchemy import types as sqltypes
from sqlalchemy.dialects.postgresql import HSTORE, base, ranges
from sqlalchemy.dialects.postgresql.psycopg import PGDialect_psycopg
from sqlalchemy.engine import URL

from quorate._errors import ProgrammingError
from quorate._statements import names
from quorate._statements import parameters as places_of
from quorate.sqlalchemy import postgres_scripts
from quorate.sqlalchemy.addresses import ADDRESSES
from quorate.sqlalchemy.common import connection_string
from quorate.sqlalchemy.containers import RANGES
from quorate.sqlalchemy.postgres import PostgresDialect, with_cast

_OURS: dict[Any, Any] = PostgresDialect.colspecs
_THEIRS: dict[Any, Any] = PGDialect_psycopg.colspecs
# That dialect converts their values with classes of psycopg.
_NEED_MODULE = (sqltypes.JSON, ranges.AbstractRange)
_COMMENT = re.compile(r"--.*|/\*[\s\S]*?\*/")


class PostgresqlDialect(PostgresDialect):
    """The SQLAlchemy dialect for PostgreSQL, in the place of psycopg."""

    driver = "quorate"
    default_paramstyle = "pyformat"
    supports_statement_cache = True
    statement_compiler = base.PGCompiler  # type: ignore[assignment]
    colspecs = {
        **base.PGDialect.colspecs,
        **{kind: made for kind, made in _THEIRS.items() if made.render_bind_cast and not issubclass(kind, _NEED_MODULE)},
        # Such as CITEXT, which must not get the cast of a string.
        **{kind: made for kind, made in _THEIRS.items() if made is kind},
        **{kind: made for kind, made in _OURS.items() if issubclass(kind, sqltypes.JSON)},
        **{kind: with_cast(_OURS[kind], False) for kind in (sqltypes.Numeric, sqltypes.Float)},
        **RANGES,
        sqltypes.ARRAY: with_cast(_OURS[sqltypes.ARRAY]),
        HSTORE: with_cast(HSTORE),
        **ADDRESSES,
    }

    def create_connect_args(self, url: URL) -> Any:
        # The folder of a socket takes the place of a host.
        given = url.query.get("host", ())
        hosts = [quote(host, safe=":,[]") for host in ([given] if isinstance(given, str) else given)]
        defaults = {"parameter_types": "value", "timeout": "0s"}
        url = url.set(query={**defaults, **url.query, "placeholders": "pyformat"}).update_query_dict({"host": hosts})
        return [connection_string(url, "postgres")], {}

    def do_execute(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        if parameters:
            _check_used(statement, parameters)
            super().do_execute(cursor, _without_escapes(statement), parameters)
        else:
            self.do_execute_no_params(cursor, _without_escapes(statement))

    def do_executemany(self, cursor: Any, statement: str, parameters: Any, context: Any = None) -> None:
        _check_used(statement, parameters[0] if parameters else ())
        cursor.executemany(_without_escapes(statement), parameters)

    def do_execute_no_params(self, cursor: Any, statement: str, context: Any = None) -> None:
        execute = super().do_execute
        postgres_scripts.run(cursor, statement, lambda cursor, sql: execute(cursor, sql, ()), self.do_commit)


def _check_used(statement: str, parameters: Any) -> None:
    """Refuse a parameter that SQLAlchemy has found only within quotes, where the server would take its placeholder for text."""
    if isinstance(parameters, Mapping) and len(parameters) > len(used := names(statement, False)):
        for name in parameters.keys() - used:
            if f"%({name})s" in _COMMENT.sub("", statement):
                cure = f"join it to the text with ||, or write \\:{name} for a colon"
                raise ProgrammingError(f"the parameter {name!r} stands within quotes; {cure}")


def _without_escapes(statement: str) -> str:
    """The driver reads `%%` as `%` only in a statement with a placeholder."""
    if "%%" not in statement or places_of(statement, False, True):
        return statement
    statement = statement.replace("%%", "%")
    # The operator in `a%b` must not become a placeholder.
    for place in reversed(places_of(statement, False, True)):
        text, end = statement.encode(), place.start + 1
        statement = (text[:end] + b" " + text[end:]).decode()
    return statement
