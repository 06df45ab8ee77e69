//! Statements that an instance cannot run now, or not there: they wait or move, and keep their order.

use std::time::Duration;

use crate::common::picodata::{Fault, PicodataCluster, Release, SWITCHOVER};
use crate::common::wait_for;
use quorate::{Batch, ErrorKind, Outcome, Pool, RowOutcome};

const PATIENCE: Duration = Duration::from_secs(30);
const NOT_OPERABLE: &str =
    "TableNotOperable: table item cannot be modified now as DDL operation is in progress";
const NOT_HERE: &str = "sbroad: invalid option: cannot satisfy \"forward = off\": buckets are not present on the current \
                        node, try using \"forward = ro_to_rw\" instead";
/// The digits of `n` tell which statements have run, and in which order.
const APPEND: &str = "UPDATE item SET n = n * 10 + $1";

fn start(instances: usize, options: &str) -> (PicodataCluster, Pool) {
    let builder = PicodataCluster::builder().release(Release::V26);
    let cluster = builder.instances(instances).start();
    let pool = Pool::open(&format!("{}?{options}", cluster.url(0))).unwrap();
    pool.exec("CREATE TABLE item (id INT PRIMARY KEY, n INT)", ())
        .unwrap();
    pool.exec("INSERT INTO item VALUES (0, 0)", ()).unwrap();
    (cluster, pool)
}

fn refuse(cluster: &PicodataCluster, index: usize, text: &str, error: &str, times: usize) {
    cluster.inject(index, text, Fault::Refuse("XX000", error.into()), times);
}

fn number(pool: &Pool, sql: &str) -> i64 {
    pool.query_row::<(i64,)>(sql, ()).unwrap().0
}

/// Returns a cluster that forwards nothing, and a batch whose statements are for its two masters in turn.
fn alternating() -> (PicodataCluster, Pool, Batch) {
    let (cluster, pool) = start(2, "");
    let texts = [0, 1].map(|id| format!("{APPEND} WHERE id <= {id}"));
    let mut batch = Batch::new();
    for digit in 1..=7 {
        batch.queue(&texts[digit % 2], [digit as i64]).unwrap();
    }
    for (index, text) in texts.iter().enumerate() {
        refuse(&cluster, index, text, NOT_HERE, 100);
    }
    (cluster, pool, batch)
}

#[test]
fn the_statements_of_a_batch_that_are_not_forwarded_go_to_their_masters_in_order() {
    let (_cluster, pool, mut batch) = alternating();
    batch.queue("INSERT INTO item VALUES (0, 0)", ()).unwrap();
    batch.queue("SELECT n FROM item", ()).unwrap();
    let mut results = pool.send_batch(&batch).unwrap();
    for _ in 0..7 {
        assert_eq!(results.exec().unwrap().rows_affected, 1);
    }
    assert_eq!(results.exec().unwrap_err().kind(), ErrorKind::Constraint);
    assert_eq!(results.query_row::<(i64,)>().unwrap(), (1_234_567,));
    results.close().unwrap();
}

#[test]
fn dropping_the_results_runs_the_statements_that_were_skipped() {
    // The drop gives up after a second, which a busy machine may need.
    wait_for("all statements to run", PATIENCE, || {
        let (_cluster, pool, batch) = alternating();
        let mut results = pool.send_batch(&batch).unwrap();
        (0..2).for_each(|_| _ = results.exec().unwrap());
        drop(results);
        (number(&pool, "SELECT n FROM item") == 1_234_567).then_some(())
    });
}

#[test]
fn no_statement_of_a_batch_overtakes_one_that_was_lost_with_another_master() {
    let (cluster, pool, mut batch) = alternating();
    batch.queue("UPDATE item SET n = 0 - n", ()).unwrap();
    batch.queue("DELETE FROM item", ()).unwrap();
    (0..2).for_each(|index| cluster.inject(index, "0 - n", Fault::RunAndClose, 1));
    let mut results = pool.send_batch(&batch).unwrap();
    let outcomes = (0..9).filter_map(|_| Some(results.exec().err()?.outcome()));
    assert_eq!(
        Vec::from_iter(outcomes),
        [Outcome::Unknown, Outcome::NotSent]
    );
    drop(results);
    assert_eq!(number(&pool, "SELECT n FROM item"), -1_234_567);
}

#[test]
fn many_rows_wait_for_a_change_of_their_table() {
    let (cluster, pool) = start(1, "");
    let mut connection = pool.acquire().unwrap();
    refuse(&cluster, 0, APPEND, NOT_OPERABLE, 7);
    let changed = connection.exec_many(APPEND, (1..=5).map(|digit| [digit]));
    assert_eq!(changed.unwrap(), 5);
    assert_eq!(number(&pool, "SELECT n FROM item"), 12_345);

    refuse(&cluster, 0, "INTO item", NOT_OPERABLE, 7);
    let rows = (1..=300).map(|id| (id, id));
    let insert = "INSERT INTO item VALUES ($1, $2)";
    assert_eq!(connection.exec_many(insert, rows).unwrap(), 300);
    assert_eq!(number(&pool, "SELECT count(*) FROM item"), 301);
}

