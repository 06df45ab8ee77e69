//! The option `exactly_once` on the stand-in for Picodata, which runs a block only if all its rows are of one bucket.

use std::time::Duration;

use crate::common::picodata::{FEW, Fault, PicodataCluster, Release, USER};
use crate::common::wait_for;
use quorate::{Batch, CancelHandle, ErrorKind, Outcome, Pool, named_params};

const ADD: &str = "UPDATE counter SET n = n + 1 WHERE id = ?";
/// What only the block of a write has.
const BLOCK: &str = "quorate_changed";

/// Returns one replicaset of two instances, and a pool of the second, with a counter at 0.
fn start() -> (PicodataCluster, Pool) {
    let builder = PicodataCluster::builder().release(Release::V26_2);
    let cluster = builder.instances(2).replication_factor(2).start();
    let pool = open(&cluster.url(1));
    pool.exec("CREATE TABLE counter (id INT PRIMARY KEY, n INT)", ())
        .unwrap();
    assert_eq!(
        pool.execute("INSERT INTO counter VALUES (1, 0)", ())
            .unwrap(),
        1
    );
    (cluster, pool)
}

fn open(url: &str) -> Pool {
    Pool::open(&format!("{url}?topology=off&exactly_once=on")).unwrap()
}

fn number(pool: &Pool, sql: &str) -> i64 {
    pool.query_row::<(i64,)>(sql, ()).unwrap().0
}

fn counter(pool: &Pool) -> i64 {
    number(pool, "SELECT n FROM counter WHERE id = 1")
}

fn blocks(cluster: &PicodataCluster) -> usize {
    let runs = cluster.counters(1).runs.into_iter();
    runs.filter(|(text, _)| text.contains(BLOCK))
        .map(|(_, runs)| runs)
        .sum()
}

/// Returns the token of a write that has not run.
fn stalled(cluster: &PicodataCluster, pool: &Pool) -> String {
    let (before, cancel) = (blocks(cluster), CancelHandle::new());
    cluster.inject(1, BLOCK, Fault::Stall, 1);
    let error = std::thread::scope(|scope| {
        let write = scope.spawn(|| pool.cancel_with(&cancel).exec(ADD, [1]));
        wait_for("the write", Duration::from_secs(60), || {
            (blocks(cluster) > before).then_some(())
        });
        cancel.cancel();
        write.join().unwrap().unwrap_err()
    });
    error.token().unwrap().to_owned()
}

#[test]
fn a_write_whose_answer_is_lost_is_applied_once() {
    let (cluster, pool) = start();
    let unclear = || "sbroad: box error: ProcLua: Connection reset by peer".to_owned();
    let faults = [
        Fault::Close,
        Fault::RunAndClose,
        Fault::Refuse("XX000", unclear()),
        Fault::RunAndRefuse("XX000", unclear()),
    ];
    for (done, fault) in (1..).zip(faults) {
        cluster.inject(1, BLOCK, fault.clone(), 1);
        assert_eq!(pool.execute(ADD, [1]).unwrap(), 1, "{fault:?}");
        assert_eq!(counter(&pool), done, "{fault:?}");
    }
}

#[test]
fn batches_and_many_rows_are_settled_one_by_one() {
    let (cluster, pool) = start();
    let mut batch = Batch::new();
    batch.queue(ADD, [1]).unwrap();
    batch.queue("SELECT n FROM counter", ()).unwrap();
    cluster.inject(1, BLOCK, Fault::RunAndClose, 1);
    let mut results = pool.send_batch(&batch).unwrap();
    assert_eq!(results.exec().unwrap().rows_affected, 1);
    assert_eq!(results.query_row::<(i64,)>().unwrap(), (1,));
    drop(results);
    cluster.inject(1, BLOCK, Fault::RunAndClose, 1);
    assert_eq!(
        pool.acquire()
            .unwrap()
            .exec_many(ADD, [[1], [2], [1]])
            .unwrap(),
        2
    );
    assert_eq!(counter(&pool), 3);
}

#[test]
fn a_wrong_parameter_keeps_the_whole_batch_from_being_sent() {
    let (_cluster, pool) = start();
    let mut batch = Batch::new();
    batch.queue(ADD, [1]).unwrap();
    batch.queue(ADD, [1, 2]).unwrap();
    let sent = pool.send_batch(&batch).and_then(|results| results.close());
    assert_eq!(sent.unwrap_err().outcome(), Outcome::NotSent);
    assert_eq!(counter(&pool), 0);
}

#[test]
fn results_and_errors_are_those_of_the_write_alone() {
    let (cluster, pool) = start();
    let before = blocks(&cluster);
    for id in [2_i64, 200, 70_000, 1 << 40] {
        let insert = "INSERT INTO counter (n, id) VALUES (:n, :id)";
        assert_eq!(
            pool.execute(insert, named_params! {"id": id, "n": 5_i64})
                .unwrap(),
            1
        );
        for deleted in [1, 0] {
            assert_eq!(
                pool.execute("DELETE FROM counter WHERE id = $1", [id])
                    .unwrap(),
                deleted
            );
        }
    }
    assert_eq!(blocks(&cluster) - before, 12);
    let error = pool
        .exec("INSERT INTO counter VALUES (1, 0)", ())
        .unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Constraint, Outcome::Rejected)
    );
    let error = pool.exec(ADD, [1, 2]).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Misuse, Outcome::NotSent)
    );
}

