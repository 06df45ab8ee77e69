//! Writes that fail and keep some of their changes, and the everyday errors beside them, which keep none.

use crate::common::database::TestDatabase;
use quorate::{Batch, Connection, Error, ErrorKind, Outcome};

const SCHEMA: &str = "
    CREATE TABLE t (n UNIQUE, b DEFAULT x'ff');
    CREATE TABLE log (n);
    CREATE TABLE lenient (n UNIQUE ON CONFLICT FAIL, m NOT NULL DEFAULT 0);
    CREATE TABLE audited (n);
    CREATE TRIGGER audit BEFORE INSERT ON audited BEGIN
        INSERT INTO log VALUES (new.n); SELECT RAISE(FAIL, 'refused');
    END;
    CREATE TABLE checked (n UNIQUE);
    CREATE TRIGGER note BEFORE INSERT ON checked BEGIN INSERT INTO log VALUES (new.n); END;
    CREATE TABLE outer_table (n);
    CREATE TRIGGER inner_fail BEFORE INSERT ON outer_table BEGIN
        INSERT OR FAIL INTO t (n) VALUES (new.n), (new.n);
    END;
    CREATE TABLE typed (n INTEGER) STRICT;
    CREATE TABLE parent (id INTEGER PRIMARY KEY);
    CREATE TABLE child (id REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
    CREATE VIEW v AS SELECT n FROM log;
    CREATE TRIGGER instead INSTEAD OF INSERT ON v BEGIN INSERT INTO log VALUES (new.n); END";
const TABLES: [&str; 7] = ["t", "log", "lenient", "checked", "typed", "parent", "child"];

/// Writes that keep a row, as in SQLite.
const KEEPING: [&str; 4] = [
    "INSERT OR FAIL INTO t (n) VALUES (1), (1)",
    "INSERT INTO lenient (n) VALUES (1), (1)",
    "INSERT INTO audited VALUES (1)",
    "INSERT INTO outer_table VALUES (1)",
];
const UNDONE: [&str; 7] = [
    "INSERT INTO t (n) VALUES (1), (1)",
    "INSERT INTO checked VALUES (1), (1)",
    "INSERT INTO lenient VALUES (1, 1), (2, NULL)",
    "INSERT INTO parent VALUES (1), ('x')",
    "INSERT INTO typed VALUES ('x')",
    "INSERT INTO missing VALUES (1)",
    "INSERT INTO t VALUES",
];

fn database() -> TestDatabase {
    let db = TestDatabase::new("");
    db.exec(SCHEMA, ()).unwrap();
    db
}

/// Deletes all rows, which shows that the database can be written, and returns how many there were.
fn take_rows(connection: &mut Connection) -> i64 {
    let counts = TABLES.map(|table| format!("(SELECT count(*) FROM {table})"));
    let count = format!("SELECT {}", counts.join(" + "));
    let (rows,) = connection.query_row(&count, ()).unwrap();
    if rows > 0 {
        let deletes = TABLES.map(|table| format!("DELETE FROM {table};"));
        connection.exec(deletes.concat(), ()).unwrap();
    }
    rows
}

/// Runs a write between two queries, and returns its error.
fn in_batch(connection: &mut Connection, sql: &str) -> Error {
    let mut batch = Batch::new();
    for one in ["SELECT 1", sql, "SELECT 2"] {
        batch.queue(one, ()).unwrap();
    }
    let goes_on = !connection.in_transaction();
    let mut results = connection.send_batch(&batch).unwrap();
    results.exec().unwrap();
    let error = results.exec().unwrap_err();
    assert_eq!(results.query_row::<i64>().ok(), goes_on.then_some(2));
    error
}

#[test]
fn a_write_is_rejected_only_if_it_has_kept_nothing() {
    let db = database();
    let mut connection = db.acquire().unwrap();
    let alone = |connection: &mut Connection, sql: &str| connection.exec(sql, ()).unwrap_err();
    for (run, is_batch) in [alone, in_batch].into_iter().zip([false, true]) {
        for in_transaction in [false, true] {
            let keeping = KEEPING.map(|sql| (sql, Outcome::Unknown, 1));
            let undone = UNDONE.map(|sql| (sql, Outcome::Rejected, 0));
            for (sql, outcome, rows) in keeping.into_iter().chain(undone) {
                if in_transaction {
                    connection.exec("BEGIN", ()).unwrap();
                }
                let error = run(&mut connection, sql);
                // 1.15 to 1.18.1 cannot explain a write, so a FAIL anywhere in the schema leaves a doubt.
                let may_doubt = !db.is_old() && !db.is_new() && error.outcome() == Outcome::Unknown;
                assert!(error.outcome() == outcome || may_doubt, "{sql}: {error}");
                let is_failed = in_transaction && is_batch;
                if in_transaction {
                    assert_eq!(connection.exec("COMMIT", ()).is_err(), is_failed, "{sql}");
                }
                let rows = if is_failed { 0 } else { rows };
                assert_eq!(take_rows(&mut db.acquire().unwrap()), rows, "{sql}");
            }
        }
    }
}

#[test]
fn no_part_of_a_write_without_a_journal_is_committed() {
    let db = database();
    let mut connection = db.acquire().unwrap();
    for sql in [
        "INSERT INTO typed VALUES (1), ('x')",
        "INSERT OR IGNORE INTO parent VALUES (1), ('x')",
        "INSERT INTO log SELECT 1 UNION ALL SELECT value FROM json_each('[')",
        "INSERT INTO log SELECT 1 UNION ALL SELECT * FROM (SELECT 1 LIMIT 'a')",
        "INSERT INTO log SELECT ntile(column1) OVER (PARTITION BY -column1) FROM (VALUES (1), (0))",
    ] {
        let error = connection.exec(sql, ()).unwrap_err();
        assert_eq!(error.outcome(), Outcome::Rejected, "{sql}: {error}");
        assert_eq!(take_rows(&mut connection), 0, "{sql}");

        connection.exec("BEGIN", ()).unwrap();
        let error = connection.exec(sql, ()).unwrap_err();
        let is_committed = connection.exec("COMMIT", ()).is_ok();
        assert_eq!(
            is_committed,
            error.outcome() == Outcome::Rejected,
            "{sql}: {error}"
        );
        assert_eq!(take_rows(&mut connection), 0, "{sql}");
    }
}

#[test]
fn a_failed_write_of_a_batch_leaves_tables_and_indexes_as_they_were() {
    let db = TestDatabase::new("");
    let schema = "CREATE TABLE u (id INTEGER PRIMARY KEY, n INT, e TEXT UNIQUE) STRICT; INSERT INTO u VALUES (1, 1, 'a')";
    db.exec(schema, ()).unwrap();
    let mut connection = db.acquire().unwrap();
    let replace = "INSERT OR REPLACE INTO u VALUES (1, 'x', 'a')";
    // The later two change how the savepoint of a write ends.
    for table in [
        "CREATE TABLE plain (a)",
        "CREATE TABLE lenient (a UNIQUE ON CONFLICT FAIL)",
        "DROP TABLE lenient; CREATE VIRTUAL TABLE f USING fts5(a)",
    ] {
        connection.exec(table, ()).unwrap();
        let error = in_batch(&mut connection, replace);
        assert_eq!(error.outcome(), Outcome::Rejected, "{table}: {error}");
        let integrity: String = db.query_row("PRAGMA integrity_check", ()).unwrap();
        assert_eq!(integrity, "ok", "{table}");
    }
    connection.exec("BEGIN", ()).unwrap();
    let error = connection.exec(replace, ()).unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown);
}

