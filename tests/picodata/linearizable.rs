//! `consistency=linearizable` on the stand-in for Picodata.

use crate::common::picodata::{Fault, PicodataCluster, Release};
use quorate::{Batch, ErrorKind, Outcome, Pool};

const READ: &str = "SELECT n FROM counter WHERE id = ?";
/// What only the block of a query has.
const BLOCK: &str = "quorate_master IS NULL";
const BARRIER: &str = "quorate_catch_up";

/// Returns one replicaset of that many instances, and a pool of the last, with a counter at 7.
fn start(factor: usize) -> (PicodataCluster, Pool) {
    let builder = PicodataCluster::builder().release(Release::V26_2);
    let cluster = builder.instances(factor).replication_factor(factor).start();
    let url = cluster.url(factor - 1);
    let pool = Pool::open(&format!("{url}?topology=off&consistency=linearizable")).unwrap();
    for sql in [
        "CREATE TABLE counter (id INT PRIMARY KEY, n INT)",
        "CREATE TABLE setting (id INT PRIMARY KEY) DISTRIBUTED GLOBALLY",
        "INSERT INTO counter VALUES (1, 7)",
    ] {
        pool.exec(sql, ()).unwrap();
    }
    (cluster, pool)
}

fn runs(cluster: &PicodataCluster, index: usize, part: &str) -> usize {
    let runs = cluster.counters(index).runs.into_iter();
    runs.filter(|(text, _)| text.contains(part))
        .map(|(_, runs)| runs)
        .sum()
}

#[test]
fn every_way_of_reading_is_confirmed() {
    let (cluster, pool) = start(1);
    for _ in 0..20 {
        assert_eq!(pool.query_row::<i64>(READ, [1]).unwrap(), 7);
    }
    let missing = pool.query_row::<i64>(READ, [2]).unwrap_err();
    assert_eq!(missing.kind(), ErrorKind::NoRows);
    let mut batch = Batch::new();
    batch.queue(READ, [1]).unwrap();
    assert_eq!(
        pool.send_batch(&batch).unwrap().query_row::<i64>().unwrap(),
        7
    );
    assert_eq!(runs(&cluster, 0, BLOCK), 22);

    let before = runs(&cluster, 0, BARRIER);
    let count = "SELECT count(*) FROM setting";
    assert_eq!(pool.query_row::<i64>(count, ()).unwrap(), 0);
    assert_eq!(runs(&cluster, 0, BARRIER), before + 1);
}

#[test]
fn what_cannot_be_confirmed_is_refused() {
    let (_cluster, pool) = start(1);
    let errors = [
        "SELECT n FROM counter",
        "SELECT n FROM counter WHERE id = 1 OR id = 2",
        "SELECT n FROM counter WHERE id = 1 AND n IN (SELECT id FROM setting)",
        "DO $$ BEGIN RETURN QUERY SELECT n FROM counter WHERE id = 1; END $$",
    ]
    .map(|sql| pool.query(sql, ()).map(drop));
    let scan = pool.scan("SELECT n FROM counter", ()).map(drop);
    for error in errors.into_iter().chain([scan]).map(Result::unwrap_err) {
        assert_eq!(
            (error.kind(), error.outcome()),
            (ErrorKind::Unsupported, Outcome::NotSent),
            "{error}"
        );
        assert!(
            error.message().contains("consistency=linearizable"),
            "{error}"
        );
    }
}

#[test]
fn replicas_have_to_be_synchronous() {
    let (cluster, pool) = start(2);
    let error = pool.query_row::<i64>(READ, [1]).unwrap_err();
    assert!(
        error.message().contains("replication_mode: sync"),
        "{error}"
    );
    cluster.replicate_synchronously();
    assert_eq!(pool.query_row::<i64>(READ, [1]).unwrap(), 7);
}

#[test]
fn the_receipt_of_another_master_confirms_nothing() {
    let (cluster, pool) = start(2);
    cluster.replicate_synchronously();
    cluster.change_master(0, 1);
    assert_eq!(pool.query_row::<i64>(READ, [1]).unwrap(), 7);
    assert_eq!(runs(&cluster, 1, BLOCK), 2);
}

#[test]
fn a_query_without_a_majority_returns_no_rows_and_may_be_retried() {
    let (cluster, pool) = start(1);
    let text = "sbroad: Quorum collection for a synchronous transaction is timed out";
    cluster.inject(0, BLOCK, Fault::RunAndRefuse("XX000", text.into()), 1);
    let error = pool.query_row::<i64>(READ, [1]).unwrap_err();
    assert!(
        error.kind() == ErrorKind::Busy && error.is_retryable(),
        "{error}"
    );
    let text = "encoding error: out of range integral type conversion attempted";
    cluster.inject(0, BLOCK, Fault::RunAndRefuse("XX000", text.into()), 1);
    assert!(!pool.query_row::<i64>(READ, [1]).unwrap_err().is_retryable());
    cluster.inject(0, BLOCK, Fault::RunAndClose, 1);
    assert_eq!(pool.query_row::<i64>(READ, [1]).unwrap(), 7);
}
