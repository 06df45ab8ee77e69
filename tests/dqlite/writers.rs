//! Threads of one pool that want the write lock at the same time.

use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use quorate::{ErrorKind, Outcome, Pool, Result, TransactionMode};

use crate::common::cluster::{Cluster, Server};
use crate::common::database::TestDatabase;
use crate::common::proxy::Proxy;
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

/// Has `write` meet a lock, and ends its connection after each word of the first answers in turn. The lock is released
/// then, long before `busy_timeout`.
fn with_each_cut_of_the_refusal(options: &str, write: impl Fn(&Pool) -> Result<()> + Sync) {
    /// More than the answers to a write that is refused and rolled back.
    const ANSWERS: u64 = 160;
    let db = TestDatabase::on(Cluster::start_on(Server::upstream(), 1, &[]).into(), "");
    db.exec("CREATE TABLE t (n)", ()).unwrap();
    assert!(db.needs_savepoints());
    let proxy = Proxy::start(db.address());
    let patient = db.pool_with(&format!("busy_timeout=1m&refresh=off&{options}"));
    let mut config = patient.config().clone();
    let through = proxy.address().to_owned();
    config.set_dial(move |_, _| Ok(TcpStream::connect(&through)?.into()));
    let pool = Pool::with_config(config).unwrap();
    let rows = || db.query_row::<i64>("SELECT count(*) FROM t", ()).unwrap();
    let mut applied = 0;
    for bytes in (8..=ANSWERS).step_by(8) {
        // So that the next answers are those to the write itself.
        write(&pool).unwrap();
        let before = rows();
        let holder = db.begin(TransactionMode::Immediate).unwrap();
        proxy.cut_after(bytes);
        let written = thread::scope(|scope| {
            let writer = scope.spawn(|| write(&pool));
            wait_for("the cut", Duration::from_secs(30), || {
                (!proxy.is_armed()).then_some(())
            });
            drop(holder);
            writer.join().unwrap()
        });
        let case = format!("{options}, {bytes} bytes: {written:?}");
        match written {
            Ok(()) => {
                applied += 1;
                assert_eq!(rows(), before + 1, "{case}");
            }
            // The refusal itself was lost.
            Err(error) => assert_eq!(error.kind(), ErrorKind::Disconnected, "{case}"),
        }
    }
    assert!(applied > 0, "{options}");
}

#[test]
fn a_write_waits_for_the_lock_although_its_connection_ends_after_the_refusal() {
    for options in ["", "exactly_once=on"] {
        with_each_cut_of_the_refusal(options, |pool| pool.exec(INSERT, ()).map(drop));
        with_each_cut_of_the_refusal(options, |pool| {
            let returning = format!("{INSERT} RETURNING n");
            pool.query_row::<i64>(returning, ()).map(drop)
        });
    }
}
