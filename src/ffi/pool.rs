//! Pools
//!
//! Open a pool once, from a connection string or a configuration, and use it from every thread. It finds the
//! leader, follows it when it changes, and keeps connections open. Opening a pool makes no connection: if the
//! cluster cannot be reached, the first call fails.

use std::ffi::c_char;

use crate::api::pool::Pool;
use crate::connection::{Connection, dispatch, transaction};
use crate::error::Result;
use crate::ffi::batch::{quorate_batch, quorate_results};
use crate::ffi::boundary::{OptionalOut, Out, answer, borrow, boundary, free, give};
use crate::ffi::cancel::{Bounds, bounds, quorate_cancel};
use crate::ffi::config::{microseconds, quorate_config};
use crate::ffi::connection::{quorate_connection, quorate_result};
use crate::ffi::error::quorate_error;
use crate::ffi::rows::quorate_rows;
use crate::ffi::shared_connection::SharedConnection;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::transaction::{mode_of, quorate_transaction};
use crate::ffi::value::{quorate_bytes, quorate_value, with_params};
use crate::ffi::view::text;
use crate::pool::capabilities::Wanted;
use crate::pool::driver::RoutingHint;
use crate::pool::stats::EndpointStats;
use crate::value::params::ParamsRef;

/// A pool of connections to a cluster. Any thread may use it, and several threads at once.
pub struct quorate_pool {
    pool: Pool,
}

impl quorate_pool {
    pub(super) fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Checks out a connection for one call.
    #[inline(always)]
    pub(super) fn acquire(&self, hint: RoutingHint<'_>, bounds: &Bounds<'_>) -> Result<Connection> {
        (self.pool).acquire_for_call_within(hint, bounds.deadline, bounds.cancel)
    }

    /// Runs a query, and returns the connection from which its rows are read.
    #[inline(always)]
    pub(super) fn start_query(
        &self,
        (sql, params): (&str, ParamsRef<'_>),
        wanted: Wanted,
        bounds: &Bounds<'_>,
    ) -> Result<Connection> {
        dispatch::query(
            self.pool.inner(),
            (sql, params),
            wanted,
            bounds.deadline,
            bounds.cancel,
        )
    }

    /// Returns the pool with the bounds of one call.
    pub(super) fn within(&self, bounds: &Bounds<'_>) -> Pool {
        (self.pool).bounded(bounds.deadline, bounds.cancel.cloned())
    }
}

/// Opens a pool from a connection string such as `dqlite://10.0.0.1:9001,10.0.0.2:9001/app?timeout=5s`. Does not
/// block on the network.
///
/// Returns `QUORATE_STATUS_CONFIG` if the string is invalid. The error says what is wrong and, for an unknown option,
/// suggests a similar one. See `quorate_config_set` for the options.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_open(
    url: *const c_char,
    url_len: usize,
    out_pool: *mut *mut quorate_pool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_pool, "out_pool"), || {
        let pool = Pool::open(text(url, url_len, "url")?)?;
        Ok(give(quorate_pool { pool }))
    })
}

/// Opens a pool from a configuration, which is copied: later changes to it do not affect the pool.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_open_config(
    config: *const quorate_config,
    out_pool: *mut *mut quorate_pool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_pool, "out_pool"), || {
        let pool = Pool::with_config(borrow(config, "config")?.copy())?;
        Ok(give(quorate_pool { pool }))
    })
}

/// Creates another handle to the same pool.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_clone(
    pool: *const quorate_pool,
    out_pool: *mut *mut quorate_pool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_pool, "out_pool"), || {
        let pool = borrow(pool, "pool")?.pool.clone();
        Ok(give(quorate_pool { pool }))
    })
}

