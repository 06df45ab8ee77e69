//! The errors of transactions that a program begins itself. A transaction that was lost before its commit may be run
//! again as a whole, and one that may have been applied in part may not.

use std::time::Duration;

use crate::common::cluster::Cluster;
use crate::common::database::{TestDatabase, assert_error};
use crate::common::fake::{FakeLeader, failure, result};
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use crate::common::scripted::Step;
use quorate::{Batch, Connection, Error, ErrorKind, Outcome, Pool, Result, TransactionMode};

const INSERT: &str = "INSERT INTO t VALUES (1)";
const AGAIN: &str = "run it again as a whole";
const SHORT: Duration = Duration::from_millis(200);

fn batch(statements: &[&str]) -> Batch {
    let mut batch = Batch::new();
    for sql in statements {
        batch.queue(*sql, ()).unwrap();
    }
    batch
}

/// Runs a batch, and returns the error of statement `index`, which is the first to fail.
fn error_at(connection: &mut Connection, statements: &[&str], index: usize) -> Result<()> {
    let batch = batch(statements);
    let mut results = connection.send_batch(&batch)?;
    for _ in 0..index {
        results.exec().expect("those before are answered");
    }
    results.exec().map(drop)
}

#[track_caller]
fn assert_retryable(error: &Error) {
    assert_ne!(error.outcome(), Outcome::Unknown, "{error}");
    assert!(error.is_retryable(), "{error}");
    assert!(error.message().contains(AGAIN), "{error}");
}

#[track_caller]
fn assert_not_retryable(error: &Error) {
    assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
    assert!(!error.message().contains(AGAIN), "{error}");
}

type Statement = fn(&mut Connection) -> Result<()>;

/// Each kind of statement that can be the one to find the transaction's connection lost.
const STATEMENTS: [(&str, Statement); 8] = [
    ("exec", |tx| tx.exec(INSERT, ()).map(drop)),
    ("query", |tx| tx.query("SELECT id FROM t", ())?.close()),
    ("query_row", |tx| {
        tx.query_row::<(i64,)>("SELECT 1", ()).map(drop)
    }),
    ("several", |tx| {
        tx.exec([INSERT, INSERT].join(";"), ()).map(drop)
    }),
    ("savepoint", |tx| tx.exec("SAVEPOINT a", ()).map(drop)),
    ("release", |tx| tx.exec("RELEASE outer_one", ()).map(drop)),
    ("rollback", |tx| tx.exec("ROLLBACK", ()).map(drop)),
    ("batch", |tx| {
        tx.send_batch(&batch(&[INSERT, INSERT]))?.close()
    }),
];

#[test]
fn a_transaction_lost_before_its_commit_is_retryable() {
    let cluster = Cluster::start(1);
    let pool = Pool::open(&format!("dqlite://{}/app", cluster.address(0))).unwrap();
    pool.exec("CREATE TABLE t (id INTEGER)", ()).unwrap();
    for (name, statement) in STATEMENTS {
        for as_text in [false, true] {
            // This waits for the lock, which dqlite 1.15 and later versions keep until the lost connection is closed.
            pool.exec("DELETE FROM t WHERE id = 2", ()).unwrap();
            let mut connection = pool.acquire().unwrap();
            let lose = |tx: &mut Connection| {
                tx.exec(INSERT, ()).unwrap();
                tx.exec("SAVEPOINT outer_one", ()).unwrap();
                tx.set_timeout(Some(SHORT));
                cluster.stop(0);
                let error = statement(tx).unwrap_err();
                cluster.cont(0);
                println!("{name}: {error}");
                assert_eq!(error.kind(), ErrorKind::Timeout, "{name}: {error}");
                assert_retryable(&error);
                // The engine keeps the transaction if only a query or a preparation was unanswered.
                if cluster.has_own_engine()
                    && !error.message().contains("nothing of the transaction")
                {
                    tx.set_timeout(None);
                    assert_eq!(
                        tx.query_row::<i64>("SELECT count(*) FROM t", ()).unwrap(),
                        1
                    );
                    tx.exec("ROLLBACK", ()).unwrap();
                    return;
                }
                // The end of the transaction reports the same.
                let error = tx.exec("COMMIT", ()).unwrap_err();
                assert_error(
                    &error,
                    ErrorKind::Disconnected,
                    Outcome::NotSent,
                    "nothing of it was applied",
                );
                assert_retryable(&error);
            };
            if as_text {
                connection.exec("BEGIN", ()).unwrap();
                lose(&mut connection);
            } else {
                lose(&mut connection.begin(TransactionMode::Deferred).unwrap());
            }
        }
    }
    let (count,): (i64,) = pool.query_row("SELECT count(*) FROM t", ()).unwrap();
    assert_eq!(count, 0);
}

