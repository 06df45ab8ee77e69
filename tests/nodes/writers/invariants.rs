//! What clients see while an entry cannot be committed, because the only other voter is stopped.

use std::thread;
use std::time::{Duration, Instant};

use super::client::{ACTIVE, Answer, COMMITTING, Client, LEADERSHIP_LOST, NOT_LEADER, WAITING};
use super::{ENDLESS, connect, line_up, start};
use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::raw::Raw;
use crate::common::wait_for;

/// A leader keeps leading for 15 s without a majority.
const PATIENT: &[&str] = &["--network-latency", "1000"];
const COUNT: &str = "SELECT count(*) FROM t";

/// Writers of each kind. All build on the row 0 of the first commit.
const WRITERS: &[&[&str]] = &[
    &["INSERT INTO t (x) SELECT max(x) + 1 FROM t"],
    &["INSERT INTO t (x) VALUES (0)"],
    &["UPDATE t SET x = -1 WHERE x = 0 AND id < 0"],
    &["INSERT INTO t (x) SELECT max(x) + 1 FROM t RETURNING x"],
    &["BEGIN; INSERT INTO t (x) SELECT max(x) + 1 FROM t; CREATE TABLE u (y); COMMIT"],
    &[
        "BEGIN IMMEDIATE",
        "INSERT INTO t (x) SELECT max(x) + 1 FROM t RETURNING x",
        "COMMIT",
    ],
    // This has several messages of rows, and keeps the lock.
    &[
        "BEGIN IMMEDIATE",
        "INSERT INTO t (x) SELECT max(x) + 1 FROM t RETURNING zeroblob(40000), x",
    ],
];

struct Stall {
    follower: usize,
    /// Its commit is the entry that raft has.
    first: Client,
    writers: Vec<Client>,
    reader: Client,
}

impl Stall {
    /// Lets the writers run behind a commit that cannot be applied. On a busy machine, the node may stop giving out the lock before
    /// all have had it: see `all_have_run`.
    fn begin(cluster: &Cluster, writers: &[&[&str]]) -> Stall {
        let (mut first, mut reader) = (connect(cluster), connect(cluster));
        first.exec("DROP TABLE IF EXISTS u; DELETE FROM t");
        first.exec("BEGIN IMMEDIATE; INSERT INTO t (x) VALUES (0)");
        let writers = line_up(cluster, writers);
        let follower = 1 - cluster.leader();
        assert_eq!(reader.run(COUNT), Answer::Last(0));
        cluster.stop(follower);
        first.send(&["COMMIT"]);
        Stall {
            follower,
            first,
            writers,
            reader,
        }
    }

    fn all_have_run(&mut self) -> bool {
        let began = Instant::now();
        while self.reader.count(WAITING) + self.reader.count(ACTIVE) > 0 {
            if began.elapsed() > Duration::from_millis(400) {
                return false;
            }
        }
        true
    }
}

/// Repeats a scene until it has reached its case.
fn until_reached(scene: impl FnMut() -> bool) {
    assert!(
        std::iter::repeat_with(scene)
            .take(30)
            .any(|reached| reached)
    );
}

#[test]
fn no_answer_leaves_before_what_it_has_seen_is_committed() {
    let cluster = start(2, PATIENT);
    until_reached(|| {
        let mut stall = Stall::begin(&cluster, WRITERS);
        let is_reached = stall.all_have_run();
        thread::sleep(Duration::from_millis(50));
        assert!(!stall.first.has_answer());
        for (writer, statements) in stall.writers.iter_mut().zip(WRITERS) {
            assert!(!writer.has_answer(), "{statements:?}");
        }
        cluster.cont(stall.follower);
        assert_eq!(stall.first.answer(), Answer::Changes(1));
        let answers = (stall.writers.iter_mut().zip(WRITERS))
            .map(|(writer, statements)| statements.iter().map(|_| writer.answer()).collect());
        let (none, one) = (Answer::Changes(0), Answer::Changes(1));
        let expected: [&[Answer]; 7] = [
            &[one],
            &[Answer::Failure(2067)],
            &[none],
            &[Answer::Last(2)],
            &[one],
            &[none, Answer::Last(4), one],
            &[none, Answer::Last(5)],
        ];
        assert_eq!(answers.collect::<Vec<Vec<_>>>(), expected);
        assert_eq!(stall.reader.run(COUNT), Answer::Last(5));
        // The first entry has more than one commit if the loop was late.
        let shared = stall.writers.iter().map(|writer| writer.shared);
        is_reached && shared.eq([4, 0, 0, 4, 4, 4, 0])
    });
}

#[test]
fn no_reader_sees_a_commit_that_is_not_applied() {
    let cluster = start(2, PATIENT);
    until_reached(|| {
        let mut stall = Stall::begin(&cluster, &WRITERS[..6]);
        let have_run = stall.all_have_run();
        // The node answers for as long as its lease lasts.
        stall.reader.send(&[COUNT]);
        thread::sleep(Duration::from_millis(100));
        let is_answered = stall.reader.has_answer();
        if is_answered {
            assert_eq!(stall.reader.answer(), Answer::Last(0));
        }
        cluster.cont(stall.follower);
        assert_eq!(stall.writers[5].answer(), Answer::Changes(0));
        have_run && is_answered
    });
}

