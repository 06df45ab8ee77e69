//! Batches on a real dqlite node: each statement gets its own result, in order. Outside of a transaction, it runs
//! whatever happens to the others.

use std::net::TcpStream;
use std::time::Duration;

use crate::common::database::{TestDatabase, assert_error, timed};
use crate::common::proxy::{Direction, Proxy};
use crate::common::tap::Tap;
use quorate::{
    Batch, BatchResults, Connection, ErrorKind, Outcome, Pool, ToValue, TransactionMode,
};

fn database() -> TestDatabase {
    let db = TestDatabase::new("pool_max_conns=1");
    db.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, n)", ())
        .unwrap();
    db
}

fn count(pool: &Pool) -> i64 {
    let sql = "SELECT count(*) FROM t";
    pool.query_row::<(i64,)>(sql, ()).unwrap().0
}

fn batch<'a>(statements: impl IntoIterator<Item = &'a str>) -> Batch {
    let mut batch = Batch::new();
    for sql in statements {
        batch.queue(sql, ()).unwrap();
    }
    batch
}

fn inserted(results: &mut BatchResults<'_>, id: i64) {
    let result = results.exec().unwrap();
    assert_eq!((result.last_insert_id, result.rows_affected), (id, 1));
}

#[test]
fn results_come_in_the_order_of_the_statements() {
    let db = database();
    let mut batch = Batch::new();
    batch
        .queue("INSERT INTO t VALUES (?, ?)", (1, "one"))
        .unwrap();
    batch.queue("SELECT n FROM t WHERE id = ?", (1,)).unwrap();
    batch
        .queue("INSERT INTO t VALUES (:id, :n)", [("n", 2), ("id", 2)])
        .unwrap();
    batch.queue("SELECT id, n FROM t ORDER BY id", ()).unwrap();
    batch.queue("DELETE FROM t", ()).unwrap();
    batch.queue("SELECT n FROM t", ()).unwrap();
    batch.queue("PRAGMA user_version", ()).unwrap();
    batch
        .queue(
            "SELECT 1, 'a' UNION ALL SELECT 2, 3 UNION ALL SELECT 4, 'c'",
            (),
        )
        .unwrap();
    assert_eq!(batch.len(), 8);
    // A batch can be sent more than once.
    for _ in 0..3 {
        let mut results = db.send_batch(&batch).unwrap();
        inserted(&mut results, 1);
        assert_eq!(results.query_row::<(String,)>().unwrap(), ("one".into(),));
        inserted(&mut results, 2);
        let mut rows = results.query().unwrap();
        assert_eq!(rows.columns().names().collect::<Vec<_>>(), ["id", "n"]);
        assert_eq!(rows.next().unwrap().unwrap().get::<i64>("id").unwrap(), 1);
        assert_eq!(rows.next().unwrap().unwrap().get::<i64>("n").unwrap(), 2);
        assert!(rows.next().unwrap().is_none());
        assert!(rows.next().unwrap().is_none());
        assert_eq!(results.left(), 4);
        assert_eq!(results.exec().unwrap().rows_affected, 2);
        let error = results.query_row::<(i64,)>().unwrap_err();
        assert_error(&error, ErrorKind::NoRows, Outcome::Rejected, "no row");
        assert_eq!(results.query_row::<(i64,)>().unwrap(), (0,));
        let mut typed = results.query().unwrap().typed::<(i64, String)>();
        assert_eq!(typed.next().unwrap().unwrap(), (1, "a".into()));
        assert!(typed.next().unwrap().is_err(), "3 is no text");
        assert!(typed.next().is_none());
        drop(typed);
        let error = results.exec().unwrap_err();
        assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, "all results");
        results.close().unwrap();
    }
    assert_eq!(db.stats().connects, 1);
}