/// Runs statements that return no rows, on a connection of the pool.
///
/// Several statements in one SQL string run one after the other, up to the first that fails. On dqlite the parameters
/// are distributed over the statements; on Picodata and PostgreSQL several statements cannot have parameters. The
/// result is that of the last statement. If a statement returns rows, they are discarded. `params` may be NULL if
/// `params_len` is 0; `cancel` and `out_result` may be NULL.
///
/// A statement is retried until the timeout if a server refused it because it is not the leader, or if the
/// statement never left this process. A statement whose outcome is unknown is not retried.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_exec(
    pool: *const quorate_pool,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_result: *mut quorate_result,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, OptionalOut(out_result), || {
        let pool = borrow(pool, "pool")?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            let inner = pool.pool.inner();
            Ok(dispatch::exec(inner, sql, params, bounds.deadline, bounds.cancel)?.into())
        })
    })
}

/// Runs one statement and returns its rows, which hold a connection of the pool until they are freed.
///
/// The timeout and the cancel handle also apply to reading the rows. With `QUORATE_TIMEOUT_DEFAULT`, the
/// configured timeout applies to each call that reads. `params` may be NULL if `params_len` is 0; `cancel` may be
/// NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_query(
    pool: *const quorate_pool,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_rows: *mut *mut quorate_rows,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_rows, "out_rows"), || {
        let pool = borrow(pool, "pool")?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            let connection = pool.start_query((sql, params), Wanted::Rows, &bounds)?;
            let shared = SharedConnection::new(&pool.pool, connection);
            quorate_rows::of(&mut shared.enter()?)
        })
    })
}

/// Reads any number of rows of a Picodata table, whereas an ordinary query fails above 5,000 rows. `sql` is a
/// `SELECT … FROM` on one table, with or without `WHERE`. The other arguments are as for `quorate_pool_query`; `cancel`
/// may be NULL.
///
/// The rows come in the order of the primary key, and are read page by page in constant memory. A page that fails is
/// retried, possibly on another instance. With `QUORATE_TIMEOUT_DEFAULT`, each page has the configured timeout, or else
/// two minutes. A row that exists during the whole scan is returned once, as it was when its page was read. One that is
/// inserted or deleted meanwhile is returned once or not at all. Returns `QUORATE_STATUS_UNSUPPORTED` with dqlite and
/// PostgreSQL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_scan(
    pool: *const quorate_pool,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_rows: *mut *mut quorate_rows,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_rows, "out_rows"), || {
        let pool = borrow(pool, "pool")?;
        let sql = text(sql, sql_len, "sql")?;
        let bounds = bounds(timeout_ms, cancel)?;
        with_params(params, params_len, |params| {
            let mut connection = pool.acquire(RoutingHint::Statement(sql, params), &bounds)?;
            connection.start_scan(sql, params)?;
            let shared = SharedConnection::new(&pool.pool, connection);
            quorate_rows::of(&mut shared.enter()?)
        })
    })
}

/// Sends all statements of a batch at once. The results hold a connection of the pool until they are freed.
///
/// A batch is not a transaction: each statement has its own result or error, and a statement that fails does not
/// stop those after it. Between BEGIN and COMMIT it does, and that transaction is rolled back. The timeout and the
/// cancel handle apply as for `quorate_pool_query`. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_send_batch(
    pool: *const quorate_pool,
    batch: *const quorate_batch,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_results: *mut *mut quorate_results,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_results, "out_results"), || {
        let pool = borrow(pool, "pool")?;
        let batch = borrow(batch, "batch")?.lock();
        let bounds = bounds(timeout_ms, cancel)?;
        let hint = RoutingHint::Batch(batch.items());
        let mut connection = pool.acquire(hint, &bounds)?;
        connection.check_pool_batch(batch.items())?;
        connection.start_batch(&batch)?;
        let shared = SharedConnection::new(&pool.pool, connection);
        Ok(quorate_results::of(&mut shared.enter()?, batch.len(), true))
    })
}

