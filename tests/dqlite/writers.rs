//! Threads of one pool that want the write lock at the same time.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use quorate::{ErrorKind, Outcome, Result, TransactionMode};

use crate::common::database::TestDatabase;
use crate::common::wait_for;

const INSERT: &str = "INSERT INTO t VALUES (1)";
const WRITES: usize = 10;

fn database(options: &str) -> TestDatabase {
    let db = TestDatabase::new(options);
    db.exec("CREATE TABLE t (n)", ()).unwrap();
    db
}

/// Writes [`WRITES`] times while another thread runs transactions without a pause between them, and checks that few of
/// these overtake each write.
fn beside_a_busy_writer(commits: bool, write: impl Fn(&TestDatabase) -> Result<()>) {
    let db = database("");
    let (begun, is_done) = (AtomicUsize::new(0), AtomicBool::new(false));
    let count = || begun.load(Ordering::SeqCst);
    let overtaken: Result<Vec<usize>> = thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::SeqCst) {
                let mut transaction = db.begin(TransactionMode::Immediate).unwrap();
                begun.fetch_add(1, Ordering::SeqCst);
                transaction.exec("INSERT INTO t VALUES (0)", ()).unwrap();
                // The work of a program, during which it holds the lock.
                thread::sleep(Duration::from_millis(30));
                if commits {
                    transaction.commit().unwrap();
                }
            }
        });
        let overtaken = (0..WRITES).map(|_| {
            let before = count();
            let holder = wait_for("a transaction", Duration::from_secs(30), || {
                Some(count()).filter(|now| *now > before)
            });
            write(&db).map(|()| count() - holder)
        });
        let overtaken = overtaken.collect();
        is_done.store(true, Ordering::SeqCst);
        overtaken
    });
    let mut overtaken = overtaken.unwrap();
    overtaken.sort_unstable();
    // The median, because a thread may be late on a busy machine.
    assert!(overtaken[WRITES / 2] <= 2, "{overtaken:?}");
    let written: usize = db.query_row("SELECT sum(n) FROM t", ()).unwrap();
    assert_eq!(written, WRITES);
}

#[test]
fn a_statement_is_not_starved() {
    beside_a_busy_writer(true, |db| db.exec(INSERT, ()).map(drop));
}

#[test]
fn a_transaction_is_not_starved() {
    beside_a_busy_writer(false, |db| {
        let mut transaction = db.begin(TransactionMode::Immediate)?;
        transaction.exec(INSERT, ())?;
        transaction.commit()
    });
}

#[test]
fn each_writer_that_gives_up_has_the_error_of_the_server() {
    let db = database("busy_timeout=300ms");
    let holder = db.begin(TransactionMode::Immediate).unwrap();
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                for _ in 0..2 {
                    let error = db.exec(INSERT, ()).unwrap_err();
                    assert_eq!(
                        (error.kind(), error.outcome(), error.code()),
                        (ErrorKind::Busy, Outcome::Rejected, Some(5)),
                        "{error}"
                    );
                }
            });
        }
    });
    drop(holder);
    db.exec(INSERT, ()).unwrap();
    assert_eq!(db.query_row::<i64>("SELECT sum(n) FROM t", ()).unwrap(), 1);
}
