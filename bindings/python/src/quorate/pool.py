"""A thread-safe pool of connections to the nodes of a cluster."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from ctypes import byref, c_bool, c_uint64, c_void_p, py_object, pythonapi
from functools import partial
from time import monotonic
from types import TracebackType
from typing import TYPE_CHECKING, Any, TypeVar

from quorate import _declarations as c
from quorate._batch import batch_of
from quorate._blocking import run_in_thread
from quorate._callbacks import (
    BalanceFunction,
    DialFunction,
    EventFunction,
    LogFunction,
    set_balance,
    set_event,
)
from quorate._closing import Closing
from quorate._config import check_url, configured, name_of, option_of, resolved, runs_here, seconds, sets_option
from quorate._decode import Buffer
from quorate._ending import LastCall, end
from quorate._errors import Error, OperationalError, Outcome, ProgrammingError, invoke
from quorate._hook import set_reporting
from quorate._interrupt import cancel_handle, check_call, cooperate, invoke_interruptible, raise_pending
from quorate._library import library, milliseconds, shown
from quorate._options import PoolOptions
from quorate._own_types import FOR_POSTGRES
from quorate._owner import PoolHandle, ResultsHandle, RowsHandle
from quorate._retry import run
from quorate._rows import Reader
from quorate._source import Source
from quorate._values import FOR_DQLITE, FOR_PICODATA, Parameters, adapted, encode
from quorate.connection import Connection
from quorate.notifications import NoticeFunction, set_notice
from quorate.reports import StatementHook
from quorate.results import Result, Rows, answers_of
from quorate.rows import RowFactory, tuple_row
from quorate.sharding import ShardingKey
from quorate.stats import EndpointStats, Stats, read_endpoints, read_stats
from quorate.watching import Watch

if TYPE_CHECKING:
    from typing import Unpack

T = TypeVar("T")
# How long the end of the interpreter waits for a pool, in seconds; and for one that is still in use.
_END_TIMEOUT = 5.0
_USED_TIMEOUT = 0.2


class Pool(Source, Closing):
    """A pool of connections to a cluster. Several threads may use it at once.

        pool = Pool("dqlite://10.0.0.1:9001,10.0.0.2:9001/app", timeout="5s", pool_max_conns=20)

    Options of the connection string may be passed as keyword arguments instead; a duration may be given as a number of
    seconds. The constructor does not connect: the first call reports a cluster that cannot be reached.

    `dqlite:///var/lib/app/main` is the embedded database `main` in the data directory `/var/lib/app`. Its node runs in a
    separate process, which starts with the first client and exits after the last one. Opening the database waits until
    the node has read its log. `dqlite://./data/main` is relative to the working directory, and `:memory:` is a temporary
    database.

    `on_event` receives an Event for a new leader, and for instances that join, leave and change. `log` receives a
    `logging` level and a message. `dial` opens connections: it receives `host:port` and a timeout in seconds (None for no
    limit), and returns a connected `socket.socket`. `balance` is a value of the `balance` option, or a callback that
    receives the Candidates for a call (Picodata) and returns the index of one. These callbacks are called on the thread
    that has something to report or needs a connection, which may be the pool's own. They must not use the pool.

    `on_notice` receives the Diagnostic of each notice and warning of the server, in the same way. `on_statement` receives
    the Report of each statement that has finished, in a copy of the `contextvars` of the call that sent it.

    `password` may be a function without arguments, which returns the password of each new connection, or a pair of the
    user and the password. It is called on a thread of the library. If it raises an exception, the call that needed the
    connection fails with an OperationalError that includes the exception's message.

    `transactions` says whether the database supports transactions. The default is true, except for `picodata://` URLs.
    Pass false if you connect to Picodata with a `postgres://` URL.

    As a context manager, it is closed after the last connection in use has been returned, or immediately if the block
    raises an exception.

    Every blocking call accepts a `timeout` in seconds; None means the `timeout` option, which restarts for each read of
    further rows or results. A forked child needs a pool of its own: there, calls on this one raise InterfaceError.
    """

    def __init__(
        self,
        url: str,
        *,
        on_event: EventFunction | None = None,
        on_notice: NoticeFunction | None = None,
        on_statement: StatementHook | None = None,
        log: LogFunction | None = None,
        dial: DialFunction | None = None,
        balance: BalanceFunction | str | None = None,
        transactions: bool | None = None,
        **keywords: Unpack[PoolOptions],
    ) -> None:
        options: dict[str, object] = dict(keywords)
        self._handle = None
        self._process = os.getpid()
        self.url = url
        check_url(url)
        cooperate()
        self._url = url = resolved(url)
        self._cluster_options = {**options, "dial": dial}
        scheme = url.split("://")[0].strip().lower()
        self.has_transactions = scheme != "picodata" if transactions is None else transactions
        self._is_dqlite, self._is_postgres = scheme == "dqlite", scheme not in ("dqlite", "picodata")
        self._table = FOR_DQLITE if self._is_dqlite else FOR_POSTGRES if self._is_postgres else FOR_PICODATA
        if self._is_postgres and not sets_option(url, "parameter_types"):
            options.setdefault("parameter_types", "value")
        if not self._is_dqlite and not sets_option(url, "placeholders"):
            # dqlite accepts `?` as it is.
            options.setdefault("placeholders", "question")
        if isinstance(balance, str):
            options["balance"] = balance
        choose = None if isinstance(balance, str) else balance
        self._runs_here = runs_here(url)
        self._names_mode = any(options.get(name) or sets_option(url, name) for name in ("transaction_mode", "_txlock"))

        def open_() -> PoolHandle:
            pool = PoolHandle()
            with configured(url, options, log, dial) as config:
                if on_event is not None:
                    set_event(config, on_event)
                if on_notice is not None:
                    set_notice(config, on_notice)
                if choose is not None:
                    set_balance(config, choose)
                self._reports = set_reporting(config, on_statement, log)
                # 0 is no deadline.
                self._timeout = seconds(config, "timeout") or None
                self._name = name_of(config)
                self._rows_in_flight = None if self._is_dqlite else int(option_of(config, "rows_in_flight"))
                if self._is_postgres and option_of(config, "parameter_types") != "value":
                    text = "in Python, parameters on PostgreSQL always have the types of their values, as in psycopg"
                    raise ProgrammingError(f"{text}; remove parameter_types, and pass a str to have the server infer a type")
                if self._is_dqlite:
                    self._has_early_answers = option_of(config, "early_answers") == "on"
                # Only dqlite has modes.
                self._transaction_mode = option_of(config, "transaction_mode") if self._is_dqlite else "immediate"
                invoke(library.quorate_pool_open_config, config, byref(pool))
            return pool

        # Opening a node takes time.
        self._handle = run_in_thread(open_) if self._runs_here else open_()
        functions = (on_event, on_notice, log, dial, choose, callable(options.get("password")))
        self._ends_early = self._runs_here or self._reports or any(functions)
        self._close_at_exit(self)

    def _prepare_end(self) -> LastCall | None:
        handle, in_use = self._handle, c_uint64()
        count = partial(library.quorate_pool_stat, handle, c.STAT_IN_USE, byref(in_use), None)
        close, short, long = library.quorate_pool_close, milliseconds(_USED_TIMEOUT), milliseconds(_END_TIMEOUT)
        if end.functions:
            # To free the pool would wait for its threads, and one may be held up in such a function.
            pythonapi.Py_IncRef(py_object(handle))

        def last_call() -> None:
            count()
            # Threads that never end may have connections, and those of unread rows are not returned.
            close(handle, short if in_use.value else long, None)

        return last_call

    def _send(self, function: Any, sql: str, parameters: Parameters, timeout: float | None, output: Any) -> Any:
        """Run a statement, and return its output."""
        values = encode(adapted(parameters, sql, self._is_dqlite), sql, self._table)
        text, error, bounds = sql.encode(), c_void_p(), (milliseconds(timeout), cancel_handle())
        check_call(function(self._handle, text, len(text), values, len(values), *bounds, byref(output), byref(error)), error)
        raise_pending()
        return output

    def exec(self, sql: str, parameters: Parameters = (), *, timeout: float | None = None) -> Result:
        """Run a statement on a connection of the pool, and return its Result. Rows are discarded.

        A statement that cannot have been applied is retried until the timeout; one whose outcome is unknown is not.
        """
        return Result.of(self._send(library.quorate_pool_exec, sql, parameters, timeout, c.Result()))

    def query(
        self,
        sql: str,
        parameters: Parameters = (),
        *,
        timeout: float | None = None,
        row_factory: RowFactory | None = tuple_row,
    ) -> Rows:
        """Run a statement and return its rows, which hold a connection until they have all been read or are
        closed.

        When this returns, the statement has ended and its writes are committed. A large result is kept in a temporary file;
        `Cursor.stream` needs none. Only a query of dqlite or Picodata, which can neither write nor lock, returns with its first
        rows.
        """
        began = monotonic()
        reader = Reader(self._send(library.quorate_pool_query, sql, parameters, timeout, RowsHandle()), Buffer())
        if reader._handle is not None and reader.outcome == Outcome.UNKNOWN:
            # The rows have a `timeout` already, but that of the pool would begin anew.
            left = None if timeout is not None or self._timeout is None else max(0.0, began + self._timeout - monotonic())
            try:
                invoke_interruptible(library.quorate_rows_receive_all, reader._handle, milliseconds(left), None)
            except BaseException:
                reader.take_handle().free()
                raise
        raise_pending()
        return Rows(reader, row_factory)

    def scan(
        self,
        sql: str,
        parameters: Parameters = (),
        *,
        timeout: float | None = None,
        row_factory: RowFactory | None = tuple_row,
    ) -> Rows:
        """Read any number of rows from a Picodata table, where `query` fails above 5,000 rows. `sql` must be a
        `SELECT … FROM` on one table, with or without `WHERE`.

        Rows are returned in primary key order, and are read page by page in constant memory. A page that fails is retried,
        possibly on another instance. `timeout` applies to all pages together. Without it, each page has the configured
        timeout, or else two minutes. A row that exists throughout the scan is returned exactly once, as it was when its page
        was read. A row that is inserted or deleted during the scan is returned at most once.

        Raise NotSupportedError on dqlite and PostgreSQL, whose queries have no such limit.
        """
        handle = self._send(library.quorate_pool_scan, sql, parameters, timeout, RowsHandle())
        return Rows(Reader(handle, Buffer()), row_factory)

    def query_row(
        self,
        sql: str,
        parameters: Parameters = (),
        *,
        timeout: float | None = None,
        row_factory: RowFactory | None = tuple_row,
    ) -> Any:
        """Run a statement and return its first row, or None if it has none. When this returns, the statement has
        finished and its writes are committed."""
        first = self._send(library.quorate_pool_query_first, sql, parameters, timeout, RowsHandle())
        if not first:
            return None
        with Rows(Reader(first, Buffer()), row_factory) as rows:
            return next(rows, None)

    def send_batch(
        self, statements: Iterable[tuple[str, Parameters]], *, timeout: float | None = None
    ) -> list[Result | list[tuple[Any, ...]] | Error]:
        """Send several statements in one round trip. Return the result of each, in order: its rows, or a Result if it
        has none, or its error.

        This is not a transaction: a statement that fails does not stop the later ones, unless it is within a transaction of
        the batch, which is then rolled back; see docs/transactions.md.
        """

        def checked(one: Any) -> tuple[str, Parameters]:
            if not isinstance(one, (tuple, list)) or len(one) != 2:
                raise TypeError(f"a batch must contain pairs (statement, parameters), not {shown(one)}")
            return one[0], adapted(one[1], one[0], self._is_dqlite)

        batch, results = batch_of(map(checked, statements), self._table), ResultsHandle()
        send = library.quorate_pool_send_batch
        invoke_interruptible(send, self._handle, batch, milliseconds(timeout), cancel_handle(), byref(results))
        try:
            return answers_of(results)
        finally:
            results.free()
            raise_pending()

    def connection(
        self,
        *,
        autocommit: bool = False,
        transaction_mode: str | None = None,
        timeout: float | None = None,
        row_factory: RowFactory | None = tuple_row,
    ) -> Connection:
        """Check out a connection. Closing it returns it to the pool. As a context manager, the connection also commits.
        `transaction_mode` defaults to the option of that name, which is `immediate` unless set.

        Raise OperationalError of kind `pool_timeout` if no connection becomes free in time.
        """
        return Connection(
            self,
            autocommit=autocommit,
            transaction_mode=transaction_mode,
            timeout=timeout,
            row_factory=row_factory,
        )

    acquire = connection

    @contextmanager
    def transaction(self, mode: str | None = None, *, timeout: float | None = None) -> Iterator[Connection]:
        """Begin a transaction. Commit it after the block, or roll back if the block raises an exception.

        A `with` block cannot be retried. To retry automatically when the database is busy, use `run_transaction`.
        """
        with self.connection(transaction_mode=mode, timeout=timeout) as connection:
            connection.begin()
            yield connection

    def run_transaction(
        self,
        body: Callable[[Connection], T],
        mode: str | None = None,
        *,
        timeout: float | None = None,
        row_factory: RowFactory | None = tuple_row,
    ) -> T:
        """Run `body` with a connection in a transaction, commit that, and return the value of `body`.

            pool.run_transaction(lambda connection: connection.execute("UPDATE account SET …"))

        If the database was busy, the connection broke or the leader was lost before the commit, nothing was applied.
        The whole transaction is then retried, including `body`, until `timeout` has passed, if it can connect
        again. So `body` must be safe to run more than once. Any other error rolls back and is raised; if its outcome
        is UNKNOWN, the transaction was either committed completely or not at all.
        """

        def connect(left: float | None) -> Connection:
            return self.connection(transaction_mode=mode, timeout=left, row_factory=row_factory)

        return run(connect, body, self._timeout if timeout is None else timeout)

    def watch(self, tables: Iterable[str] | str | None = None, *, timeout: float | None = None) -> Watch:
        """Begin to watch tables or views of a dqlite database, whose names are not quoted. Without any, watch the whole
        database. All watches of a pool share one more connection and one thread.

        Raise SQLite's error for an unknown table, and NotSupportedError on PostgreSQL and Picodata.
        """
        return Watch(self, tables, timeout)

    def ping(self, *, timeout: float | None = None) -> None:
        """Check that a server replies."""
        invoke_interruptible(library.quorate_pool_ping, self._handle, milliseconds(timeout), cancel_handle())

    def settle(self, token: str, *, timeout: float | None = None) -> bool:
        """Return whether a write with an unknown outcome was applied. `token` is the `Error.token` of that write. If it
        was not applied, it never will be, so you can retry it. You can call this any number of times, on any pool for
        the same database.

        Raise DataError of kind `no_rows` if the receipt has expired, which happens after a week, or is in another
        database.
        """
        if not isinstance(token, str):
            raise TypeError(f"the token must be a str, not {shown(token)}: an error has one only if its outcome is unknown")
        text, applied, ask = token.encode(), c_bool(), library.quorate_pool_settle
        invoke_interruptible(ask, self._handle, text, len(text), milliseconds(timeout), cancel_handle(), byref(applied))
        return applied.value

    def wait_balanced(self, *, timeout: float | None = None) -> None:
        """Wait until a Picodata cluster has finished rebalancing, which means that no bucket is moving or about to, and
        all instances know where each is. With any driver, a row that is written during rebalancing may not be found by its
        key afterwards. Return immediately with dqlite and PostgreSQL. Without `timeout`, here or as an option of the
        pool, wait for up to ten minutes.

        Raise OperationalError of kind `timeout` if the cluster is still rebalancing.
        """
        wait = library.quorate_pool_wait_balanced
        invoke_interruptible(wait, self._handle, milliseconds(timeout), cancel_handle())

    def stats(self) -> Stats:
        """Return the pool's statistics, named as in the C API: `in_use`, `idle`, `wait_nanoseconds`, …"""
        return read_stats(self._handle)

    def endpoint_stats(self) -> list[EndpointStats]:
        """Return the statistics of each node or instance that the pool sends calls to, sorted by address."""
        return read_endpoints(self._handle)

    def sharding_key(self, table: str, *, timeout: float | None = None) -> ShardingKey:
        """Return the columns by which the rows of a Picodata table are distributed over the instances. `table` is the
        name as written in the table `_pico_table`.

        A cached key is returned immediately; otherwise it is read over a connection of the pool. Raise
        NotSupportedError if the table is global, the database is dqlite or plain PostgreSQL, or the server is older
        than 25.5.1 and the user may not read `_pico_tier` either. Raise DatabaseError if there is no such table.
        """
        return ShardingKey(self, table, timeout)

    def reset(self) -> None:
        """Close all idle connections at once, and those in use when they are returned. The pool stays open."""
        invoke(library.quorate_pool_reset, self._handle)

    def close(self, *, timeout: float | None = None) -> None:
        """Close the pool, and wait until the connections in use have been returned. Closing again does nothing. In a
        forked child, closing does nothing either, because the pool belongs to the parent."""
        if self.inherited:
            return
        limit = milliseconds(timeout)
        if self._runs_here or self.stats()["in_use"]:
            run_in_thread(lambda: invoke(library.quorate_pool_close, self._handle, limit))
        else:
            invoke_interruptible(library.quorate_pool_close, self._handle, limit)

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        if kind is None:
            self.close()
            return
        # The traceback of the exception may hold connections, which would not be returned before it is handled.
        with suppress(OperationalError):
            self.close(timeout=None if self._runs_here and not self.inherited and not self.stats()["in_use"] else 0)