#[test]
fn full_text_search_does_not_change_the_number_of_changed_rows() {
    let db = TestDatabase::new("");
    db.exec(
        "CREATE TABLE t (a); INSERT INTO t VALUES ('a'), ('b'), ('c')",
        (),
    )
    .unwrap();
    let mut connection = db.acquire().unwrap();
    assert_eq!(connection.execute("UPDATE t SET a = a", ()).unwrap(), 3);
    let search = "CREATE VIRTUAL TABLE f USING fts5(a);
                  CREATE TRIGGER g AFTER UPDATE ON t BEGIN INSERT INTO f VALUES (new.a); END";
    db.exec(search, ()).unwrap();
    for sql in ["UPDATE t SET a = a", "INSERT INTO f SELECT a FROM t"] {
        assert_eq!(connection.execute(sql, ()).unwrap(), 3, "{sql}");
        let mut batch = Batch::new();
        for _ in 0..2 {
            batch.queue(sql, ()).unwrap();
        }
        let mut results = connection.send_batch(&batch).unwrap();
        for _ in 0..2 {
            assert_eq!(results.exec().unwrap().rows_affected, 3, "{sql}");
        }
    }
}

#[test]
fn a_clause_that_another_pool_has_added_is_noticed() {
    let db = database();
    let mut connection = db.acquire().unwrap();
    let insert = "INSERT INTO log VALUES (?)";
    connection.exec(insert, (1,)).unwrap();
    let other = db.pool_with("");
    let trigger = "CREATE TRIGGER late AFTER INSERT ON log BEGIN SELECT RAISE(FAIL, 'late'); END";
    other.exec(trigger, ()).unwrap();
    let error = connection.exec(insert, (2,)).unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
    assert_eq!(take_rows(&mut other.acquire().unwrap()), 2);
}

