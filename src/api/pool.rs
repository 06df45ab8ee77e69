//! [`Pool`], with its public methods: opening one, its calls, its bounds, its state and its end.

use std::sync::Arc;
use std::time::Duration;

use crate::api::servers::Servers;
#[cfg(not(with_node))]
use crate::api::without_node as home;
use crate::config::builder::PoolBuilder;
use crate::config::{Config, Database};
use crate::connection::batch::{Batch, BatchResults};
use crate::connection::copy::statement_for_rows;
use crate::connection::copy_streams::{CopyIn, CopyOut};
use crate::connection::rows::{Held, Rows};
use crate::connection::transaction::Transaction;
use crate::connection::{Connection, dispatch};
#[cfg(with_node)]
use crate::embedded::home;
use crate::error::{Error, Result};
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::pool::capabilities::Wanted;
use crate::pool::cluster::Cluster;
use crate::pool::driver::{Backend, ExecResult, RoutingHint};
use crate::pool::inner::PoolInner;
use crate::pool::running::RunningPool;
use crate::pool::stats::{EndpointStats, Stats};
use crate::process::Own;
use crate::receipts::ReceiptBackend;
use crate::receipts::blocks;
use crate::receipts::blocks::token::BlockToken;
use crate::receipts::settle::is_applied;
use crate::receipts::token::Token;
use crate::sql::TransactionMode;
use crate::topology::Instance;
use crate::value::convert::FromRow;
use crate::value::params::{Params, ParamsRef};

/// A pool of connections to a cluster.
///
/// Open a pool once and use it from every thread. Cloning is cheap, and all clones share the same connections. It
/// closes when the last clone is dropped, or when [`close`](Pool::close) is called.
///
/// Every call blocks the calling thread, which does the network I/O itself, and has a deadline: the configured timeout
/// (30 s by default), or the deadline set with [`within`](Pool::within). The deadline covers the whole call: waiting
/// for a connection, finding the leader, connecting, and reading the response. Reading further rows, or the next result
/// of a batch, is another call: the configured timeout restarts for it, so that a large result can be streamed, while a
/// deadline set with `within` limits all of them together.
///
/// With dqlite, all connections go to the leader. A statement that never left this process, or that a server refused
/// because it is not the leader, is retried on the leader until the deadline. A statement whose outcome is unknown is
/// never retried; with the option `exactly_once`, the driver asks the new leader whether it was applied.
///
/// With Picodata, calls are spread over the instances of the cluster, each of which has up to `pool_max_conns`
/// connections. An instance that cannot be reached gets no calls while there are others.
///
/// Statements that would have to wait for a connection may instead share one connection and one round trip; see the
/// option `multiplexing`.
///
/// ```no_run
/// use std::time::Duration;
/// use quorate::{OptionalRow, Pool};
///
/// # fn main() -> quorate::Result<()> {
/// let pool = Pool::open("dqlite://10.0.0.1:9001,10.0.0.2:9001/app?timeout=5s")?;
/// let done = pool.exec("INSERT INTO item (name) VALUES (?)", ("brick",))?;
/// println!("{} row, number {}", done.rows_affected, done.last_insert_id);
/// let (count,): (i64,) = pool.query_row("SELECT count(*) FROM item", ())?;
/// let quick = pool.within(Duration::from_millis(200));
/// let name: Option<(String,)> = quick.query_row("SELECT name FROM item WHERE id = ?", [count]).optional()?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Pool {
    shared: Arc<Own<RunningPool>>,
    pub(crate) deadline: Option<Deadline>,
    pub(crate) cancel: Option<CancelHandle>,
}

impl Pool {
    /// Opens a pool from a connection string such as `dqlite://10.0.0.1:9001,10.0.0.2:9001/app`.
    ///
    /// This opens no connection yet: if the cluster cannot be reached, the first call fails. See [`Config`] for the
    /// options.
    ///
    /// `dqlite:///directory/database` opens an embedded database. This starts a node, unless another process already
    /// uses the data directory. The call then blocks until the node accepts connections, which includes reading its
    /// log. [`ErrorKind::Node`](crate::ErrorKind::Node) says why if the node cannot be started.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Config`](crate::ErrorKind::Config) says what is wrong with the string and, for an unknown option,
    /// suggests a similar one.
    pub fn open(url: &str) -> Result<Pool> {
        Pool::with_config(Config::parse(url)?)
    }

