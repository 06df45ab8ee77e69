//! A batch keeps its order when its statements are outdated or fail.

use std::time::Duration;

use crate::common::picodata::{Fault, PicodataCluster, Release};
use crate::common::wait_for;
use quorate::{Batch, ErrorKind, Outcome, Pool};

const INSERT: &str = "INSERT INTO item (id) VALUES ($1)";

fn start() -> (PicodataCluster, Pool) {
    let cluster = PicodataCluster::builder()
        .instances(1)
        .release(Release::V26)
        .start();
    let pool = Pool::open(&cluster.url(0).replacen("postgres", "picodata", 1)).unwrap();
    for table in ["item", "log"] {
        pool.exec(
            format!("CREATE TABLE {table} (id INT PRIMARY KEY, n INT)"),
            (),
        )
        .unwrap();
    }
    (cluster, pool)
}

#[test]
fn outdated_statements_are_prepared_again_and_run_in_their_order() {
    let (_cluster, pool) = start();
    let mut connection = pool.acquire().unwrap();
    let changes = [
        "",
        "CREATE INDEX item_n ON item (n)",
        "ALTER TABLE item ADD COLUMN m INT",
    ];
    for (round, change) in (1_i64..).zip(changes) {
        pool.exec(change, ()).unwrap();
        let mut batch = Batch::new();
        // The statements on `log` stay valid. The first must not run twice, the last not before those on `item`.
        batch
            .queue("INSERT INTO log VALUES ($1, 0)", [round])
            .unwrap();
        batch.queue(INSERT, [round]).unwrap();
        batch.queue("", ()).unwrap();
        batch
            .queue(
                "SELECT count(*) FROM item JOIN log ON item.id = log.id WHERE log.n = 0",
                (),
            )
            .unwrap();
        batch.queue("UPDATE log SET n = 1", ()).unwrap();
        let mut results = connection.send_batch(&batch).unwrap();
        for changed in [1, 1, 0] {
            assert_eq!(results.exec().unwrap().rows_affected, changed, "{change}");
        }
        assert_eq!(results.query_row::<(i64,)>().unwrap(), (1,), "{change}");
        results.close().unwrap();
    }
}

/// Returns a batch of 40 statements, of which every second one inserts a duplicate.
fn with_duplicates() -> Batch {
    let mut batch = Batch::new();
    (0..40).for_each(|n| batch.queue(INSERT, [n / 2]).unwrap());
    batch
}

#[test]
fn each_statement_runs_once_however_many_fail() {
    let (cluster, pool) = start();
    let mut results = pool.send_batch(&with_duplicates()).unwrap();
    for n in 0..40 {
        let failed = results.exec().err();
        assert_eq!(
            failed.map(|error| (error.kind(), error.outcome())),
            (n % 2 == 1).then_some((ErrorKind::Constraint, Outcome::Rejected))
        );
    }
    assert_eq!(cluster.counters(0).runs[INSERT], 40);
}

#[test]
fn each_statement_runs_once_if_the_results_are_not_read() {
    // The drop gives up after a second, which a busy machine may need.
    wait_for("all statements to run", Duration::from_secs(30), || {
        let (cluster, pool) = start();
        drop(pool.send_batch(&with_duplicates()).unwrap());
        let runs = cluster.counters(0).runs.get(INSERT).copied().unwrap_or(0);
        assert!(runs <= 40, "{runs}");
        (runs == 40).then_some(())
    });
}

#[test]
fn a_statement_that_stays_busy_is_tried_twice_and_the_others_run() {
    let (cluster, pool) = start();
    let text =
        "TableNotOperable: table item cannot be modified now as DDL operation is in progress";
    cluster.inject(0, "INTO item", Fault::Refuse("XX000", text.into()), 100);
    let mut batch = Batch::new();
    batch.queue(INSERT, [1]).unwrap();
    batch.queue("INSERT INTO log VALUES (1, 0)", ()).unwrap();
    let mut results = pool.send_batch(&batch).unwrap();
    assert!(results.exec().unwrap_err().is_retryable());
    assert_eq!(results.exec().unwrap().rows_affected, 1);
    assert_eq!(cluster.counters(0).runs[INSERT], 2);
}

#[test]
fn statements_that_cannot_be_sent_again_are_not_sent() {
    let (_cluster, pool) = start();
    let mut connection = pool.acquire().unwrap();
    connection.exec(INSERT, [1]).unwrap();
    pool.exec("DROP TABLE item", ()).unwrap();
    pool.exec("CREATE TABLE item (id UUID PRIMARY KEY)", ())
        .unwrap();
    let mut batch = Batch::new();
    batch.queue(INSERT, [2]).unwrap();
    batch.queue("INSERT INTO log VALUES (1, 0)", ()).unwrap();
    let mut results = connection.send_batch(&batch).unwrap();
    for _ in 0..2 {
        let error = results.exec().unwrap_err();
        assert_eq!(
            (error.kind(), error.outcome()),
            (ErrorKind::Misuse, Outcome::NotSent)
        );
    }
    drop(results);
    assert_eq!(
        connection
            .query_row::<(i64,)>("SELECT count(*) FROM log", ())
            .unwrap(),
        (0,)
    );
}