#[test]
fn a_pool_may_wait_for_a_switchover_and_for_nothing_else() {
    const INSERT: &str = "INSERT INTO item VALUES ($1, 0)";
    let (cluster, pool) = start(1, "wait_for_cluster=switchover&timeout=0&acquire_timeout=0");
    refuse(&cluster, 0, INSERT, SWITCHOVER, 3);
    pool.exec(INSERT, [1]).unwrap();
    for (error, times) in [(NOT_OPERABLE, 1), (SWITCHOVER, usize::MAX)] {
        refuse(&cluster, 0, INSERT, error, times);
        assert_eq!(pool.exec(INSERT, [2]).unwrap_err().kind(), ErrorKind::Busy);
    }
    cluster.kill(0);
    pool.reset();
    let error = pool.exec(INSERT, [2]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Connect, "{error}");
}

#[test]
fn a_batch_and_many_rows_wait_for_a_switchover_in_their_order() {
    const INSERT: &str = "INSERT INTO item VALUES ($1, 0)";
    for (wait, waits) in [("on", true), ("switchover", true), ("off", false)] {
        let (cluster, pool) = start(1, &format!("wait_for_cluster={wait}"));
        let mut batch = Batch::new();
        batch.queue(APPEND, [1]).unwrap();
        batch.queue(INSERT, [1]).unwrap();
        batch.queue(APPEND, [2]).unwrap();
        refuse(&cluster, 0, INSERT, SWITCHOVER, 6);
        let mut connection = pool.acquire().unwrap();
        let ended = connection.send_batch(&batch).unwrap().close();
        assert_eq!(ended.is_ok(), waits, "{ended:?}");
        let sum = number(&pool, "SELECT sum(n) FROM item");
        assert_eq!(sum, if waits { 12 + 2 } else { 12 });
        refuse(&cluster, 0, INSERT, SWITCHOVER, 6);
        let loaded = connection.exec_many(INSERT, [[2]]);
        assert_eq!(loaded.is_ok(), waits, "{loaded:?}");
    }
}

#[test]
fn after_a_switchover_the_rest_of_a_batch_is_sent_at_once() {
    const REFUSED: &str = "INSERT INTO item VALUES (-1, 0)";
    let (cluster, pool) = start(1, "");
    let mut batch = Batch::new();
    batch.queue(REFUSED, ()).unwrap();
    for id in 1..=200 {
        batch
            .queue("INSERT INTO item VALUES ($1, 0)", [id])
            .unwrap();
    }
    refuse(&cluster, 0, REFUSED, SWITCHOVER, 6);
    let mut connection = pool.acquire().unwrap();
    let mut results = connection.send_batch(&batch).unwrap();
    results.exec().unwrap();
    wait_for("the other rows", PATIENCE, || {
        (number(&pool, "SELECT count(*) FROM item") == 202).then_some(())
    });
    results.close().unwrap();
}

#[test]
fn many_rows_stop_waiting_in_time_to_know_their_outcome() {
    for options in ["", "wait_for_cluster=off"] {
        let (cluster, pool) = start(1, options);
        refuse(&cluster, 0, APPEND, NOT_OPERABLE, usize::MAX);
        let mut connection = pool.acquire().unwrap();
        connection.set_timeout(options.is_empty().then_some(Duration::from_millis(400)));
        // On a busy machine, the time may be up before the instance responds.
        let error = wait_for("an error of the kind Busy", PATIENCE, || {
            let error = connection.exec_many(APPEND, [[1], [2]]).unwrap_err();
            (error.kind() == ErrorKind::Busy && error.outcome() != Outcome::Unknown)
                .then_some(error)
        });
        assert!(error.is_retryable(), "{error}");
        let rows = error.row_outcomes().unwrap();
        assert_eq!(rows.count(RowOutcome::NotWritten), 2);
    }
}

#[test]
fn a_write_to_a_global_table_is_not_sent_while_there_is_no_leader() {
    const INSERT: &str = "INSERT INTO setting VALUES ($1)";
    let (cluster, pool) = start(1, "topology_interval=20ms");
    let create = "CREATE TABLE setting (id INT PRIMARY KEY) DISTRIBUTED GLOBALLY";
    pool.exec(create, ()).unwrap();
    let mut connection = pool.acquire().unwrap();
    connection.prepare(INSERT).unwrap();
    cluster.lose_quorum(Duration::ZERO);
    wait_for("the pool to miss the leader", PATIENCE, || {
        (pool.instances().iter().all(|one| !one.is_leader)).then_some(())
    });
    let mut batch = Batch::new();
    batch.queue(INSERT, [1]).unwrap();
    connection.set_timeout(Some(Duration::from_millis(100)));
    for is_batch in [false, true] {
        // On a busy machine, the time may be up before the instance is asked.
        wait_for("an error of the kind Busy", PATIENCE, || {
            let error = match is_batch {
                true => connection.send_batch(&batch).unwrap_err(),
                false => connection.exec(INSERT, [1]).unwrap_err(),
            };
            assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
            (error.kind() == ErrorKind::Busy && error.is_retryable()).then_some(())
        });
    }
    assert_eq!(number(&pool, "SELECT count(*) FROM setting"), 0);
    pool.exec(APPEND, [1]).unwrap();

    let asked = || cluster.counters(0).runs.into_iter();
    let asked = || asked().find_map(|(text, runs)| text.contains("AS raft").then_some(runs));
    let before = asked();
    std::thread::scope(|scope| {
        let write = scope.spawn(|| pool.exec(INSERT, [1]));
        wait_for("the write to wait", PATIENCE, || {
            (asked() > before.map(|runs| runs + 1)).then_some(())
        });
        cluster.regain_quorum();
        assert_eq!(write.join().unwrap().unwrap().rows_affected, 1);
    });
}