    /// Returns a builder that sets options with methods instead of in the connection string:
    /// `Pool::builder(url).timeout(…).open()`.
    pub fn builder(url: &str) -> PoolBuilder {
        PoolBuilder::new(url)
    }

    /// Opens a pool from a configuration; see [`open`](Pool::open).
    ///
    /// # Errors
    ///
    /// Same as [`open`](Pool::open).
    pub fn with_config(config: Config) -> Result<Pool> {
        config.validate()?;
        let cluster = Cluster::of(&config);
        let backend = match config.database() {
            Database::Dqlite => {
                #[cfg(with_node)]
                home::check_not_sqlite_file(&config)?;
                Box::new(home::backend(&config, Arc::clone(&cluster))?) as Box<dyn Backend>
            }
            Database::Picodata => Box::new(Servers::new(&config, Arc::clone(&cluster))?),
        };
        let backend = match config.has_receipts() {
            true => Box::new(ReceiptBackend::new(&config, backend)),
            false => backend,
        };
        Pool::start(config, cluster, backend)
    }

    /// Checks out a connection, which is returned to the pool when it is dropped.
    ///
    /// Makes no round trip if there is an idle connection that was used within the last minute; an older one is
    /// pinged first. Waits for a connection, or opens one, if none is idle.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::PoolTimeout`](crate::ErrorKind::PoolTimeout) if all connections stay in use,
    /// [`ErrorKind::NoLeader`](crate::ErrorKind::NoLeader) with the response of each node,
    /// [`ErrorKind::Closed`](crate::ErrorKind::Closed), or the error of a failed attempt to connect. The outcome is
    /// always `NotSent`.
    pub fn acquire(&self) -> Result<Connection> {
        let mut connection = self.acquire_for_call(RoutingHint::Any)?;
        connection.end_checkout();
        connection.accept_listen(true);
        Ok(connection)
    }

    /// Like [`acquire`](Pool::acquire), with bounds that apply only to the checkout.
    pub(crate) fn acquire_within(
        &self,
        deadline: Option<Deadline>,
        cancel: Option<&CancelHandle>,
    ) -> Result<Connection> {
        let mut connection = self.acquire_for_call_within(RoutingHint::Any, deadline, cancel)?;
        connection.release_bounds();
        connection.accept_listen(true);
        Ok(connection)
    }

    /// Checks out a connection for one call, with bounds that also apply to reading its rows. The first statement is part
    /// of that call, so it has the same deadline, and a fork is not checked for again.
    pub(crate) fn acquire_for_call_within(
        &self,
        hint: RoutingHint<'_>,
        deadline: Option<Deadline>,
        cancel: Option<&CancelHandle>,
    ) -> Result<Connection> {
        Connection::check_out(self.inner(), hint, deadline, cancel)
    }

    fn acquire_for_call(&self, hint: RoutingHint<'_>) -> Result<Connection> {
        self.acquire_for_call_within(hint, self.deadline, self.cancel.as_ref())
    }

    fn start_query(&self, sql: &str, params: ParamsRef<'_>, wanted: Wanted) -> Result<Connection> {
        dispatch::query(
            self.inner(),
            (sql, params),
            wanted,
            self.deadline,
            self.cancel.as_ref(),
        )
    }

    /// Runs statements that return no rows, and returns how many rows they changed.
    ///
    /// If `sql` contains several statements, they run in order until one fails. With dqlite, each statement consumes as
    /// many of the parameters as it needs; with the other databases, such an SQL string cannot have parameters. The
    /// result is that of the last statement. A statement that does return rows runs too, and its rows are discarded.
    ///
    /// With dqlite, concurrent writes share one commit; see docs/dqlite.md.
    ///
    /// # Errors
    ///
    /// The server's error, or the error that kept the statement from reaching the server.
    /// [`Error::outcome`](crate::Error::outcome) says whether the statement may have been applied.
    pub fn exec(&self, sql: impl AsRef<str>, params: impl Params) -> Result<ExecResult> {
        let sql = sql.as_ref();
        let cancel = self.cancel.as_ref();
        params
            .with_values(|params| dispatch::exec(self.inner(), sql, params, self.deadline, cancel))
    }

