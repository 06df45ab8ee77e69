//! The driver with a node that queues the writers and shares their commits.

use std::thread;
use std::time::Duration;

use quorate::{Batch, ErrorKind, Outcome, Pool, Result, TransactionMode};

use crate::common::database::{TestDatabase, assert_error, timed};
use crate::common::wait_for;

const INSERT: &str = "INSERT INTO t VALUES (1)";
const WHOLE: &str = "BEGIN IMMEDIATE; INSERT INTO t VALUES (1); INSERT INTO t VALUES (1); COMMIT";
const WITH_VALUES: &str =
    "BEGIN IMMEDIATE; INSERT INTO t VALUES (?); INSERT INTO t VALUES (? - ?); COMMIT";

type Write = fn(&Pool) -> Result<()>;

/// Each has a name, the options of its pool, and the sum that it inserts with one commit.
const WRITES: [(&str, &str, i64, Write); 6] = [
    ("a statement", "", 1, |pool| pool.exec(INSERT, ()).map(drop)),
    ("RETURNING", "", 1, |pool| {
        let returning = "INSERT INTO t VALUES (1) RETURNING n";
        pool.query_row::<i64>(returning, ()).map(drop)
    }),
    ("a receipt", "exactly_once=on", 1, |pool| {
        pool.exec(INSERT, ()).map(drop)
    }),
    ("a string", "", 2, |pool| pool.exec(WHOLE, ()).map(drop)),
    ("a string with values", "", 5, |pool| {
        pool.exec(WITH_VALUES, [1, 7, 3]).map(drop)
    }),
    ("a batch", "", 2, |pool| {
        pool.send_batch(&batch(&["BEGIN IMMEDIATE", INSERT, INSERT, "COMMIT"]))?
            .close()
    }),
];

fn batch(statements: &[&str]) -> Batch {
    let mut batch = Batch::new();
    for sql in statements {
        batch.queue(*sql, ()).unwrap();
    }
    batch
}

fn on_engine(test: impl FnOnce(&TestDatabase)) {
    let db = TestDatabase::new("busy_timeout=60s");
    if !db.has_own_engine() {
        return quorate_testing::not_run("it needs the engine");
    }
    db.exec("CREATE TABLE t (n CHECK (n > 0))", ()).unwrap();
    test(&db);
}

fn sum(pool: &Pool) -> i64 {
    pool.query_row("SELECT coalesce(sum(n), 0) FROM t", ())
        .unwrap()
}

#[test]
fn a_whole_transaction_is_sent_at_once() {
    on_engine(|db| {
        for (name, options, inserted, write) in WRITES {
            let (pool, tap) = db.tapped(&format!("refresh=off&{options}"));
            write(&pool).unwrap();
            // A node that was not heard for a second is asked first.
            wait_for(name, Duration::from_secs(20), || {
                let before = sum(db);
                tap.take_sendings();
                write(&pool).unwrap();
                assert_eq!(sum(db) - before, inserted, "{name}");
                (tap.take_sendings() == 1).then_some(())
            });
        }
    });
}

#[test]
fn a_write_waits_in_the_node_once_and_is_refused_there() {
    on_engine(|db| {
        for (name, options, _, write) in WRITES {
            let (pool, tap) = db.tapped(&format!("busy_timeout=200ms&{options}"));
            write(&pool).unwrap();
            tap.take();
            write(&pool).unwrap();
            let (requests, before) = (tap.take().len(), sum(db));
            let holder = db.begin(TransactionMode::Immediate).unwrap();
            let error = write(&pool).unwrap_err();
            assert_error(&error, ErrorKind::Busy, Outcome::Rejected, "locked");
            assert_eq!(error.code(), Some(5), "{name}");
            // The transaction of a receipt is rolled back, by a statement that is prepared first.
            let rollback = 2 * usize::from(!options.is_empty());
            assert_eq!(tap.take().len(), requests + rollback, "{name}");
            drop(holder);
            assert_eq!(sum(&pool), before, "{name}");
        }
    });
}

