//! Statements that share a connection: each has its own result and outcome, whatever happens to its neighbours.

use std::net::TcpStream;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use quorate::{CancelHandle, Config, ErrorKind, Outcome, Pool, Report, Result};

use crate::common::database::TestDatabase;
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use crate::common::proxy::{Direction, Proxy};
use crate::common::{not_run, wait_for};

const LONG: Duration = Duration::from_secs(60);
/// With this round trip, a statement is slow after 220 ms. A busy machine does not matter then.
const ROUND_TRIP: Duration = Duration::from_millis(100);

/// A negative number inserts nothing.
const INSERT: &str = "INSERT INTO t SELECT $1::bigint WHERE $1::bigint >= 0 RETURNING id";
const BELOW: &str = "SELECT id FROM t WHERE id < $1 ORDER BY id";
/// The number that another session has inserted without a commit, so that its INSERT waits.
const BLOCKED: i64 = 7;

type Statement = (&'static str, i64);

struct Caller {
    handle: CancelHandle,
    thread: JoinHandle<Result<Vec<i64>>>,
}

impl Caller {
    fn start(pool: &Pool, statement: Statement) -> Caller {
        let handle = CancelHandle::new();
        let pool = pool.cancel_with(&handle);
        let thread = thread::spawn(move || run(&pool, statement));
        Caller { handle, thread }
    }

    fn rows(self) -> Vec<i64> {
        self.thread.join().unwrap().unwrap()
    }

    fn failure(self) -> (ErrorKind, Outcome) {
        let error = self.thread.join().unwrap().unwrap_err();
        (error.kind(), error.outcome())
    }

    fn cancel(self) -> (ErrorKind, Outcome) {
        self.handle.cancel();
        self.failure()
    }
}

fn run(pool: &Pool, (sql, value): Statement) -> Result<Vec<i64>> {
    let (mut rows, mut found) = (pool.query(sql, (value,))?, Vec::new());
    while let Some(row) = rows.next()? {
        found.push(row.get(0)?);
    }
    Ok(found)
}

/// Has the statements wait in this order while all connections are held, and then frees these.
fn round<const N: usize>(pool: &Pool, statements: [Statement; N]) -> [Caller; N] {
    let held = (0..pool.stats().max_conns).map(|_| pool.acquire().unwrap());
    let (_held, mut count) = (held.collect::<Vec<_>>(), 0);
    statements.map(|statement| {
        let caller = Caller::start(pool, statement);
        count += 1;
        let waits = || (pool.stats().waiting >= count).then_some(());
        wait_for("the call waits", LONG, waits);
        caller
    })
}

/// Returns how many of the statements share a connection.
fn shared<const N: usize>(pool: &Pool, statements: [Statement; N]) -> u64 {
    let before = pool.stats().multiplexed;
    drop(round(pool, statements).map(Caller::rows));
    pool.stats().multiplexed - before
}

/// Runs a text until it shares.
fn teach(pool: &Pool, sql: &'static str) {
    run(pool, (sql, -1)).unwrap();
    wait_for("the text shares", LONG, || {
        (shared(pool, [(sql, -1); 4]) == 4).then_some(())
    });
}

fn distant(address: &str) -> Proxy {
    let proxy = Proxy::start(address);
    proxy.delay(Direction::ToClient, ROUND_TRIP);
    proxy
}

struct Postgres {
    pool: Pool,
    direct: Pool,
    proxy: Proxy,
    cluster: PostgresCluster,
}

impl Postgres {
    fn new() -> Postgres {
        let options = PostgresOptions::new().user("app", "", Auth::Trust);
        let cluster = PostgresCluster::start(&options);
        cluster.sql(
            "CREATE TABLE t (id bigint PRIMARY KEY, process bigint DEFAULT pg_backend_pid()); GRANT ALL ON t TO app",
        );
        let proxy = distant(&cluster.address());
        let pool = Pool::open(&Self::url(
            proxy.address(),
            "pool_max_conns=1&multiplexing=on",
        ))
        .unwrap();
        teach(&pool, INSERT);
        Postgres {
            pool,
            direct: Pool::open(&Self::url(&cluster.address(), "")).unwrap(),
            proxy,
            cluster,
        }
    }

    fn url(address: &str, options: &str) -> String {
        format!(
            "postgres://app@{address}/postgres?topology=off&timeout=60s&acquire_timeout=60s&{options}"
        )
    }

    fn ids(&self) -> Vec<i64> {
        run(&self.direct, (BELOW, i64::MAX)).unwrap()
    }

    /// Inserts 1, `BLOCKED`, 2 and 3 in one round. `body` gets the last three callers and the process of the server.
    fn while_blocked<T>(&self, body: impl FnOnce([Caller; 3], i64) -> T) -> T {
        let mut other = self.direct.acquire().unwrap();
        other.exec("BEGIN", ()).unwrap();
        other.exec(INSERT, (BLOCKED,)).unwrap();
        let [before, rest @ ..] = round(&self.pool, [1, BLOCKED, 2, 3].map(|id| (INSERT, id)));
        assert_eq!(before.rows(), [1]);
        let blocked = "SELECT pid::bigint FROM pg_locks WHERE NOT granted AND pid > $1::bigint";
        let process = wait_for("the INSERT waits", LONG, || {
            run(&self.direct, (blocked, 0)).unwrap().pop()
        });
        assert_eq!(self.pool.stats().waiting, 0);
        let result = body(rest, process);
        other.exec("ROLLBACK", ()).unwrap();
        result
    }
}

#[test]
fn each_statement_of_a_round_has_its_own_result_and_commit() {
    let postgres = Postgres::new();
    let pool = &postgres.pool;
    teach(pool, BELOW);
    let before = pool.stats().multiplexed;
    let [first, double, second, read] =
        round(pool, [(INSERT, 1), (INSERT, 1), (INSERT, 2), (BELOW, 9)]);
    assert_eq!(first.rows(), [1]);
    assert_eq!(double.failure(), (ErrorKind::Constraint, Outcome::Rejected));
    assert_eq!(second.rows(), [2]);
    assert_eq!(read.rows(), [1, 2]);
    assert_eq!(pool.stats().multiplexed, before + 4);
    assert_eq!(postgres.ids(), [1, 2]);
}

#[test]
fn a_slow_statement_is_cancelled_without_its_neighbours() {
    let postgres = Postgres::new();
    postgres.while_blocked(|[slow, second, third], _| {
        assert_eq!(slow.cancel(), (ErrorKind::Cancelled, Outcome::Unknown));
        assert_eq!((second.rows(), third.rows()), (vec![2], vec![3]));
    });
    assert_eq!(postgres.ids(), [1, 2, 3]);
}

#[test]
fn a_caller_leaves_behind_a_slow_statement_without_cancelling_it() {
    let postgres = Postgres::new();
    let (slow, third) = postgres.while_blocked(|[slow, second, third], _| {
        assert_eq!(second.cancel(), (ErrorKind::Cancelled, Outcome::Unknown));
        thread::sleep(5 * ROUND_TRIP);
        (slow, third)
    });
    assert_eq!((slow.rows(), third.rows()), (vec![BLOCKED], vec![3]));
    assert_eq!(postgres.ids(), [1, 2, 3, BLOCKED]);
    assert_eq!(shared(&postgres.pool, [(INSERT, -1); 2]), 0);
}

#[test]
fn a_lost_connection_leaves_its_writes_unknown_and_repeats_none() {
    let postgres = Postgres::new();
    postgres.while_blocked(|callers, process| {
        postgres.proxy.reset();
        let lost = (ErrorKind::Disconnected, Outcome::Unknown);
        assert_eq!(callers.map(Caller::failure), [lost; 3]);
        // The process has the other two requests, and may run them once the first is cancelled.
        let elsewhere = "SELECT id FROM t WHERE process <> $1";
        assert_eq!(
            run(&postgres.direct, (elsewhere, process)).unwrap(),
            [0_i64; 0]
        );
    });
}

#[test]
fn statements_that_a_terminated_process_has_not_read_run_again() {
    let postgres = Postgres::new();
    postgres.while_blocked(|[slow, second, third], process| {
        let terminate = format!("SELECT pg_terminate_backend({process})");
        postgres.direct.exec(&terminate, ()).unwrap();
        assert_eq!(slow.failure().0, ErrorKind::Disconnected);
        assert_eq!((second.rows(), third.rows()), (vec![2], vec![3]));
    });
    assert_eq!(postgres.ids(), [1, 2, 3]);
}

#[test]
fn closing_the_pool_waits_for_a_round() {
    let postgres = Postgres::new();
    let callers = postgres.while_blocked(|callers, _| {
        let error = postgres.pool.within(ROUND_TRIP).close().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout);
        callers
    });
    postgres.pool.close().unwrap();
    assert_eq!(callers.map(Caller::rows), [[BLOCKED], [2], [3]]);
}

