//! Writes that SQLite does with temporary files, or with a part of the database written before the commit, unless it is
//! told to keep them in memory. dqlite 1.11 crashed on the former and refused the latter.

use quorate::dqlite::ClusterClient;
use quorate::{Pool, TransactionMode};

use crate::common::cluster::Cluster;
use crate::common::database::TestDatabase;

/// Returns a database with a table of 10 MB.
fn database(options: &str) -> TestDatabase {
    let db = TestDatabase::new(options);
    db.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, n)", ())
        .unwrap();
    let rows = "WITH RECURSIVE r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 20000) \
                INSERT INTO t SELECT i, printf('%0500d', i) FROM r";
    assert_eq!(db.exec(rows, ()).unwrap().rows_affected, 20_000);
    db
}

#[test]
fn large_updates_follow_each_other() {
    let db = database("");
    db.exec("CREATE INDEX t_n ON t (n)", ()).unwrap();
    for _ in 0..4 {
        let result = db.exec("UPDATE t SET n = n || 'x'", ()).unwrap();
        assert_eq!(result.rows_affected, 20_000);
    }
}

#[test]
fn large_databases_can_be_vacuumed() {
    let db = database("");
    if !db.is_old() && !db.is_new() {
        // 1.15 to 1.18.1 forbid the temporary database that VACUUM attaches.
        let error = db.exec("VACUUM", ()).unwrap_err();
        return assert!(error.message().contains("too many attached"), "{error}");
    }
    assert_eq!(
        db.exec("DELETE FROM t WHERE id % 2", ())
            .unwrap()
            .rows_affected,
        10_000
    );
    db.exec("VACUUM", ()).unwrap();
    let rows: (i64, i64) = db
        .query_row("SELECT count(*), sum(length(n)) FROM t", ())
        .unwrap();
    assert_eq!(rows, (10_000, 5_000_000));
}

#[test]
fn temporary_tables_can_be_large() {
    let db = database("pool_max_conns=1");
    let mut connection = db.acquire().unwrap();
    connection
        .exec("CREATE TEMP TABLE copy AS SELECT * FROM t", ())
        .unwrap();
    let rows: (i64,) = connection
        .query_row("SELECT count(*) FROM copy", ())
        .unwrap();
    assert_eq!(rows, (20_000,));
}

#[test]
fn a_database_grows_while_a_snapshot_of_several_is_written() {
    let options = ["--snapshot-threshold", "4", "--snapshot-trailing", "4"];
    let cluster = Cluster::start_with(1, &options);
    let pools = ["first", "second"].map(|name| {
        let pool = Pool::open(&format!("dqlite://{}/{name}", cluster.address(0))).unwrap();
        pool.exec("CREATE TABLE t AS SELECT randomblob(1000000) AS b", ())
            .unwrap();
        pool
    });
    for _ in 0..100 {
        (pools[0].exec("INSERT INTO t VALUES (randomblob(5000))", ())).unwrap();
    }
    for pool in pools {
        let checked: String = pool.query_row("PRAGMA integrity_check", ()).unwrap();
        assert_eq!(checked, "ok");
    }
}

#[test]
fn a_database_that_has_just_shrunk_has_a_snapshot_and_a_dump() {
    let options = ["--snapshot-threshold", "4", "--snapshot-trailing", "4"];
    let cluster = Cluster::start_with(1, &options);
    if !cluster.has_own_engine() {
        return quorate_testing::not_run("it needs the engine");
    }
    let url = format!("dqlite://{}/test", cluster.address(0));
    let pool = Pool::open(&url).unwrap();
    pool.exec("CREATE TABLE t AS SELECT zeroblob(8000000) AS b", ())
        .unwrap();
    // A reader keeps what follows in the WAL.
    let mut reader = pool.begin(TransactionMode::Deferred).unwrap();
    reader.query_row::<i64>("SELECT 1 FROM t", ()).unwrap();
    pool.exec("DELETE FROM t", ()).unwrap();
    pool.exec("VACUUM", ()).unwrap();
    for _ in 0..12 {
        pool.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    }
    let files = ClusterClient::open(&url).unwrap().dump("test").unwrap();
    assert!(!files.is_empty());
    reader.rollback().unwrap();
    let checked: String = pool.query_row("PRAGMA integrity_check", ()).unwrap();
    assert_eq!(checked, "ok");
}
