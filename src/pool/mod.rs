//! The connection pool: one object that a program opens once and uses from every thread.
//!
//! Callers open connections themselves, within their own deadlines, so the cause of a failure reaches them at once.
//! Only a connection that a call may have no time for is opened on a separate thread, which completes it for the next
//! call. This is why no pool of another crate is used: r2d2, for one, opens all connections on its own threads
//! without the caller's deadline, reports each cause as a timeout, and retries permanent errors.
//!
//! | file | contents |
//! | --- | --- |
//! | `driver` | the traits that a database implements, and which of their methods may block |
//! | `inner` | the state that all handles of a pool share |
//! | `cluster` | the known instances, the health of each, and the choice of one |
//! | `checkout` | how a call gets a connection: from which endpoint, and which one there |
//! | `node_pool`, `queue` | the connections of one endpoint: their limit, the waiters, those in use, the idle ones |
//! | `opening` | how new connections are opened, and the statements that run on each |
//! | `writers` | the calls that wait for the write lock of a dqlite database |
//! | `worker` | the thread that reads the topology and keeps the minimum number of connections |
//! | `stats` | the statistics |

mod checkout;
pub(crate) mod cluster;
pub(crate) mod driver;
pub(crate) mod inner;
pub(crate) mod node_pool;
pub(crate) mod opening;
pub(crate) mod queue;
pub(crate) mod stats;
mod worker;
pub(crate) mod writers;

use std::sync::Arc;
use std::time::Duration;

use crate::config::Config;
use crate::error::Result;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::pool::cluster::Cluster;
use crate::pool::driver::Backend;
use crate::pool::inner::PoolInner;
use crate::pool::stats::{EndpointStats, Stats};
use crate::pool::worker::Worker;
use crate::process::Own;
use crate::topology::Instance;

/// The longest that dropping a pool waits for its threads.
const DROP_TIMEOUT: Duration = Duration::from_secs(1);

/// A pool of connections to a cluster.
///
/// Open a pool once and use it from every thread. Cloning is cheap, and all clones share the same connections. It
/// closes when the last clone is dropped, or when [`close`](Pool::close) is called.
///
/// Every call blocks the calling thread, which does the network I/O itself, and has a deadline: the configured
/// timeout (30 s by default), or the deadline set with [`within`](Pool::within). The deadline covers the whole call:
/// waiting for a connection, finding the leader, connecting, and reading the response. Reading further rows, or the
/// next result of a batch, is another call: the configured timeout begins anew for it, so that a large result can be
/// streamed, while a deadline of `within` limits all of them together.
///
/// With dqlite, all connections go to the leader. A statement that never left this process, or that a server refused
/// because it is not the leader, is retried on the leader until the deadline. A statement whose outcome is unknown is
/// never retried.
///
/// With Picodata, calls are spread over the instances of the cluster, each of which has up to `pool_max_conns`
/// connections. An instance that cannot be reached gets no calls while there are others.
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
    shared: Arc<Own<Shared>>,
    pub(crate) deadline: Option<Deadline>,
    pub(crate) cancel: Option<CancelHandle>,
}

struct Shared {
    inner: Arc<PoolInner>,
    worker: Worker,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.inner.begin_close();
        let deadline = Deadline::after(DROP_TIMEOUT);
        self.worker.wait(deadline);
        self.inner.connect_threads.wait_empty(deadline);
    }
}

impl std::fmt::Debug for Pool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pool")
            .field("config", &self.shared.inner.config)
            .finish_non_exhaustive()
    }
}

impl Pool {
    /// Starts a pool with a validated configuration. `backend` is the driver of its database, which keeps `cluster`
    /// up to date.
    pub(crate) fn start(
        config: Config,
        cluster: Arc<Cluster>,
        backend: Box<dyn Backend>,
    ) -> Result<Pool> {
        let inner = Arc::new(PoolInner::new(config, cluster, backend));
        let worker = Worker::start(Arc::clone(&inner))?;
        Ok(Pool {
            shared: Arc::new(Own::new(Shared { inner, worker })),
            deadline: None,
            cancel: None,
        })
    }

    /// Returns the same pool with a deadline for the calls made through the returned value:
    /// `pool.within(Duration::from_secs(2)).exec(…)`.
    ///
    /// A [`Duration`] counts from now. The deadline applies to each call and to reading the rows that it returns.
    #[must_use = "the bounds hold for calls made through the value that is returned"]
    pub fn within(&self, deadline: impl Into<Deadline>) -> Pool {
        Pool {
            deadline: Some(deadline.into()),
            ..self.clone()
        }
    }

    /// Returns the same pool with a handle that cancels the calls made through the returned value.
    #[must_use = "the bounds hold for calls made through the value that is returned"]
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
    /// In a forked child all figures are 0.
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
    /// Returns an empty list until the topology has been read, with dqlite (whose nodes
    /// [`ClusterClient::nodes`](crate::dqlite::ClusterClient::nodes) reads), with PostgreSQL, if the option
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
        inner.begin_close();
        self.shared.worker.wait(deadline);
        inner.wait_closed(deadline)
    }
}