#[test]
fn a_commit_that_is_not_sent_has_applied_nothing() {
    let mut cluster = Cluster::start(1);
    let pool = Pool::open(&format!("dqlite://{}/app", cluster.address(0))).unwrap();
    pool.exec("CREATE TABLE t (id INTEGER)", ()).unwrap();
    for as_text in [false, true] {
        let mut transaction = pool.begin(TransactionMode::Immediate).unwrap();
        transaction.exec(INSERT, ()).unwrap();
        cluster.kill(0);
        let error = match as_text {
            false => transaction.commit().unwrap_err(),
            true => transaction.exec("COMMIT", ()).unwrap_err(),
        };
        assert_eq!(error.kind(), ErrorKind::Disconnected, "{error}");
        assert_retryable(&error);
        cluster.restart(0);
    }
    let (count,): (i64,) = pool.query_row("SELECT count(*) FROM t", ()).unwrap();
    assert_eq!(count, 0);
}

#[test]
fn a_transaction_that_may_be_applied_in_part_is_unknown() {
    let cluster = Cluster::start(1);
    // Otherwise it would be the preparation of a statement that gets no response.
    let url = format!("dqlite://{}/app?statement_cache=0", cluster.address(0));
    let pool = Pool::open(&url).unwrap();
    pool.exec("CREATE TABLE t (id INTEGER)", ()).unwrap();
    let commits = "INSERT INTO t VALUES (1); COMMIT; BEGIN";
    let ends: [(&str, &[&str], Statement); 7] = [
        ("commit", &["BEGIN"], |tx| tx.exec("COMMIT", ()).map(drop)),
        ("text", &["BEGIN"], |tx| {
            tx.exec("INSERT INTO t VALUES (1); COMMIT; BEGIN", ())
                .map(drop)
        }),
        // A transaction without the lock would ask for that before it sends the batch.
        ("batch", &["BEGIN IMMEDIATE"], |tx| {
            tx.send_batch(&batch(&[INSERT, "COMMIT"]))?.close()
        }),
        // The statement after the rollback is applied immediately.
        ("rollback", &["BEGIN"], |tx| {
            tx.send_batch(&batch(&["ROLLBACK", INSERT]))?.close()
        }),
        // The transaction begins and ends within the batch.
        ("whole", &[], |tx| {
            error_at(tx, &["BEGIN", INSERT, "COMMIT"], 0)
        }),
        // The release of the savepoint that opened the transaction commits it.
        ("release", &["SAVEPOINT a"], |tx| {
            tx.exec("RELEASE a", ()).map(drop)
        }),
        ("autocommit", &["BEGIN", commits, "ROLLBACK"], |tx| {
            tx.exec(INSERT, ()).map(drop)
        }),
    ];
    for (name, before, end) in ends {
        let mut connection = pool.acquire().unwrap();
        // Before the first write of a connection, 1.11 gets some settings.
        connection.exec("DELETE FROM t WHERE id = 0", ()).unwrap();
        for sql in before {
            connection.exec(sql, ()).unwrap();
        }
        connection.set_timeout(Some(SHORT));
        cluster.stop(0);
        let error = end(&mut connection).unwrap_err();
        cluster.cont(0);
        println!("{name}: {error}");
        assert_not_retryable(&error);
    }
    // A transaction that its own statements have ended must not be repeated because a later statement is lost.
    let mut transaction = pool.begin(TransactionMode::Immediate).unwrap();
    for sql in [INSERT, "COMMIT", "BEGIN"] {
        transaction.exec(sql, ()).unwrap();
    }
    transaction.set_timeout(Some(SHORT));
    cluster.stop(0);
    let error = transaction.exec(INSERT, ()).unwrap_err();
    cluster.cont(0);
    assert_not_retryable(&error);
}