/// Begins a transaction on a connection of its own, which returns to the pool when the transaction is freed.
/// `mode` is a `quorate_transaction_mode`. `cancel` may be NULL. The outcome of an error is never
/// `QUORATE_OUTCOME_UNKNOWN`, because beginning a transaction applies nothing.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_begin(
    pool: *const quorate_pool,
    mode: i32,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_transaction: *mut *mut quorate_transaction,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_transaction, "out_transaction"), || {
        let pool = borrow(pool, "pool")?;
        let mode = mode_of(mode)?;
        let bounds = bounds(timeout_ms, cancel)?;
        let mut connection = pool.acquire(RoutingHint::BEGIN, &bounds)?;
        transaction::begin(&mut connection, mode)?;
        connection.release_bounds();
        let shared = SharedConnection::new(&pool.pool, connection);
        Ok(give(quorate_transaction::of(&mut shared.enter()?)))
    })
}

/// Checks out a connection of the pool, until it is closed or freed.
///
/// Makes no round trip if an idle connection is available. Returns `QUORATE_STATUS_POOL_TIMEOUT` if all
/// connections stay in use. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_acquire(
    pool: *const quorate_pool,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_connection: *mut *mut quorate_connection,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_connection, "out_connection"), || {
        let pool = borrow(pool, "pool")?;
        let bounds = bounds(timeout_ms, cancel)?;
        let connection = (pool.pool).acquire_within(bounds.deadline, bounds.cancel)?;
        Ok(quorate_connection::give(&pool.pool, connection))
    })
}

/// Settles a token from `quorate_error_token`: asks the database whether that write was applied. If it was not, it
/// never will be, and it can be retried. Any pool for the same database can settle the token, in any process. `cancel`
/// may be NULL.
///
/// Returns `QUORATE_STATUS_NO_ROWS` if the receipt has expired, after a week, or is in another database. The outcome
/// is still unknown then, as after any other error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_settle(
    pool: *const quorate_pool,
    token: *const c_char,
    token_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_applied: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_applied, "out_applied"), || {
        let pool = borrow(pool, "pool")?;
        let token = text(token, token_len, "token")?;
        let bounds = bounds(timeout_ms, cancel)?;
        Ok(pool.within(&bounds).settle(token)?)
    })
}

/// Uses a connection of the pool to check that the server responds: with dqlite the leader, with Picodata every
/// instance. `cancel` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_ping(
    pool: *const quorate_pool,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let pool = borrow(pool, "pool")?;
        let bounds = bounds(timeout_ms, cancel)?;
        Ok(pool.within(&bounds).ping()?)
    })
}

/// Waits until the pool knows its servers: a host of Picodata or PostgreSQL has accepted the login, and Picodata has
/// listed its instances. Unlike `quorate_pool_ping`, it waits for no other instance. Returns at once with dqlite. `cancel`
/// may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_discover(
    pool: *const quorate_pool,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let pool = borrow(pool, "pool")?;
        let bounds = bounds(timeout_ms, cancel)?;
        Ok(pool.within(&bounds).discover()?)
    })
}

/// Waits until a Picodata cluster has finished rebalancing: each replicaset has its share of the buckets, none is
/// moving, and all instances know where they are. Returns at once with dqlite and PostgreSQL. `cancel` may be NULL.
///
/// While buckets move, after an instance has joined or left, a newly written row may be stored on an instance where a
/// lookup by its key does not find it. This can happen with any driver. Returns `QUORATE_STATUS_TIMEOUT` if the timeout
/// expires first; the error says what the call waited for. The default timeout of this call is ten minutes, unless the
/// option `timeout` is set.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_wait_balanced(
    pool: *const quorate_pool,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let pool = borrow(pool, "pool")?;
        let bounds = bounds(timeout_ms, cancel)?;
        Ok(pool.within(&bounds).wait_balanced()?)
    })
}

/// Closes all idle connections at once, and those in use when they are returned. The pool stays open.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_reset(
    pool: *const quorate_pool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let pool = &borrow(pool, "pool")?.pool;
        pool.check_process()?;
        pool.reset();
        Ok(())
    })
}

