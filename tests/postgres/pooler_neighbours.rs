//! What the driver does besides the program's statements harms neither PgBouncer nor its other clients.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use crate::common::pgbouncer::PgBouncer;
use crate::common::postgres::{DEADLINE, PostgresCluster, PostgresOptions};
use crate::common::proxy::{Direction, Proxy};
use crate::common::{loopback, wait_for};
use quorate::{CancelHandle, ErrorKind, Pool};

const MODES: [&str; 2] = ["pool_mode=session", "pool_mode=transaction"];
const CONNECT_QUERY: &str =
    "connect_query='SET search_path = tenant; SET app.tenant = 7; SET ROLE pg_monitor'";
const WHO: &str = "SELECT concat_ws(' ', current_user, current_setting('search_path'), current_setting('app.tenant', true))";

fn start() -> PostgresCluster {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    cluster.sql(
        "CREATE FUNCTION own() RETURNS int LANGUAGE sql AS 'SELECT 1';
         CREATE FUNCTION enter() RETURNS text LANGUAGE sql AS $$ SELECT set_config('app.tenant', '8', false) $$",
    );
    cluster
}

fn open(bouncer: &PgBouncer, options: &str) -> Pool {
    Pool::open(&bouncer.url(&format!("statement_cache=0&pool_max_conns=1&{options}"))).unwrap()
}

fn text(pool: &Pool, sql: &str) -> String {
    pool.query_row(sql, ()).unwrap()
}

#[test]
fn a_cancel_request_stays_open_until_it_is_passed_on() {
    let cluster = start();
    let sleeping = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    for (mode, closes_pool) in MODES.into_iter().zip([false, true]) {
        let proxy = Proxy::start(&cluster.address());
        let bouncer = PgBouncer::start_with(proxy.address(), 4, mode);
        let (pool, other) = (open(&bouncer, ""), open(&bouncer, ""));
        let mut neighbour = other.acquire().unwrap();
        neighbour.exec("BEGIN", ()).unwrap();
        let cancel = CancelHandle::new();
        let sleep = || pool.cancel_with(&cancel).exec("SELECT pg_sleep(600)", ());
        let error = thread::scope(|scope| {
            let running = scope.spawn(sleep);
            wait_for("the statement", DEADLINE, || {
                (cluster.sql(sleeping) == "1").then_some(())
            });
            // Longer than the call waits, and than the close of a pool does.
            let delay = if closes_pool { 1500 } else { 200 };
            proxy.delay(Direction::ToServer, Duration::from_millis(delay));
            cancel.cancel();
            running.join().unwrap().unwrap_err()
        });
        assert_eq!(error.kind(), ErrorKind::Cancelled, "{error}");
        if closes_pool {
            pool.close().unwrap();
        }
        wait_for("the cancellation", DEADLINE, || {
            (cluster.sql(sleeping) == "0").then_some(())
        });
        proxy.delay(Direction::ToServer, Duration::ZERO);
        wait_for("the end of its connection", DEADLINE, || {
            (proxy.open_connections() <= 2).then_some(())
        });
        neighbour.exec("COMMIT", ()).unwrap();
    }
}

#[test]
fn start_up_parameters_hold_for_every_user_and_nothing_else_does() {
    let cluster = start();
    let settings = "SELECT concat_ws(' ', current_setting('TimeZone'), current_setting('DateStyle'),
        current_setting('application_name'), current_setting('work_mem'), to_regclass('pg_temp.mine'))";
    for mode in MODES {
        let bouncer = PgBouncer::start_with(&cluster.address(), 1, mode);
        let options =
            "application_name=shop&startup_parameters=TimeZone%3DAsia/Tokyo%20DateStyle%3DISO,DMY";
        for reset in ["auto", "always", "explicit"] {
            let pool = open(&bouncer, &format!("{options}&session_reset={reset}"));
            for sql in [
                "SELECT own()",
                "SET TimeZone = 'UTC'",
                "SET work_mem = '9MB'",
                "CREATE TEMP TABLE mine ()",
            ] {
                pool.acquire().unwrap().exec(sql, ()).unwrap();
                let found = text(&pool, settings);
                assert_eq!(
                    found, "Asia/Tokyo ISO, DMY shop 4MB",
                    "{mode}, {reset}: {sql}"
                );
            }
        }
    }
}

#[test]
fn what_a_function_has_set_ends_with_its_session() {
    let cluster = start();
    let bouncer = PgBouncer::start_with(&cluster.address(), 1, MODES[0]);
    let pool = open(&bouncer, "");
    assert_eq!(text(&pool, "SELECT enter()"), "8");
    assert_ne!(
        text(
            &pool,
            "SELECT coalesce(current_setting('app.tenant', true), '')"
        ),
        "8"
    );
}

#[test]
fn other_clients_keep_the_settings_of_the_pooler() {
    let cluster = start();
    let bouncer = PgBouncer::start_with(&cluster.address(), 1, CONNECT_QUERY);
    let other = open(&bouncer, "");
    let disguised = with_plausible_keys(&bouncer.url("statement_cache=0"));
    let all = ["SELECT public.own()", "RESET ROLE", "SET app.tenant = 8"];
    for (pool, statements) in [
        (open(&bouncer, ""), &all[..]),
        (open(&bouncer, "session_reset=always"), &all[..]),
        (disguised, &all[..2]),
    ] {
        for sql in statements {
            pool.acquire().unwrap().exec(sql, ()).unwrap();
            assert_eq!(text(&pool, WHO), "pg_monitor tenant 7", "{sql}");
            assert_eq!(text(&other, WHO), "pg_monitor tenant 7", "{sql}");
        }
    }
}

/// Returns a pool whose keys look like those of PostgreSQL, as a random one does now and then.
fn with_plausible_keys(url: &str) -> Pool {
    let target = url.split(['@', '/']).nth(3).unwrap().to_owned();
    let listener = TcpListener::bind((&*loopback(), 0)).unwrap();
    let url = url.replace(&target, &listener.local_addr().unwrap().to_string());
    thread::spawn(move || {
        for client in listener.incoming() {
            let (mut client, mut server) = (client.unwrap(), TcpStream::connect(&target).unwrap());
            let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            thread::spawn(move || {
                let _ = std::io::copy(&mut from, &mut to);
                let _ = to.shutdown(std::net::Shutdown::Write);
            });
            thread::spawn(move || -> std::io::Result<()> {
                loop {
                    let mut message = vec![0; 5];
                    server.read_exact(&mut message)?;
                    let length = u32::from_be_bytes(message[1..].try_into().unwrap());
                    message.resize(1 + length as usize, 0);
                    server.read_exact(&mut message[5..])?;
                    if message[0] == b'K' {
                        message[5..9].copy_from_slice(&1_u32.to_be_bytes());
                    }
                    client.write_all(&message)?;
                }
            });
        }
    });
    Pool::open(&format!("{url}&sslmode=disable&pool_max_conns=1")).unwrap()
}
