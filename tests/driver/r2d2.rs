//! `r2d2::Pool` with the connections of this driver.

use std::thread;
use std::time::{Duration, Instant};

use crate::common::cluster::Cluster;
use crate::common::postgres::{PostgresCluster, PostgresOptions};
use quorate::TransactionMode;
use quorate::r2d2::ConnectionManager;

fn pool_of(url: &str, size: u32) -> r2d2::Pool<ConnectionManager> {
    let builder = r2d2::Pool::builder()
        .max_size(size)
        .connection_timeout(Duration::from_secs(15));
    builder
        .build(ConnectionManager::open(url).unwrap())
        .unwrap()
}

#[test]
fn threads_share_more_connections_than_the_pool_of_the_driver_would_have() {
    let cluster = Cluster::start(1);
    let url = format!(
        "dqlite://{}/app?pool_max_conns=1",
        cluster.addresses().join(",")
    );
    let pool = pool_of(&url, 12);
    pool.get()
        .unwrap()
        .execute("CREATE TABLE foo (bar INTEGER)", ())
        .unwrap();
    let held: Vec<_> = (0..12).map(|_| pool.get().unwrap()).collect();
    drop(held);
    let writers = (0..10_i32).map(|i| {
        let pool = pool.clone();
        thread::spawn(move || {
            let mut client = pool.get().unwrap();
            client
                .execute("INSERT INTO foo (bar) VALUES (?)", [&i])
                .unwrap();
        })
    });
    for writer in writers.collect::<Vec<_>>() {
        writer.join().unwrap();
    }
    let count: i64 = pool
        .get()
        .unwrap()
        .query_row("SELECT count(*) FROM foo", ())
        .unwrap();
    assert_eq!(count, 10);
}

#[test]
fn session_state_does_not_reach_the_next_caller() {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    let url = format!("postgres://postgres@{}/postgres", cluster.address());
    let pool = pool_of(&url, 1);
    let read = |sql: &str| -> String { pool.get().unwrap().query_row(sql, ()).unwrap() };
    pool.get()
        .unwrap()
        .execute("CREATE TABLE item (n int)", ())
        .unwrap();

    let mut connection = pool.get().unwrap();
    connection.execute("BEGIN", ()).unwrap();
    connection
        .execute("INSERT INTO item VALUES (1)", ())
        .unwrap();
    drop(connection);
    assert_eq!(read("SELECT count(*)::text FROM item"), "0");

    pool.get()
        .unwrap()
        .execute("SET search_path TO nowhere", ())
        .unwrap();
    assert_eq!(
        read("SELECT current_setting('search_path')"),
        "\"$user\", public"
    );

    let mut connection = pool.get().unwrap();
    connection.set_timeout(Some(Duration::from_nanos(1)));
    let handle = connection.cancel_handle();
    connection.set_deadline(None);
    drop(connection);
    handle.cancel();
    assert_eq!(read("SELECT 'still there'"), "still there");

    // A cancelled call does not affect the next user.
    let mut connection = pool.get().unwrap();
    let handle = connection.cancel_handle();
    let canceller = thread::spawn(move || {
        thread::sleep(Duration::from_millis(200));
        handle.cancel();
    });
    let error = connection.execute("SELECT pg_sleep(30)", ()).unwrap_err();
    assert_eq!(error.kind(), quorate::ErrorKind::Cancelled);
    canceller.join().unwrap();
    drop(connection);
    assert_eq!(read("SELECT 'still there'"), "still there");
}

#[derive(Debug)]
struct Runs(&'static str);

impl r2d2::CustomizeConnection<quorate::Connection, quorate::Error> for Runs {
    fn on_acquire(&self, connection: &mut quorate::Connection) -> quorate::Result<()> {
        connection.exec(self.0, ()).map(drop)
    }
}

#[test]
fn what_a_customizer_sets_holds_at_each_checkout() {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    let url = format!("postgres://postgres@{}/postgres", cluster.address());
    let setup = "CREATE ROLE clerk; \
                 CREATE FUNCTION enter() RETURNS text LANGUAGE sql AS $$ SELECT set_config('role', 'clerk', false) $$";
    let admin = quorate::Pool::open(&url).unwrap();
    admin.exec(setup, ()).unwrap();
    for (sql, pings) in [("SET ROLE clerk", true), ("SELECT enter()", false)] {
        let pool = r2d2::Pool::builder()
            .max_size(1)
            .test_on_check_out(pings)
            .connection_customizer(Box::new(Runs(sql)))
            .build(ConnectionManager::open(&url).unwrap())
            .unwrap();
        for round in 0..4 {
            let mut connection = pool.get().unwrap();
            let who = "SELECT current_user::text, pg_backend_pid()";
            let (user, process): (String, i32) = connection.query_row(who, ()).unwrap();
            assert_eq!(user, "clerk", "{sql}, checkout {round}");
            if round == 2 {
                // The next user must not get the lost connection.
                let end = format!("SELECT pg_terminate_backend({process}, 60000)");
                admin.exec(end, ()).unwrap();
                assert!((0..3).all(|_| connection.ping().is_err()));
            }
        }
    }
}

#[test]
fn timed_a_connection_to_a_dead_server_is_replaced() {
    let mut cluster = PostgresCluster::start(&PostgresOptions::new());
    let url = format!("postgres://postgres@{}/postgres", cluster.address());
    let pool = pool_of(&url, 2);
    drop((pool.get().unwrap(), pool.get().unwrap()));
    cluster.kill();
    let began = Instant::now();
    assert!(pool.get_timeout(Duration::from_secs(1)).is_err());
    assert!(began.elapsed() < Duration::from_secs(5));
    cluster.resume_server();
    pool.get().unwrap().ping().unwrap();
}

#[test]
fn a_dead_leader_is_replaced() {
    let mut cluster = Cluster::start(3);
    let url = format!("dqlite://{}/app", cluster.addresses().join(","));
    let pool = pool_of(&url, 3);
    pool.get()
        .unwrap()
        .execute("CREATE TABLE item (n INTEGER)", ())
        .unwrap();
    let held = [
        pool.get().unwrap(),
        pool.get().unwrap(),
        pool.get().unwrap(),
    ];
    let leader = cluster.leader();
    cluster.kill(leader);
    drop(held);
    let mut connection = pool.get().unwrap();
    connection
        .transaction(TransactionMode::Immediate, |tx| {
            tx.exec("INSERT INTO item VALUES (1)", ())
        })
        .unwrap();
}

#[cfg(feature = "postgres")]
#[test]
fn a_program_for_r2d2_postgres_changes_one_type() {
    use quorate::client::Client;

    let cluster = PostgresCluster::start(&PostgresOptions::new());
    let url = format!(
        "host={} user=postgres",
        cluster.address().replace(":5432", "")
    );
    let manager = ConnectionManager::<Client>::clients(url.parse().unwrap()).unwrap();
    let pool = r2d2::Pool::new(manager).unwrap();
    pool.get()
        .unwrap()
        .batch_execute("CREATE TABLE foo (bar int, name text)")
        .unwrap();
    for i in 0..3_i32 {
        let mut client = pool.get().unwrap();
        client
            .execute("INSERT INTO foo (bar, name) VALUES ($1, $2)", &[&i, &"a"])
            .unwrap();
    }
    let row = pool
        .get()
        .unwrap()
        .query_one("SELECT count(*) FROM foo", &[])
        .unwrap();
    assert_eq!(row.get::<_, i64>(0), 3);
}
