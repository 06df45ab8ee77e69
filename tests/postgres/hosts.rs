//! Several hosts in a connection string for PostgreSQL: a real primary, and a real standby that streams from it.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use crate::common::proxy::Proxy;
use crate::common::wait_for;
use quorate::{ErrorKind, Outcome, Pool};

const USER: &str = "app";
const PASSWORD: &str = "T0psecret";
const SOON: Duration = Duration::from_secs(20);

struct Pair {
    primary: PostgresCluster,
    standby: PostgresCluster,
}

/// Returns a pair shared by all tests that do not change it. It ends with the last of them.
fn shared() -> Arc<Pair> {
    static SHARED: Mutex<Weak<Pair>> = Mutex::new(Weak::new());
    let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(pair) = shared.upgrade() {
        return pair;
    }
    let pair = Arc::new(Pair::start());
    *shared = Arc::downgrade(&pair);
    pair
}

impl Pair {
    fn start() -> Pair {
        let options = PostgresOptions::new()
            .user(USER, PASSWORD, Auth::Scram)
            .setting("log_connections", "on")
            .with_standbys();
        let primary = PostgresCluster::start(&options);
        let standby = primary.start_standby();
        primary.sql("CREATE TABLE note (n int); GRANT ALL ON note TO app");
        wait_for("the table on the standby", SOON, || {
            standby
                .try_sql("postgres", "postgres", "SELECT * FROM note")
                .ok()
        });
        Pair { primary, standby }
    }

    /// Opens a pool on the standby and the primary, in this order.
    fn open(&self, more: &str) -> Pool {
        open(&[&self.standby.address(), &self.primary.address()], more)
    }
}

fn open(hosts: &[&str], more: &str) -> Pool {
    let hosts = hosts.join(",");
    Pool::open(&format!(
        "postgres://{USER}:{PASSWORD}@{hosts}/postgres?{more}"
    ))
    .unwrap()
}

/// Returns how many of `count` new connections go to each host.
fn spread(pool: &Pool, count: usize) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    let held: Vec<_> = (0..count).map(|_| pool.acquire().unwrap()).collect();
    for connection in &held {
        *counts.entry(connection.node().to_owned()).or_default() += 1;
    }
    counts
}

#[test]
fn writes_go_to_the_primary_also_when_another_one_has_become_it() {
    let mut pair = Pair::start();
    for more in ["", "&topology=off"] {
        let pool = pair.open(&format!("target_session_attrs=read-write{more}"));
        for n in 0..20 {
            pool.exec("INSERT INTO note VALUES ($1)", [n]).unwrap();
        }
        assert_eq!(spread(&pool, 5), [(pair.primary.address(), 5)].into());
    }
    let pool = pair.open("target_session_attrs=read-write");
    pool.exec("INSERT INTO note VALUES (21)", ()).unwrap();
    wait_for("the rows on the standby", SOON, || {
        (pair.standby.sql("SELECT count(*) FROM note") == "41").then_some(())
    });
    pair.primary.stop();
    let error = pool.exec("INSERT INTO note VALUES (0)", ()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Connect, "{error}");
    assert_eq!(error.outcome(), Outcome::NotSent);
    let text = error.to_string();
    assert!(
        text.contains("is read-only") && text.contains(&pair.standby.address()),
        "{text}"
    );
    pair.standby.promote();
    for n in 0..20 {
        pool.exec("INSERT INTO note VALUES ($1)", [n]).unwrap();
    }
    assert_eq!(pair.standby.sql("SELECT count(*) FROM note"), "61");
}

#[test]
fn the_first_available_host_is_used() {
    let mut pair = Pair::start();
    let hosts = [pair.primary.address(), pair.standby.address()];
    let pool = open(&[&hosts[0], &hosts[1]], "");
    assert_eq!(spread(&pool, 8), [(hosts[0].clone(), 8)].into());
    // A call does not go to another host because all connections to the first are in use.
    let small = open(&[&hosts[0], &hosts[1]], "pool_max_conns=1");
    let held = small.acquire().unwrap();
    let error = small.within(Duration::from_millis(100)).acquire();
    assert_eq!(error.unwrap_err().kind(), ErrorKind::PoolTimeout);
    drop(held);

    pair.primary.stop();
    let mut second = pool.acquire().unwrap();
    assert_eq!(second.node(), hosts[1]);
    pair.primary.resume_server();
    assert_eq!(spread(&pool, 3), [(hosts[0].clone(), 3)].into());
    // A connection in use stays on its host.
    let (one,): (i32,) = second.query_row("SELECT 1", ()).unwrap();
    assert_eq!((one, second.node()), (1, &*hosts[1]));
}