#[test]
fn a_large_result_arrives_whole_and_its_text_then_runs_alone() {
    let postgres = Postgres::new();
    let (pool, fill) = (
        &postgres.pool,
        "INSERT INTO t SELECT generate_series(0, 29999)",
    );
    postgres.direct.exec(fill, ()).unwrap();
    teach(pool, BELOW);
    let [large, small] = round(pool, [(BELOW, 30_000), (BELOW, 2)]);
    assert!(large.rows().into_iter().eq(0..30_000));
    assert_eq!(small.rows(), [0, 1]);
    assert_eq!(shared(pool, [(BELOW, 2), (INSERT, -1)]), 1);
}

#[test]
fn nothing_shares_on_postgresql_unasked_or_if_it_may_change_the_session() {
    let postgres = Postgres::new();
    let setting = "SELECT length(set_config('a.b', $1::bigint::text, false))::bigint";
    let default = Pool::open(&Postgres::url(postgres.proxy.address(), "pool_max_conns=1")).unwrap();
    for (pool, sql) in [(&postgres.pool, setting), (&default, BELOW)] {
        for _ in 0..3 {
            assert_eq!(shared(pool, [(sql, 1); 2]), 0, "{sql}");
        }
    }
}

#[test]
fn the_hook_reports_each_shared_statement_once_on_its_own_thread() {
    let postgres = Postgres::new();
    let url = Postgres::url(postgres.proxy.address(), "pool_max_conns=1&multiplexing=on");
    let (mut config, seen) = (
        Config::parse(&url).unwrap(),
        Arc::<Mutex<Vec<_>>>::default(),
    );
    let kept = Arc::clone(&seen);
    let end = move |began, report: &Report<'_>| {
        let is_own = began == thread::current().id() && !report.node.is_empty();
        let one = (report.rows_returned, report.error.is_some(), is_own);
        kept.lock().unwrap().extend(
            (report.sql == INSERT
                && report
                    .error
                    .is_none_or(|error| error.outcome() != Outcome::NotSent))
            .then_some(one),
        );
    };
    config.set_statement_hook_with(|| thread::current().id(), end);
    let pool = Pool::with_config(config).unwrap();
    teach(&pool, INSERT);
    seen.lock().unwrap().clear();
    let [first, double] = round(&pool, [(INSERT, 1); 2]);
    assert_eq!(
        (first.rows(), double.failure().0),
        (vec![1], ErrorKind::Constraint)
    );
    seen.lock().unwrap().sort_unstable();
    assert_eq!(*seen.lock().unwrap(), [(0, true, true), (1, false, true)]);
}