/// A statistic of a pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
#[expect(dead_code, reason = "names the numbers for C")]
pub enum quorate_stat {
    /// The maximum number of connections to one node.
    MaxConns = 0,
    /// Open connections, both in use and idle.
    Connections = 1,
    /// Open connections that are not in use.
    Idle = 2,
    /// Connections in use.
    InUse = 3,
    /// Callers that are waiting for a connection now.
    Waiting = 4,
    /// The number of times that a connection was checked out of the pool.
    Acquires = 5,
    /// The number of times that a caller had to wait because all connections were in use.
    Waits = 6,
    /// The total time that callers have waited, in nanoseconds.
    WaitNanoseconds = 7,
    /// The number of connections opened.
    Connects = 8,
    /// The number of failed attempts to open a connection.
    ConnectFailures = 9,
    /// The number of calls that failed because a connection broke, a deadline passed, or the node was not the
    /// leader.
    Failures = 10,
    /// The number of times that another node became the leader.
    LeaderChanges = 11,
    /// The number of times that the topology was read, failed attempts included.
    Refreshes = 12,
    /// The number of times that reading the topology failed, and the last good one was kept.
    RefreshFailures = 13,
    /// The time since the topology was last read, in milliseconds; `UINT64_MAX` if it never was.
    TopologyAgeMilliseconds = 14,
    /// 1 if the last attempt to read the topology failed, so that an older one is in use; else 0.
    TopologyFailing = 15,
    /// With Picodata: the number of instances in the cluster, offline ones included.
    Instances = 16,
    /// With Picodata: the number of instances that calls can currently be routed to.
    UsableInstances = 17,
    /// With dqlite: the number of group commits. In a group commit, concurrent writes share one transaction.
    Groups = 18,
    /// The total number of writes in group commits.
    GroupedWrites = 19,
    /// The largest number of writes in one group commit.
    LargestGroup = 20,
    /// Connections that are being opened. They also count as in use.
    Opening = 21,
    /// The number of checkouts that found no idle connection, and had to wait for one or open one before they
    /// succeeded.
    EmptyAcquires = 22,
    /// The total time that those checkouts took, in nanoseconds.
    EmptyAcquireNanoseconds = 23,
    /// The number of checkouts that were cancelled or timed out.
    CancelledAcquires = 24,
    /// The number of connections that were closed because they had reached their maximum lifetime.
    LifetimeCloses = 25,
    /// The number of connections that were closed because they had been idle for too long.
    IdleCloses = 26,
    /// The number of statements that have shared a connection instead of waiting for one.
    Multiplexed = 27,
    /// With an embedded database: the number of queries that have run on their caller's thread, without the node.
    LocalReads = 28,
}

/// Gets a statistic of the pool; `stat` is a `quorate_stat`. Never blocks on the network.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_stat(
    pool: *const quorate_pool,
    stat: i32,
    out_value: *mut u64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_value, "out_value"), || {
        let pool = &borrow(pool, "pool")?.pool;
        pool.check_process()?;
        statistic(pool, stat)
    })
}

fn statistic(pool: &Pool, stat: i32) -> FfiResult<u64> {
    let stats = pool.stats();
    Ok(match stat {
        0 => stats.max_conns.into(),
        1 => stats.connections.into(),
        2 => stats.idle.into(),
        3 => stats.in_use.into(),
        4 => stats.waiting.into(),
        5 => stats.acquires,
        6 => stats.waits,
        7 => u64::try_from(stats.wait_time.as_nanos()).unwrap_or(u64::MAX),
        8 => stats.connects,
        9 => stats.connect_failures,
        10 => stats.failures,
        11 => stats.leader_changes,
        12 => stats.refreshes,
        13 => stats.refresh_failures,
        14 => stats
            .topology_age
            .and_then(|age| u64::try_from(age.as_millis()).ok())
            .unwrap_or(u64::MAX),
        15 => stats.topology_failing.into(),
        16 => stats.instances.into(),
        17 => stats.usable_instances.into(),
        18 => stats.groups,
        19 => stats.grouped_writes,
        20 => stats.largest_group,
        21 => stats.opening.into(),
        22 => stats.empty_acquires,
        23 => u64::try_from(stats.empty_acquire_time.as_nanos()).unwrap_or(u64::MAX),
        24 => stats.cancelled_acquires,
        25 => stats.lifetime_closes,
        26 => stats.idle_closes,
        27 => stats.multiplexed,
        28 => stats.local_reads,
        _ => return Err(Failure::misuse(format!("{stat} is not a quorate_stat"))),
    })
}

