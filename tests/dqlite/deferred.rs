//! Transactions that take the write lock late, and what a write that returns rows tells.

use std::time::Duration;

use quorate::{Batch, ErrorKind};
use quorate_testing::database::{TestDatabase, timed};

const WRITE: &str = "INSERT INTO t VALUES (2)";

#[test]
fn a_write_waits_for_the_lock_unless_its_transaction_has_read() {
    let db = TestDatabase::new("busy_timeout=100ms");
    db.exec("CREATE TABLE t (n)", ()).unwrap();
    let (mut holder, mut waiter) = (db.acquire().unwrap(), db.acquire().unwrap());
    let mut batch = Batch::new();
    batch.queue(WRITE, ()).unwrap();
    batch.queue(WRITE, ()).unwrap();
    for in_batch in [false, true] {
        holder.exec("BEGIN IMMEDIATE", ()).unwrap();
        for sql in ["BEGIN", "SAVEPOINT a", "SELECT 1", "SAVEPOINT b"] {
            waiter.exec(sql, ()).unwrap();
        }
        let mut write = || match in_batch {
            true => waiter.send_batch(&batch)?.close(),
            false => waiter.exec(WRITE, ()).map(drop),
        };
        let (refused, time) = timed(&mut write);
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::Busy);
        assert!(time > Duration::from_millis(50), "{time:?}");
        holder.exec("INSERT INTO t VALUES (1); COMMIT", ()).unwrap();
        write().unwrap();
        waiter.exec("ROLLBACK TO b", ()).unwrap();
        waiter.exec("COMMIT", ()).unwrap();
    }
    let sum: i64 = db.query_row("SELECT sum(n) FROM t", ()).unwrap();
    assert_eq!(sum, 2);

    // The holder's commit would make the rows that were read out of date, so a wait is in vain.
    holder.exec("BEGIN IMMEDIATE", ()).unwrap();
    for sql in ["PRAGMA busy_timeout = 600000", "BEGIN", "SELECT n FROM t"] {
        waiter.exec(sql, ()).unwrap();
    }
    let (refused, time) = timed(|| waiter.exec(WRITE, ()));
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::Busy);
    assert!(time < Duration::from_secs(20), "{time:?}");
}

#[test]
fn a_session_keeps_its_state_when_a_conflict_rolls_back() {
    let db = TestDatabase::new("");
    let mut connection = db.acquire().unwrap();
    for sql in ["CREATE TEMP TABLE t (n UNIQUE)", WRITE, "BEGIN"] {
        connection.exec(sql, ()).unwrap();
    }
    let conflict = "INSERT OR ROLLBACK INTO t VALUES (3), (2)";
    connection.exec(conflict, ()).unwrap_err();
    connection.exec("DELETE FROM t", ()).unwrap_err();
    connection.exec("ROLLBACK", ()).unwrap();
    let sum: i64 = connection.query_row("SELECT sum(n) FROM t", ()).unwrap();
    assert_eq!(sum, 2);
}

#[test]
fn an_insert_with_returning_has_its_last_id() {
    for options in ["group_commit=on", "exactly_once=on"] {
        let db = TestDatabase::new(options);
        db.exec("CREATE TABLE t (n)", ()).unwrap();
        let insert = "INSERT INTO t (rowid) VALUES (?1), (?1 + 1) RETURNING zeroblob(?2)";
        match db.exec(insert, (1, 0)) {
            // Old servers have no RETURNING.
            Err(error) if error.kind() == ErrorKind::Unsupported => return,
            done => assert_eq!(done.unwrap().last_insert_id, 2),
        }
        assert_eq!(db.exec(insert, (3, 9000)).unwrap().last_insert_id, 4);
        let mut connection = db.acquire().unwrap();
        connection.exec("BEGIN", ()).unwrap();
        assert_eq!(
            connection.exec(insert, (5, 9000)).unwrap().last_insert_id,
            6
        );
        let mut rows = connection.query(insert, (7, 9000)).unwrap();
        while rows.next().unwrap().is_some() {}
        assert_eq!(rows.result().last_insert_id, 8);
    }
}