#[test]
fn the_node_shares_the_commits_of_every_kind_of_write_and_the_pool_counts_them() {
    on_engine(|db| {
        for (name, options, inserted, write) in WRITES {
            let pools =
                [(); 4].map(|()| db.tapped(&format!("busy_timeout=60s&group_commit=on&{options}")));
            let (before, mut writes) = (sum(db), 0);
            wait_for(name, Duration::from_secs(60), || {
                thread::scope(|scope| {
                    for (pool, _) in pools.iter().chain(&pools) {
                        scope.spawn(|| (0..5).for_each(|_| write(pool).unwrap()));
                    }
                });
                writes += 10;
                (pools[0].0.stats().groups > 0).then_some(())
            });
            assert_eq!(sum(db) - before, 4 * writes * inserted, "{name}");
            // One connection has one commit in an entry.
            let stats = pools[0].0.stats();
            assert_eq!(stats.groups, stats.grouped_writes, "{name}");
            assert!(
                stats.groups <= writes as u64 && (2..=4).contains(&stats.largest_group),
                "{name}: {stats:?}"
            );
            let sent = pools[0].1.take_bytes();
            assert!(
                !String::from_utf8_lossy(&sent).contains("quorate_group"),
                "{name}"
            );
        }
    });
}

#[test]
fn timed_the_waits_of_a_batch_together_end_before_its_deadline() {
    on_engine(|db| {
        let _holder = db.begin(TransactionMode::Immediate).unwrap();
        let within = db.within(Duration::from_secs(2));
        let closed = within.send_batch(&batch(&[INSERT; 3])).unwrap().close();
        assert_error(
            &closed.unwrap_err(),
            ErrorKind::Busy,
            Outcome::Rejected,
            "locked",
        );
    });
}

#[test]
fn a_transaction_with_values_stops_at_its_error_and_cannot_be_committed() {
    on_engine(|db| {
        let mut connection = db.acquire().unwrap();
        let error = connection.exec(WITH_VALUES, [7, 1, 1]).unwrap_err();
        assert_error(&error, ErrorKind::Constraint, Outcome::Unknown, "CHECK");
        assert!(connection.in_transaction() && sum(db) == 0);
        connection.exec("COMMIT", ()).unwrap_err();
        assert!(!connection.in_transaction() && sum(db) == 0);
    });
}

/// The first run of each leaves nothing to do for the next.
const DEFINITIONS: [&str; 11] = [
    "CREATE TABLE IF NOT EXISTS u (id INTEGER PRIMARY KEY AUTOINCREMENT, a UNIQUE REFERENCES u)",
    "CREATE TABLE IF NOT EXISTS copied AS SELECT * FROM t",
    "CREATE UNIQUE INDEX IF NOT EXISTS i ON u (a)",
    "CREATE VIEW IF NOT EXISTS v AS SELECT n FROM t",
    "CREATE TRIGGER IF NOT EXISTS g AFTER INSERT ON u BEGIN SELECT 1; END",
    "CREATE VIRTUAL TABLE IF NOT EXISTS f USING fts5 (a)",
    "DROP TABLE IF EXISTS missing",
    "DROP TABLE IF EXISTS temp.missing",
    "DROP INDEX IF EXISTS missing",
    "DROP VIEW IF EXISTS missing",
    "DROP TRIGGER IF EXISTS missing",
];

#[test]
fn a_definition_with_nothing_to_do_runs_beside_a_writer() {
    on_engine(|db| {
        let patient = db.pool_with("busy_timeout=60s&timeout=60s");
        // Its connection has the schema from before.
        assert_eq!(sum(&patient), 0);
        let script = DEFINITIONS.join(";");
        db.exec(&script, ()).unwrap();
        let _holder = db.begin(TransactionMode::Immediate).unwrap();
        let whole = format!("BEGIN; {script}; COMMIT");
        for sql in DEFINITIONS.into_iter().chain([&*script, &*whole]) {
            let (done, time) = timed(|| patient.exec(sql, ()));
            assert!(done.is_ok() && time.as_secs() < 30, "{sql}: {done:?}");
        }
        db.raw().exec(&script).unwrap();
        let in_transaction = [&["BEGIN"], &DEFINITIONS[..], &["COMMIT"]].concat();
        for options in ["", "exactly_once=on"] {
            let pool = db.pool_with(&format!("busy_timeout=20ms&{options}"));
            for statements in [&DEFINITIONS[..], &in_transaction] {
                let done = pool.send_batch(&batch(statements)).unwrap().close();
                assert!(done.is_ok(), "{options} {}: {done:?}", statements[0]);
            }
            let refused = pool.exec("CREATE TABLE IF NOT EXISTS new (n)", ());
            assert_eq!(refused.unwrap_err().kind(), ErrorKind::Busy);
        }
    });
}

