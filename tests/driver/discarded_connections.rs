//! A connection that is closed instead of being returned leaves nothing of its session behind.

use std::time::Duration;

use crate::common::cluster::Cluster;
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use crate::common::wait_for;
use quorate::{Pool, TransactionMode};

#[test]
fn session_state_ends_with_the_session() {
    let cluster = PostgresCluster::start(&PostgresOptions::new().user("app", "", Auth::Trust));
    let url = format!(
        "postgres://app@{}/postgres?pool_max_conns=1",
        cluster.address()
    );
    let (pool, other) = (Pool::open(&url).unwrap(), Pool::open(&url).unwrap());
    let mut connection = pool.acquire().unwrap();
    for sql in [
        "CREATE TEMPORARY TABLE mine (n int)",
        "SET statement_timeout = '7s'",
        "SELECT pg_advisory_lock(5)",
    ] {
        connection.exec(sql, ()).unwrap();
    }
    connection.discard();
    let free = "SELECT pg_try_advisory_xact_lock(5)";
    wait_for("the lock to be free", Duration::from_secs(10), || {
        let (free,): (bool,) = other.query_row(free, ()).unwrap();
        free.then_some(())
    });
    let left = "SELECT to_regclass('mine') IS NOT NULL, current_setting('statement_timeout')";
    let (table, timeout): (bool, String) = pool.query_row(left, ()).unwrap();
    assert!(!table && timeout == "0", "{table} {timeout}");
}

#[test]
fn a_transaction_is_rolled_back() {
    let cluster = Cluster::start(1);
    let url = format!("dqlite://{}/app?busy_timeout=0", cluster.address(0));
    let pool = Pool::open(&url).unwrap();
    pool.exec("CREATE TABLE t (id INTEGER)", ()).unwrap();
    let mut connection = pool.acquire().unwrap();
    std::mem::forget(connection.begin(TransactionMode::Immediate).unwrap());
    connection.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    connection.discard();
    pool.exec("INSERT INTO t VALUES (2)", ()).unwrap();
    let (count,): (i64,) = pool.query_row("SELECT count(*) FROM t", ()).unwrap();
    assert_eq!(count, 1);
    assert_eq!(pool.stats().in_use, 0);
}

#[test]
fn postgres_names_the_types_of_parameters_and_columns() {
    let cluster = PostgresCluster::start(&PostgresOptions::new().user("app", "", Auth::Trust));
    let pool = Pool::open(&format!("postgres://app@{}/postgres", cluster.address())).unwrap();
    let mut connection = pool.acquire().unwrap();
    let sql = "SELECT $1::interval::text, $2::int2, ARRAY[1, 2]";
    let statement = connection.prepare(sql).unwrap();
    let types: Vec<_> = (0..3)
        .map(|index| statement.parameter_type(index))
        .collect();
    assert_eq!(types, [Some(1186), Some(21), None]);
    let rows = connection.query(sql, ("1 day", 5)).unwrap();
    let types: Vec<_> = (0..4)
        .map(|index| rows.columns().type_number(index))
        .collect();
    assert_eq!(types, [Some(25), Some(21), Some(1007), None]);
}
