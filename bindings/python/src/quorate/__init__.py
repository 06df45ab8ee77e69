"""A blocking driver for dqlite, Picodata and PostgreSQL: DB-API 2.0 (PEP 249), a pool, Arrow, and dialects for SQLAlchemy.

    import quorate

    with quorate.connect("dqlite:///var/lib/fruit/app") as connection:
        connection.execute("CREATE TABLE IF NOT EXISTS fruit (name TEXT, n INTEGER)")
        connection.execute("INSERT INTO fruit VALUES (?, ?)", ("apple", 3))
        for name, number in connection.execute("SELECT name, n FROM fruit"):
            print(name, number)

This example opens an embedded database, which needs no server to set up. To connect to a cluster, list its nodes:
`dqlite://10.0.0.1:9001,10.0.0.2:9001/app`.

Every error has an `outcome`, which says whether the failed statement may have been applied. While a call waits for a
server, other threads can run, and Ctrl-C interrupts the call.
"""

from __future__ import annotations

import os
import threading
import time
from datetime import timedelta
from types import BuiltinMethodType, MethodType
from typing import TYPE_CHECKING, Any, Final, Literal
from weakref import WeakValueDictionary

from quorate._adapters import (
    PARSE_COLNAMES,
    PARSE_DECLTYPES,
    PrepareProtocol,
    adapt,
    adapters,
    converters,
    register_adapter,
    register_converter,
)
from quorate._callbacks import BalanceFunction, Candidate, DialFunction, Event, EventFunction, LogFunction
from quorate._config import located, resolved, runs_here
from quorate._converters import Converters
from quorate._directory import DirectoryPool
from quorate._errors import (
    DatabaseError,
    DataError,
    Diagnostic,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    Outcome,
    ProgrammingError,
    UncommittedWarning,
    Warning,
)
from quorate._keywords import ConnectKeywords
from quorate._library import library as _shared
from quorate._process import PerProcess
from quorate._row_outcomes import RowOutcome, RowOutcomes, RowRange
from quorate._settings import IsolationLevel
from quorate._shared_pool import SharedPool
from quorate._values import Json
from quorate.app import App, RolesFunction
from quorate.cluster import Cluster, NodeInfo, NodeMetadata, NodeRole, NodeView
from quorate.connection import Connection
from quorate.copying import Copy
from quorate.cursor import Cursor
from quorate.node import Node
from quorate.notifications import NoticeFunction, Notify
from quorate.pool import Pool
from quorate.ranges import Multirange, Range
from quorate.reports import Report, Span, SpanEvent, StatementHook
from quorate.results import Result, Rows
from quorate.rows import RowFactory, dict_row, named_row, tuple_row
from quorate.sharding import ShardingKey
from quorate.stats import EndpointStats, Stats
from quorate.types import (
    BINARY,
    DATETIME,
    NUMBER,
    ROWID,
    STRING,
    Binary,
    Date,
    DateFromTicks,
    Time,
    TimeFromTicks,
    Timestamp,
    TimestampFromTicks,
)
from quorate.watching import Watch

if TYPE_CHECKING:
    from sqlite3 import Row as Row
    from typing import Unpack
else:

    def __getattr__(name: str) -> Any:
        """Return `Row`, which is a subclass of sqlite3's. Few programs need that module."""
        if name != "Row":
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from quorate._row import Row

        return Row


__all__ = [
    "BINARY",
    "DATETIME",
    "NUMBER",
    "PARSE_COLNAMES",
    "PARSE_DECLTYPES",
    "ROWID",
    "STRING",
    "App",
    "BalanceFunction",
    "Binary",
    "Candidate",
    "Cluster",
    "Connection",
    "Copy",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "Diagnostic",
    "DialFunction",
    "EndpointStats",
    "Error",
    "Event",
    "EventFunction",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "IsolationLevel",
    "Json",
    "LogFunction",
    "Multirange",
    "Node",
    "NodeInfo",
    "NodeMetadata",
    "NodeRole",
    "NodeView",
    "NotSupportedError",
    "NoticeFunction",
    "Notify",
    "OperationalError",
    "Outcome",
    "Pool",
    "PrepareProtocol",
    "ProgrammingError",
    "Range",
    "Report",
    "Result",
    "RolesFunction",
    "RowFactory",
    "RowOutcome",
    "RowOutcomes",
    "RowRange",
    "Rows",
    "ShardingKey",
    "Span",
    "SpanEvent",
    "StatementHook",
    "Stats",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "UncommittedWarning",
    "Warning",
    "Watch",
    "adapt",
    "adapters",
    "apilevel",
    "connect",
    "converters",
    "dict_row",
    "named_row",
    "paramstyle",
    "register_adapter",
    "register_converter",
    "threadsafety",
    "tuple_row",
]

apilevel: Final = "2.0"
threadsafety: Final = 2
"""Threads may share the module, pools and connections, but not cursors. Calls on one connection run one at a time: a
thread waits for another thread's call to finish, for at most the connection's timeout."""
paramstyle: Final = "qmark"