#[test]
fn a_transaction_that_has_work_behind_such_a_definition_waits_for_the_lock() {
    on_engine(|db| {
        for work in [INSERT, "CREATE TABLE IF NOT EXISTS new (n)"] {
            let mut holder = db.begin(TransactionMode::Immediate).unwrap();
            holder.exec(INSERT, ()).unwrap();
            let script = format!("BEGIN; CREATE TABLE IF NOT EXISTS t (n); {work}; COMMIT");
            thread::scope(|scope| {
                scope.spawn(|| db.exec(&script, ()).unwrap());
                thread::sleep(Duration::from_millis(200));
                holder.commit().unwrap();
            });
        }
        db.exec("DROP TABLE new", ()).unwrap();
        assert_eq!(sum(db), 3);
    });
}

#[test]
fn a_definition_that_had_nothing_to_do_when_it_was_prepared_becomes_a_write() {
    on_engine(|db| {
        let create = "CREATE TABLE IF NOT EXISTS t AS SELECT ? AS n";
        let mut connection = db.acquire().unwrap();
        connection.prepare(create).unwrap();
        db.raw().exec("DROP TABLE t").unwrap();
        connection.exec(create, [7]).unwrap();
        assert_eq!(sum(db), 7);
    });
}

#[test]
fn a_batch_commits_no_transaction_of_which_a_write_was_refused() {
    let frames: [(&[&str], &[&str], &str); 5] = [
        (&["BEGIN"], &[], "COMMIT"),
        (&["BEGIN IMMEDIATE"], &["SAVEPOINT a"], "END"),
        (&["BEGIN", "SELECT n FROM t"], &[], "COMMIT"),
        (&["SAVEPOINT a", "SAVEPOINT A"], &["RELEASE a"], "RELEASE a"),
        (
            &["SAVEPOINT a", "SAVEPOINT b", "SAVEPOINT a", "ROLLBACK TO b"],
            &[],
            "RELEASE a",
        ),
    ];
    let returning = "INSERT INTO t VALUES (1) RETURNING n";
    let writes = [
        INSERT,
        returning,
        "CREATE TABLE u (n)",
        "PRAGMA user_version = 1",
    ];
    on_engine(|db| {
        for options in ["", "exactly_once=on"] {
            let pool = db.pool_with(&format!("busy_timeout=20ms&{options}"));
            let mut connection = pool.acquire().unwrap();
            for ((begin, amid, commit), write) in frames
                .into_iter()
                .flat_map(|frame| writes.map(|write| (frame, write)))
            {
                let statements = [begin, &[write], amid, &[INSERT, commit, "SELECT 7"]].concat();
                let case = format!("{options} {statements:?}");
                let holder = db.begin(TransactionMode::Immediate).unwrap();
                let mut results = connection.send_batch(&batch(&statements)).unwrap();
                let refused = std::iter::repeat_with(|| results.exec()).find_map(Result::err);
                assert_eq!(refused.unwrap().kind(), ErrorKind::Busy, "{case}");
                holder.rollback().unwrap();
                while results.left() > 1 {
                    assert!(results.exec().is_err(), "{case}");
                }
                assert_eq!(results.query_row::<i64>().unwrap(), 7, "{case}");
                drop(results);
                assert!(!connection.in_transaction() && sum(db) == 0, "{case}");
                connection.exec("DELETE FROM t", ()).unwrap();
            }
        }
    });
}

