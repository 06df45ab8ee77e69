//! Who gets the write lock, and when a writer stops waiting.

use std::time::{Duration, Instant};

use super::client::{Answer, BUSY, LIMITS_WAIT, WAITING};
use super::{connect, line_up, start};
use crate::common::cluster::DEADLINE;
use crate::common::raw::Raw;
use crate::common::wait_for;

const STATEMENT_STOPPED: u64 = 0x4e09;
const BUSY_AMID_TEXT: u64 = 0x4e05;

#[test]
fn writers_run_in_the_order_of_their_arrival() {
    let cluster = start(1, &[]);
    let mut owner = connect(&cluster);
    owner.exec("BEGIN IMMEDIATE");
    let insert: &[&str] = &["INSERT INTO t (x) VALUES (random()) RETURNING id"];
    let mut writers = line_up(&cluster, &[insert; 20]);
    owner.exec("ROLLBACK");
    for (id, writer) in (1..).zip(&mut writers) {
        assert_eq!(writer.answer(), Answer::Last(id));
    }
}

#[test]
fn a_writer_that_has_given_up_never_runs() {
    let cluster = start(1, &[]);
    for waits_for_node in [true, false] {
        let mut owner = connect(&cluster);
        owner.exec("DELETE FROM t; BEGIN IMMEDIATE");
        let insert: &[&str] = &["INSERT INTO t (x) VALUES (random())"];
        let mut writers = line_up(&cluster, &[insert; 3]);
        let (mut last, gone) = (writers.pop().unwrap(), writers.pop());
        drop(gone);
        writers[0].interrupt();
        if waits_for_node {
            wait_for("two writers leave", DEADLINE, || {
                (owner.count(WAITING) == 1).then_some(())
            });
        }
        owner.exec("COMMIT");
        assert_eq!(writers[0].answer(), Answer::Failure(STATEMENT_STOPPED));
        assert_eq!(writers[0].answer(), Answer::Other);
        assert_eq!(last.answer(), Answer::Changes(1));
        assert_eq!(writers[0].run("SELECT count(*) FROM t"), Answer::Last(1));
    }
}

#[test]
fn the_turn_of_a_released_pool_begins_with_the_lock() {
    let (begins_turn, continues_turn) = (0x5431, 0x5432);
    let cluster = start(1, &[]);
    let (mut owner, mut writer) = (connect(&cluster), connect(&cluster));
    // A busy machine may end a turn too.
    let has_run = (0..30).any(|_| {
        owner.exec("BEGIN IMMEDIATE");
        writer.send_with(&["BEGIN; INSERT INTO t (x) VALUES (random())"], begins_turn);
        writer.send_with(&["INSERT INTO t (x) VALUES (random())"], continues_turn);
        std::thread::sleep(Duration::from_millis(60));
        owner.exec("COMMIT");
        let answers = [writer.answer(), writer.answer()];
        writer.run("ROLLBACK");
        answers == [Answer::Changes(1); 2]
    });
    assert!(has_run);
}

#[test]
fn a_writer_waits_for_its_limit() {
    let cluster = start(1, &[]);
    let (mut owner, mut writer) = (connect(&cluster), connect(&cluster));
    owner.exec("BEGIN IMMEDIATE");
    let insert = "INSERT INTO t (x) VALUES (1)";
    for (extra, least) in [(0, 0), (120, 100), (0x2000 | 2, 230)] {
        let began = Instant::now();
        let answer = writer.run_with(insert, LIMITS_WAIT | extra);
        assert_eq!(answer, Answer::Failure(BUSY));
        assert!(began.elapsed() >= Duration::from_millis(least));
    }
    let text = format!("BEGIN; {insert}");
    let answer = writer.run_with(&text, LIMITS_WAIT | 20);
    assert_eq!(answer, Answer::Failure(BUSY_AMID_TEXT));
    // After a read, a limit of a minute counts for nothing.
    assert_eq!(writer.run("SELECT count(*) FROM t"), Answer::Last(0));
    assert_eq!(writer.run(insert), Answer::Failure(BUSY));
    // Nor does a client without a limit wait for an idle transaction.
    let mut released = Raw::open(cluster.address(0), "test").unwrap();
    released.set_timeout(DEADLINE);
    assert_eq!(released.exec(insert).unwrap_err().code(), Some(BUSY));
    owner.exec("COMMIT");
    assert_eq!(owner.run("SELECT count(*) FROM t"), Answer::Last(0));
}