#[test]
fn an_error_does_not_stop_later_statements() {
    let db = database();
    let batch = batch([
        "INSERT INTO t VALUES (1, 1)",
        "INSERT INTO t VALUES (1, 2)",
        "SELECT * FROM nope",
        "SELEC",
        "SELECT abs(n) FROM (SELECT 1 AS n UNION ALL SELECT -9223372036854775808)",
        "INSERT INTO t VALUES (2, 2)",
        "SELECT count(*) FROM t",
    ]);
    for cache in [128, 1, 0] {
        db.exec("DELETE FROM t", ()).unwrap();
        let pool = db.pool_with(&format!("pool_max_conns=1&statement_cache={cache}"));
        let mut results = pool.send_batch(&batch).unwrap();
        inserted(&mut results, 1);
        let error = results.exec().unwrap_err();
        assert_error(
            &error,
            ErrorKind::Constraint,
            Outcome::Rejected,
            "UNIQUE constraint failed",
        );
        assert_eq!(error.code(), Some(1555));
        assert_eq!(error.node(), Some(db.address()));
        let error = results.query().unwrap_err();
        assert_error(
            &error,
            ErrorKind::Database,
            Outcome::Rejected,
            "no such table: nope",
        );
        let error = results.exec().unwrap_err();
        assert_error(
            &error,
            ErrorKind::Database,
            Outcome::Rejected,
            "syntax error",
        );
        let error = match results.query() {
            Err(error) => error,
            Ok(mut rows) => loop {
                if let Err(error) = rows.next() {
                    break error;
                }
            },
        };
        assert_error(
            &error,
            ErrorKind::Database,
            Outcome::Rejected,
            "integer overflow",
        );
        inserted(&mut results, 2);
        assert_eq!(results.query_row::<(i64,)>().unwrap(), (2,));
        drop(results);
        assert_eq!(count(&pool), 2);
        // `close` reads all results and returns the first error.
        let error = pool.send_batch(&batch).unwrap().close().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Constraint);
        assert_eq!(pool.stats().connects, 1);
    }
}

/// The bit is `SKIPS_AFTER_FAILURES`, which a node of 0.6 lacks.
#[test]
fn only_a_node_that_skips_gets_a_transaction_at_once() {
    let db = database();
    let (one, two) = ("INSERT INTO t VALUES (1, 1)", "INSERT INTO t VALUES (2, 2)");
    let statements = batch(["BEGIN IMMEDIATE", one, one, two, "COMMIT"]);
    for hidden in [0, 0x4000] {
        let tap = Tap::hiding(hidden);
        let pool = db.pool_through(&tap, "pool_max_conns=1");
        let mut results = pool.send_batch(&statements).unwrap();
        let failed = [(); 5].map(|()| results.exec().is_err());
        assert_eq!(failed, [false, false, true, true, true]);
        drop(results);
        tap.take_sendings();
        pool.send_batch(&statements).unwrap().close().unwrap_err();
        let sendings = tap.take_sendings();
        assert_eq!(
            sendings < 4,
            hidden == 0 && db.has_own_engine(),
            "{sendings}"
        );
        assert_eq!(count(&db), 0);
    }
}

/// How long the driver reads past dropped results before it closes the connection.
const DROP_TIMEOUT: Duration = Duration::from_secs(1);

