//! The setup of each new connection before its first use: keep-alive settings, the statements of `on_connect`,
//! and the allowed authentication methods.

use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use crate::common::cluster::Cluster;
use crate::common::database::{TestDatabase, assert_error, timed};
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use crate::common::proxy::{Direction, Proxy};
use quorate::{Config, ErrorKind, Outcome, Pool};
use rustix::net::{getpeername, sockopt};
use rustix::process::{PidfdFlags, PidfdGetfdFlags, getpid, pidfd_getfd, pidfd_open};

const USER: &str = "app";

fn postgres() -> PostgresCluster {
    PostgresCluster::start(&PostgresOptions::new().user(USER, "", Auth::Trust))
}

fn url(cluster: &PostgresCluster, query: &str) -> String {
    format!("postgres://{USER}@{}/postgres?{query}", cluster.address())
}

/// Returns the sockets of this process that are connected to `address`.
fn sockets_to(address: &str) -> Vec<OwnedFd> {
    let address: SocketAddr = address.parse().unwrap();
    let own = pidfd_open(getpid(), PidfdFlags::empty()).unwrap();
    fs::read_dir("/proc/self/fd")
        .unwrap()
        .filter_map(|entry| entry.unwrap().file_name().to_str()?.parse().ok())
        .filter_map(|fd| pidfd_getfd(&own, fd, PidfdGetfdFlags::empty()).ok())
        .filter(|fd| {
            let peer = getpeername(fd).ok().flatten();
            peer.and_then(|peer| SocketAddr::try_from(peer).ok()) == Some(address)
        })
        .collect()
}

#[test]
fn idle_connections_are_probed_before_a_cloud_forgets_them() {
    let own = "keepalives_idle=30&keepalives_interval=5s&keepalives_count=4&tcp_user_timeout=70000";
    let settings = |address: &str| {
        let sockets = sockets_to(address);
        assert!(!sockets.is_empty(), "no connection to {address}");
        let read = |socket: &OwnedFd| {
            (
                sockopt::socket_keepalive(socket).unwrap(),
                sockopt::tcp_keepidle(socket).unwrap().as_secs(),
                sockopt::tcp_keepintvl(socket).unwrap().as_secs(),
                sockopt::tcp_keepcnt(socket).unwrap(),
                sockopt::tcp_user_timeout(socket).unwrap(),
            )
        };
        sockets.iter().map(read).collect::<Vec<_>>()
    };
    let cluster = postgres();
    let all = |pool: Pool, address: &str, expected| {
        pool.ping().unwrap();
        // A connection that the pool's own thread is still making gets the settings a moment later.
        let end = Instant::now() + Duration::from_secs(5);
        while settings(address).iter().any(|socket| *socket != expected) {
            assert!(Instant::now() < end, "{address}: {:?}", settings(address));
        }
        pool.close().unwrap();
    };
    for (query, expected) in [("", (true, 60, 10, 3, 0)), (own, (true, 30, 5, 4, 70_000))] {
        all(
            Pool::open(&url(&cluster, query)).unwrap(),
            &cluster.address(),
            expected,
        );
        // Uses its own node, because other tests also connect to the shared one.
        let node = crate::common::cluster::Cluster::start(1);
        let url = format!("dqlite://{}/app?{query}", node.address(0));
        all(Pool::open(&url).unwrap(), node.address(0), expected);
    }
    let pool = Pool::open(&url(&cluster, "keepalives=0")).unwrap();
    pool.ping().unwrap();
    assert!(settings(&cluster.address()).iter().all(|socket| !socket.0));
}

#[test]
fn the_first_call_of_a_pool_needs_one_connection() {
    let options = PostgresOptions::new().user(USER, "", Auth::Trust);
    let cluster = PostgresCluster::start(&options.setting("log_connections", "on"));
    for query in ["", "topology=off", "on_connect=SELECT 1"] {
        let known = cluster
            .log()
            .matches("connection authorized: user=app")
            .count();
        let pool = Pool::open(&url(&cluster, query)).unwrap();
        assert_eq!(
            pool.query_row::<(i64,)>("SELECT 7::int8", ()).unwrap(),
            (7,)
        );
        let logins = cluster
            .log()
            .matches("connection authorized: user=app")
            .count()
            - known;
        assert_eq!(logins, 1, "{query:?}");
    }
}