#[test]
fn a_refusal_in_the_block_is_never_unknown() {
    let (cluster, pool) = start();
    let refusal = |text| {
        let storage = "Error on replicaset r1: Failed to execute '.proc_sql_execute': sbroad";
        let rolled_back = "invalid transaction: transaction rolled-back";
        Fault::Refuse("XX000", format!("sbroad: {storage}: {rolled_back}: {text}"))
    };
    let alone = "UPDATE counter SET n = n + 1 WHERE id = 1";
    let sent_alone = || cluster.counters(1).runs.get(alone).copied();
    cluster.inject(
        1,
        BLOCK,
        refusal("Failed to execute SQL statement: integer is overflowed"),
        1,
    );
    let error = pool.exec(alone, ()).unwrap_err();
    assert_eq!((error.outcome(), sent_alone()), (Outcome::Rejected, None));

    // Any other refusal may be one of blocks only.
    cluster.inject(1, BLOCK, refusal("blocks cannot"), 1);
    assert_eq!(pool.execute(alone, ()).unwrap(), 1);
    assert_eq!((counter(&pool), sent_alone()), (1, Some(1)));
}

#[test]
fn other_writes_stay_unknown_and_run_once() {
    let (cluster, pool) = start();
    pool.exec(
        "CREATE TABLE setting (id INT PRIMARY KEY) DISTRIBUTED GLOBALLY",
        (),
    )
    .unwrap();
    for sql in [
        "UPDATE counter SET n = n + 1 WHERE n >= 0",
        "INSERT INTO setting VALUES (1)",
        "INSERT INTO counter VALUES (2, 0) ON CONFLICT DO NOTHING",
    ] {
        // The question for the bucket contains the text too.
        cluster.inject(
            1,
            "EXPLAIN",
            Fault::Refuse("XX000", "sbroad: unsupported".into()),
            1,
        );
        cluster.inject(1, sql, Fault::RunAndClose, 1);
        let error = pool.exec(sql, ()).unwrap_err();
        assert_eq!(
            (error.outcome(), error.token()),
            (Outcome::Unknown, None),
            "{sql}"
        );
        assert_eq!(cluster.counters(1).runs[sql], 1);
        cluster.clear_faults(1);
    }
}

#[test]
fn only_a_synchronous_successor_tells_that_a_write_was_not_applied() {
    let (cluster, pool) = start();
    let token = stalled(&cluster, &pool);
    cluster.change_master(0, 1);
    let error = pool.settle(&token).unwrap_err();
    assert!(
        error.outcome() == Outcome::Unknown && error.message().contains("asynchronous"),
        "{error}"
    );
    cluster.replicate_synchronously();
    assert!(!pool.settle(&token).unwrap());
    assert_eq!(
        number(&pool, "SELECT count(*) FROM quorate_receipts WHERE is_open"),
        0
    );
}

#[test]
fn a_new_master_gets_a_new_receipt() {
    let (cluster, pool) = start();
    cluster.change_master(0, 1);
    assert_eq!(pool.execute(ADD, [1]).unwrap(), 1);
    assert_eq!(counter(&pool), 1);
    let sql = "SELECT master FROM quorate_receipts";
    let masters = pool.query(sql, ()).unwrap().typed::<(String,)>();
    assert_eq!(
        Vec::from_iter(masters.map(|row| row.unwrap().0)),
        [cluster.instance(1).uuid]
    );
}

#[test]
fn a_pool_leaves_only_the_receipts_of_its_tokens() {
    let (cluster, pool) = start();
    let token = stalled(&cluster, &pool);
    pool.exec(ADD, [2]).unwrap();
    pool.close().unwrap();
    let other = Pool::open(&cluster.url(0)).unwrap();
    assert_eq!(number(&other, "SELECT count(*) FROM quorate_receipts"), 1);
    assert!(!other.settle(&token).unwrap());
    other.exec("DROP TABLE quorate_receipts", ()).unwrap();
    let error = other.settle(&token).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::NoRows, Outcome::Unknown)
    );
}

#[test]
fn a_missing_right_or_an_old_server_is_named() {
    let (cluster, pool) = start();
    pool.exec("GRANT WRITE ON TABLE counter TO few", ())
        .unwrap();
    let error = open(&cluster.url(1).replace(USER, FEW))
        .exec(ADD, [1])
        .unwrap_err();
    assert!(
        error
            .message()
            .contains("GRANT READ ON TABLE \"quorate_receipts\""),
        "{error}"
    );
    assert_eq!((error.kind(), counter(&pool)), (ErrorKind::Config, 0));

    let old = PicodataCluster::builder().release(Release::V26).start();
    let pool = open(&old.url(0));
    pool.exec("CREATE TABLE counter (id INT PRIMARY KEY, n INT)", ())
        .unwrap();
    let error = pool.exec(ADD, [1]).unwrap_err();
    assert!(
        error.kind() == ErrorKind::Config && error.message().contains("26.2"),
        "{error}"
    );
}