_number = _shared.quorate_version()
__version__: Final = f"{_number // 1_000_000}.{_number // 1_000 % 1_000}.{_number % 1_000}"

# The pools that `connect` uses. A pool stays here while one of its connections is open.
_pools: WeakValueDictionary[tuple[object, ...], Pool] = WeakValueDictionary()
_pools_lock = PerProcess(threading.Lock)
# Pools whose user was refused, with the time until which they are kept, in seconds of the monotonic clock. While a
# pool is kept, the server is not sent the same password again. Picodata blocks a user after a few wrong ones.
_refused: dict[tuple[object, ...], tuple[float, Pool]] = {}
_REFUSED_FOR = 60.0
_UNSET: Any = object()


def _identity(value: object) -> object:
    """Return what tells the value of an option from others. Functions of different objects may have the same text."""
    if not callable(value):
        return str(value)
    # Each access to a method makes a new object.
    if isinstance(value, MethodType):
        return id(value.__self__), id(value.__func__)
    return (id(value.__self__), value.__qualname__) if isinstance(value, BuiltinMethodType) else id(value)


def connect(
    url: str | None = None,
    *,
    autocommit: bool = False,
    transaction_mode: str | None = None,
    timeout: float | timedelta | str | None = None,
    row_factory: RowFactory | None = tuple_row,
    detect_types: int = 0,
    isolation_level: int | str | None = _UNSET,
    check_same_thread: Literal[False] = False,
    **keywords: Unpack[ConnectKeywords],
) -> Connection:
    """Open a connection: `dqlite://host:port,host:port/database?option=value`, `picodata://user:password@host/` or
    `postgres://user:password@host/database`.

    `dqlite:///directory/database` opens an embedded database, which needs no server: its node runs for as long as the
    database is open; see Pool. `dqlite://./directory/database` is a relative path, and `:memory:` is a temporary
    database for this connection.

    One address is enough, because the driver discovers the others. Options of the connection string may be passed as
    keyword arguments; None leaves one unset. For PostgreSQL, the connection string can be omitted:
    `connect(host="db", user="app")`.

    `timeout` is the number of seconds that each call may take (30 unless set), or a duration such as `"5s"`; 0 is no limit.
    Connections with the same string and options share one pool. The pool closes when the last of them is closed. It
    opens connections on demand, up to `pool_max_conns`, which defaults to 1000 here.

    A password that the server has rejected is not sent again for a minute: the error is raised immediately.

    `detect_types` works as in sqlite3, and only with dqlite: values are returned as they are stored, unless a
    registered converter applies. `isolation_level` sets `Connection.isolation_level`.
    """
    known = ConnectKeywords.__annotations__
    options: dict[str, Any] = {name: value for name, value in keywords.items() if value is not None or name not in known}
    url = resolved(located(url, options))
    if check_same_thread:
        raise NotSupportedError("threads may share a connection; the module quorate.sqlite3 has check_same_thread=True")
    if detect_types not in range((PARSE_DECLTYPES | PARSE_COLNAMES) + 1):
        raise ProgrammingError(f"detect_types is {detect_types!r}; it may be PARSE_DECLTYPES, PARSE_COLNAMES, both or 0")
    if detect_types:
        if not url.strip().lower().startswith("dqlite:"):
            raise NotSupportedError("detect_types is for dqlite; other servers report types. Convert values in a row_factory")
        options["convert_types"] = False
    if isinstance(timeout, (str, timedelta)) or timeout == 0:
        options["timeout"], timeout = timeout, None
    if "pool_max_conns" not in url:
        options.setdefault("pool_max_conns", 1000)
    key = (os.getpid(), url, *sorted((name, _identity(value)) for name, value in options.items()))
    with _pools_lock.get():
        now = time.monotonic()
        for old in [old for old, (until, _) in _refused.items() if until < now]:
            del _refused[old]
        pool = _pools.get(key)
        if isinstance(pool, SharedPool) and pool.has_ended and key not in _refused:
            del _pools[key]
            pool = None
    if pool is None:
        # Opening the node of a directory takes time. If two threads open a pool, the second one uses the pool of the
        # first.
        made = (DirectoryPool if runs_here(url) else SharedPool)(url, **options)
        with _pools_lock.get():
            pool = _pools.setdefault(key, made)
    try:
        connection = Connection(
            pool,
            autocommit=autocommit,
            transaction_mode=transaction_mode,
            timeout=timeout,
            row_factory=row_factory,
        )
    except OperationalError as error:
        if error.kind == "authentication":
            with _pools_lock.get():
                _refused.setdefault(key, (time.monotonic() + _REFUSED_FOR, pool))
        raise
    if isinstance(pool, SharedPool):
        pool.has_served = True
    try:
        if detect_types:
            converters = Converters(detect_types)
            if detect_types & PARSE_DECLTYPES and pool._is_dqlite:
                converters.learn(connection.execute("SELECT 1")._type_names())
            connection._converters = converters
        if isolation_level is not _UNSET:
            connection.isolation_level = isolation_level
    except Error:
        connection.close()
        raise
    return connection
