//! The statement hook, beyond its cases in the conformance suite: what is dropped, what is shared, and what waits.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, ThreadId};
use std::time::Duration;

use quorate::{Batch, Config, Outcome, Pool, Report, TransactionMode};

use crate::common::cluster::Cluster;
use crate::common::{shell, wait_for};

const LONG: Duration = Duration::from_secs(60);
const INSERT: &str = "INSERT INTO t VALUES (?)";
const MANY_ROWS: &str = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 5000) SELECT n FROM c";

#[derive(Debug)]
struct Seen {
    sql: String,
    /// The thread that began it.
    thread: ThreadId,
    node: String,
    times: (Duration, Duration),
    rows: (u64, Option<u64>),
    outcome: Option<Outcome>,
    is_grouped: bool,
}

/// A pool with the table `t`, and its reports.
struct Hooked {
    pool: Pool,
    seen: Arc<Mutex<Vec<Seen>>>,
    open: Arc<AtomicU32>,
}

impl Hooked {
    fn new(address: &str, options: &str) -> Self {
        let url = format!("dqlite://{address}/app?timeout=60s&{options}");
        let mut config = Config::parse(&url).unwrap();
        let (seen, open) = (Arc::<Mutex<Vec<_>>>::default(), Arc::<AtomicU32>::default());
        let (kept, begun, ended) = (Arc::clone(&seen), Arc::clone(&open), Arc::clone(&open));
        let begin = move || {
            begun.fetch_add(1, Ordering::SeqCst);
            thread::current().id()
        };
        config.set_statement_hook_with(begin, move |thread, report: &Report<'_>| {
            ended.fetch_sub(1, Ordering::SeqCst);
            kept.lock().unwrap().push(Seen {
                sql: report.sql.to_owned(),
                thread,
                node: report.node.to_owned(),
                times: (report.wait, report.duration),
                rows: (report.rows_returned, report.rows_changed),
                outcome: report.error.map(|error| error.outcome()),
                is_grouped: report.is_grouped,
            });
        });
        let pool = Pool::with_config(config).unwrap();
        pool.exec("CREATE TABLE IF NOT EXISTS t (n UNIQUE)", ())
            .unwrap();
        let hooked = Hooked { pool, seen, open };
        hooked.take();
        hooked
    }

    /// Returns the reports so far. Each statement that has begun must have one.
    fn take(&self) -> Vec<Seen> {
        assert_eq!(self.open.load(Ordering::SeqCst), 0);
        std::mem::take(&mut self.seen.lock().unwrap())
    }

    fn one(&self) -> Seen {
        let [one] = self.take().try_into().unwrap();
        one
    }
}

#[test]
fn what_is_dropped_is_reported() {
    let cluster = Cluster::start(1);
    let db = Hooked::new(cluster.address(0), "");
    let mut rows = db.pool.query(MANY_ROWS, ()).unwrap();
    rows.next().unwrap();
    assert!(db.seen.lock().unwrap().is_empty());
    thread::spawn(move || drop(rows)).join().unwrap();
    let seen = db.one();
    assert_eq!((seen.rows.0, seen.thread), (1, thread::current().id()));

    let mut batch = Batch::new();
    batch.queue(INSERT, [1]).unwrap();
    batch.queue(MANY_ROWS, ()).unwrap();
    batch.queue(INSERT, [1]).unwrap();
    batch.queue(INSERT, [2]).unwrap();
    let mut results = db.pool.send_batch(&batch).unwrap();
    results.exec().unwrap();
    results.query().unwrap().next().unwrap();
    drop(results);
    let seen: Vec<_> = db
        .take()
        .iter()
        .map(|one| (one.rows, one.outcome))
        .collect();
    let refused = ((0, None), Some(Outcome::Rejected));
    assert_eq!(
        seen,
        [
            ((0, Some(1)), None),
            ((1, None), None),
            refused,
            ((0, None), None)
        ]
    );

    let mut transaction = db.pool.begin(TransactionMode::Immediate).unwrap();
    drop(transaction.savepoint().unwrap());
    drop(transaction);
    let seen = db.take();
    let words: Vec<_> = seen
        .iter()
        .filter_map(|one| one.sql.split(' ').next())
        .collect();
    assert_eq!(
        words,
        ["BEGIN", "SAVEPOINT", "ROLLBACK", "RELEASE", "ROLLBACK"]
    );

    let mut connection = db.pool.acquire().unwrap();
    std::mem::forget(connection.query(MANY_ROWS, ()).unwrap());
    connection.discard();
    assert_eq!(db.one().outcome, Some(Outcome::Unknown));
}

