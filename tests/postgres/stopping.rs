//! A statement whose call has ended is stopped on the server, instead of being applied when it gets its lock.

use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::thread;
use std::time::Duration;

use crate::common::postgres::{DEADLINE, PostgresCluster, PostgresOptions};
use crate::common::wait_for;
use quorate::{Batch, CancelHandle, Config, Deadline, ErrorKind, Pool};

const INSERT: &str = "INSERT INTO note VALUES (1)";

/// Makes a call on a pool whose connections take `distance` to open, and cancels it once it waits for a lock. Returns the
/// number of rows in the table after the lock was released.
fn rows_after(distance: Duration, call: fn(&Pool) -> quorate::Result<()>) -> i64 {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    cluster.sql("CREATE TABLE note (n int); CREATE TABLE other (n int)");
    let url = format!("postgres://postgres@{}/postgres", cluster.address());
    let near = Pool::open(&url).unwrap();
    let mut config = Config::parse(&url).unwrap();
    config.set_dial(move |address, deadline: Deadline| {
        // The pause is the subject.
        let left = deadline.remaining().unwrap_or(distance);
        thread::sleep(distance.min(left));
        match left < distance {
            true => Err(std::io::ErrorKind::TimedOut.into()),
            false => Ok(OwnedFd::from(TcpStream::connect(address)?)),
        }
    });
    let far = Pool::with_config(config).unwrap();
    call(&far).unwrap();

    let mut holder = near.acquire().unwrap();
    holder.exec("TRUNCATE note, other", ()).unwrap();
    holder.exec("BEGIN; LOCK note", ()).unwrap();
    let wait_until_active = |count: i64| {
        let active =
            "SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'INSERT%'";
        wait_for("the statements", DEADLINE, || {
            (near.query_row::<i64>(active, ()).unwrap() == count).then_some(())
        });
    };
    let cancel = CancelHandle::new();
    let error = thread::scope(|scope| {
        let running = scope.spawn(|| call(&far.cancel_with(&cancel)));
        wait_until_active(1);
        cancel.cancel();
        running.join().unwrap().unwrap_err()
    });
    assert_eq!(error.kind(), ErrorKind::Cancelled, "{error}");
    wait_until_active(0);
    holder.exec("COMMIT", ()).unwrap();
    let all = "SELECT count(*) FROM (TABLE note UNION ALL TABLE other) AS rows";
    near.query_row(all, ()).unwrap()
}

#[test]
fn a_statement_is_stopped_over_a_long_distance() {
    let call = |pool: &Pool| pool.exec(INSERT, ()).map(drop);
    assert_eq!(rows_after(Duration::from_millis(100), call), 0);
}

#[test]
fn a_batch_is_stopped_with_the_statements_behind_the_waiting_one() {
    let call = |pool: &Pool| {
        let mut batch = Batch::new();
        for sql in [INSERT, "INSERT INTO other VALUES (1)", INSERT] {
            batch.queue(sql, ())?;
        }
        pool.send_batch(&batch)?.close()
    };
    assert_eq!(rows_after(Duration::ZERO, call), 0);
}
