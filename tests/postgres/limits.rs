//! A pool that may have more connections than the server accepts.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Instant;

use crate::common::postgres::{Auth, DEADLINE, PostgresCluster, PostgresOptions};
use crate::common::{loopback, wait_for};
use quorate::{Config, ErrorKind, Outcome, Pool};

fn start() -> PostgresCluster {
    let options = PostgresOptions::new().user("app", "one", Auth::Md5);
    let options = options.setting("max_connections", "8");
    PostgresCluster::start(&options.setting("superuser_reserved_connections", "2"))
}

fn url(hosts: &str, options: &str) -> String {
    format!("postgres://app:one@{hosts}/postgres?pool_max_conns=12&timeout=1m&{options}")
}

fn refusals(cluster: &PostgresCluster) -> usize {
    cluster.log().matches("FATAL").count()
}

fn wait_until_unused(cluster: &PostgresCluster) {
    wait_for("the end of the sessions", DEADLINE, || {
        let sessions = cluster.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'");
        (sessions == "0").then_some(())
    });
}

#[test]
fn calls_wait_for_the_connections_that_the_pool_has() {
    let cluster = start();
    let one = cluster.address();
    let two = format!("{one},{}:5432", loopback());
    for (limit, hosts, options) in [
        (
            "ALTER ROLE app CONNECTION LIMIT -1",
            &one,
            "acquire_timeout=1m",
        ),
        (
            "ALTER DATABASE postgres CONNECTION LIMIT 3",
            &two,
            "acquire_timeout=1m",
        ),
        // Connections are opened on threads of their own.
        (
            "ALTER ROLE app CONNECTION LIMIT 1",
            &one,
            "acquire_timeout=1m&dial_timeout=2m&pool_min_conns=5",
        ),
    ] {
        cluster.sql(limit);
        wait_until_unused(&cluster);
        let (before, begin) = (refusals(&cluster), Instant::now());
        let warnings = Arc::new(AtomicU32::new(0));
        let mut config = Config::parse(&url(hosts, options)).unwrap();
        config.set_log({
            let warnings = Arc::clone(&warnings);
            move |_, text| {
                warnings.fetch_add(text.contains("calls wait").into(), Ordering::Relaxed);
            }
        });
        let pool = Pool::with_config(config).unwrap();
        thread::scope(|scope| {
            for _ in 0..12 {
                scope.spawn(|| {
                    for _ in 0..10 {
                        pool.exec("SELECT pg_sleep(0.005)", ()).expect(limit);
                    }
                });
            }
        });
        // About one for each thread, and one for each pause, of the 120 calls.
        let refused = refusals(&cluster) - before;
        assert!(
            refused <= 30 + begin.elapsed().as_secs() as usize,
            "{limit}: {refused}"
        );
        assert_eq!(
            warnings.load(Ordering::Relaxed),
            u32::from(refused > 0),
            "{limit}"
        );
    }
}

#[test]
fn a_wait_ends_with_the_reason_or_when_the_server_has_room() {
    let cluster = start();
    cluster.sql("ALTER ROLE app CONNECTION LIMIT 1");
    let pool = Pool::open(&url(&cluster.address(), "acquire_timeout=2s")).unwrap();
    let _held = pool.acquire().unwrap();
    let error = pool.exec("SELECT 1", ()).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome(), error.sqlstate()),
        (ErrorKind::PoolTimeout, Outcome::NotSent, Some("53300"))
    );
    assert!(error.message().contains("too many connections"), "{error}");

    // Another pool has no connection to wait for.
    let other = Pool::open(&url(&cluster.address(), "acquire_timeout=1m")).unwrap();
    assert_eq!(
        other.exec("SELECT 1", ()).unwrap_err().kind(),
        ErrorKind::Connect
    );

    cluster.sql("ALTER ROLE app CONNECTION LIMIT 2");
    let _first = wait_for("a connection", DEADLINE, || other.acquire().ok());
    let before = refusals(&cluster);
    thread::scope(|scope| {
        let waiter = scope.spawn(|| [(); 3].map(|()| other.acquire().unwrap()).len());
        wait_for("a refusal", DEADLINE, || {
            (refusals(&cluster) > before).then_some(())
        });
        cluster.sql("ALTER ROLE app CONNECTION LIMIT -1");
        waiter.join().unwrap();
    });
}

#[test]
fn threads_that_outlive_a_pool_keep_no_descriptors() {
    const THREADS: usize = 50;
    if !crate::common::run_alone("threads_that_outlive_a_pool_keep_no_descriptors") {
        return;
    }
    let server = PostgresCluster::start(&PostgresOptions::new());
    let count = || std::fs::read_dir("/dev/fd").unwrap().count();
    let (before, step) = (count(), std::sync::Barrier::new(THREADS + 1));
    let url = format!(
        "postgres://postgres@{}/postgres?pool_max_conns=1",
        server.address()
    );
    let pool = Pool::open(&url).unwrap();
    let held = pool.acquire().unwrap();
    let after = std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                let waited = pool.within(std::time::Duration::from_millis(200)).acquire();
                step.wait();
                step.wait();
                waited.unwrap_err();
            });
        }
        step.wait();
        drop(held);
        let after = pool.close().map(|()| count());
        step.wait();
        after.unwrap()
    });
    // A thread that finds the list of wakers locked is not listed, so the list can stay within `FEW_THREADS`, which are kept.
    assert!(after < before + 5 + 8, "{before}, and then {after}");
}