#[test]
fn no_reader_waits_for_snapshots_that_lie_ahead() {
    let cluster = start(2, PATIENT);
    let address = cluster.address(cluster.leader());
    // Each pair leaves another snapshot, and SQLite has read marks for four.
    let writers = [WRITERS[0], &["BEGIN; CREATE TABLE IF NOT EXISTS t (x)"]].repeat(6);
    until_reached(|| {
        let mut stall = Stall::begin(&cluster, &writers);
        let have_run = stall.all_have_run();
        let mut newcomer = Client::open(address);
        let mut readers = [&mut newcomer, &mut stall.reader];
        // The node answers for as long as its lease lasts.
        readers.iter_mut().for_each(|one| one.send(&[COUNT]));
        thread::sleep(Duration::from_millis(100));
        let are_answered = readers.iter_mut().all(|one| one.has_answer());
        cluster.cont(stall.follower);
        for reader in readers.into_iter().filter(|_| are_answered) {
            assert_eq!(reader.answer(), Answer::Last(0));
        }
        for writer in &mut stall.writers {
            assert!(matches!(writer.answer(), Answer::Changes(_)));
        }
        have_run && are_answered
    });
}

#[test]
fn a_lost_entry_takes_all_along_that_was_built_on_it() {
    let cluster = start(2, &[]);
    until_reached(|| {
        let mut stall = Stall::begin(&cluster, WRITERS);
        let is_reached = stall.all_have_run() && !stall.first.has_answer();
        let first = stall.first.answer();
        // The loop may have been late, and have put more than the first commit into the entry.
        let mut unknown = 0;
        for (writer, statements) in stall.writers.iter_mut().zip(WRITERS) {
            for _ in *statements {
                match writer.answer() {
                    Answer::Failure(NOT_LEADER) => {}
                    Answer::Failure(LEADERSHIP_LOST) | Answer::Closed => unknown += 1,
                    other => panic!("{statements:?}: {other:?}"),
                }
            }
        }
        println!("{first:?}, {unknown} more unknown, all have run: {is_reached}");
        stall.reader.close_result();
        assert_eq!(stall.reader.run(COUNT), Answer::Failure(NOT_LEADER));
        cluster.cont(stall.follower);
        let rows = wait_for("a leader writes", DEADLINE, || {
            let mut client = connect(&cluster);
            let write = "INSERT INTO t (x) VALUES (random()) RETURNING id - 1";
            Some(client.run(write)).filter(|answer| matches!(answer, Answer::Last(_)))
        });
        let mut client = connect(&cluster);
        let damage = "SELECT count(*) FROM pragma_integrity_check WHERE integrity_check <> 'ok'";
        assert_eq!(client.run(damage), Answer::Last(0));
        if first == Answer::Failure(LEADERSHIP_LOST) && unknown == 0 {
            assert!(matches!(rows, Answer::Last(0 | 1)), "{rows:?}");
            assert_eq!(client.run("SELECT y FROM u"), Answer::Failure(1));
            return is_reached;
        }
        false
    });
}

#[test]
fn a_writer_that_fails_is_slow_or_is_stopped_changes_no_other() {
    let cluster = start(1, &[]);
    let mut owner = connect(&cluster);
    owner.exec("BEGIN IMMEDIATE; INSERT INTO t (x) VALUES (0)");
    let slow = format!("INSERT INTO t (x) SELECT 10 UNION ALL SELECT * FROM ({ENDLESS})");
    let mut writers = line_up(
        &cluster,
        &[
            &["INSERT INTO t (x) VALUES (1)"],
            &["INSERT OR ROLLBACK INTO t (x) VALUES (11), (1)"],
            &["BEGIN; INSERT INTO t (x) VALUES (12); INSERT OR ROLLBACK INTO t (x) VALUES (1)"],
            &["INSERT INTO t (x) VALUES (2)"],
            &[&slow],
            &["INSERT INTO t (x) VALUES (3)"],
        ],
    );
    owner.exec("COMMIT");
    let answers: Vec<_> = writers[..4].iter_mut().map(Client::answer).collect();
    let one = Answer::Changes(1);
    assert_eq!(
        answers,
        [one, Answer::Failure(2067), Answer::Failure(2067), one]
    );
    assert_eq!(owner.run("SELECT sum(x) FROM t"), Answer::Last(3));
    writers[4].interrupt();
    assert_eq!(writers[5].answer(), one);
    // SQLite commits the first row. A client of dqlite's protocol takes the error to mean that nothing is left.
    let mut released = Raw::open(cluster.address(0), "test").unwrap();
    released.set_timeout(DEADLINE);
    let failed = released.exec("INSERT OR FAIL INTO t (x) VALUES (13), (1)");
    assert_eq!(failed.unwrap_err().code(), Some(2067));
    assert_eq!(owner.run("SELECT sum(x) FROM t"), Answer::Last(6));
}

#[test]
fn no_writer_begins_behind_an_entry_that_is_stalled() {
    let cluster = start(2, PATIENT);
    let slow = format!("INSERT INTO t (x) SELECT * FROM ({ENDLESS})");
    let mut stall = Stall::begin(&cluster, &[&[&slow], &["INSERT INTO t (x) VALUES (1)"]]);
    wait_for("the commit is proposed", DEADLINE, || {
        (stall.reader.count(COMMITTING) == 1).then_some(())
    });
    thread::sleep(Duration::from_millis(400));
    stall.writers[0].interrupt();
    wait_for("the slow writer ends", DEADLINE, || {
        (stall.reader.count(ACTIVE) == 0).then_some(())
    });
    assert!(stall.reader.count(WAITING) > 0);
    cluster.cont(stall.follower);
    assert_eq!(stall.writers[1].answer(), Answer::Changes(1));
}