    /// Runs statements that return no rows, like [`exec`](Pool::exec), and returns only the number of changed rows.
    ///
    /// # Errors
    ///
    /// Same as [`exec`](Pool::exec).
    pub fn execute(&self, sql: impl AsRef<str>, params: impl Params) -> Result<u64> {
        self.exec(sql, params).map(|done| done.rows_affected)
    }

    /// Runs one statement and returns its rows, one at a time, as they arrive.
    ///
    /// The rows hold a connection until they are dropped.
    ///
    /// # Errors
    ///
    /// Same as [`exec`](Pool::exec).
    pub fn query(&self, sql: impl AsRef<str>, params: impl Params) -> Result<Rows<'static>> {
        let sql = sql.as_ref();
        params.with_values(|params| {
            let connection = self.start_query(sql, params, Wanted::Rows)?;
            Ok(Rows::new(Held::Owned(Box::new(connection))))
        })
    }

    /// Reads any number of rows of a Picodata table, whereas an ordinary query fails above 5,000 rows. `sql` is
    /// `SELECT … FROM` one table, with or without `WHERE`.
    ///
    /// The rows come in the order of the primary key, and are read page by page in constant memory. A page that fails is
    /// retried, possibly on another instance. Each page has the configured timeout or, if none was set, two minutes, which is
    /// enough for a failover.
    ///
    /// The result is not a consistent snapshot. A row that exists throughout the scan is returned once, as it was when its
    /// page was read. A row that is inserted or deleted during the scan is returned once or not at all.
    ///
    /// ```no_run
    /// # fn total(pool: &quorate::Pool) -> quorate::Result<i64> {
    /// let rows = pool.scan("SELECT amount FROM payment WHERE year = ?", [2026])?;
    /// rows.typed::<(i64,)>().map(|row| Ok(row?.0)).sum()
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`](crate::ErrorKind::Misuse) for a statement of another form.
    /// [`ErrorKind::Unsupported`](crate::ErrorKind::Unsupported) with dqlite and PostgreSQL, whose queries have no such limit.
    /// [`ErrorKind::Busy`](crate::ErrorKind::Busy) if a replicaset stays offline (an ordinary query would omit its rows).
    /// Otherwise the same as [`exec`](Pool::exec).
    pub fn scan(&self, sql: impl AsRef<str>, params: impl Params) -> Result<Rows<'static>> {
        let sql = sql.as_ref();
        params.with_values(|params| {
            let mut connection = self.acquire_for_call(RoutingHint::Statement(sql, params))?;
            connection.start_scan(sql, params)?;
            Ok(Rows::new(Held::Owned(Box::new(connection))))
        })
    }

    /// Runs one statement and returns its first row, converted to `T`. Further rows are discarded.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::NoRows`](crate::ErrorKind::NoRows) if the query returns no rows; see
    /// [`OptionalRow`](crate::OptionalRow). Otherwise the same as [`exec`](Pool::exec).
    pub fn query_row<T>(&self, sql: impl AsRef<str>, params: impl Params) -> Result<T>
    where
        T: for<'r> FromRow<'r>,
    {
        let sql = sql.as_ref();
        params.with_values(|params| {
            let mut connection = self.start_query(sql, params, Wanted::FirstRow)?;
            connection.first()?.read()
        })
    }

    /// Sends all statements of a batch at once, and returns the results one at a time.
    ///
    /// The results hold a connection until they are dropped. A batch is not a transaction: each statement has its own
    /// result or error, and one that fails does not stop the statements after it. Between BEGIN and COMMIT it does, and
    /// that transaction is rolled back; see docs/transactions.md.
    ///
    /// With Picodata 26.1 or later, a batch whose statements all access buckets of the same master is sent to that master.
    ///
    /// # Errors
    ///
    /// The error that kept the batch from being sent. Nothing was applied then, unless the outcome says otherwise.
    pub fn send_batch(&self, batch: &Batch) -> Result<BatchResults<'static>> {
        let mut connection = self.acquire_for_call(RoutingHint::Batch(batch.items()))?;
        connection.check_pool_batch(batch.items())?;
        connection.start_batch(batch)?;
        Ok(BatchResults::new(Held::Owned(Box::new(connection)), batch))
    }

    /// Begins PostgreSQL's `COPY … FROM STDIN` on a dedicated connection, and returns a writer for its data.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::copy_in`].
    pub fn copy_in(&self, sql: impl AsRef<str>) -> Result<CopyIn<'static>> {
        let sql = sql.as_ref();
        let connection = Box::new(self.acquire_for_call(RoutingHint::text(sql))?);
        CopyIn::of_statement(Held::Owned(connection), sql)
    }

    /// Begins a COPY that loads rows of typed values, on a dedicated connection; see [`Connection::copy_rows`].
    ///
    /// # Errors
    ///
    /// Same as [`Connection::copy_in`].
    pub fn copy_rows(&self, target: impl AsRef<str>) -> Result<CopyIn<'static>> {
        let sql = statement_for_rows(target.as_ref());
        let connection = Box::new(self.acquire_for_call(RoutingHint::text(&sql))?);
        CopyIn::of_target(Held::Owned(connection), target.as_ref())
    }

    /// Begins PostgreSQL's `COPY … TO STDOUT` on a dedicated connection, and returns a reader for its data.
    ///
    /// # Errors
    ///
    /// Same as [`Connection::copy_in`].
    pub fn copy_out(&self, sql: impl AsRef<str>) -> Result<CopyOut<'static>> {
        let sql = sql.as_ref();
        let connection = Box::new(self.acquire_for_call(RoutingHint::text(sql))?);
        CopyOut::start(Held::Owned(connection), sql)
    }

    /// Begins a transaction on a dedicated connection. Dropping it rolls it back.
    ///
    /// # Errors
    ///
    /// Same as [`exec`](Pool::exec).
    pub fn begin(&self, mode: TransactionMode) -> Result<Transaction<'static>> {
        self.acquire_for_call(RoutingHint::BEGIN)?
            .into_transaction(mode)
    }

    /// Runs `body` in a transaction and commits it. Retries the whole transaction if the database was busy or the
    /// leader was lost before the commit. See [`Connection::transaction`](crate::Connection::transaction).
    ///
    /// # Errors
    ///
    /// The error that `body` returns, or the error of the commit.
    pub fn transaction<T>(
        &self,
        mode: TransactionMode,
        body: impl FnMut(&mut Transaction<'_>) -> Result<T>,
    ) -> Result<T> {
        self.acquire_for_call(RoutingHint::BEGIN)?
            .transaction(mode, body)
    }

    /// Like [`transaction`](Pool::transaction), with your own error type: any type that an [`Error`](crate::Error)
    /// converts into. See [`Connection::try_transaction`](crate::Connection::try_transaction).
    ///
    /// # Errors
    ///
    /// The error that `body` returns, or the error of the commit.
    pub fn try_transaction<T, E: From<Error>>(
        &self,
        mode: TransactionMode,
        body: impl FnMut(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.acquire_for_call(RoutingHint::BEGIN)?
            .try_transaction(mode, body)
    }

    /// Reports whether a write with an unknown outcome was applied, given the [token](Error::token) from its error. If
    /// it was not, it never will be, and it is safe to retry.
    ///
    /// You can call this on any pool of the same database, in any process and any number of times. The call waits for a leader.
    ///
    /// ```no_run
    /// # fn pay(pool: &quorate::Pool, stored: &str) -> quorate::Result<()> {
    /// if !pool.settle(stored)? {
    ///     pool.exec("UPDATE account SET balance = balance - 5 WHERE id = 1", ())?;
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`](crate::ErrorKind::Misuse) if `token` is not a valid token.
    /// [`ErrorKind::NoRows`](crate::ErrorKind::NoRows) if its receipt has expired, after a week, or is in another database.
    /// [`ErrorKind::Timeout`](crate::ErrorKind::Timeout) if no leader answers. In these cases the outcome is still unknown.
    pub fn settle(&self, token: &str) -> Result<bool> {
        self.on_all(|pool, call| {
            let backend = pool.backend.without_receipts().unwrap_or(&*pool.backend);
            match BlockToken::parse(token) {
                Some(token) => blocks::settle::is_applied(backend, &pool.config, &token, call),
                None => is_applied(backend, &pool.config, Token::parse(token)?, call),
            }
        })
    }

    /// Checks whether the server responds over a connection of the pool: with dqlite the leader, with Picodata every
    /// instance.
    ///
    /// # Errors
    ///
    /// Same as [`acquire`](Pool::acquire), and the server's error. With Picodata, [`causes`](crate::Error::causes)
    /// has the error of each instance that did not respond.
    pub fn ping(&self) -> Result<()> {
        if self.on_all(|pool, call| pool.ping_all(call))? {
            return Ok(());
        }
        self.acquire_for_call(RoutingHint::Any)?.ping()
    }

    /// Waits until a Picodata cluster has finished rebalancing: each replicaset has the share of the buckets that its weight
    /// gives it, none is moving, and all instances know where they are. Only what the instances say during the call counts.
    /// Returns at once with dqlite and PostgreSQL.
    ///
    /// While buckets move, after an instance has joined or left, a row that is written may end up where a lookup by its
    /// key does not find it, whichever driver writes it. So pause the writes to sharded tables for such a change, until this
    /// call has returned. Before Picodata 26.2, or if the pool does not use all instances, they must also agree for 15 s (the
    /// option `sharding_delay`), or for four times as long on shares that are unequal for no known reason. The call waits for
    /// up to ten minutes, unless it has a deadline or the option `timeout` is set.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Timeout`](crate::ErrorKind::Timeout) says what the call was waiting for: buckets are moving, or the
    /// instances cannot report where they are (before Picodata 25.5.1).
    /// [`ErrorKind::Unsupported`](crate::ErrorKind::Unsupported) if the option `topology` is off. Otherwise the same as
    /// [`acquire`](Pool::acquire).
    pub fn wait_balanced(&self) -> Result<()> {
        const DEFAULT_TIMEOUT: Duration = Duration::from_secs(600);
        let wait = |pool: &Pool| pool.on_all(|pool, call| pool.wait_balanced(call));
        match self.deadline.is_some() || self.inner().config.is_timeout_given {
            true => wait(self),
            false => wait(&self.within(DEFAULT_TIMEOUT)),
        }
    }

    /// Waits until the pool knows its servers.
    pub(crate) fn discover(&self) -> Result<()> {
        self.on_all(|pool, call| pool.discover(call))
    }

    /// Makes a call that concerns all endpoints.
    pub(super) fn on_all<R>(
        &self,
        f: impl FnOnce(&Arc<PoolInner>, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        let (pool, cancel) = (self.inner(), self.cancel.as_ref());
        pool.check_open()?;
        let _running = cancel.and_then(CancelHandle::enter);
        let (deadline, _) = pool.begin(self.deadline, None);
        let call = Call {
            closing: Some(&pool.closing),
            ..Call::within(deadline, cancel)
        };
        f(pool, &call)
    }

    /// Starts a pool with a validated configuration. `backend` is the driver of its database, which keeps `cluster`
    /// up to date.
    pub(crate) fn start(
        config: Config,
        cluster: Arc<Cluster>,
        backend: Box<dyn Backend>,
    ) -> Result<Pool> {
        Ok(Pool {
            shared: Arc::new(Own::new(RunningPool::start(config, cluster, backend)?)),
            deadline: None,
            cancel: None,
        })
    }

    /// Returns the same pool with a deadline for the calls made through the returned value:
    /// `pool.within(Duration::from_secs(2)).exec(…)`.
    ///
    /// A [`Duration`](std::time::Duration) counts from now. The deadline applies to each call and to reading the rows that it returns.
    #[must_use = "the deadline applies only to calls made through the returned value"]
    pub fn within(&self, deadline: impl Into<Deadline>) -> Pool {
        Pool {
            deadline: Some(deadline.into()),
            ..self.clone()
        }
    }

    /// Returns the same pool with a handle that cancels the calls made through the returned value.
    #[must_use = "the handle cancels only calls made through the returned value"]
    pub fn cancel_with(&self, handle: &CancelHandle) -> Pool {
        Pool {
            cancel: Some(handle.clone()),
            ..self.clone()
        }
    }

    pub(crate) fn inner(&self) -> &Arc<PoolInner> {
        &self.shared.inner
    }

    /// Returns the same pool with the given deadline and cancel handle.
    pub(crate) fn bounded(&self, deadline: Option<Deadline>, cancel: Option<CancelHandle>) -> Pool {
        Pool {
            shared: Arc::clone(&self.shared),
            deadline,
            cancel,
        }
    }

    /// Returns an error in a forked child of the process that opened the pool.
    pub(crate) fn check_process(&self) -> Result<()> {
        self.inner().check_process()
    }

    /// Returns the current state of the pool and its counters. Never blocks on the network.
    ///
    /// In a forked child all values are 0.
    pub fn stats(&self) -> Stats {
        if self.inner().is_forked() {
            return Stats::default();
        }
        self.inner().stats()
    }

    /// Returns the state of the connections to each node or instance that calls go to, sorted by address: with dqlite
    /// the leader, with Picodata every online instance that has the configured role and tier. Never blocks on the
    /// network.
    ///
    /// Returns an empty list in a forked child.
    pub fn endpoint_stats(&self) -> Vec<EndpointStats> {
        if self.inner().is_forked() {
            return Vec::new();
        }
        self.inner().endpoint_stats()
    }

    /// Returns the instances of a Picodata cluster as of the last read of the topology, sorted by uuid. Instances
    /// that are offline or that lack the configured role or tier are included. Never blocks on the network.
    ///
    /// Returns an empty list until the topology has been read, with dqlite (use
    /// [`ClusterClient::nodes`](crate::dqlite::ClusterClient::nodes) instead), with PostgreSQL, if the option
    /// `topology` is off, and in a forked child.
    pub fn instances(&self) -> Vec<Instance> {
        if self.inner().is_forked() {
            return Vec::new();
        }
        self.inner().instances()
    }

    /// Returns the configuration that the pool was opened with.
    pub fn config(&self) -> &Config {
        &self.inner().config
    }

    /// Closes all idle connections now, and those in use when they are returned. The pool stays open.
    pub fn reset(&self) {
        if !self.inner().is_forked() {
            self.inner().reset();
        }
    }

    /// Closes the pool and waits until the connections in use have been returned.
    ///
    /// Calls that wait for a connection, and all later calls, fail with
    /// [`ErrorKind::Closed`](crate::ErrorKind::Closed). This call waits until the deadline set with
    /// [`within`](Pool::within), or for the configured timeout.
    ///
    /// May be called more than once and from any thread.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Timeout`](crate::ErrorKind::Timeout) if connections are still in use; the message says how many.
    /// The pool is closed nevertheless. In a forked child there is nothing to close, and the call succeeds.
    pub fn close(&self) -> Result<()> {
        let inner = self.inner();
        if inner.is_forked() {
            return Ok(());
        }
        let deadline = self.deadline.unwrap_or_else(|| inner.config.deadline());
        self.shared.close(deadline)
    }
}

impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pool")
            .field("config", &self.shared.inner.config)
            .finish_non_exhaustive()
    }
}

impl PoolBuilder {
    /// Opens the pool; see [`Pool::open`].
    ///
    /// # Errors
    ///
    /// Same as [`Pool::open`]. The error names the first option that is invalid.
    pub fn open(self) -> Result<Pool> {
        Pool::with_config(self.config()?)
    }
}