#[test]
fn results_dropped_early_leave_the_connection_in_sync() {
    let batch = series_between_inserts();
    let open = || {
        let db = database();
        let other = db.pool_with("");
        let connection = other.acquire().unwrap();
        (db, other, connection)
    };
    let (mut db, mut other, mut connection) = open();
    let mut slow = 0;
    for taken in 0..=30 {
        for read in [0, 1, 100, 1999, 2000, 2001] {
            if taken % 3 != 2 && read > 0 {
                continue;
            }
            loop {
                let connects = (db.stats().connects, other.stats().connects);
                let results = if taken % 2 == 0 {
                    db.send_batch(&batch).unwrap()
                } else {
                    connection.send_batch(&batch).unwrap()
                };
                let results = take(results, taken, read);
                let ((), time) = timed(|| drop(results));
                // On a busy machine the results may not all arrive in time, and such a drop proves nothing. Its
                // statements may still be running, so the next attempt uses another database.
                if time >= DROP_TIMEOUT {
                    slow += 1;
                    assert!(slow <= 20, "the answers to a batch take {time:?}");
                    (db, other, connection) = open();
                    continue;
                }
                assert_eq!(count(&db) % 10, 0, "all that was sent has run");
                let after = (db.stats().connects, other.stats().connects);
                assert_eq!(after, connects, "a connection was lost");
                break;
            }
        }
    }
    assert_eq!(
        connection.query_row::<(i64,)>("SELECT 7", ()).unwrap(),
        (7,)
    );
}

/// Returns a batch that has ten times an INSERT, a query with 2,000 rows, and an error.
fn series_between_inserts() -> Batch {
    let series = "WITH RECURSIVE s(v) AS (SELECT 1 UNION ALL SELECT v + 1 FROM s WHERE v < 2000)
        SELECT v, 'some text' FROM s";
    let mut batch = Batch::new();
    for id in 0..10 {
        batch.queue("INSERT INTO t (n) VALUES (?)", (id,)).unwrap();
        batch.queue(series, ()).unwrap();
        batch.queue("INSERT INTO nope VALUES (1)", ()).unwrap();
    }
    batch
}

/// Takes the first `taken` results of [`series_between_inserts`], and the first `read` of each 2,000 rows.
fn take(mut results: BatchResults<'_>, taken: i64, read: i64) -> BatchResults<'_> {
    for place in 0..taken {
        match place % 3 {
            0 => assert_eq!(results.exec().unwrap().rows_affected, 1),
            1 => {
                let mut rows = results.query().unwrap();
                for expected in 1..=read {
                    let row = rows.next().unwrap();
                    assert_eq!(row.is_some(), expected <= 2000);
                    if let Some(row) = row {
                        assert_eq!(row.get::<i64>(0).unwrap(), expected);
                    }
                }
            }
            _ => assert!(results.exec().is_err()),
        }
    }
    results
}

#[test]
fn fifty_results_of_a_megabyte_are_sent_and_read() {
    let db = database();
    let big = "x".repeat(1_000_000);
    let mut batch = Batch::new();
    for id in 0..25 {
        // Neither side can buffer it all: if each of them only wrote, both would wait forever.
        batch.queue("SELECT ?, ?", (id, &big)).unwrap();
        batch.queue("SELECT zeroblob(1000000)", ()).unwrap();
    }
    for _ in 0..2 {
        let mut results = db.send_batch(&batch).unwrap();
        for id in 0..25 {
            let (number, text) = results.query_row::<(i64, String)>().unwrap();
            assert_eq!((number, text.len()), (id, big.len()));
            let (blob,) = results.query_row::<(Vec<u8>,)>().unwrap();
            assert_eq!(blob.len(), 1_000_000);
        }
    }
    drop(db.send_batch(&batch).unwrap());
    assert_eq!(count(&db), 0);
}

#[test]
fn ten_thousand_statements_go_in_one_batch() {
    let db = database();
    let mut batch = Batch::new();
    for id in 1..=5_000 {
        batch
            .queue("INSERT INTO t VALUES (?, ?)", (id, "value"))
            .unwrap();
        batch.queue("SELECT max(id) FROM t", ()).unwrap();
    }
    let mut transaction = db.begin(TransactionMode::Immediate).unwrap();
    let ((), time) = timed(|| {
        let mut results = transaction.send_batch(&batch).unwrap();
        for id in 1..=5_000 {
            inserted(&mut results, id);
            assert_eq!(results.query_row::<(i64,)>().unwrap(), (id,));
        }
    });
    println!("10,000 statements in a batch: {time:?}");
    transaction.commit().unwrap();
    assert_eq!(count(&db), 5_000);
    assert_eq!(db.stats().connects, 1);
}

#[test]
fn an_invalid_statement_is_refused_before_anything_is_sent() {
    let db = database();
    let sound = "INSERT INTO t (n) VALUES (?)";
    let cases: [(&str, &[&dyn ToValue], &str); 4] = [
        (
            "INSERT INTO t (n) VALUES (?, ?)",
            &[&1],
            "takes 2 parameters",
        ),
        ("SELECT 1", &[&1], "takes 0 parameters"),
        ("INSERT INTO t (n) VALUES ('a\0b')", &[], "NUL"),
        ("SELECT 1; SELECT 2", &[], "one statement is expected"),
    ];
    for pool in [db.pool_with(""), db.pool_with("statement_cache=0")] {
        for (sql, params, part) in cases {
            let mut batch = Batch::new();
            batch.queue(sound, (1,)).unwrap();
            batch.queue(sound, (2,)).unwrap();
            batch.queue(sql, params).unwrap();
            batch.queue(sound, (3,)).unwrap();
            let error = pool.send_batch(&batch).unwrap_err();
            assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, part);
            assert!(
                error.message().starts_with("statement 3 of the batch"),
                "{error}"
            );
            assert_eq!(count(&pool), 0);
        }
        assert_eq!(pool.stats().connects, 1);
    }
    let mut batch = Batch::new();
    let error = batch.queue(sound, (u64::MAX,)).unwrap_err();
    assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, "parameter 1");
    assert!(batch.is_empty());
}