#[test]
fn each_value_of_target_session_attrs_names_its_servers() {
    let mut pair = Pair::start();
    let (primary, standby) = (pair.primary.address(), pair.standby.address());
    let node = |attrs: &str, hosts: &[&str]| {
        let pool = open(hosts, &format!("target_session_attrs={attrs}"));
        pool.acquire()
            .map(|connection| connection.node().to_owned())
    };
    let both = [&*standby, &*primary];
    let turned = [&*primary, &*standby];
    for (attrs, hosts, expected) in [
        ("any", &both, &standby),
        ("any", &turned, &primary),
        ("read-write", &both, &primary),
        ("primary", &both, &primary),
        ("read-only", &turned, &standby),
        ("standby", &turned, &standby),
        ("prefer-standby", &turned, &standby),
    ] {
        assert_eq!(node(attrs, hosts).unwrap(), *expected, "{attrs}");
    }
    // A primary whose transactions are read-only by default.
    let sessions = "ALTER ROLE app SET default_transaction_read_only";
    pair.primary.sql(&format!("{sessions} = on"));
    assert_eq!(node("read-only", &turned).unwrap(), primary);
    assert_eq!(node("primary", &both).unwrap(), primary);
    assert!(node("read-write", &[&primary]).is_err());
    pair.primary.sql(&format!("{sessions} = off"));

    // A single host is checked as well.
    for (attrs, host, says) in [
        ("read-write", &standby, "is read-only"),
        ("standby", &primary, "is a primary"),
    ] {
        let error = node(attrs, &[host]).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Connect);
        assert!(error.to_string().contains(says), "{error}");
    }
    pair.standby.stop();
    assert_eq!(node("prefer-standby", &both).unwrap(), primary);
    assert!(node("standby", &both).is_err());
}

#[test]
fn hosts_are_balanced_on_request() {
    let pair = shared();
    let pool = pair.open("load_balance_hosts=random&pool_max_conns=40");
    let counts = spread(&pool, 40);
    assert_eq!(counts.len(), 2, "{counts:?}");
    let pool = pair.open("load_balance_hosts=random&target_session_attrs=primary");
    assert_eq!(spread(&pool, 8), [(pair.primary.address(), 8)].into());
}

#[test]
fn a_refused_login_is_not_tried_on_the_next_host() {
    let pair = shared();
    let hosts = [&*pair.standby.address(), &pair.primary.address()].join(",");
    let pool = Pool::open(&format!("postgres://{USER}:wrong@{hosts}/postgres")).unwrap();
    let error = pool.exec("SELECT 1", ()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Authentication, "{error}");
    assert_eq!(error.node(), Some(&*pair.standby.address()));
    let told = format!("password authentication failed for user \"{USER}\"");
    wait_for("the refusal in the log", SOON, || {
        pair.standby.log().contains(&told).then_some(())
    });
    assert_eq!(pair.standby.log().matches(&told).count(), 1);
    assert!(!pair.primary.log().contains(&told));
}

#[test]
fn a_session_that_the_server_refuses_for_good_is_not_worth_a_retry() {
    let pair = shared();
    let address = pair.primary.address();
    // Nothing listens on the first host of the pair.
    let hosts = format!("{}:1,{address}", pair.primary.host());
    for (url, code) in [
        (
            format!("postgres://{USER}:{PASSWORD}@{address}/nosuch"),
            "3D000",
        ),
        (
            format!("picodata://{USER}:{PASSWORD}@{address}/nosuch"),
            "3D000",
        ),
        (
            format!("postgres://{USER}:{PASSWORD}@{hosts}/nosuch"),
            "3D000",
        ),
        (
            format!("postgres://{USER}:{PASSWORD}@{address}/postgres?options=-cnosuch%3D1"),
            "42704",
        ),
        (
            format!("postgres://{USER}:{PASSWORD}@{hosts}/postgres?options=-cwork_mem%3Dabc"),
            "22023",
        ),
    ] {
        let pool = Pool::open(&url).unwrap();
        let error = pool.exec("SELECT 1", ()).unwrap_err();
        assert_eq!(error.sqlstate(), Some(code), "{error}");
        assert_eq!(error.kind(), ErrorKind::Database, "{error}");
        assert_eq!(error.node(), Some(&*address), "{error}");
        assert!(!error.is_retryable(), "{error}");
    }
}

