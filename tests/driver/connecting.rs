//! The cost of a new connection, the use of one that takes longer than its call
//! may, and idle connections that are dead.

use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use crate::common::cluster::Cluster;
use crate::common::postgres::{PostgresCluster, PostgresOptions};
use crate::common::proxy::Proxy;
use crate::common::{run_alone, wait_for};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use quorate::{Config, ErrorKind, Outcome, Pool};

const SOON: Duration = Duration::from_secs(10);

fn select(pool: &Pool) -> quorate::Result<i64> {
    pool.query_row::<(i64,)>("SELECT 1", ()).map(|(one,)| one)
}

/// Runs `test` with the connection string and the address of a server of each database.
fn on_both(test: impl Fn(&str, &str)) {
    let node = Cluster::start(1);
    let address = node.address(0);
    test(&format!("dqlite://{address}/test?"), address);
    drop(node);
    let server = PostgresCluster::start(&PostgresOptions::new());
    let address = server.address();
    test(
        &format!("postgres://postgres@{address}/postgres?"),
        &address,
    );
}

/// Connects to a server whose first data on each connection is delayed by `pause`.
fn dial_slowly(address: &str, pause: Duration) -> std::io::Result<OwnedFd> {
    let file = |socket: OwnedFd| File::from(socket);
    let server = file(TcpStream::connect(address)?.into());
    let (ours, theirs) = UnixStream::pair()?;
    let theirs = file(theirs.into());
    let (to_server, from_client) = (server.try_clone()?, theirs.try_clone()?);
    thread::spawn(move || relay(server, theirs, pause));
    thread::spawn(move || relay(from_client, to_server, Duration::ZERO));
    Ok(ours.into())
}

fn relay(mut source: File, mut sink: File, pause: Duration) {
    let mut buffer = [0; 65536];
    let mut pause = Some(pause);
    while let Ok(count @ 1..) = source.read(&mut buffer) {
        thread::sleep(pause.take().unwrap_or_default());
        if sink.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    let _ = rustix::net::shutdown(&sink, rustix::net::Shutdown::Both);
}

#[test]
fn timed_a_connection_that_comes_too_late_serves_a_later_call() {
    const PAUSE: Duration = Duration::from_millis(700);
    const TIME: Duration = Duration::from_millis(400);
    let check = |url: &str, address: &str| {
        let address = address.to_owned();
        let mut config = Config::parse(&format!("{url}pool_max_conns=2")).unwrap();
        config.set_dial(move |_, _| dial_slowly(&address, PAUSE));
        let pool = Pool::with_config(config).unwrap();
        let mut failures = 0;
        loop {
            let start = Instant::now();
            let done = select(&pool.within(TIME));
            let late = start.elapsed().saturating_sub(TIME);
            assert!(late < Duration::from_secs(2), "{late:?} too late");
            assert!(pool.stats().connections <= 2);
            let Err(error) = done else { break };
            assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
            assert!(error.is_retryable(), "{error}");
            failures += 1;
            assert!(failures < 12, "{error}");
        }
        assert!(failures > 0, "the connection was not slow");
        // From now on the connection is ready.
        for _ in 0..5 {
            select(&pool.within(TIME)).unwrap();
        }
        // A connection that is still being made ends with the pool.
        let held = [pool.acquire().unwrap()];
        let error = select(&pool.within(Duration::from_millis(50)));
        assert!(error.is_err() || pool.stats().connections == 2);
        drop(held);
        pool.within(SOON).close().unwrap();
        assert_eq!(pool.stats().connections, 0);
    };
    on_both(|url, address| {
        check(url, address);
        if url.starts_with("postgres") {
            // Here the pool must find out what kind of servers these are, though it reads no topology.
            let several = url.replace(address, &format!("{address},127.0.0.1:9"));
            check(&format!("{several}topology=off&"), address);
        }
    });
}

#[test]
fn connections_dropped_by_a_firewall_delay_one_call() {
    const TIME: Duration = Duration::from_secs(1);
    on_both(|url, address| {
        let (old, new) = (Proxy::start(address), Proxy::start(address));
        let way = Arc::new(Mutex::new(old.address().to_owned()));
        let mut config = Config::parse(&format!("{url}pool_max_conns=6")).unwrap();
        config.set_dial({
            let way = Arc::clone(&way);
            move |_, _| Ok(TcpStream::connect(&*way.lock().unwrap())?.into())
        });
        let pool = Pool::with_config(config).unwrap();
        let idle: Vec<_> = (0..6).map(|_| pool.acquire().unwrap()).collect();
        drop(idle);
        select(&pool).unwrap();
        *way.lock().unwrap() = new.address().to_owned();
        old.black_hole(true);

        let error = select(&pool.within(TIME)).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout, "{error}");
        for _ in 0..8 {
            select(&pool.within(2 * TIME)).unwrap();
        }
    });
}

#[test]
fn idle_connections_work_without_a_free_descriptor() {
    if !run_alone("idle_connections_work_without_a_free_descriptor") {
        return;
    }
    on_both(|url, _| {
        let pool = Pool::open(&format!("{url}pool_max_conns=4")).unwrap();
        select(&pool).unwrap();
        wait_for("the topology is read", SOON, || {
            (pool.stats().refreshes > 0).then_some(())
        });
        let limit = getrlimit(Resource::Nofile);
        let lower = Rlimit {
            current: Some(200),
            ..limit
        };
        setrlimit(Resource::Nofile, lower).unwrap();
        let mut files = Vec::new();
        while let Ok(file) = File::open("/dev/null") {
            files.push(file);
        }

        let held = pool.acquire().unwrap();
        let error = select(&pool.within(Duration::from_millis(100))).unwrap_err();
        assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
        thread::scope(|scope| {
            // A call that cannot make a connection waits for the existing one.
            let other = scope.spawn(|| select(&pool.within(SOON)));
            thread::sleep(Duration::from_millis(50));
            drop(held);
            other.join().unwrap().unwrap();
        });
        for _ in 0..10 {
            select(&pool.within(Duration::from_secs(1))).unwrap();
        }
        drop(files);
        setrlimit(Resource::Nofile, limit).unwrap();
        let all: Vec<_> = (0..4).map(|_| pool.acquire().unwrap()).collect();
        drop(all);
    });
}

mod linux_calls {
    use super::*;

    /// The least time by which Linux delays an acknowledgement: 40 ms (`TCP_DELACK_MIN`). A server waits for the
    /// acknowledgement before it sends the second of two small responses.
    const DELAYED: Duration = Duration::from_millis(40);

    /// Returns the time of the first run that is quick enough, or of one more. A delay slows every run, and a busy machine only most.
    fn quickest(mut once: impl FnMut() -> Duration) -> Duration {
        let quick = (0..1000).map(|_| once()).find(|time| *time < DELAYED);
        quick.unwrap_or_else(once)
    }

    #[test]
    fn no_response_waits_for_a_tcp_acknowledgement() {
        let cluster = Cluster::start(1);
        let url = format!("dqlite://{}/test", cluster.address(0));
        let first = quickest(|| {
            let start = Instant::now();
            let pool = Pool::open(&url).unwrap();
            select(&pool).unwrap();
            start.elapsed()
        });
        assert!(first < DELAYED, "the first row of a pool took {first:?}");

        let pool = Pool::open(&url).unwrap();
        let further = quickest(|| {
            let _held = pool.acquire().unwrap();
            let start = Instant::now();
            select(&pool).unwrap();
            let time = start.elapsed();
            pool.reset();
            time
        });
        assert!(further < DELAYED, "that of a connection {further:?}");
    }
}