/// Closes the pool. Calls that wait for a connection fail with `QUORATE_STATUS_CLOSED`, and so do later calls.
/// This call waits until the connections in use have been returned.
///
/// May be called more than once and from any thread. The handle stays valid and must still be freed. If this call
/// returns `QUORATE_STATUS_TIMEOUT`, the error says how many connections are still in use, and the pool is closed
/// nevertheless.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_close(
    pool: *const quorate_pool,
    timeout_ms: i64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let pool = &borrow(pool, "pool")?.pool;
        match bounds(timeout_ms, std::ptr::null())?.deadline {
            Some(deadline) => Ok(pool.within(deadline).close()?),
            None => Ok(pool.close()?),
        }
    })
}

/// Frees a handle. The pool closes when its last handle is freed and its last connection has been returned. This may
/// take up to a second if the pool's background thread is busy. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_free(pool: *mut quorate_pool) {
    free(pool)
}

// # Endpoints
//
// The connections of a pool to each node or instance that it has connected to, as a snapshot that does not
// change.

/// A snapshot of the endpoints of a pool. Any thread may use it.
pub struct quorate_endpoints {
    stats: Vec<EndpointStats>,
    /// The same for C. The texts point into `stats`.
    endpoints: Vec<quorate_endpoint>,
}

/// The connections of a pool to one node or instance. Later versions add members at the end.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct quorate_endpoint {
    /// The number of bytes of this struct that the library has filled in.
    pub size: usize,
    /// The address. It is not NUL-terminated.
    pub address: quorate_bytes,
    /// Open connections, both in use and idle.
    pub connections: u32,
    /// Open connections that are not in use.
    pub idle: u32,
    /// Connections in use.
    pub in_use: u32,
    /// Callers that are waiting for a connection now.
    pub waiting: u32,
    /// The response time in microseconds, as a moving average; -1 if it is not measured. It is measured only for
    /// a balancing strategy that uses it.
    pub latency_us: i64,
    /// Whether calls avoid the endpoint for now, because several calls to it have failed.
    pub left_out: bool,
}

impl From<&EndpointStats> for quorate_endpoint {
    fn from(stats: &EndpointStats) -> Self {
        quorate_endpoint {
            size: size_of::<quorate_endpoint>(),
            address: quorate_bytes::of(&stats.address),
            connections: stats.connections,
            idle: stats.idle,
            in_use: stats.in_use,
            waiting: stats.waiting,
            latency_us: microseconds(stats.latency),
            left_out: stats.left_out,
        }
    }
}

/// Takes a snapshot of the pool's endpoints. Never blocks on the network. The snapshot must be freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_endpoints(
    pool: *const quorate_pool,
    out_endpoints: *mut *mut quorate_endpoints,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_endpoints, "out_endpoints"), || {
        let pool = borrow(pool, "pool")?.pool();
        pool.check_process()?;
        let stats = pool.endpoint_stats();
        let endpoints = stats.iter().map(quorate_endpoint::from).collect();
        Ok(give(quorate_endpoints { stats, endpoints }))
    })
}

/// Returns the number of endpoints. Returns 0 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_endpoints_len(endpoints: *const quorate_endpoints) -> usize {
    answer(0, || {
        endpoints.as_ref().map(|endpoints| endpoints.stats.len())
    })
}

/// Returns the endpoint `index`, counted from 0 in the order of the addresses, or NULL if there is no such
/// endpoint. It belongs to `endpoints` and is valid until that is freed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_endpoints_get(
    endpoints: *const quorate_endpoints,
    index: usize,
) -> *const quorate_endpoint {
    answer(std::ptr::null(), || {
        let endpoints = endpoints.as_ref()?;
        Some(std::ptr::from_ref(endpoints.endpoints.get(index)?))
    })
}

/// Frees a snapshot. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_endpoints_free(endpoints: *mut quorate_endpoints) {
    free(endpoints)
}