#[test]
fn reported_parameters_are_not_queried() {
    let pair = shared();
    let round_trips = |attrs: &str| {
        let proxy = Proxy::start(&pair.primary.address());
        let more = format!("topology=off&target_session_attrs={attrs}");
        drop(open(&[proxy.address()], &more).acquire().unwrap());
        proxy.stats().round_trips
    };
    let any = round_trips("any");
    for attrs in ["read-write", "primary"] {
        assert_eq!(round_trips(attrs), any, "{attrs}");
    }
}

#[test]
fn a_silent_host_delays_one_call() {
    let pair = shared();
    let proxy = Proxy::start(&pair.standby.address());
    let pool = open(&[proxy.address(), &pair.primary.address()], "");
    assert_eq!(pool.acquire().unwrap().node(), proxy.address());
    proxy.black_hole(true);
    pool.reset();
    let held = pool.acquire().unwrap();
    assert_eq!(held.node(), pair.primary.address());
    let tries = proxy.stats().connections;
    assert_eq!(spread(&pool, 5), [(pair.primary.address(), 5)].into());
    assert_eq!(proxy.stats().connections, tries);
}

#[test]
fn the_error_of_one_unreachable_server_names_it_once_and_no_cluster() {
    for scheme in ["postgres", "picodata"] {
        for topology in ["on", "off"] {
            let url = format!("{scheme}://u@127.0.0.1:1/d?topology={topology}&acquire_timeout=1s");
            let pool = Pool::open(&url).unwrap();
            for error in [
                pool.exec("SELECT 1", ()).unwrap_err(),
                pool.ping().unwrap_err(),
            ] {
                assert_eq!(error.kind(), ErrorKind::Connect, "{url}: {error}");
                assert_eq!(error.causes()[0].node, "127.0.0.1:1", "{url}: {error}");
                let text = error.to_string();
                assert!(
                    text.contains("the server cannot be reached"),
                    "{url}: {text}"
                );
                assert!(text.contains("refused"), "{url}: {text}");
                assert_eq!(text.matches("127.0.0.1:1").count(), 1, "{url}: {text}");
            }
        }
    }
}

#[test]
fn a_call_stops_waiting_for_a_silent_primary_once_another_host_is_one() {
    let pair = Pair::start();
    let hosts = [pair.primary.address(), pair.standby.address()];
    let pools = ["any", "primary", "read-write"].map(|attrs| {
        let options = format!("timeout=0&target_session_attrs={attrs}");
        open(&[&hosts[0], &hosts[1]], &options)
    });
    let calls = pools.clone().map(|pool| {
        std::thread::spawn(move || pool.exec("INSERT INTO note SELECT 1 FROM pg_sleep(600)", ()))
    });
    wait_for("the statements to run", SOON, || {
        let count = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        (pair.primary.sql(count) == "3").then_some(())
    });
    pair.primary.freeze();
    // A standby cannot do the work of a primary.
    std::thread::sleep(Duration::from_secs(5));
    assert!(calls.iter().all(|call| !call.is_finished()));
    pair.standby.promote();
    for (call, pool) in calls.into_iter().zip(pools) {
        wait_for("the call to end", SOON, || call.is_finished().then_some(()));
        let error = call.join().unwrap().unwrap_err();
        let found = (error.kind(), error.outcome());
        assert_eq!(
            found,
            (ErrorKind::Disconnected, Outcome::Unknown),
            "{error}"
        );
        assert!(error.message().contains(&hosts[1]), "{error}");
        pool.exec("INSERT INTO note VALUES (2)", ()).unwrap();
    }
    assert_eq!(pair.standby.sql("SELECT sum(n) FROM note"), "6");
    pair.primary.thaw();
}

#[test]
fn a_slow_statement_is_not_disturbed_beside_another_primary() {
    let pair = shared();
    let other = Proxy::start(&pair.primary.address());
    let pool = open(&[&pair.primary.address(), other.address()], "");
    pool.exec("SELECT pg_sleep(4)", ()).unwrap();
    assert_eq!(other.open_connections(), 0);
}