/// Returns a pool with the defaults whose connections to the database go through a distant proxy.
fn on_dqlite(database: &TestDatabase, connections: &str) -> (Pool, Proxy) {
    let (proxy, mut config) = (distant(database.address()), database.config().clone());
    let through = proxy.address().to_owned();
    config.set("pool_max_conns", connections).unwrap();
    config.set("timeout", "60s").unwrap();
    config.set_dial(move |_, _| Ok(TcpStream::connect(&through)?.into()));
    (Pool::with_config(config).unwrap(), proxy)
}

#[test]
fn reads_of_dqlite_share_by_default() {
    let database = TestDatabase::new("");
    let (pool, _proxy) = on_dqlite(&database, "1");
    let read = "SELECT abs(?1 - column1) FROM (VALUES (1), (2))";
    teach(&pool, read);
    let [one, failing, other] = round(&pool, [5, i64::MIN + 1, 0].map(|value| (read, value)));
    assert_eq!(one.rows(), [4, 3]);
    assert_eq!(failing.failure(), (ErrorKind::Database, Outcome::Rejected));
    assert_eq!(other.rows(), [1, 2]);
}

#[test]
fn reads_of_dqlite_do_not_wait_for_a_slow_one() {
    let database = TestDatabase::new("");
    if !database.has_own_engine() {
        return quorate_testing::not_run("only the engine runs several statements at a time");
    }
    let (pool, _proxy) = on_dqlite(&database, "2");
    let count = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < ?) SELECT max(n) FROM c";
    teach(&pool, count);
    let [slow, others @ ..] = round(&pool, [i64::MAX, 2, 3, 4].map(|value| (count, value)));
    assert_eq!(others.map(Caller::rows), [[2], [3], [4]]);
    assert_eq!(slow.cancel(), (ErrorKind::Cancelled, Outcome::Rejected));
}