#[test]
fn a_batch_that_is_refused_as_a_whole_leaves_its_transaction_as_it_was() {
    on_engine(|db| {
        let parts: [(&[&str], &[&str]); 4] = [
            (&[], &["BEGIN", INSERT]),
            (&["BEGIN"], &["SELECT n FROM t", INSERT, "COMMIT"]),
            (&["BEGIN", "SELECT n FROM t"], &[INSERT, "COMMIT"]),
            (&["SAVEPOINT a", "SELECT n FROM t"], &[INSERT, "RELEASE a"]),
        ];
        for options in ["", "exactly_once=on"] {
            let pool = db.pool_with(&format!("busy_timeout=20ms&{options}"));
            let mut connection = pool.acquire().unwrap();
            for (before, statements) in parts {
                let mut send = |all| connection.send_batch(&batch(all))?.close();
                send(&["BEGIN", INSERT, "COMMIT"]).unwrap();
                let holder = db.begin(TransactionMode::Immediate).unwrap();
                send(before).unwrap();
                assert_eq!(send(statements).unwrap_err().kind(), ErrorKind::Busy);
                holder.rollback().unwrap();
                // Otherwise the lock is not taken before the batch, whose statement then fails.
                if before.first() != Some(&"BEGIN") || !options.is_empty() {
                    assert!(send(&["COMMIT"]).is_err(), "{options} {statements:?}");
                    send(&["BEGIN"]).unwrap();
                }
                let done = send(&[INSERT, "COMMIT"]);
                assert!(done.is_ok(), "{options} {statements:?}: {done:?}");
            }
        }
        assert_eq!(sum(db), 16);
    });
}

#[test]
fn a_string_counts_the_rows_of_its_last_write_with_or_without_values() {
    let db = TestDatabase::new("");
    db.exec("CREATE TABLE t (n); INSERT INTO t VALUES (1), (2)", ())
        .unwrap();
    for (sql, count) in [
        ("BEGIN; UPDATE t SET n = ?; COMMIT", 2),
        ("SAVEPOINT s; UPDATE t SET n = ?; RELEASE s", 2),
        (
            "UPDATE t SET n = ?; CREATE INDEX IF NOT EXISTS i ON t (n)",
            2,
        ),
        (
            "BEGIN; UPDATE t SET n = ?; DELETE FROM t WHERE 0; COMMIT",
            0,
        ),
    ] {
        let results = [db.exec(sql, [1]), db.exec(sql.replace('?', "1"), ())];
        assert_eq!(
            results.map(|one| one.unwrap().rows_affected),
            [count; 2],
            "{sql}"
        );
    }
}

#[test]
fn without_a_busy_timeout_a_write_with_a_time_is_not_refused_for_a_short_owner() {
    on_engine(|db| {
        let pool = db.pool_with("busy_timeout=0");
        for _ in 0..5 {
            let mut transaction = pool.begin(TransactionMode::Deferred).unwrap();
            let began = std::time::Instant::now();
            let _owner = db.begin(TransactionMode::Immediate).unwrap();
            let error = transaction
                .exec("UPDATE t SET n = ?", [chrono::DateTime::UNIX_EPOCH])
                .unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Busy, "{error}");
            // The node waits until the owner has had the lock for 50 ms, by a coarse clock.
            assert!(began.elapsed() >= Duration::from_millis(40));
        }
    });
}

#[test]
fn a_string_has_the_row_id_of_its_insert_whatever_follows() {
    on_engine(|db| {
        db.exec("CREATE TABLE ids (n)", ()).unwrap();
        for (id, last) in (1..).zip([
            "SELECT 1",
            "SELECT 1 WHERE 0",
            "PRAGMA user_version",
            "DELETE FROM ids WHERE 0 RETURNING n",
        ]) {
            let result = db.exec(format!("INSERT INTO ids VALUES (?); {last}"), [7]);
            assert_eq!(result.unwrap().last_insert_id, id, "{last}");
        }
    });
}
