//! The reads of a pool whose writers wait for the lock.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use quorate::{Batch, ErrorKind, Outcome, Pool, Result, TransactionMode};

use crate::common::database::TestDatabase;
use crate::common::wait_for;

const INSERT: &str = "INSERT INTO t VALUES (1)";
const INSERT_IF: &str = "INSERT INTO t SELECT 1 WHERE ?";
const WRITERS: usize = 40;

const WRITES: [fn(&Pool) -> Result<()>; 11] = [
    |pool| one_by_one(pool, &["BEGIN", INSERT, "ROLLBACK", INSERT]),
    |pool| {
        one_by_one(
            pool,
            &["SAVEPOINT s", INSERT, "ROLLBACK TO s", INSERT, "RELEASE s"],
        )
    },
    |pool| pool.send_batch(&batch())?.close(),
    |pool| {
        let mut transaction = pool.begin(TransactionMode::Deferred)?;
        transaction.exec(INSERT, ())?;
        transaction.rollback()?;
        pool.exec(INSERT, ()).map(drop)
    },
    |pool| pool.exec(INSERT, ()).map(drop),
    |pool| {
        pool.query_row::<i64>(format!("{INSERT} RETURNING n"), ())
            .map(drop)
    },
    |pool| {
        pool.exec(format!("BEGIN IMMEDIATE; {INSERT}; COMMIT"), ())
            .map(drop)
    },
    |pool| pool.acquire()?.exec(INSERT, ()).map(drop),
    |pool| {
        let mut transaction = pool.begin(TransactionMode::Immediate)?;
        transaction.exec(INSERT, ())?;
        transaction.commit()
    },
    |pool| {
        let mut transaction = pool.begin(TransactionMode::Deferred)?;
        transaction.exec_many(INSERT_IF, [[0], [1]])?;
        transaction.commit()
    },
    |pool| {
        let mut connection = pool.acquire()?;
        connection.exec("BEGIN", ())?;
        connection.exec_many(INSERT_IF, [[0], [1]])?;
        connection.exec("COMMIT", ()).map(drop)
    },
];

/// These wait for as long as their call lasts.
const SCRIPTS: [fn(&Pool) -> Result<()>; 2] = [
    |pool| pool.exec(format!("BEGIN; {INSERT}; COMMIT"), ()).map(drop),
    |pool| pool.exec(format!("SELECT 1; {INSERT}"), ()).map(drop),
];

fn one_by_one(pool: &Pool, script: &[&str]) -> Result<()> {
    let mut connection = pool.acquire()?;
    script
        .iter()
        .try_for_each(|sql| connection.exec(*sql, ()).map(drop))
}

fn batch() -> Batch {
    let mut batch = Batch::new();
    batch.queue("SELECT 1", ()).unwrap();
    batch.queue(INSERT, ()).unwrap();
    batch
}

#[test]
fn a_batch_does_not_wait_for_the_unread_ones_of_its_caller() {
    let db = TestDatabase::new("busy_timeout=60s&timeout=60s&pool_max_conns=3");
    let pool: &Pool = &db;
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    thread::scope(|scope| {
        let caller = scope.spawn(|| drop([(); 3].map(|()| pool.send_batch(&batch()).unwrap())));
        wait_for("the batches", Duration::from_secs(20), || {
            caller.is_finished().then_some(())
        });
    });
}