#[test]
fn statements_run_on_each_new_connection() {
    let cluster = postgres();
    let query = "on_connect=SET search_path TO app; SET application_name = 'a;b';&topology=off";
    let pool = Pool::open(&url(&cluster, query)).unwrap();
    let mut connections: Vec<_> = (0..3).map(|_| pool.acquire().unwrap()).collect();
    for connection in &mut connections {
        let sql = "SELECT current_setting('search_path'), current_setting('application_name')";
        let found: (String, String) = connection.query_row(sql, ()).unwrap();
        assert_eq!(found, ("app".to_owned(), "a;b".to_owned()));
    }

    let database = TestDatabase::new("");
    let pool =
        database.pool_with("on_connect=PRAGMA recursive_triggers = on;PRAGMA cache_size=123");
    let mut connections: Vec<_> = (0..3).map(|_| pool.acquire().unwrap()).collect();
    for connection in &mut connections {
        for (sql, expected) in [("PRAGMA recursive_triggers", 1), ("PRAGMA cache_size", 123)] {
            let (found,): (i64,) = connection.query_row(sql, ()).unwrap();
            assert_eq!(found, expected, "{sql}");
        }
    }
}

#[test]
fn timed_an_error_in_on_connect_is_a_configuration_error() {
    let cluster = postgres();
    let database = TestDatabase::new("");
    let postgres = |query: &str| Pool::open(&url(&cluster, query)).unwrap();
    let dqlite = |query: &str| database.pool_with(query);
    for (pool, statement) in [
        (
            postgres("on_connect=SELECT 1; SET no_such_thing = 's3cret'"),
            "`SET no_such_thing …`",
        ),
        (
            postgres("on_connect=BEGIN"),
            "`BEGIN` leaves a transaction open",
        ),
        (
            dqlite("on_connect=PRAGMA cache_size=1; INSERT INTO missing VALUES ('s3cret')"),
            "`INSERT INTO missing VALUES ( …`",
        ),
        (
            dqlite("on_connect=PRAGMA journal_mode = delete"),
            "`PRAGMA journal_mode …`: a pragma that sets",
        ),
        (
            dqlite("on_connect=BEGIN"),
            "`BEGIN` leaves a transaction open",
        ),
    ] {
        let (error, time) = timed(|| pool.exec("CREATE TABLE never (n int)", ()).unwrap_err());
        assert_error(&error, ErrorKind::Config, Outcome::NotSent, statement);
        assert!(
            !error.is_retryable() && !format!("{error}").contains("s3cret"),
            "{error}"
        );
        assert!(time < Duration::from_secs(5), "{time:?}");
        let stats = pool.stats();
        assert_eq!((stats.connections, stats.in_use), (0, 0), "{statement}");
    }
}

#[test]
fn a_connection_that_is_lost_in_on_connect_is_replaced() {
    let cluster = Cluster::start(1);
    let proxy = Proxy::start(cluster.address(0));
    let query = "on_connect=PRAGMA cache_size=123&timeout=60s";
    let mut config =
        Config::parse(&format!("dqlite://{}/app?{query}", cluster.address(0))).unwrap();
    let through = proxy.address().to_owned();
    config.set_dial(move |_, _| Ok(TcpStream::connect(&through)?.into()));
    proxy.lose(Direction::ToClient, "cache_size=123");
    let pool = Pool::with_config(config).unwrap();
    assert_eq!(pool.query_row::<i64>("PRAGMA cache_size", ()).unwrap(), 123);
    assert_eq!(pool.stats().connect_failures, 1);
}

