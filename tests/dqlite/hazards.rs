//! Statements that crash a node unless the driver prevents it. Each test has a node of its own.

use std::time::Instant;

use crate::common::cluster::{Cluster, DEADLINE};
use quorate::{Batch, ErrorKind, Outcome, Pool};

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
fn pragmas_that_move_pages_work_or_are_refused() {
    let cluster = Cluster::start(1);
    let pool = open(&cluster);
    pool.exec("PRAGMA incremental_vacuum", ()).unwrap();
    if !cluster.is_old() && !cluster.is_new() {
        // Without VACUUM, 1.15 to 1.18.1 cannot turn `auto_vacuum` on.
        return quorate_testing::not_run("this dqlite has no VACUUM");
    }
    let mut connection = pool.acquire().unwrap();
    for sql in [
        "CREATE TABLE t (a)",
        "PRAGMA auto_vacuum = INCREMENTAL",
        "VACUUM",
        ROWS,
        "DELETE FROM t",
    ] {
        connection.exec(sql, ()).unwrap();
    }
    let large = "INSERT INTO t VALUES (zeroblob(100000)); DELETE FROM t";
    connection.exec(large, ()).unwrap();
    let free_pages = |connection: &mut quorate::Connection| {
        let (free,): (i64,) = connection.query_row("PRAGMA freelist_count", ()).unwrap();
        free
    };
    let before = free_pages(&mut connection);
    for (sql, left) in [
        ("DELETE FROM t; PRAGMA incremental_vacuum(5)", before - 5),
        ("BEGIN; PRAGMA incremental_vacuum = 2; COMMIT", before - 7),
        ("PRAGMA incremental_vacuum", 0),
    ] {
        if cluster.has_own_engine() {
            connection.exec(sql, ()).unwrap();
            assert_eq!(free_pages(&mut connection), left, "{sql}");
        } else if !sql.starts_with("BEGIN") {
            let error = connection.exec(sql, ()).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Unsupported, "{sql}: {error}");
        }
    }
    let checkpoint = connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", ());
    assert_eq!(checkpoint.ok(), Some((0_i64, 0_i64, 0_i64)));
    connection.exec("INSERT INTO t VALUES (1)", ()).unwrap();
}

#[test]
fn returning_works_or_is_refused() {
    let cluster = Cluster::start(1);
    let (major, minor, release) = cluster.version();
    // A run that is meant for another engine must not pass with the system's.
    if let Ok(wanted) = std::env::var("QUORATE_TEST_ENGINE") {
        assert_eq!(format!("{major}.{minor}.{release}"), wanted);
    }
    let pool = open(&cluster);
    pool.exec("CREATE TABLE t (a)", ()).unwrap();
    let returned = pool.query_row::<(i64,)>("INSERT INTO t VALUES (7) RETURNING a", ());
    if let Err(error) = &returned {
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    }
    assert_eq!(returned.is_ok(), cluster.is_new());
    pool.exec("INSERT INTO t VALUES (8)", ()).unwrap();
    assert_eq!(count(&pool, "t"), 1 + i64::from(returned.is_ok()));
}

#[test]
fn values_of_another_type_than_their_column_are_returned() {
    // They crash a stock node.
    let cluster = Cluster::engine();
    let pool = open(&cluster);
    let table = "CREATE TABLE t (a, ok BOOLEAN DEFAULT 'f', at DATETIME DEFAULT (julianday('2000-01-01')), d DATE); \
                 INSERT INTO t (a, d) VALUES (1, x'07')";
    pool.exec(table, ()).unwrap();
    let row: (i64, String, f64, Vec<u8>) = pool.query_row("SELECT * FROM t", ()).unwrap();
    assert_eq!(row, (1, "f".into(), 2_451_544.5, vec![7]));
    let union = "SELECT ok FROM t WHERE 0 UNION ALL SELECT 'total'";
    assert_eq!(pool.query_row::<String>(union, ()).unwrap(), "total");
}

