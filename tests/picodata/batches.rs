//! A batch keeps its order when its statements are outdated or fail.

use crate::common::picodata::{Fault, PicodataCluster, Release};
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

#[test]
fn each_statement_runs_once_however_many_fail_and_whether_or_not_the_results_are_read() {
    let (cluster, pool) = start();
    for (first, is_read) in [(0, true), (100, false)] {
        let mut batch = Batch::new();
        // Every second one is a duplicate.
        (0..40).for_each(|n| batch.queue(INSERT, [first + n / 2]).unwrap());
        let before = cluster.counters(0).runs.get(INSERT).copied().unwrap_or(0);
        let mut results = pool.send_batch(&batch).unwrap();
        for n in (0..40).filter(|_| is_read) {
            let failed = results
                .exec()
                .err()
                .map(|error| (error.kind(), error.outcome()));
            assert_eq!(
                failed,
                (n % 2 == 1).then_some((ErrorKind::Constraint, Outcome::Rejected))
            );
        }
        drop(results);
        crate::common::wait_for("all statements", std::time::Duration::from_secs(30), || {
            (cluster.counters(0).runs[INSERT] == before + 40).then_some(())
        });
    }
    assert_eq!(
        pool.query_row::<(i64,)>("SELECT count(*) FROM item", ())
            .unwrap(),
        (40,)
    );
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