#[test]
fn a_lock_in_a_transaction_has_the_outcome_of_the_transaction() {
    let db = TestDatabase::new("busy_timeout=0");
    db.exec("CREATE TABLE t (id INTEGER)", ()).unwrap();
    let other = db.begin(TransactionMode::Immediate).unwrap();
    let mut transaction = db.begin(TransactionMode::Deferred).unwrap();
    let error = transaction.exec(INSERT, ()).unwrap_err();
    assert_error(&error, ErrorKind::Busy, Outcome::Rejected, "locked");
    assert_retryable(&error);
    // Outside of a transaction, it is the statement that may be run again.
    let error = db.exec(INSERT, ()).unwrap_err();
    assert!(
        error.is_retryable() && !error.message().contains(AGAIN),
        "{error}"
    );
    // A write that came before the error of the lock would be written twice.
    for sql in ["ROLLBACK", INSERT] {
        drop(transaction.exec(sql, ()));
    }
    let error = transaction.exec(INSERT, ()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Busy);
    assert_not_retryable(&error);
    drop(other);
}

#[test]
fn a_batch_that_loses_its_leader_has_the_outcome_of_its_transaction() {
    let (done, lost) = (result(1, 1), failure(10 | 41 << 8, "leadership lost"));
    let refused = failure(10 | 40 << 8, "not leader");
    // The interrupt rolls the transaction back. Such a server gets no statement behind it.
    let interrupted = failure(9, "interrupted");
    for answers in [&[&done, &lost][..], &[&lost], &[&refused], &[&interrupted]] {
        let leader = FakeLeader::start();
        for answer in [&done].into_iter().chain(answers.iter().copied()) {
            leader.act(vec![Step::Send(answer.clone())]);
        }
        let url = format!("dqlite://{}/test?refresh_interval=1h", leader.address());
        let pool = Pool::open(&url).unwrap();
        let mut transaction = pool.begin(TransactionMode::Immediate).unwrap();
        let batch = batch(&[
            INSERT,
            "INSERT INTO t VALUES (2)",
            "INSERT INTO t VALUES (3)",
        ]);
        let mut results = transaction.send_batch(&batch).unwrap();
        for _ in 1..answers.len() {
            results.exec().unwrap();
        }
        let error = results.exec().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotLeader, "{error}");
        assert_retryable(&error);
        drop(results);
        assert!(transaction.commit().unwrap_err().is_retryable());
        assert_eq!(leader.statements(), 1 + answers.len());
    }
}

#[test]
fn a_lost_postgresql_transaction_is_retryable() {
    let user = PostgresOptions::new().user("app", "", Auth::Trust);
    let cluster = PostgresCluster::start(&user);
    let pool = Pool::open(&format!("postgres://app@{}/postgres", cluster.address())).unwrap();
    pool.exec("CREATE TABLE t (id int)", ()).unwrap();
    let lose = |begin: &[&str], statement: Statement| {
        let mut connection = pool.acquire().unwrap();
        for sql in begin {
            connection.exec(sql, ()).unwrap();
        }
        let (pid,): (i32,) = connection.query_row("SELECT pg_backend_pid()", ()).unwrap();
        cluster.sql(&format!("SELECT pg_terminate_backend({pid}, 10000)"));
        statement(&mut connection).unwrap_err()
    };
    for (name, statement) in STATEMENTS {
        let error = lose(&["BEGIN", INSERT], statement);
        println!("{name}: {error}");
        assert_retryable(&error);
    }
    assert_retryable(&lose(&["BEGIN", INSERT], |tx| {
        tx.exec("COMMIT", ()).map(drop)
    }));
    let (count,): (i64,) = pool.query_row("SELECT count(*) FROM t", ()).unwrap();
    assert_eq!(count, 0);

    // A statement that times out was not applied, and neither was its transaction.
    let mut transaction = pool.begin(TransactionMode::Deferred).unwrap();
    transaction.set_timeout(Some(SHORT));
    let error = transaction.exec("SELECT pg_sleep(10)", ()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout);
    assert_retryable(&error);
}
