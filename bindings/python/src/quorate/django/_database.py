"""The databases that a process uses: one pool for each, which outlives the connections of requests."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from contextlib import closing
from typing import Any, NamedTuple
from urllib.parse import unquote

import quorate
from quorate._other_servers import AskedTypes
from quorate._process import PerProcess
from quorate.django._place import OF_THE_PLACE

_DEFAULTS = {
    # A request waits for its turn and for a leader until `timeout`, and each thread has a connection.
    "busy_timeout": "1h",
    "acquire_timeout": "0s",
    "pool_max_conns": 10_000,
    # A machine that has lost its power closes no connection. These notice it long before `timeout`.
    "keepalives_idle": "2s",
    "keepalives_interval": "1s",
    "tcp_user_timeout": "8s",
}
# How long a pool waits at its end for connections that the program has left open, in seconds.
_CLOSE_TIMEOUT = 1.0


def options_of(url: str, given: Mapping[str, Any], statements: list[str]) -> dict[str, Any]:
    """Return the options of the pool. `statements` run on each new connection."""
    given = {name: value for name, value in given.items() if not name.startswith(OF_THE_PLACE)}
    pairs = (option.partition("=") for option in url.partition("?")[2].split("&"))
    in_url = {name.strip(): unquote(value) for name, _, value in pairs}
    options = {**{name: value for name, value in _DEFAULTS.items() if name not in in_url}, **given}
    options.update(convert_types=False, sqlite_values=True)
    first = [text.strip() for text in (options.pop("on_connect", in_url.get("on_connect", "")), *statements)]
    return {**options, "on_connect": "; ".join(filter(None, first))} if any(first) else options


class Server(NamedTuple):
    """What depends on the versions of dqlite and SQLite."""

    sqlite_version: tuple[int, ...]
    most_parameters: int
    has_returning: bool
    sends_types: bool


class Database:
    """A pool, which keeps the node of a directory running, and what is known of its database."""

    def __init__(self, url: str, options: Mapping[str, Any]) -> None:
        self.url, self.options = url, options
        self.pool = quorate.Pool(url, **options)
        self.types = AskedTypes()
        self._server: Server | None = None

    def connect(self) -> quorate.Connection:
        """Check out a connection."""
        try:
            return self.pool.connection(autocommit=True)
        except quorate.OperationalError as error:
            if error.kind != "node":
                raise
        # The directory was removed, as when a developer begins anew beside runserver.
        self.pool = quorate.Pool(self.url, **self.options)
        return self.pool.connection(autocommit=True)

    def server(self) -> Server:
        """Ask the leader, once. NotSupportedError: it lacks the SQL functions."""
        if self._server is None:
            with closing(self.connect()) as connection:
                self._server = _ask(connection)
        return self._server


def _ask(connection: quorate.Connection) -> Server:
    def value(expression: str, *parameters: object) -> Any:
        try:
            return connection.execute(f"SELECT {expression}", parameters).fetchone()[0]
        except quorate.ProgrammingError as error:
            if "no such function" not in str(error):
                raise
            return None

    def version(function: str) -> tuple[int, ...]:
        return tuple(map(int, (value(f"{function}()") or "0").split(".")))

    if value("django_date_extract('year', '2000-01-01')") is None:
        raise quorate.NotSupportedError(
            f"the node {connection.node} lacks the SQL functions that Django needs: run every node of the cluster with "
            "quorate, as `quorate node` or as an embedded database"
        )
    if value("power(2, 2)") is None:
        raise quorate.NotSupportedError(
            f"the SQLite of the node {connection.node} lacks the math functions, which Django needs: run the node on "
            "the engine of quorate's packages"
        )
    try:
        # SQLite's default limit, from the version that has those functions on.
        most = value(f"32766 WHERE 0 IN (?{', ?' * 255})", *range(256))
    except quorate.NotSupportedError:
        most = 255
    sends_types = connection.execute("SELECT 1")._type_names() is not None
    # A node without patches does not tell its version. Django does without RETURNING then.
    return Server(version("sqlite_version"), most, version("dqlite_version") >= (1, 18, 2), sends_types)


_opened: PerProcess[list[Database]] = PerProcess(list)
_lock = PerProcess(threading.Lock)


def database(url: str, options: Mapping[str, Any]) -> Database:
    """Return the database of this process with these settings, and open it if there is none."""

    def find() -> Database | None:
        return next((one for one in _opened.get() if one.url == url and one.options == options), None)

    found = find()
    if found is None:
        with _lock.get():
            found = find()
            if found is None:
                found = Database(url, options)
                _opened.get().append(found)
    return found


def release(url: str) -> None:
    """Close the pools of a database. A throwaway one ends with that."""
    with _lock.get():
        opened = _opened.get()
        closed, opened[:] = [one for one in opened if one.url == url], [one for one in opened if one.url != url]
    for one in closed:
        try:
            one.pool.close(timeout=_CLOSE_TIMEOUT)
        except quorate.OperationalError as error:
            # Such a connection is closed when it is returned.
            if error.kind != "timeout":
                raise
