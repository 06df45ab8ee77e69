//! VACUUM, ATTACH and pragmas do what they say or are refused, and locks are reported as such.

use quorate::{Batch, ErrorKind, Outcome, Pool};

use crate::common::database::{TestDatabase, assert_error};

fn integer(pool: &Pool, sql: &str) -> i64 {
    pool.query_row(sql, ()).unwrap()
}

#[test]
fn auto_vacuum_holds_in_a_new_database() {
    let db = TestDatabase::new("");
    let pragma = "PRAGMA auto_vacuum = FULL";
    let mut batch = Batch::new();
    batch.queue(pragma, ()).unwrap();
    let error = (db.send_batch(&batch).and_then(|results| results.close())).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    let script = format!("{pragma}; CREATE TABLE t (a)");
    if !db.is_old() && !db.has_own_engine() {
        // 1.15 to 1.18.1 have no VACUUM, and later versions may crash after one.
        return drop(db.exec(script, ()).unwrap_err());
    }
    db.exec(script, ()).unwrap();
    // These are enough pages for a checkpoint.
    for _ in 0..3 {
        db.exec("INSERT INTO t VALUES (zeroblob(2000000))", ())
            .unwrap();
        db.exec("DELETE FROM t", ()).unwrap();
        assert_eq!(integer(&db, "PRAGMA page_count"), 3);
    }
    db.exec("VACUUM", ()).unwrap();
    let state: String = db.query_row("PRAGMA integrity_check", ()).unwrap();
    assert_eq!((&*state, integer(&db, "PRAGMA auto_vacuum")), ("ok", 1));
}

#[test]
fn vacuum_into_is_refused() {
    let db = TestDatabase::new("");
    for result in [
        db.exec("VACUUM INTO ?", ("copy.db",)),
        db.exec("vacuum main into 'copy.db'; CREATE TABLE t (a)", ()),
    ] {
        let error = result.unwrap_err();
        assert_error(
            &error,
            ErrorKind::Unsupported,
            Outcome::NotSent,
            "quorate dump",
        );
    }
}

#[test]
fn only_a_database_in_memory_is_attached() {
    let db = TestDatabase::new("");
    let mut connection = db.acquire().unwrap();
    connection
        .exec("ATTACH ? AS f", ("/data/it's.db",))
        .unwrap_err();
    connection.exec("ATTACH 'a' || '.db' AS f", ()).unwrap_err();
    connection
        .exec("SELECT * FROM f.sqlite_master", ())
        .unwrap_err();
    if db.has_own_engine() {
        // The node refuses this to other clients too.
        let error = db.raw().exec("ATTACH 'a' || '.db' AS f").unwrap_err();
        assert_eq!(error.code(), Some(23), "{error}");
    } else if !db.is_old() {
        return quorate_testing::not_run("this dqlite refuses every ATTACH");
    }
    connection.exec("ATTACH ':memory:' AS m", ()).unwrap();
    connection
        .exec("ATTACH DATABASE? AS ?", (":memory:", "n"))
        .unwrap();
    let script = "CREATE TABLE m.t AS SELECT 7 AS a; BEGIN; CREATE TABLE n.t AS SELECT * FROM m.t; \
                  CREATE TABLE main.t AS SELECT * FROM n.t; COMMIT; DETACH m";
    connection.exec(script, ()).unwrap();
    assert_eq!(integer(&db, "SELECT a FROM t"), 7);
}

#[test]
fn pragmas_can_be_read() {
    let db = TestDatabase::new("");
    if db.is_new() && !db.has_own_engine() {
        return quorate_testing::not_run("this dqlite refuses these pragmas");
    }
    let mode: String = db.query_row("PRAGMA locking_mode", ()).unwrap();
    assert_eq!(mode, "normal");
    assert_eq!(integer(&db, "PRAGMA read_uncommitted"), 0);
    assert_eq!(integer(&db, "SELECT * FROM pragma_read_uncommitted"), 0);
}

#[test]
fn the_first_statement_of_a_connection_that_meets_a_lock_is_busy() {
    let db = TestDatabase::new("");
    if !db.is_new() {
        return quorate_testing::not_run("it needs dqlite 1.18.2");
    }
    db.exec("CREATE TABLE t (a)", ()).unwrap();
    let mut holder = db.acquire().unwrap();
    holder.exec("BEGIN IMMEDIATE", ()).unwrap();
    for sql in [
        "INSERT INTO t VALUES (1) RETURNING a",
        "EXPLAIN DELETE FROM t",
    ] {
        for options in ["busy_timeout=1ms", "busy_timeout=1ms&statement_cache=0"] {
            let other = db.pool_with(options);
            let mut connection = other.acquire().unwrap();
            connection.exec("BEGIN", ()).unwrap();
            let error = connection.exec(sql, ()).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Busy, "{sql}: {error}");
            connection.exec("ROLLBACK", ()).unwrap();
        }
    }
}

#[test]
fn settings_do_not_wait_for_the_lock() {
    let db = TestDatabase::new("");
    let mut holder = db.acquire().unwrap();
    holder.exec("BEGIN IMMEDIATE", ()).unwrap();
    let settings = "PRAGMA cache_size = 9; PRAGMA recursive_triggers = ON";
    db.acquire().unwrap().exec(settings, ()).unwrap();
}