#[test]
fn a_batch_can_use_a_table_that_it_creates() {
    let db = database();
    for cache in [128, 0] {
        let pool = db.pool_with(&format!("pool_max_conns=1&statement_cache={cache}"));
        let mut batch = Batch::new();
        batch.queue("CREATE TABLE made (x)", ()).unwrap();
        batch.queue("INSERT INTO made VALUES (?)", (7,)).unwrap();
        batch.queue("SELECT x FROM made", ()).unwrap();
        batch.queue("DROP TABLE made", ()).unwrap();
        for _ in 0..2 {
            let mut results = pool.send_batch(&batch).unwrap();
            results.exec().unwrap();
            assert_eq!(results.exec().unwrap().rows_affected, 1);
            assert_eq!(results.query_row::<(i64,)>().unwrap(), (7,));
            results.exec().unwrap();
        }
        assert_eq!(pool.stats().connects, 1);
    }
}

#[test]
fn a_batch_sees_the_columns_that_it_has_changed() {
    let db = database();
    let read = "SELECT * FROM t";
    db.exec("INSERT INTO t VALUES (1, 2)", ()).unwrap();
    db.exec(read, ()).unwrap();
    for added in ["a", "b"] {
        let add = format!("ALTER TABLE t ADD COLUMN {added} DEFAULT 7");
        let mut results = db.send_batch(&batch([read, &add, read])).unwrap();
        let before = results.query().unwrap().columns().len();
        results.exec().unwrap();
        let rows = results.query().unwrap();
        let names: Vec<_> = (0..rows.columns().len())
            .map(|index| rows.columns().name(index))
            .collect();
        assert_eq!(
            (names.len(), names.last()),
            (before + 1, Some(&Some(added)))
        );
    }
}

#[test]
fn an_empty_batch_has_no_results() {
    let db = database();
    db.ping().unwrap();
    db.without_connects(|| {
        let mut results = db.send_batch(&Batch::new()).unwrap();
        assert_eq!(results.left(), 0);
        assert_eq!(results.exec().unwrap_err().kind(), ErrorKind::Misuse);
        results.close().unwrap();
        drop(db.send_batch(&Batch::new()).unwrap());
        assert_eq!(count(&db), 0);
    });
}