#[test]
fn a_slow_statement_needs_no_login_and_no_lookup() {
    let server = PostgresCluster::start(
        &PostgresOptions::new()
            .tls()
            .user(USER, PASSWORD, Auth::Scram)
            .setting("log_connections", "on"),
    );
    let other = Proxy::start(&server.address());
    let url = format!(
        "postgres://{USER}:{PASSWORD}@{},{}/postgres",
        server.address(),
        other.address()
    );
    let mut config = quorate::Config::parse(&url).unwrap();
    let unknown = Arc::new(Mutex::new(String::new()));
    let name = Arc::clone(&unknown);
    config.set_dial(move |address, _| match *name.lock().unwrap() == address {
        true => Err(std::io::Error::other("no such host")),
        false => std::net::TcpStream::connect(address).map(Into::into),
    });
    let pools = [
        Pool::open(&url).unwrap(),
        Pool::with_config(config).unwrap(),
    ];
    let held = pools.each_ref().map(|pool| pool.acquire().unwrap());
    *unknown.lock().unwrap() = server.address();
    let before = server.log().len();
    std::thread::scope(|scope| {
        for mut connection in held {
            scope.spawn(move || connection.exec("SELECT pg_sleep(4)", ()).unwrap());
        }
    });
    let log = server.log().split_off(before);
    assert!(
        !log.is_empty() && log.lines().all(|line| line.contains("connection received")),
        "{log}"
    );
}

#[test]
fn a_host_that_fails_in_tls_is_passed_over() {
    let (pair, options) = (
        shared(),
        PostgresOptions::new()
            .tls()
            .user(USER, PASSWORD, Auth::Scram),
    );
    let server = PostgresCluster::start(&options);
    let pool = open(
        &[&pair.primary.address(), &server.address()],
        "sslmode=require",
    );
    assert_eq!(spread(&pool, 2), [(server.address(), 2)].into());
    let error = pair
        .open("sslmode=require")
        .exec("SELECT 1", ())
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Tls, "{error}");
}

#[test]
fn a_statement_goes_on_behind_a_proxy_that_queues_new_connections() {
    let (pair, queue) = (
        shared(),
        std::net::TcpListener::bind("127.0.0.1:0").unwrap(),
    );
    let full = Proxy::start(&pair.primary.address());
    let pool = open(&[full.address(), &pair.primary.address()], "");
    let mut connection = pool.acquire().unwrap();
    full.set_target(&queue.local_addr().unwrap().to_string());
    connection.exec("SELECT pg_sleep(6)", ()).unwrap();
}

#[test]
fn a_replaced_primary_is_left_only_if_its_logins_hang() {
    let pair = Pair::start();
    let pool = open(&[&pair.primary.address(), &pair.standby.address()], "");
    let mut connection = pool.acquire().unwrap();
    pair.standby.promote();
    pair.primary.sql("ALTER ROLE app SUPERUSER");
    connection.exec("SELECT pg_sleep(7)", ()).unwrap();
    // As with a stalled disk, the server still greets.
    let error = connection
        .exec("LOCK pg_authid; SELECT pg_sleep(600)", ())
        .unwrap_err();
    assert!(error.message().contains("can take its place"), "{error}");
}

/// Has a proxy answer the first request of each new connection with `greeting` and then hang, or close it if there is none.
fn divert(proxy: &Proxy, greeting: &'static [u8]) {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    proxy.set_target(&listener.local_addr().unwrap().to_string());
    std::thread::spawn(move || {
        let mut open = Vec::new();
        for mut stream in listener.incoming().flatten() {
            if stream.read(&mut [0; 1000]).is_ok() && !greeting.is_empty() {
                stream.write_all(greeting).unwrap();
                open.push(stream);
            }
        }
    });
}

#[test]
fn a_standby_that_takes_no_logins_is_left_unless_an_idle_connection_answers() {
    let pair = shared();
    let run = |greeting, idle| {
        let proxy = Proxy::start(&pair.standby.address());
        let pool = open(&[proxy.address(), &pair.primary.address()], "");
        let mut connection = pool.acquire().unwrap();
        spread(&pool, idle);
        divert(&proxy, greeting);
        connection.exec(format!("SELECT pg_sleep({})", [20, 5][idle]), ())
    };
    std::thread::scope(|scope| {
        for greeting in [&b""[..], b"N"] {
            scope.spawn(move || run(greeting, 1).unwrap());
            scope.spawn(move || {
                let error = run(greeting, 0).unwrap_err();
                assert!(error.message().contains("can take its place"), "{error}");
            });
        }
    });
}

