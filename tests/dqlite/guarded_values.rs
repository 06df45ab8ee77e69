//! Values that would end another server than the engine when they are read back are refused before they are sent.

use crate::common::database::{TestDatabase, assert_error};
use crate::common::tap::{EXEC, EXEC_SQL, PREPARE, QUERY_SQL};
use quorate::{Batch, ErrorKind, Outcome, Pool, Result, TransactionMode, Value};

const TABLE: &str = "CREATE TABLE v (id INTEGER, b BOOLEAN, \"the day\" DATETIME, x)";

/// Reads the columns back with their declared types, which would end the
/// server if a wrong value were in them.
fn read(pool: &Pool) {
    let rows = pool.query("SELECT * FROM v", ()).unwrap();
    rows.close().unwrap();
    pool.exec("DELETE FROM v", ()).unwrap();
}

#[track_caller]
fn refused(done: Result<()>, column: &str) {
    let text = format!("the column {column} is declared");
    assert_error(
        &done.unwrap_err(),
        ErrorKind::Conversion,
        Outcome::NotSent,
        &text,
    );
}

#[test]
fn a_value_that_a_column_cannot_hold_is_not_sent() {
    let db = TestDatabase::stock("pool_max_conns=1");
    db.exec(TABLE, ()).unwrap();
    let (b, d) = (Some("b"), Some("the day"));
    let time = chrono::DateTime::parse_from_rfc3339("2026-12-18T10:00:00+02:00").unwrap();
    // Each value, with the column that refuses it, of the two that get it.
    for (value, refusing) in [
        (Value::Text("maybe".into()), b),
        (Value::Text("true".into()), b),
        (Value::Text("".into()), b),
        (Value::Text("1.5".into()), b),
        (Value::Timestamp(time), b),
        (Value::Float(1.5), b),
        (Value::Float(f64::INFINITY), b),
        (Value::Blob(vec![1]), b),
        (Value::Text(" 1 ".into()), None),
        (Value::Text("1e2".into()), None),
        (Value::Float(2.0), None),
        (Value::Float(f64::NAN), None),
        (Value::Int(-7), None),
        (Value::Bool(true), None),
        (Value::Null, None),
    ] {
        println!("{value:?}");
        let both = (value.clone(), value.clone());
        let done = db.exec("INSERT INTO v (b, \"the day\") VALUES (?, ?)", both);
        match refusing {
            Some(column) => refused(done.map(drop), column),
            None => drop(done.unwrap()),
        }
        let holds_no_text = !matches!(value, Value::Text(_) | Value::Timestamp(_))
            || value == Value::Text("1.5".into());
        let done = db.exec("INSERT INTO v (\"the day\", x) VALUES (?1, ?1)", (value,));
        match refusing.filter(|_| holds_no_text) {
            Some(_) => refused(done.map(drop), d.unwrap()),
            None => drop(done.unwrap()),
        }
        read(&db);
    }
    assert_eq!(db.stats().connects, 1);
}

#[test]
fn every_way_to_write_a_parameter_is_guarded() {
    let db = TestDatabase::stock("");
    db.exec(TABLE, ()).unwrap();
    let insert = "INSERT INTO v VALUES (1, ?, NULL, ?)";
    for query in ["", "statement_cache=0"] {
        let pool = db.pool_with(query);
        for _ in 0..2 {
            pool.exec(insert, (1, "text")).unwrap();
            refused(pool.exec(insert, ("no", "text")).map(drop), "b");
            refused(pool.query(insert, ("no", "text")).map(drop), "b");
        }
        refused(
            pool.exec("UPDATE v SET x = ?, B = ? WHERE id = 1", ("a", "no"))
                .map(drop),
            "b",
        );
        refused(
            pool.exec(
                "INSERT INTO v (id, b) VALUES (1, 1), (2, :b)",
                [(":b", "no")],
            )
            .map(drop),
            "b",
        );
        for update in [
            "INSERT INTO v (id, b) VALUES (1, 1) ON CONFLICT DO UPDATE SET b = ?",
            "UPDATE v SET (x, b) = (1, ?)",
            "WITH w AS (SELECT 1) UPDATE v SET b = ?",
        ] {
            refused(pool.exec(update, ("no",)).map(drop), "b");
        }
        let mut batch = Batch::new();
        batch.queue(insert, (1, "text")).unwrap();
        batch.queue(insert, ("no", "text")).unwrap();
        let error = pool.send_batch(&batch).map(drop).unwrap_err();
        assert!(
            error.message().contains("statement 2 of the batch"),
            "{error}"
        );
        let mut transaction = pool.begin(TransactionMode::Immediate).unwrap();
        refused(transaction.exec(insert, ("no", "text")).map(drop), "b");
        transaction.exec(insert, (0, "text")).unwrap();
        transaction.commit().unwrap();
        read(&db);
    }
}

#[test]
fn the_types_are_read_once_and_again_before_a_value_is_refused() {
    let db = TestDatabase::stock("");
    db.exec(TABLE, ()).unwrap();
    let (pool, tap) = db.tapped("");
    // Before the first write of a connection, 1.11 gets some settings.
    pool.exec("DELETE FROM v", ()).unwrap();
    tap.take();
    let insert = "INSERT INTO v (b, x) VALUES (?, ?)";
    pool.exec(insert, (1, 2)).unwrap();
    // A newer server gets the text, with the end of its savepoint.
    let write = if db.is_new() { EXEC_SQL } else { EXEC };
    assert_eq!(tap.take(), [PREPARE, write], "numbers do no harm");
    for expected in [&[QUERY_SQL, write][..], &[write], &[write]] {
        pool.exec(insert, (1, "text")).unwrap();
        assert_eq!(tap.take(), expected);
    }
    // A transaction that has read nothing yet must not read the types.
    let mut transaction = pool.begin(TransactionMode::Deferred).unwrap();
    tap.take();
    transaction.exec("UPDATE v SET x = ?", ("text",)).unwrap();
    drop(transaction);
    assert!(!tap.take().contains(&QUERY_SQL));
    // Another connection has changed the column's type.
    db.exec("DROP TABLE v", ()).unwrap();
    db.exec("CREATE TABLE v (b TEXT, x)", ()).unwrap();
    pool.exec(insert, ("yes", "text")).unwrap();
    let (b,): (String,) = pool.query_row("SELECT b FROM v", ()).unwrap();
    assert_eq!(b, "yes");
}