#[test]
fn reads_go_on_however_many_writers_wait() {
    let db = TestDatabase::new("busy_timeout=25s&pool_max_conns=6");
    if !db.has_own_engine() {
        return quorate_testing::not_run("it needs the engine");
    }
    let pool: &Pool = &db;
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    let count = || {
        pool.query_row::<usize>("SELECT count(*) FROM t", ())
            .unwrap()
    };
    for (round, write) in WRITES.into_iter().chain(SCRIPTS).enumerate() {
        let (owner, begun) = (
            pool.begin(TransactionMode::Immediate).unwrap(),
            AtomicUsize::new(0),
        );
        thread::scope(|scope| {
            for _ in 0..WRITERS {
                scope.spawn(|| {
                    begun.fetch_add(1, Ordering::SeqCst);
                    write(pool).unwrap();
                });
            }
            wait_for("the writers", Duration::from_secs(20), || {
                (begun.load(Ordering::SeqCst) == WRITERS).then_some(())
            });
            (0..50).for_each(|_| assert_eq!(count(), round * WRITERS));
            pool.exec("SELECT 1; SELECT n FROM t", ()).unwrap();
            owner.commit().unwrap();
        });
    }
    assert_eq!(count(), (WRITES.len() + SCRIPTS.len()) * WRITERS);
    assert!(pool.stats().connects <= 6 && pool.stats().grouped_writes > 0);
}

#[test]
fn a_writer_that_has_waited_in_the_pool_is_refused_by_the_node() {
    let db = TestDatabase::new("busy_timeout=600ms&pool_max_conns=4");
    if !db.has_own_engine() {
        return quorate_testing::not_run("it needs the engine");
    }
    let pool: &Pool = &db;
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    let _owner = pool.begin(TransactionMode::Immediate).unwrap();
    thread::scope(|scope| {
        for write in WRITES.repeat(2) {
            scope.spawn(move || {
                let error = write(pool).unwrap_err();
                assert_eq!(
                    (error.kind(), error.outcome()),
                    (ErrorKind::Busy, Outcome::Rejected),
                    "{error}"
                );
            });
        }
    });
}

#[test]
fn timed_writers_that_wait_until_their_deadline_learn_that_nothing_was_written() {
    let db = TestDatabase::new("busy_timeout=60s&timeout=8s&pool_max_conns=3");
    if !db.has_own_engine() {
        return quorate_testing::not_run("it needs the engine");
    }
    let pool: &Pool = &db;
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    let _owner = pool.begin(TransactionMode::Immediate).unwrap();
    thread::scope(|scope| {
        for write in [SCRIPTS[0], SCRIPTS[0], WRITES[4]].repeat(6) {
            scope.spawn(move || {
                let error = write(pool).unwrap_err();
                assert_eq!(
                    (error.kind(), error.outcome()),
                    (ErrorKind::Busy, Outcome::Rejected),
                    "{error}"
                );
            });
        }
    });
}

#[test]
fn a_later_statement_of_a_script_has_its_whole_wait() {
    let db = TestDatabase::new("busy_timeout=25s&pool_max_conns=3");
    let pool: &Pool = &db;
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    let owner = pool.begin(TransactionMode::Immediate).unwrap();
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                pool.exec("SAVEPOINT s; RELEASE s; INSERT INTO t VALUES (?)", [1])
                    .unwrap()
            });
        }
        // The work of a program, during which it holds the lock.
        thread::sleep(Duration::from_secs(1));
        owner.commit().unwrap();
    });
}

#[test]
fn only_reads_get_the_connection_that_a_writer_has_checked_out() {
    let db = TestDatabase::new("busy_timeout=25s&pool_max_conns=3");
    if !db.has_own_engine() {
        return quorate_testing::not_run("it needs the engine");
    }
    let pool: &Pool = &db;
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    let owner = pool.begin(TransactionMode::Immediate).unwrap();
    thread::scope(|scope| {
        for mut held in [(); 2].map(|()| pool.acquire().unwrap()) {
            scope.spawn(move || held.exec(INSERT, ()).unwrap());
        }
        pool.exec("SELECT n FROM t", ()).unwrap();
        let soon = || pool.within(Duration::from_secs(2));
        let errors = [soon().acquire().err(), soon().exec(INSERT, ()).err()];
        owner.commit().unwrap();
        assert_eq!(
            errors.map(|one| one.unwrap().kind()),
            [ErrorKind::PoolTimeout; 2]
        );
    });
}