#[test]
fn the_pragmas_with_which_programs_begin_work() {
    let cluster = Cluster::start(1);
    let pool = open(&cluster);
    let mut connection = pool.acquire().unwrap();
    let pragmas = [
        "PRAGMA page_size = 4096",
        "PRAGMA journal_mode=WAL",
        "PRAGMA main.synchronous = NORMAL",
        "PRAGMA synchronous(FULL);",
        "PRAGMA locking_mode = NORMAL",
        "PRAGMA temp_store = FILE",
        "PRAGMA busy_timeout = 30000",
    ];
    let mut batch = Batch::new();
    for pragma in pragmas {
        connection.exec(pragma, ()).unwrap();
        connection.query(pragma, ()).unwrap().close().unwrap();
        batch.queue(pragma, ()).unwrap();
    }
    connection.send_batch(&batch).unwrap().close().unwrap();
    let script = pragmas.join(";") + "; CREATE TABLE t (a); INSERT INTO t VALUES (1)";
    connection.exec(script, ()).unwrap();
    let mode: String = connection
        .query_row("PRAGMA journal_mode = wal", ())
        .unwrap();
    let timeout: i64 = connection.query_row("PRAGMA busy_timeout", ()).unwrap();
    assert_eq!((&*mode, timeout), ("wal", 30_000));

    // With the option alone, the write would wait until its deadline.
    let url = format!("dqlite://{}/test?busy_timeout=1h", cluster.address(0));
    let other = Pool::open(&url).unwrap();
    let mut waiting = other.acquire().unwrap();
    waiting.exec("PRAGMA busy_timeout = 1", ()).unwrap();
    connection.exec("BEGIN IMMEDIATE", ()).unwrap();
    let start = Instant::now();
    let error = waiting.exec("DELETE FROM t", ()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Busy, "{error}");
    assert!(start.elapsed() < DEADLINE);
}

#[test]
fn long_scripts_run() {
    let cluster = Cluster::start(1);
    let pool = Pool::open(&format!("dqlite://{}/test?timeout=5m", cluster.address(0))).unwrap();
    let inserts = "INSERT INTO t VALUES (1); -- one\n".repeat(30_000);
    pool.exec(format!("CREATE TABLE t (a); BEGIN; {inserts} COMMIT"), ())
        .unwrap();
    assert_eq!(count(&pool, "t"), 30_000);
    let failing = "DELETE FROM t WHERE 0;".repeat(200) + "DELETE FROM missing";
    assert_eq!(
        pool.exec(failing, ()).unwrap_err().outcome(),
        Outcome::Unknown
    );
}

#[test]
fn a_large_part_of_a_transaction_is_rolled_back() {
    let cluster = Cluster::start(1);
    let pool = open(&cluster);
    let mut connection = pool.acquire().unwrap();
    let rows = ROWS.replace("500", "30000");
    for sql in [
        "CREATE TABLE t (a)",
        "PRAGMA cache_spill = ON",
        "SAVEPOINT s",
        &rows,
        "ROLLBACK TO s",
        "RELEASE s",
        "PRAGMA temp_store = FILE",
        &rows,
        "CREATE TEMP TABLE u AS SELECT * FROM t",
        "DELETE FROM t",
    ] {
        connection.exec(sql, ()).unwrap();
    }
}

#[test]
fn queries_that_write_need_the_lock() {
    let cluster = Cluster::start(1);
    let pool = open(&cluster);
    let table = "CREATE VIRTUAL TABLE t USING fts4(a); INSERT INTO t VALUES ('a'); INSERT INTO t VALUES ('b')";
    pool.exec(table, ()).unwrap();
    let mut connection = pool.acquire().unwrap();
    for query in [
        "SELECT optimize(t) FROM t LIMIT 1",
        "SELECT * FROM pragma_optimize",
    ] {
        let error = connection.exec(query, ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
        for sql in ["BEGIN IMMEDIATE", query, "COMMIT", "DELETE FROM t WHERE 0"] {
            connection.exec(sql, ()).unwrap();
        }
    }
}

#[test]
fn attached_databases_are_not_written() {
    let cluster = Cluster::start(1);
    let pool = open(&cluster);
    pool.exec("CREATE TABLE t (a)", ()).unwrap();
    let mut connection = pool.acquire().unwrap();
    let script = "ATTACH 'test' AS x; INSERT INTO x.t VALUES (1)";
    let error = connection.exec(script, ()).unwrap_err();
    if cluster.is_old() {
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
        let script = "ATTACH ':memory:' AS m; CREATE TABLE m.u AS SELECT * FROM x.t";
        connection.exec(script, ()).unwrap();
    }
    connection
        .exec("INSERT INTO main.t VALUES (2)", ())
        .unwrap();
}
