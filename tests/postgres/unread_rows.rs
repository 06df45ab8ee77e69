//! Queries whose caller reads only some of the rows: what they have written is committed, or an error says otherwise.

use crate::common::postgres::{PostgresCluster, PostgresOptions};
use quorate::{Batch, ErrorKind, Outcome, Pool};

/// A query that no deadline would let end.
const ENDLESS: &str = "SELECT generate_series(1, 100000000000)";

/// Starts a server with a view `claim` that has many rows, and inserts a row into `note` before the first.
fn start() -> (PostgresCluster, Pool) {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    cluster.sql(
        "CREATE TABLE note (n int UNIQUE DEFERRABLE INITIALLY DEFERRED); CREATE SEQUENCE ids; \
         CREATE FUNCTION put(n bigint) RETURNS int LANGUAGE sql AS 'INSERT INTO note VALUES ($1) RETURNING n'; \
         CREATE VIEW claim AS SELECT n, generate_series(1, 300000) FROM put(nextval('ids')) AS n; \
         CREATE VIEW twice AS SELECT put(0) FROM generate_series(1, 2)",
    );
    let url = format!(
        "postgres://postgres@{}/postgres?pool_max_conns=1",
        cluster.address()
    );
    (cluster, Pool::open(&url).unwrap())
}

fn count(pool: &Pool) -> i64 {
    pool.query_row("SELECT count(*) FROM note", ()).unwrap()
}

#[test]
fn what_a_view_writes_for_the_first_row_is_committed() {
    let (_cluster, pool) = start();
    let claim = "SELECT n FROM claim";
    assert_eq!(
        (pool.query_row::<i64>(claim, ()).unwrap(), count(&pool)),
        (1, 1)
    );

    let mut rows = pool.query(claim, ()).unwrap();
    assert!(rows.next().unwrap().is_some());
    rows.close().unwrap();
    assert_eq!(count(&pool), 2);

    let mut batch = Batch::new();
    batch.queue(claim, ()).unwrap();
    let first = pool.send_batch(&batch).unwrap().query_row::<i64>();
    assert_eq!((first.unwrap(), count(&pool)), (3, 3));
}

#[test]
fn a_query_that_only_reads_ends_early_and_keeps_its_connection() {
    let (_cluster, pool) = start();
    let process = || {
        pool.query_row::<i64>("SELECT pg_backend_pid()", ())
            .unwrap()
    };
    let before = process();
    assert_eq!(pool.query_row::<i64>(ENDLESS, ()).unwrap(), 1);
    let mut rows = pool.query(ENDLESS, ()).unwrap();
    assert!(rows.next().unwrap().is_some());
    rows.close().unwrap();
    assert_eq!(process(), before);
    // The rows after the first are not computed.
    let fails_later = "SELECT 1 / (2 - n) FROM generate_series(1, 3) AS n";
    assert_eq!(pool.query_row::<i64>(fails_later, ()).unwrap(), 1);
}

#[test]
fn an_error_behind_the_rows_is_returned() {
    let (_cluster, pool) = start();
    let mut rows = pool.query("SELECT * FROM twice", ()).unwrap();
    let error = rows
        .next()
        .unwrap()
        .unwrap()
        .get::<bool>("none")
        .unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Conversion, Outcome::Unknown)
    );
    let error = rows.close().unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome(), count(&pool)),
        (ErrorKind::Constraint, Outcome::Rejected, 0)
    );
}

#[test]
fn a_result_of_a_batch_is_not_undone_by_a_later_error() {
    let (cluster, pool) = start();
    cluster.sql("CREATE VIEW one AS SELECT put(nextval('ids'))");
    // Statements share a Sync only once they have proved to be quick.
    for (round, divisor) in (1..).zip([1, 1, 1, 0]) {
        let mut batch = Batch::new();
        batch.queue("SELECT * FROM one", ()).unwrap();
        batch.queue("SELECT 1 / $1", [divisor]).unwrap();
        let mut results = pool.send_batch(&batch).unwrap();
        results.exec().unwrap();
        assert_eq!(results.exec().is_ok(), divisor == 1);
        drop(results);
        assert_eq!(count(&pool), round);
    }
}