#[test]
fn timed_statements_of_on_connect_keep_the_deadline_of_the_call() {
    let cluster = postgres();
    let pool = Pool::open(&url(
        &cluster,
        "on_connect=SELECT pg_sleep(60)&timeout=700ms",
    ))
    .unwrap();
    let (error, time) = timed(|| pool.exec("SELECT 1", ()).unwrap_err());
    assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
    assert!(time < Duration::from_secs(5), "{time:?}");
}

#[test]
fn a_server_requests_an_allowed_method() {
    let users = PostgresOptions::new()
        .user("old", "secret", Auth::Md5)
        .user("new", "secret", Auth::Scram)
        .user("free", "", Auth::Trust);
    let cluster = PostgresCluster::start(&users);
    for (user, methods, refused) in [
        ("old", "md5", None),
        ("old", "scram-sha-256", Some("md5")),
        ("new", "scram-sha-256,md5", None),
        ("new", "!scram-sha-256", Some("scram-sha-256")),
        ("free", "!password", None),
        ("free", "scram-sha-256", Some("none")),
    ] {
        let url = format!(
            "postgres://{user}:secret@{}/postgres?timeout=9s",
            cluster.address()
        );
        let variable = |name: &str| (name == "PGREQUIREAUTH").then(|| methods.to_owned());
        let pool = Pool::with_config(Config::parse_in(&url, &variable).unwrap()).unwrap();
        match (pool.ping(), refused) {
            (Ok(()), None) => {}
            (Err(error), Some(method)) => {
                let part =
                    format!("the authentication method {method}, but the option require_auth");
                assert_error(&error, ErrorKind::Authentication, Outcome::NotSent, &part);
            }
            (result, _) => panic!("{user} with {methods}: {result:?}"),
        }
    }
}

#[test]
fn scram_can_be_bound_to_the_channel() {
    let users = PostgresOptions::new()
        .tls()
        .user("old", "secret", Auth::Md5)
        .user("new", "secret", Auth::Scram);
    let cluster = PostgresCluster::start(&users);
    for (user, query, refused) in [
        ("new", "sslmode=require&channel_binding=require", None),
        ("new", "sslmode=prefer&channel_binding=require", None),
        ("new", "sslmode=require&channel_binding=prefer", None),
        ("new", "sslmode=disable&channel_binding=prefer", None),
        (
            "new",
            "sslmode=disable&channel_binding=require",
            Some(ErrorKind::Tls),
        ),
        ("old", "sslmode=require&channel_binding=prefer", None),
        (
            "old",
            "sslmode=require&channel_binding=require",
            Some(ErrorKind::Authentication),
        ),
    ] {
        let url = format!(
            "postgres://{user}:secret@{}/postgres?{query}",
            cluster.address()
        );
        let result = Pool::open(&url).unwrap().ping();
        let kind = result.as_ref().err().map(|error| error.kind());
        assert_eq!(kind, refused, "{user} with {query}: {result:?}");
        if let Err(error) = result {
            assert!(error.message().contains("channel"), "{error}");
        }
    }
}

#[test]
fn the_lack_of_descriptors_is_reported_if_the_deadline_cuts_a_later_attempt_short() {
    let cluster = postgres();
    let mut config = Config::parse(&url(&cluster, "topology=off&timeout=2s")).unwrap();
    // The number of attempts without descriptors, plus one. 0 while there are descriptors.
    let attempts = Arc::new(AtomicU32::new(0));
    config.set_dial({
        let attempts = Arc::clone(&attempts);
        move |address, _| {
            if attempts.load(Ordering::SeqCst) == 0 {
                return TcpStream::connect(address).map(OwnedFd::from);
            }
            if attempts.fetch_add(1, Ordering::SeqCst) > 2 {
                thread::sleep(Duration::from_secs(3));
            }
            Err(io::Error::from_raw_os_error(libc::EMFILE))
        }
    });
    let pool = Pool::with_config(config).unwrap();
    let mut held = vec![pool.acquire().unwrap()];
    attempts.store(1, Ordering::SeqCst);
    let error = loop {
        match pool.acquire() {
            Ok(connection) => held.push(connection),
            Err(error) => break error,
        }
    };
    assert!(error.to_string().contains("open files"), "{error}");
}