#[test]
fn several_statements_with_fail_leave_the_database_writable() {
    let db = database();
    let mut connection = db.acquire().unwrap();
    for sql in KEEPING {
        let script = format!("INSERT INTO parent VALUES (1); {sql}; INSERT INTO parent VALUES (2)");
        let error = connection.exec(&script, ()).unwrap_err();
        assert_eq!(error.outcome(), Outcome::Unknown, "{sql}: {error}");
        assert_eq!(take_rows(&mut db.acquire().unwrap()), 2, "{sql}");
    }
}

#[test]
fn a_deferred_foreign_key_fails_its_own_statement() {
    let db = database();
    let mut connection = db.acquire().unwrap();
    let many = "WITH RECURSIVE r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 2000) \
                INSERT INTO child SELECT i FROM r RETURNING id";
    for sql in [
        "INSERT INTO child VALUES (1)",
        "INSERT INTO child VALUES (1) RETURNING id",
        many,
    ] {
        let error = connection.query_row::<(i64,)>(sql, ()).unwrap_err();
        if error.kind() == ErrorKind::Unsupported {
            continue;
        }
        let in_batch = in_batch(&mut connection, sql);
        for error in [error, in_batch] {
            let found = (error.kind(), error.outcome());
            assert_eq!(
                found,
                (ErrorKind::Constraint, Outcome::Rejected),
                "{sql}: {error}"
            );
        }
        assert_eq!(take_rows(&mut connection), 0, "{sql}");
        db.exec("DELETE FROM log", ()).unwrap();
    }
}

#[test]
fn a_write_without_a_row_is_not_rejected() {
    let db = database();
    for sql in [
        "INSERT INTO v VALUES (1)",
        "CREATE TABLE new (n)",
        "PRAGMA user_version = 3",
    ] {
        let error = db.query_row::<(i64,)>(sql, ()).unwrap_err();
        let found = (error.kind(), error.outcome());
        assert_eq!(found, (ErrorKind::NoRows, Outcome::Unknown), "{sql}");
    }
    assert_eq!(take_rows(&mut db.acquire().unwrap()), 1);
    let error = db.query_row::<(i64,)>("SELECT n FROM log", ()).unwrap_err();
    assert_eq!(error.outcome(), Outcome::Rejected);
}

#[test]
fn a_write_that_meets_a_lock_does_not_wait_for_it() {
    let db = database();
    let pool = db.pool_with("busy_timeout=0&pool_max_conns=1");
    let insert = "INSERT INTO log VALUES (1)";
    pool.exec(insert, ()).unwrap();
    let mut holder = db.acquire().unwrap();
    holder.exec("BEGIN IMMEDIATE", ()).unwrap();
    let mut connection = pool.acquire().unwrap();
    let script = format!("{insert}; {insert}");
    for sql in [insert, "DROP TABLE log", &script] {
        let error = connection.exec(sql, ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Busy, "{sql}: {error}");
    }
    assert_eq!(in_batch(&mut connection, insert).kind(), ErrorKind::Busy);
    holder.exec("ROLLBACK", ()).unwrap();
    connection.exec(insert, ()).unwrap();
    assert_eq!(take_rows(&mut holder), 2);
}