#[test]
fn returning_in_a_batch_is_read_to_its_end() {
    let db = database();
    let mut batch = batch(["INSERT INTO t VALUES (1, 1)"]);
    batch
        .queue("INSERT INTO t VALUES (?, 2), (3, 3) RETURNING id", (2,))
        .unwrap();
    batch
        .queue("UPDATE t SET n = n * 10 RETURNING n", ())
        .unwrap();
    match db.send_batch(&batch) {
        Err(error) => {
            assert!(!db.is_new());
            assert_error(
                &error,
                ErrorKind::Unsupported,
                Outcome::NotSent,
                "statement 2 of the batch",
            );
            assert_eq!(count(&db), 0);
        }
        Ok(mut results) => {
            assert!(db.is_new());
            inserted(&mut results, 1);
            assert_eq!(results.query_row::<(i64,)>().unwrap(), (2,));
            drop(results);
            let sum = db.query_row::<(i64,)>("SELECT sum(n) FROM t", ());
            assert_eq!(sum.unwrap(), (60,), "dropped, but applied");
        }
    }
}

#[test]
fn a_batch_is_rolled_back_with_its_transaction() {
    let db = database();
    let inserts = batch(["INSERT INTO t VALUES (1, 1)", "INSERT INTO t VALUES (2, 2)"]);
    let mut transaction = db.begin(TransactionMode::Deferred).unwrap();
    transaction.send_batch(&inserts).unwrap().close().unwrap();
    transaction.rollback().unwrap();
    assert_eq!(count(&db), 0);
    let mut transaction = db.begin(TransactionMode::Deferred).unwrap();
    // Dropped without reading the results.
    drop(transaction.send_batch(&inserts).unwrap());
    assert!(transaction.in_transaction());
    transaction.commit().unwrap();
    assert_eq!(count(&db), 2);
    // The batch itself may begin and end a transaction.
    let whole = batch(["BEGIN IMMEDIATE", "DELETE FROM t", "COMMIT"]);
    let mut connection = db.acquire().unwrap();
    let mut results = connection.send_batch(&whole).unwrap();
    results.exec().unwrap();
    assert_eq!(results.exec().unwrap().rows_affected, 2);
    results.exec().unwrap();
    drop(results);
    assert!(!connection.in_transaction());
    let open = batch(["BEGIN IMMEDIATE", "INSERT INTO t VALUES (3, 3)"]);
    drop(connection.send_batch(&open).unwrap());
    assert!(connection.in_transaction());
    drop(connection);
    assert_eq!(count(&db), 0, "rolled back before the connection went back");
}

#[test]
fn more_texts_than_the_cache_holds_run() {
    let db = database();
    for cache in [0, 1, 5, 50] {
        let pool = db.pool_with(&format!("pool_max_conns=1&statement_cache={cache}"));
        for round in 0..3 {
            let mut batch = Batch::new();
            for number in 0..20 {
                batch
                    .queue(format!("SELECT {number} + ?"), (round,))
                    .unwrap();
            }
            let mut results = pool.send_batch(&batch).unwrap();
            for number in 0..20 {
                assert_eq!(results.query_row::<(i64,)>().unwrap(), (number + round,));
            }
            drop(results);
            let row = pool.query_row::<(i64,)>("SELECT 3 + ?", (1,));
            assert_eq!(row.unwrap(), (4,));
        }
        assert_eq!(pool.stats().connects, 1);
    }
}

#[test]
fn a_cancelled_wait_for_rows_keeps_the_results_after_them() {
    // The server must be slower than the thread that cancels, and still finish within the driver's time limit. How
    // much work that takes depends on the machine and its load.
    let mut work = 1000;
    for _ in 0..20 {
        match cancel_during_rows(work) {
            CancelTiming::TooSoon => work *= 2,
            CancelTiming::TooLate => work = work * 2 / 3,
            CancelTiming::Cancelled => return,
        }
    }
    panic!("no cancel has left the results behind the rows");
}

