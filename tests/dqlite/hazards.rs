//! Statements that crash a node unless the driver prevents it. Each test has a node of its own.

use crate::common::cluster::Cluster;
use quorate::{ErrorKind, Pool};

const ROWS: &str = "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 500) \
                    INSERT INTO t SELECT printf('%0100d', i) FROM s";

fn open(cluster: &Cluster) -> Pool {
    Pool::open(&format!(
        "dqlite://{}/test?pool_max_conns=1",
        cluster.address(0)
    ))
    .unwrap()
}

fn count(pool: &Pool, table: &str) -> i64 {
    let sql = format!("SELECT count(*) FROM {table}");
    pool.query_row::<(i64,)>(sql, ()).unwrap().0
}

#[test]
fn wide_rows_are_returned() {
    const WIDTH: usize = 64;
    let cluster = Cluster::start(1);
    let pool = open(&cluster);
    let columns: Vec<_> = (0..WIDTH).map(|n| format!("c{n}")).collect();
    pool.exec(format!("CREATE TABLE t ({})", columns.join(",")), ())
        .unwrap();
    let rows = vec!["(1)"; 20].join(",");
    pool.exec(format!("INSERT INTO t (c0) VALUES {rows}"), ())
        .unwrap();
    // The length of the first value moves a later row over the end of the buffer of a new connection.
    let query = "SELECT iif(rowid = 1, zeroblob(?), 1), * FROM t";
    for length in (0..WIDTH as i64 * 8 + 120).step_by(8) {
        let reader = open(&cluster);
        let rows = reader.query(query, (length,)).unwrap();
        assert_eq!(rows.mapped(|_| Ok(())).map(Result::unwrap).count(), 20);
    }
}

#[test]
fn optimize_is_replicated() {
    let cluster = Cluster::start(1);
    let pool = open(&cluster);
    for (number, pragma) in [
        "PRAGMA optimize",
        "PRAGMA user_version = 1; PRAGMA main.optimize",
    ]
    .iter()
    .enumerate()
    {
        let table = format!("t{number}");
        let create = format!("CREATE TABLE {table} (a); CREATE INDEX i{number} ON {table} (a)");
        pool.exec(create, ()).unwrap();
        pool.exec(ROWS.replace("INTO t", &format!("INTO {table}")), ())
            .unwrap();
        // SQLite analyzes the tables whose indexes the connection has considered.
        assert_eq!(count(&pool, &format!("{table} WHERE a = 1")), 0);
        pool.exec(pragma, ()).unwrap();
        let other = open(&cluster);
        assert_eq!(
            count(&other, &format!("sqlite_stat1 WHERE tbl = '{table}'")),
            1
        );
    }
    pool.query("PRAGMA optimize", ()).unwrap().close().unwrap();
    pool.query("PRAGMA optimize(-1)", ())
        .unwrap()
        .close()
        .unwrap();
}

#[test]
fn pragmas_that_move_pages_are_refused() {
    let cluster = Cluster::start(1);
    let pool = open(&cluster);
    pool.exec("PRAGMA incremental_vacuum", ()).unwrap();
    let mut connection = pool.acquire().unwrap();
    for sql in [
        "PRAGMA auto_vacuum = INCREMENTAL",
        "VACUUM",
        "CREATE TABLE t (a)",
        ROWS,
        "DELETE FROM t",
    ] {
        connection.exec(sql, ()).unwrap();
    }
    for sql in [
        "PRAGMA incremental_vacuum",
        "DELETE FROM t; PRAGMA incremental_vacuum(5)",
    ] {
        let error = connection.exec(sql, ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{sql}: {error}");
    }
    connection.exec("PRAGMA wal_checkpoint", ()).unwrap_err();
    connection.exec("INSERT INTO t VALUES (1)", ()).unwrap();
}

#[test]
fn returning_works_or_is_refused() {
    let cluster = Cluster::start(1);
    let pool = open(&cluster);
    pool.exec("CREATE TABLE t (a)", ()).unwrap();
    let returned = pool.query_row::<(i64,)>("INSERT INTO t VALUES (7) RETURNING a", ());
    if let Err(error) = &returned {
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    }
    pool.exec("INSERT INTO t VALUES (8)", ()).unwrap();
    assert_eq!(count(&pool, "t"), 1 + i64::from(returned.is_ok()));
}