#[test]
fn statements_wait_for_their_round_behind_callers_that_run_alone() {
    let postgres = Postgres::new();
    let (pool, alone) = (
        &postgres.pool,
        (
            "SELECT length(pg_sleep($1::bigint / 10.0)::text)::bigint",
            4,
        ),
    );
    assert_eq!(shared(pool, [alone, alone, (INSERT, -1), (INSERT, -1)]), 2);
}

#[test]
fn a_warning_of_a_neighbour_of_a_cancelled_statement_is_no_error() {
    let postgres = Postgres::new();
    postgres.cluster.sql(
        "CREATE FUNCTION warn() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE WARNING 'a row'; RETURN new; END $$; \
         CREATE TRIGGER warn BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION warn()",
    );
    postgres.while_blocked(|[slow, second, third], _| {
        slow.cancel();
        assert_eq!((second.rows(), third.rows()), (vec![2], vec![3]));
    });
}

const NUMBER: &str = "SELECT ?";

#[test]
fn calls_that_time_out_do_not_keep_others_from_sharing() {
    let database = TestDatabase::new("");
    if !database.has_own_engine() {
        return quorate_testing::not_run("only on the engine does a connection outlive a timeout");
    }
    let (pool, _proxy) = on_dqlite(&database, "1");
    teach(&pool, NUMBER);
    let mut texts = (0..).map(|number| format!("SELECT {number}"));
    wait_for("the text shares right after a timeout", LONG, || {
        let text = texts.next()?;
        let failure = || Some(pool.within(ROUND_TRIP / 10).exec(&text, ()).err()?.kind());
        // A call that has to wait has its text tried by the next one.
        let held = pool.acquire().unwrap();
        let waited = failure();
        drop(held);
        // On a busy machine, a deadline may pass before its call has begun.
        ([waited, failure()] == [ErrorKind::PoolTimeout, ErrorKind::Timeout].map(Some))
            .then_some(())?;
        run(&pool, (NUMBER, 1)).unwrap();
        (shared(&pool, [(NUMBER, 1); 4]) == 4).then_some(())
    });
}

/// The proxy delays its acknowledgements by 40 ms. A node that waits for them seems slow without any distance.
#[test]
fn sharing_goes_on_after_the_round_trip_has_grown() {
    let database = TestDatabase::new("");
    if !database.has_own_engine() {
        return not_run("only the engine sends each answer at once");
    }
    let (pool, proxy) = on_dqlite(&database, "1");
    proxy.delay(Direction::ToClient, Duration::ZERO);
    teach(&pool, NUMBER);
    proxy.delay(Direction::ToClient, ROUND_TRIP);
    teach(&pool, NUMBER);
}

#[test]
fn calls_with_short_deadlines_share_after_the_round_trip_has_shrunk() {
    let database = TestDatabase::new("");
    let (pool, proxy) = on_dqlite(&database, "1");
    teach(&pool, NUMBER);
    proxy.delay(Direction::ToClient, Duration::ZERO);
    let before = pool.stats().multiplexed;
    wait_for("a call shares", LONG, || {
        // Less than four times the limit for the earlier round trip.
        let calls = || (0..5).for_each(|_| call(&pool.within(8 * ROUND_TRIP)));
        thread::scope(|scope| drop([(); 4].map(|()| scope.spawn(calls))));
        (pool.stats().multiplexed > before).then_some(())
    });

    fn call(pool: &Pool) {
        match run(pool, (NUMBER, 1)) {
            Ok(rows) => assert_eq!(rows, [1]),
            // The machine may be busy.
            Err(error) => assert!(
                matches!(error.kind(), ErrorKind::Timeout | ErrorKind::PoolTimeout),
                "{error}"
            ),
        }
    }
}