/// When the second part of the rows arrived, relative to the cancellation of the wait for it.
enum CancelTiming {
    TooSoon,
    TooLate,
    Cancelled,
}

/// Cancels the wait for the second of two parts of rows, and reads the results
/// after them. Each row takes `work` steps.
fn cancel_during_rows(work: u32) -> CancelTiming {
    let db = database();
    let mut connection = db.acquire().unwrap();
    let handle = connection.cancel_handle();
    let mut batch = Batch::new();
    let slow = format!(
        "WITH RECURSIVE t(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM t LIMIT 300) \
         SELECT n, (WITH RECURSIVE s(m) AS (SELECT n UNION ALL SELECT m + 1 FROM s LIMIT {work}) SELECT max(m) FROM s) FROM t"
    );
    batch.queue(slow, ()).unwrap();
    batch.queue("INSERT INTO t VALUES (1, 1)", ()).unwrap();
    batch.queue("SELECT 7", ()).unwrap();
    let mut results = connection.send_batch(&batch).unwrap();
    let mut rows = results.query().unwrap();
    let error = std::thread::scope(|scope| {
        let mut count = 0;
        loop {
            if count == 150 {
                scope.spawn(|| {
                    std::thread::sleep(std::time::Duration::from_millis(5));
                    handle.cancel();
                });
            }
            match rows.next() {
                Ok(Some(_)) => count += 1,
                Ok(None) => break None,
                Err(error) => break Some(error),
            }
        }
    });
    let Some(error) = error else {
        return CancelTiming::TooSoon;
    };
    assert_eq!(error.kind(), ErrorKind::Cancelled, "{error}");
    match results.exec() {
        // The rows did not end in time, and the driver has stopped the batch, or closed the connection.
        Err(error) if matches!(error.kind(), ErrorKind::Timeout | ErrorKind::Disconnected) => {
            return CancelTiming::TooLate;
        }
        result => {
            let result = result.unwrap();
            assert_eq!((result.last_insert_id, result.rows_affected), (1, 1));
        }
    }
    assert_eq!(results.query_row::<(i64,)>().unwrap(), (7,));
    CancelTiming::Cancelled
}

#[test]
fn the_one_error_of_a_batch_has_the_outcome_of_the_whole() {
    let db = TestDatabase::new("busy_timeout=0");
    db.exec("CREATE TABLE w (id INTEGER PRIMARY KEY)", ())
        .unwrap();
    let close = |statements: &[&str]| {
        let mut batch = Batch::new();
        for sql in statements {
            batch.queue(*sql, ()).unwrap();
        }
        db.send_batch(&batch).unwrap().close().unwrap_err()
    };
    let (one, two) = ("INSERT INTO w VALUES (1)", "INSERT INTO w VALUES (2)");
    for (statements, number, outcome) in [
        (&[one, one][..], 2, Outcome::Unknown),
        // Statements after the error count as well.
        (&[one, two], 1, Outcome::Unknown),
        (&[one, "SELECT id FROM w", two], 1, Outcome::Rejected),
        (
            &["BEGIN", "DELETE FROM w", one, one, "COMMIT"],
            4,
            Outcome::Rejected,
        ),
    ] {
        let error = close(statements);
        let part = format!("statement {number} of the batch: UNIQUE");
        assert_error(&error, ErrorKind::Constraint, outcome, &part);
    }

    // A lock is transient, so the batch may be retried: no write came before the error that a retry would repeat.
    let mut connection = db.acquire().unwrap();
    let blocker = db.begin(TransactionMode::Immediate).unwrap();
    let mut batch = Batch::new();
    batch.queue("SELECT 1", ()).unwrap();
    batch.queue(one, ()).unwrap();
    let error = connection.send_batch(&batch).unwrap().close().unwrap_err();
    assert_error(&error, ErrorKind::Busy, Outcome::Rejected, "statement 2");
    assert!(error.is_retryable(), "{error}");
    drop(blocker);
}