#[test]
fn a_statement_goes_on_at_a_standby_that_its_proxy_begins_to_drain() {
    let pair = shared();
    let proxy = Proxy::start(&pair.standby.address());
    let pool = open(&[proxy.address(), &pair.primary.address()], "");
    let call = std::thread::spawn(move || pool.exec("SELECT pg_sleep(6)", ()));
    wait_for("signs of life", SOON, || {
        (proxy.stats().connections > 5).then_some(())
    });
    divert(&proxy, b"");
    call.join().unwrap().unwrap();
}

#[test]
fn a_sign_of_life_keeps_away_from_the_limits_of_connections() {
    let users = [
        ("roomy", "", 3..=9),
        ("limited", "", 2..=2),
        ("single", "pool_max_conns=1", 1..=1),
        ("clear", "allow_cleartext_password=true", 2..=2),
    ];
    let options = users
        .iter()
        .fold(PostgresOptions::new(), |all, (user, ..)| {
            all.user(
                user,
                PASSWORD,
                if *user == "clear" {
                    Auth::Password
                } else {
                    Auth::Trust
                },
            )
        });
    let server = PostgresCluster::start(&options.setting("log_connections", "on"));
    server.sql("ALTER ROLE limited CONNECTION LIMIT 4");
    let (server, other) = (&server, Proxy::start(&server.address()));
    other.refuse(true);
    let hosts = &format!("{},{}", server.address(), other.address());
    std::thread::scope(|scope| {
        for (user, more, expected) in users {
            scope.spawn(move || {
                let pool = Pool::open(&format!(
                    "postgres://{user}:{PASSWORD}@{hosts}/postgres?{more}"
                ))
                .unwrap();
                let mut connection = pool.acquire().unwrap();
                let sessions = || {
                    server
                        .log()
                        .matches(&format!("authorized: user={user} "))
                        .count()
                };
                let before = sessions();
                connection.exec("SELECT pg_sleep(5)", ()).unwrap();
                assert!(
                    expected.contains(&(1 + sessions() - before)),
                    "{user}: {}",
                    server.log()
                );
            });
        }
    });
}

#[test]
fn a_server_that_greets_and_hangs_is_left_by_a_full_pool_without_a_password() {
    let options = PostgresOptions::new()
        .user(USER, PASSWORD, Auth::Trust)
        .with_standbys();
    let primary = PostgresCluster::start(&options);
    let second = primary.start_standby();
    let run = || {
        let proxy = Proxy::start(&second.address());
        let pool = open(&[proxy.address(), &primary.address()], "pool_max_conns=1");
        let mut connection = pool.acquire().unwrap();
        divert(&proxy, b"N");
        let error = connection.exec("SELECT pg_sleep(20)", ()).unwrap_err();
        assert!(error.message().contains("can take its place"), "{error}");
    };
    run();
    second.promote();
    run();
}

#[test]
fn a_standby_that_hangs_amid_a_statement_is_left_with_a_password_in_clear_text() {
    let options = PostgresOptions::new().user(USER, PASSWORD, Auth::Password);
    let primary = PostgresCluster::start(&options.with_standbys());
    let standby = primary.start_standby();
    let proxy = Proxy::start(&standby.address());
    let pool = open(
        &[proxy.address(), &primary.address()],
        "allow_cleartext_password=true",
    );
    let mut connection = pool.acquire().unwrap();
    let call = std::thread::spawn(move || connection.exec("SELECT pg_sleep(25)", ()));
    wait_for("signs of life", SOON, || {
        (proxy.stats().connections > 7).then_some(())
    });
    divert(&proxy, b"N");
    let error = call.join().unwrap().unwrap_err();
    assert!(error.message().contains("can take its place"), "{error}");
}

#[test]
fn a_hung_standby_is_left() {
    let pair = Pair::start();
    let pool = pair.open("");
    let mut connection = pool.acquire().unwrap();
    connection.exec("SELECT 1", ()).unwrap();
    pair.standby.freeze();
    let error = connection.exec("SELECT 1", ()).unwrap_err();
    pair.standby.thaw();
    assert!(error.message().contains("can take its place"), "{error}");
}
