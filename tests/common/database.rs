//! A database for one test alone, on a node that the tests of a program share.

use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use quorate::{Config, Error, ErrorKind, Outcome, Pool};

use super::cluster::Cluster;
use super::raw::Raw;
use super::tap::Tap;
use super::unique;

/// A pool on an empty database. It dereferences to its [`Pool`].
pub struct TestDatabase {
    pool: Pool,
    name: String,
    cluster: Arc<Cluster>,
}

impl TestDatabase {
    /// Creates a database and opens a pool on it with the options of `query`, such as `pool_max_conns=1`.
    pub fn new(query: &str) -> TestDatabase {
        TestDatabase::on(shared_node(), query)
    }

    /// Like [`new`](TestDatabase::new), on a stock node, for which the driver needs its workarounds.
    pub fn stock(query: &str) -> TestDatabase {
        TestDatabase::on(Arc::new(Cluster::stock()), query)
    }

    /// Like [`new`](TestDatabase::new), but the pool gets no native session, so it queues and groups its writes itself.
    pub fn without_native(query: &str) -> TestDatabase {
        let mut db = TestDatabase::new(query);
        db.pool = db.pool_through(&Tap::without_native(), query);
        db
    }

    /// Like [`new`](TestDatabase::new), on node 0 of `cluster`.
    pub fn on(cluster: Arc<Cluster>, query: &str) -> TestDatabase {
        let name = format!("test-{}", unique());
        TestDatabase {
            pool: open(&cluster, &name, query),
            name,
            cluster,
        }
    }

    /// Opens another pool on the same database.
    pub fn pool_with(&self, query: &str) -> Pool {
        open(&self.cluster, &self.name, query)
    }

    /// Opens another pool on the same database, with one connection and a tap on it.
    pub fn tapped(&self, query: &str) -> (Pool, Tap) {
        let tap = Tap::default();
        let mut config = self.config_through(&tap, query);
        config.set("pool_max_conns", "1").unwrap();
        let pool = Pool::with_config(config).unwrap();
        pool.ping().unwrap();
        tap.take();
        (pool, tap)
    }

    /// Opens another pool on the same database, all of whose connections pass `tap`.
    pub fn pool_through(&self, tap: &Tap, query: &str) -> Pool {
        Pool::with_config(self.config_through(tap, query)).unwrap()
    }

    fn config_through(&self, tap: &Tap, query: &str) -> Config {
        let mut config = Config::parse(&url(&self.cluster, &self.name, query)).unwrap();
        let dial = tap.clone();
        config.set_dial(move |address, deadline| dial.dial(address, deadline));
        config
    }

    /// Opens a connection that shares no code with the library.
    pub fn raw(&self) -> Raw {
        Raw::open(self.address(), &self.name).unwrap()
    }

    pub fn address(&self) -> &str {
        self.cluster.address(0)
    }

    /// Reports whether the node is older than libdqlite 1.15.
    pub fn is_old(&self) -> bool {
        self.cluster.is_old()
    }

    /// Reports whether the node is libdqlite 1.18.2 or later.
    pub fn is_new(&self) -> bool {
        self.cluster.is_new()
    }

    /// See [`Cluster::has_own_engine`].
    pub fn has_own_engine(&self) -> bool {
        self.cluster.has_own_engine()
    }

    /// Reports whether the driver wraps each write in a savepoint.
    pub fn needs_savepoints(&self) -> bool {
        self.is_new() && !self.has_own_engine()
    }

    /// Runs `body` and checks that the pool has not dialled: its connections stayed usable and in step.
    pub fn without_connects<T>(&self, body: impl FnOnce() -> T) -> T {
        let before = self.pool.stats().connects;
        let result = body();
        assert_eq!(self.pool.stats().connects, before, "a connection was lost");
        result
    }
}

impl Deref for TestDatabase {
    type Target = Pool;

    fn deref(&self) -> &Pool {
        &self.pool
    }
}

fn open(cluster: &Cluster, name: &str, query: &str) -> Pool {
    Pool::open(&url(cluster, name, query)).unwrap()
}

fn url(cluster: &Cluster, name: &str, query: &str) -> String {
    format!("dqlite://{}/{name}?{query}", cluster.address(0))
}

/// Returns the node that the tests of this program share. It lives as long as a test uses it: a `static`
/// would never be dropped, and would leave its directory behind.
fn shared_node() -> Arc<Cluster> {
    static SHARED: Mutex<Weak<Cluster>> = Mutex::new(Weak::new());
    let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(cluster) = shared.upgrade() {
        return cluster;
    }
    let cluster = Arc::new(Cluster::start(1));
    *shared = Arc::downgrade(&cluster);
    cluster
}

/// Checks the kind and the outcome of an error, and that its message contains `part`.
#[track_caller]
pub fn assert_error(error: &Error, kind: ErrorKind, outcome: Outcome, part: &str) {
    assert_eq!((error.kind(), error.outcome()), (kind, outcome), "{error}");
    assert!(error.message().contains(part), "{part:?} in {error}");
}

/// Runs `body` and returns its result and the time it took.
pub fn timed<T>(body: impl FnOnce() -> T) -> (T, Duration) {
    let start = Instant::now();
    let result = body();
    (result, start.elapsed())
}