#[test]
fn an_error_in_unread_rows_is_not_that_of_the_next_statement() {
    let db = database();
    let mut batch = Batch::new();
    batch
        .queue(
            "WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 5000) \
             SELECT CASE n WHEN 3000 THEN abs(-9223372036854775807 - 1) ELSE n END FROM s",
            (),
        )
        .unwrap();
    batch.queue("INSERT INTO t VALUES (1, 1)", ()).unwrap();
    let mut results = db.send_batch(&batch).unwrap();
    assert!(results.query().unwrap().next().unwrap().is_some());
    assert_eq!(results.exec().unwrap().rows_affected, 1);
    assert_eq!(results.left(), 0);
    let error = results.close().unwrap_err();
    assert!(error.message().contains("integer overflow"), "{error}");
}

#[test]
fn many_rows_wait_for_the_lock_of_another_connection() {
    let db = TestDatabase::new("");
    db.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, n)", ())
        .unwrap();
    let mut other = db.begin(TransactionMode::Immediate).unwrap();
    other.exec("INSERT INTO t VALUES (-1, 0)", ()).unwrap();
    std::thread::scope(|scope| {
        let written = scope.spawn(|| {
            let mut connection = db.acquire().unwrap();
            connection.exec_many("INSERT INTO t VALUES (?, ?)", (0..600).map(|id| (id, "x")))
        });
        std::thread::sleep(Duration::from_millis(200));
        other.commit().unwrap();
        assert_eq!(written.join().unwrap().unwrap(), 600);
    });
    assert_eq!(count(&db), 601);
}

/// Returns a connection with a timeout whose responses arrive `late`, and what it needs to stay open.
fn slow_connection(
    db: &TestDatabase,
    late: Duration,
    timeout: Duration,
) -> (impl Sized + use<>, Connection) {
    let proxy = Proxy::start(db.address());
    let mut config = db.config().clone();
    let through = proxy.address().to_owned();
    config.set_dial(move |_, _| Ok(TcpStream::connect(&through)?.into()));
    let pool = Pool::with_config(config).unwrap();
    let mut connection = pool.acquire().unwrap();
    connection.exec_many(INSERT_ID, [[-1]]).unwrap();
    connection.set_timeout(Some(timeout));
    proxy.delay(Direction::ToClient, late);
    ((proxy, pool), connection)
}

const INSERT_ID: &str = "INSERT INTO t (id) VALUES (?)";

#[test]
fn a_few_rows_and_their_transaction_share_one_timeout() {
    let db = database();
    // BEGIN, the rows and COMMIT would each be in time.
    let (late, timeout) = (Duration::from_millis(600), Duration::from_secs(1));
    let (_open, mut connection) = slow_connection(&db, late, timeout);
    let error = connection.exec_many(INSERT_ID, [[1], [2]]).unwrap_err();
    assert_error(&error, ErrorKind::Timeout, Outcome::NotSent, "deadline");
    assert_eq!(count(&db), 1);
}

#[test]
fn the_time_that_a_program_takes_for_its_rows_is_not_limited() {
    let db = database();
    let timeout = Duration::from_secs(2);
    let (_open, mut connection) = slow_connection(&db, Duration::ZERO, timeout);
    // Before the first row, and after the last one of a round trip.
    let rows = (0..).map_while(|id| {
        if id % 256 == 0 {
            std::thread::sleep(timeout);
        }
        (id < 256).then_some([id])
    });
    assert_eq!(connection.exec_many(INSERT_ID, rows).unwrap(), 256);
    // The deadline has ended with its call.
    std::thread::sleep(timeout);
    connection.ping().unwrap();
}