#[test]
fn each_write_of_a_group_is_reported_by_its_caller() {
    let cluster = Cluster::start(1);
    let mut next = 0;
    for options in [
        "busy_timeout=60s",
        "busy_timeout=60s&group_commit=on&exactly_once=on",
    ] {
        let db = Hooked::new(cluster.address(0), options);
        let write = |n: i64| match options.contains("group_commit") {
            true => db
                .pool
                .acquire()
                .unwrap()
                .query(INSERT, [n])
                .unwrap()
                .close()
                .unwrap(),
            false => drop(db.pool.exec(INSERT, [n]).unwrap()),
        };
        wait_for("a group", LONG, || {
            let before = db.pool.stats().grouped_writes;
            next += 8;
            let threads = thread::scope(|scope| {
                let start = |n| scope.spawn(move || write(n)).thread().id();
                (next..next + 8).map(start).collect::<Vec<_>>()
            });
            let seen = db.take();
            assert_eq!(seen.len(), 8, "{seen:?}");
            for thread in threads {
                let own = seen.iter().find(|one| one.thread == thread).unwrap();
                assert_eq!((own.rows.1, &*own.node), (Some(1), cluster.address(0)));
            }
            let grouped = seen.iter().filter(|one| one.is_grouped).count() as u64;
            assert_eq!(grouped, db.pool.stats().grouped_writes - before);
            (grouped > 1).then_some(())
        });
    }
}

#[test]
fn a_wait_for_a_connection_belongs_to_the_call_that_waits() {
    let cluster = Cluster::start(1);
    let db = Hooked::new(cluster.address(0), "pool_max_conns=1&acquire_timeout=60s");
    let limit = Duration::from_millis(200);
    let mut held = db.pool.acquire().unwrap();
    thread::scope(|scope| {
        scope.spawn(|| db.pool.query_row::<i64>("SELECT 1", ()).unwrap());
        wait_for("a waiter", LONG, || {
            (db.pool.stats().waiting == 1).then_some(())
        });
        db.pool.within(limit).query("SELECT 2", ()).unwrap_err();
        let hasty = db.one();
        assert!(hasty.node.is_empty() && hasty.outcome == Some(Outcome::NotSent));
        held.exec("SELECT 3", ()).unwrap();
        assert_eq!(db.one().times.0, Duration::ZERO);
        drop(held);
    });
    let (wait, duration) = db.one().times;
    assert!(
        limit <= wait && wait <= duration,
        "{wait:?} of {duration:?}"
    );
}

#[test]
fn a_panic_of_the_hook_does_not_hide_the_result() {
    let cluster = Cluster::start(1);
    let mut config = Config::parse(&format!("dqlite://{}/app", cluster.address(0))).unwrap();
    config.set_statement_hook(|_| panic!("in the hook"));
    let pool = Pool::with_config(config).unwrap();
    assert_eq!(pool.query_row::<i64>("SELECT 7", ()).unwrap(), 7);
}

#[test]
fn the_shell_shows_slow_statements() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app?log_slow=1ns", cluster.address(0));
    let ended = shell::pipe(&[&url], "SELECT 'secret' AS a;\n");
    let is_logged = |line: &str| {
        line.starts_with("quorate: slow statement: duration=")
            && line.ends_with("returned=1 changed=0: SELECT ? AS a")
    };
    assert!(ended.err.lines().any(is_logged), "{ended:?}");
}

#[cfg(feature = "postgres")]
#[test]
fn the_calls_of_the_crate_postgres_are_reported() {
    use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};

    let server = PostgresCluster::start(&PostgresOptions::new().user("app", "secret", Auth::Scram));
    server.sql("CREATE TABLE t (n int); GRANT ALL ON t TO app");
    let url = format!("postgres://app:secret@{}/postgres", server.address());
    let mut config = Config::parse(&url).unwrap();
    let seen = Arc::<Mutex<Vec<_>>>::default();
    let kept = Arc::clone(&seen);
    config.set_statement_hook(move |report| {
        kept.lock()
            .unwrap()
            .push((report.rows_returned, report.rows_changed))
    });
    let pool = Pool::with_config(config).unwrap();
    let mut client = quorate::client::Client::new(pool.acquire().unwrap());
    client
        .execute("INSERT INTO t VALUES ($1), (2)", &[&1])
        .unwrap();
    client.query("SELECT n FROM t", &[]).unwrap();
    assert_eq!(*seen.lock().unwrap(), [(0, Some(2)), (2, Some(0))]);
}