#[test]
fn no_row_is_committed_behind_a_conflict_that_rolls_back() {
    let db = database();
    db.exec("CREATE TABLE strict (id UNIQUE ON CONFLICT ROLLBACK)", ())
        .unwrap();
    let trigger =
        "CREATE TRIGGER copy AFTER INSERT ON t BEGIN INSERT INTO strict VALUES (NEW.id % 10); END";
    db.exec(trigger, ()).unwrap();
    for mode in [TransactionMode::Immediate, TransactionMode::Deferred] {
        // In the second, the first row fails.
        for (before, row) in [
            ("DELETE FROM t", "row 11: "),
            ("INSERT INTO strict VALUES (0)", "row 1: "),
        ] {
            db.exec(before, ()).unwrap();
            let mut transaction = db.begin(mode).unwrap();
            let error = transaction
                .exec_many(INSERT_ID, (0..15).map(|id| [id]))
                .unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Constraint);
            assert!(error.message().contains(row), "{error}");
            assert!(transaction.commit().is_err());
            assert_eq!(count(&db), 0);
            db.exec("DELETE FROM strict", ()).unwrap();
        }
    }
}

#[test]
fn an_error_names_its_row_among_many() {
    let db = database();
    let mut connection = db.acquire().unwrap();
    let insert = "INSERT INTO t VALUES (?, ?)";
    let rows = (1..=600).map(|id| vec![id; if id == 300 { 3 } else { 2 }]);
    let error = connection.exec_many(insert, rows).unwrap_err();
    assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, "row 300: ");
    let rows = (1..=600).map(|id| (if id == 300 { 299 } else { id }, "a"));
    let error = connection.exec_many(insert, rows).unwrap_err();
    assert_error(
        &error,
        ErrorKind::Constraint,
        Outcome::Rejected,
        "row 300: ",
    );
    drop(connection);
    assert_eq!(count(&db), 0);
}

#[test]
fn a_lock_leaves_no_doubt_about_the_statements_behind_it() {
    /// The answer "database is locked": a header, a code, and the text in whole words.
    const LOCKED: u64 = 8 + 8 + 24;
    let db = database();
    let proxy = Proxy::start(db.address());
    let mut config = db.config().clone();
    let through = proxy.address().to_owned();
    config.set_dial(move |_, _| Ok(TcpStream::connect(&through)?.into()));
    let pool = Pool::with_config(config).unwrap();
    let mut batch = Batch::new();
    for id in 1..=2 {
        batch
            .queue("INSERT OR REPLACE INTO t VALUES (?, 0)", [id])
            .unwrap();
    }
    let mut connection = pool.acquire().unwrap();
    connection.send_batch(&batch).unwrap().close().unwrap();
    let mut transaction = connection.begin(TransactionMode::Deferred).unwrap();
    transaction
        .query_row::<i64>("SELECT count(*) FROM t", ())
        .unwrap();
    let _holder = db.begin(TransactionMode::Immediate).unwrap();
    // Unlike a cut, a hold does not count the bytes of the pool's other connections.
    proxy.hold_after(Direction::ToClient, LOCKED);
    let mut results = transaction.send_batch(&batch).unwrap();
    let first = results.exec().unwrap_err();
    proxy.close();
    let second = results.exec().unwrap_err();
    assert_error(&first, ErrorKind::Busy, Outcome::Rejected, "locked");
    let (kind, text) = match db.has_own_engine() {
        true => (
            ErrorKind::Disconnected,
            "nothing of the transaction was applied",
        ),
        false => (ErrorKind::Busy, "this one was not run"),
    };
    assert_error(&second, kind, Outcome::NotSent, text);
}

/// The first row fails, so only the rows of one round trip are taken.
#[test]
fn large_rows_are_not_taken_far_ahead_of_their_insert() {
    let (db, blob, mut taken) = (database(), vec![0_u8; 1 << 20], 0);
    let rows = (0..100).map(|_| {
        taken += 1;
        ("no id", &blob[..])
    });
    let mut connection = db.acquire().unwrap();
    connection
        .exec_many("INSERT INTO t VALUES (?, ?)", rows)
        .unwrap_err();
    assert_eq!(taken, 4);
}
