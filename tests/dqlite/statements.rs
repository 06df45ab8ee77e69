//! Statements on a real dqlite node: how they are sent, what they return, and the errors they fail with.

use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crate::common::cluster::Cluster;
use crate::common::database::{TestDatabase, assert_error, timed};
use crate::common::proxy::{Direction, Proxy};
use crate::common::tap::{EXEC, EXEC_SQL, FINALIZE, PREPARE, QUERY, QUERY_SQL};
use quorate::{
    Batch, Config, Connection, Error, ErrorKind, ExecResult, OptionalRow, Outcome, Pool, Value,
    named_params,
};

fn count(pool: &Pool, table: &str) -> i64 {
    let sql = format!("SELECT count(*) FROM {table}");
    pool.query_row::<(i64,)>(sql, ()).unwrap().0
}

fn prepare_error(pool: &Pool, sql: &str) -> Error {
    pool.acquire().unwrap().prepare(sql).unwrap_err()
}

fn result(result: ExecResult) -> (i64, u64) {
    (result.last_insert_id, result.rows_affected)
}

/// Creates a database with one connection and a table `t`.
fn database() -> TestDatabase {
    let db = TestDatabase::new("pool_max_conns=1");
    db.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, n UNIQUE)", ())
        .unwrap();
    db
}

#[test]
fn statements_run_by_each_method() {
    let db = database();
    let insert = db.exec("INSERT INTO t VALUES (?, ?)", (1, "one")).unwrap();
    assert_eq!(result(insert), (1, 1));
    let mut rows = db.query("SELECT id, n FROM t", ()).unwrap();
    let row = rows.next().unwrap().unwrap();
    assert_eq!(row.read::<(i64, &str)>().unwrap(), (1, "one"));
    assert!(rows.next().unwrap().is_none());
    assert!(rows.next().unwrap().is_none(), "and again");
    rows.close().unwrap();

    let find = "SELECT n FROM t WHERE id = ?";
    assert_eq!(db.query_row::<(String,)>(find, (1,)).unwrap().0, "one");
    let error = db.query_row::<(String,)>(find, (2,)).unwrap_err();
    assert_error(&error, ErrorKind::NoRows, Outcome::Rejected, "no row");
    let none = db.query_row::<(String,)>(find, (2,)).optional().unwrap();
    assert_eq!(none, None);
    let missing = db.query_row::<(i64,)>("SELECT x FROM nope", ()).optional();
    assert_eq!(missing.unwrap_err().kind(), ErrorKind::Database);

    let mut connection = db.acquire().unwrap();
    let statement = connection
        .prepare("UPDATE t SET n = ? WHERE id = ?")
        .unwrap();
    assert_eq!(statement.parameters(), 2);
    assert_eq!(statement.sql(), "UPDATE t SET n = ? WHERE id = ?");
    let update = connection.exec(&statement, ("uno", 1)).unwrap();
    assert_eq!(update.rows_affected, 1);
    let error = connection.prepare("SELECT x FROM nope").unwrap_err();
    assert_error(
        &error,
        ErrorKind::Database,
        Outcome::Rejected,
        "no such table",
    );
    drop(connection);
    // The statement works on any connection of any pool with the same schema.
    let other = db.pool_with("statement_cache=0");
    assert_eq!(
        other.exec(&statement, ("eins", 1)).unwrap().rows_affected,
        1
    );

    // For these the server would return the count of the statement before.
    let mut batch = Batch::new();
    for sql in [
        "UPDATE t SET n = 'un'",
        "CREATE TABLE v (x)",
        "DROP TABLE v",
    ] {
        batch.queue(sql, ()).unwrap();
    }
    let mut results = db.send_batch(&batch).unwrap();
    assert_eq!(results.exec().unwrap().rows_affected, 1);
    assert_eq!(results.exec().unwrap().rows_affected, 0);
    drop(results);
    assert_eq!(db.exec("CREATE TABLE w (x)", ()).unwrap().rows_affected, 0);

    let rows = db.query("VALUES (1), (2), ('x'), (4)", ());
    let typed: Vec<_> = rows.unwrap().typed::<(i64,)>().collect();
    assert_eq!(typed.len(), 3, "it ends after the row that is no number");
    assert!(typed[1].is_ok() && typed[2].is_err());
}

#[test]
fn a_statement_is_prepared_once_and_the_oldest_is_finalized() {
    let db = database();
    let (pool, tap) = db.tapped("statement_cache=2");
    // Before the first write of a connection, 1.11 gets some settings.
    pool.exec("DELETE FROM t", ()).unwrap();
    tap.take();
    let run = |sql: &str| pool.query_row::<(i64,)>(sql, ()).unwrap().0;
    assert_eq!(run("SELECT 1"), 1);
    assert_eq!(tap.take(), [PREPARE, QUERY]);
    assert_eq!(run("SELECT 1"), 1);
    assert_eq!(tap.take(), [QUERY]);
    assert_eq!(run("SELECT 2"), 2);
    assert_eq!(run("SELECT 1"), 1);
    tap.take();
    // The least recently used statement is evicted.
    assert_eq!(run("SELECT 3"), 3);
    assert_eq!(tap.take(), [PREPARE, FINALIZE, QUERY]);
    assert_eq!(run("SELECT 1"), 1);
    assert_eq!(tap.take(), [QUERY]);
    assert_eq!(run("SELECT 2"), 2);
    assert_eq!(tap.take(), [PREPARE, FINALIZE, QUERY]);
    // A write is prepared too, but a change of the schema is not worth preparing.
    pool.exec("INSERT INTO t VALUES (?, ?)", (1, 1)).unwrap();
    pool.exec("INSERT INTO t VALUES (?, ?)", (2, 2)).unwrap();
    // A newer server gets the text, with the end of its savepoint.
    let write = if db.needs_savepoints() {
        EXEC_SQL
    } else {
        EXEC
    };
    assert_eq!(tap.take(), [PREPARE, FINALIZE, write, write]);
    pool.exec("CREATE TABLE u (x)", ()).unwrap();
    assert_eq!(tap.take(), [EXEC_SQL]);
    assert_eq!(pool.stats().connects, 1);
}

#[test]
fn statements_that_batches_prepared_are_closed_on_the_server() {
    let db = TestDatabase::new("");
    let (pool, tap) = db.tapped("statement_cache=4");
    for number in 0..10 {
        let mut batch = Batch::new();
        for column in ["a", "b"] {
            let sql = format!("SELECT {number} AS {column}");
            batch.queue(sql, ()).unwrap();
        }
        let mut results = pool.send_batch(&batch).unwrap();
        for _ in 0..2 {
            assert_eq!(results.query_row::<(i32,)>().unwrap(), (number,));
        }
    }
    let requests = tap.take();
    let count = |kind| requests.iter().filter(|request| **request == kind).count();
    assert_eq!(count(PREPARE), 20);
    let held = count(PREPARE) - count(FINALIZE);
    assert!(held <= 6, "the server holds {held} statements");
}

#[test]
fn a_cache_of_size_zero_prepares_nothing() {
    let db = database();
    let (pool, tap) = db.tapped("statement_cache=0");
    // Before the first write of a connection, 1.11 gets some settings.
    pool.exec("DELETE FROM t", ()).unwrap();
    tap.take();
    pool.exec("INSERT INTO t VALUES (?, ?)", (1, 1)).unwrap();
    pool.query_row::<(i64,)>("SELECT n FROM t WHERE id = ?", (1,))
        .unwrap();
    assert_eq!(tap.take(), [EXEC_SQL, QUERY_SQL]);
    let error = pool.exec("INSERT INTO t VALUES (?, ?)", (2,)).unwrap_err();
    assert_error(
        &error,
        ErrorKind::Misuse,
        Outcome::NotSent,
        "takes 2 parameters",
    );
    assert!(tap.take().is_empty());
    // Preparing still shows a fault in the text, and leaves no statement on the server.
    let mut connection = pool.acquire().unwrap();
    assert_eq!(connection.prepare("SELECT ?").unwrap().parameters(), 1);
    assert!(connection.prepare("SELECT x FROM nope").is_err());
    connection.exec("INSERT INTO t VALUES (2, 2)", ()).unwrap();
    assert_eq!(tap.take(), [PREPARE, FINALIZE, PREPARE, EXEC_SQL]);
    drop(connection);
    returning(&db, &pool);
    assert_eq!(pool.stats().connects, 1);
}

#[test]
fn a_prepared_statement_outlives_a_change_of_the_schema() {
    let db = database();
    db.exec("INSERT INTO t VALUES (1, 'one')", ()).unwrap();
    let other = db.pool_with("");
    let (named, all) = ("SELECT n, id FROM t", "SELECT * FROM t");
    let columns = || {
        let mut rows = db.query(all, ()).unwrap();
        let names: Vec<_> = rows.columns().names().map(str::to_owned).collect();
        let row = rows.next().unwrap().unwrap();
        assert_eq!(row.len(), names.len());
        (names.join(" "), row.get::<Value>(0).unwrap())
    };
    let row = || db.query_row::<(String, i64)>(named, ());
    assert_eq!(row().unwrap(), ("one".into(), 1));
    assert_eq!(columns(), ("id n".into(), Value::Int(1)));
    db.without_connects(|| {
        other.exec("ALTER TABLE t ADD COLUMN extra", ()).unwrap();
        assert_eq!(row().unwrap(), ("one".into(), 1));
        // Other servers read the names of the columns before the first step, and only that
        // step notices the new schema.
        if !db.has_own_engine() {
            assert_eq!(columns(), ("id n".into(), Value::Int(1)));
        }
        assert_eq!(columns(), ("id n extra".into(), Value::Int(1)));
        other.exec("DROP TABLE t", ()).unwrap();
        let error = row().unwrap_err();
        assert_error(
            &error,
            ErrorKind::Database,
            Outcome::Rejected,
            "no such table: t",
        );
        other.exec("CREATE TABLE t (n, id)", ()).unwrap();
        other.exec("INSERT INTO t VALUES ('two', 2)", ()).unwrap();
        assert_eq!(row().unwrap(), ("two".into(), 2));
        if !db.has_own_engine() {
            // Here the new values appear under the old names.
            assert_eq!(columns(), ("id n extra".into(), Value::Text("two".into())));
        }
        assert_eq!(columns(), ("n id".into(), Value::Text("two".into())));
        let insert = "INSERT INTO t VALUES (?, ?)";
        db.exec(insert, ("three", 3)).unwrap();
        other
            .exec("ALTER TABLE t RENAME COLUMN n TO m", ())
            .unwrap();
        db.exec(insert, ("four", 4)).unwrap();
        assert_eq!(count(&db, "t"), 3);
    });
}

#[test]
fn a_result_has_the_columns_that_its_table_has_at_that_time() {
    let db = TestDatabase::new("pool_max_conns=2");
    db.exec("CREATE TABLE t (a)", ()).unwrap();
    let (mut one, mut other) = (db.acquire().unwrap(), db.acquire().unwrap());
    let columns = |connection: &mut Connection| {
        let rows = connection.query("SELECT * FROM t", ()).unwrap();
        let columns = rows.columns();
        (0..columns.len())
            .filter_map(|index| columns.name(index))
            .collect::<String>()
    };
    let mut check = |statements: &[&str], expected: &str| {
        // Both have prepared the query before.
        columns(&mut one);
        columns(&mut other);
        for sql in statements {
            one.exec(sql, ()).unwrap();
        }
        assert_eq!(columns(&mut one), expected, "{statements:?}");
        assert_eq!(columns(&mut other), expected, "{statements:?}");
    };
    check(&["ALTER TABLE t ADD COLUMN b"], "ab");
    check(&["BEGIN", "ALTER TABLE t ADD COLUMN c", "COMMIT"], "abc");
    check(
        &[
            "BEGIN",
            "ALTER TABLE t ADD COLUMN d",
            "SELECT * FROM t",
            "ROLLBACK",
        ],
        "abc",
    );
    check(&["DROP TABLE t; CREATE TABLE t (x)"], "x");
    // The table of a transaction that was rolled back may have had other columns.
    one.exec("BEGIN", ()).unwrap();
    one.exec("CREATE TABLE u (a)", ()).unwrap();
    one.exec("SELECT * FROM u", ()).unwrap();
    one.exec("ROLLBACK", ()).unwrap();
    one.exec("CREATE TABLE u (x, y)", ()).unwrap();
    assert_eq!(one.query("SELECT * FROM u", ()).unwrap().columns().len(), 2);
    one.exec("BEGIN", ()).unwrap();
    one.exec("SAVEPOINT s", ()).unwrap();
    one.exec("ALTER TABLE t ADD COLUMN y", ()).unwrap();
    assert_eq!(columns(&mut one), "xy");
    one.exec("ROLLBACK TO s", ()).unwrap();
    assert_eq!(columns(&mut one), "x");
    one.exec("COMMIT", ()).unwrap();
}

#[test]
fn a_change_of_columns_is_noticed_even_without_a_response() {
    let db = TestDatabase::new("");
    let proxy = Proxy::start(db.address());
    let mut config = Config::parse(&format!("dqlite://{}/late-answers", db.address())).unwrap();
    let (direct, slow) = (db.address().to_owned(), proxy.address().to_owned());
    let is_slow = Arc::new(AtomicBool::new(false));
    let through_proxy = Arc::clone(&is_slow);
    config.set_dial(move |_, _| {
        let through_proxy = through_proxy.load(Ordering::Relaxed);
        let address = if through_proxy { &slow } else { &direct };
        TcpStream::connect(address).map(OwnedFd::from)
    });
    let pool = Pool::with_config(config).unwrap();
    let witness = Pool::open(&format!("dqlite://{}/late-answers", db.address())).unwrap();
    let mut other = pool.acquire().unwrap();
    other.exec("CREATE TABLE t (a)", ()).unwrap();
    is_slow.store(true, Ordering::Relaxed);
    let mut check = |direction, before: &[&str], last: &str, timeout, expected| {
        let mut columns = || {
            let rows = other.query("SELECT * FROM t", ()).unwrap();
            rows.columns().len()
        };
        let mut connection = pool.acquire().unwrap();
        // Before the first write of a connection, 1.11 gets some settings.
        connection.exec("DELETE FROM t", ()).unwrap();
        for sql in before {
            connection.exec(*sql, ()).unwrap();
        }
        assert_eq!(columns(), expected - 1);
        proxy.delay(direction, Duration::from_millis(800));
        connection.set_timeout(Some(Duration::from_millis(timeout)));
        let error = connection.exec(last, ()).unwrap_err();
        assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
        connection.discard();
        if direction == Direction::ToServer {
            // The server gets the statement later.
            assert_eq!(columns(), expected - 1);
            thread::sleep(Duration::from_millis(1200));
        }
        // The commit may take longer than the call had.
        crate::common::wait_for("the server to apply it", Duration::from_secs(30), || {
            let table = "SELECT sql FROM sqlite_master WHERE name = 't'";
            let (sql,): (String,) = witness.query_row(table, ()).unwrap();
            (sql.split(',').count() == expected).then_some(())
        });
        assert_eq!(columns(), expected, "{last}");
        proxy.delay(direction, Duration::ZERO);
    };
    let (server, client) = (Direction::ToServer, Direction::ToClient);
    check(client, &[], "ALTER TABLE t ADD COLUMN b", 200, 2);
    check(server, &[], "ALTER TABLE t ADD COLUMN c", 200, 3);
    let add = "ALTER TABLE t ADD COLUMN d";
    // A COMMIT is prepared first, which takes a round trip of its own.
    check(client, &["BEGIN", add], "COMMIT", 1200, 4);
}

#[test]
fn several_statements_in_one_exec_all_run() {
    let db = database();
    let done = db.exec(
        "INSERT INTO t VALUES (1, 1); INSERT INTO t VALUES (2, 2), (3, 3); -- and\n;",
        (),
    );
    assert_eq!(result(done.unwrap()), (3, 2), "the last one's");
    let script = "CREATE TABLE log (x);
        CREATE TRIGGER noted AFTER DELETE ON t BEGIN
            INSERT INTO log VALUES (old.n); SELECT CASE WHEN 1 THEN 2 END; END;
        DELETE FROM t WHERE id = 3;";
    db.exec(script, ()).unwrap();
    assert_eq!((count(&db, "t"), count(&db, "log")), (2, 1));
    db.exec("BEGIN; INSERT INTO t VALUES (4, 4); COMMIT", ())
        .unwrap();
    assert_eq!(count(&db, "t"), 3);
}

#[test]
fn several_statements_share_their_parameters() {
    let db = database();
    let text = "INSERT INTO t VALUES (?, ?); -- and\nINSERT INTO t VALUES (?2, ?1); DELETE FROM t WHERE n < ?;";
    let done = db.exec(text, (1, 1, 2, 3, 2)).unwrap();
    assert_eq!(result(done).1, 1, "the last one's");
    let row: (i64, i64) = db.query_row("SELECT * FROM t", ()).unwrap();
    assert_eq!(row, (3, 2));
    let named = "DELETE FROM t WHERE n = :n; INSERT INTO t VALUES (:id, :n)";
    db.exec(named, named_params! {"n": 2, "id": 5}).unwrap();
    assert_eq!(count(&db, "t"), 1);

    for values in [vec![1], vec![1, 2, 3]] {
        let error = db
            .exec(
                "INSERT INTO t VALUES (?, 5); DELETE FROM t WHERE n = ?",
                values,
            )
            .unwrap_err();
        assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, "2 parameters");
    }
    // The first statement is applied, so the whole text must not be repeated.
    let error = db
        .exec(
            "INSERT INTO t VALUES (?, 7); INSERT INTO nowhere VALUES (?)",
            (7, 7),
        )
        .unwrap_err();
    assert_error(
        &error,
        ErrorKind::Database,
        Outcome::Unknown,
        "those before it were applied",
    );
    assert_eq!(count(&db, "t"), 2);
}

#[test]
fn a_failure_among_several_statements_leaves_the_outcome_unknown() {
    let db = database();
    let error = db
        .exec(
            "INSERT INTO t VALUES (1, 1); INSERT INTO t VALUES (1, 2); INSERT INTO t VALUES (3, 3)",
            (),
        )
        .unwrap_err();
    assert_error(
        &error,
        ErrorKind::Constraint,
        Outcome::Unknown,
        "one of several statements",
    );
    assert_eq!(error.code(), Some(1555));
    assert_eq!(count(&db, "t"), 1, "those before it were applied");
    // After a failed script that began a transaction, it is unclear whether the transaction
    // is open, so the connection is closed.
    let mut connection = db.acquire().unwrap();
    let error = connection
        .exec(
            "BEGIN; INSERT INTO t VALUES (2, 2); INSERT INTO nope VALUES (1)",
            (),
        )
        .unwrap_err();
    assert_error(
        &error,
        ErrorKind::Database,
        Outcome::Unknown,
        "no such table: nope",
    );
    assert!(!connection.in_transaction());
    drop(connection);
    assert_eq!(count(&db, "t"), 1);
    assert_eq!(
        db.raw().exec("INSERT INTO t VALUES (9, 9)").unwrap(),
        (9, 1)
    );
}

#[test]
fn a_query_among_several_statements_runs_or_has_its_own_error() {
    let db = database();
    let done = db.exec("INSERT INTO t VALUES (1, 1); SELECT id FROM t", ());
    if db.has_own_engine() {
        return assert_eq!(done.unwrap().rows_affected, 1);
    }
    let error = done.unwrap_err();
    // 1.18 has no special code for it.
    if error.code() == Some(100) {
        assert_error(
            &error,
            ErrorKind::Database,
            Outcome::Unknown,
            "returns rows: run it by itself",
        );
    }
    assert_eq!(count(&db, "t"), 1, "those before it were applied");
}

#[test]
fn only_other_servers_refuse_rows_among_several_statements() {
    let db = database();
    let with_returning = [
        "INSERT INTO t VALUES (1, 1); INSERT INTO t VALUES (2, 2) RETURNING id",
        "INSERT INTO t VALUES (1, 1) RETURNING id; DELETE FROM t",
        "SELECT 1; WITH x AS (SELECT 1) DELETE FROM t RETURNING n",
    ];
    if db.has_own_engine() {
        for sql in with_returning.into_iter().rev() {
            db.exec(sql, ()).unwrap();
        }
        return assert_eq!(count(&db, "t"), 2);
    }
    for sql in with_returning {
        let error = db.exec(sql, ()).unwrap_err();
        assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, "RETURNING");
    }
    assert_eq!(count(&db, "t"), 0);
    // A statement that only reads does no harm, but it must not return a row.
    let error = db
        .exec("INSERT INTO t VALUES (1, 1); SELECT 1", ())
        .unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown);
    assert_eq!(
        error.primary_code(),
        Some(if db.is_new() { 1 } else { 100 })
    );
    db.exec("INSERT INTO t VALUES (2, 2); SELECT 1 WHERE 0", ())
        .unwrap();
    assert_eq!(count(&db, "t"), 2);
    db.exec("DELETE FROM t", ()).unwrap();
}

#[test]
fn a_query_takes_one_statement() {
    let db = database();
    db.ping().unwrap();
    db.without_connects(|| {
        let several = "SELECT 1; SELECT 2";
        let mut batch = Batch::new();
        batch.queue(several, ()).unwrap();
        for error in [
            db.query(several, ()).unwrap_err(),
            db.query_row::<(i64,)>(several, ()).unwrap_err(),
            prepare_error(&db, several),
            db.send_batch(&batch).unwrap_err(),
        ] {
            assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, "after byte 9");
        }
        assert_eq!(
            db.query_row::<(i64,)>("SELECT 1; -- one", ()).unwrap(),
            (1,)
        );
    });
}

#[test]
fn a_text_without_a_statement_does_nothing() {
    let db = database();
    for sql in ["", " \n\t", ";", "-- nothing", "/* nothing */ ;; -- more"] {
        db.exec("INSERT INTO t VALUES (1, 'a')", ()).unwrap();
        assert_eq!(db.exec(sql, ()).unwrap(), quorate::ExecResult::default());
        let mut rows = db.query(sql, ()).unwrap();
        assert!(rows.columns().is_empty() && rows.next().unwrap().is_none());
        drop(rows);
        let mut connection = db.acquire().unwrap();
        assert_eq!(connection.prepare(sql).unwrap().parameters(), 0);
        let mut batch = Batch::new();
        for sql in [sql, "DELETE FROM t", sql] {
            batch.queue(sql, ()).unwrap();
        }
        let mut results = connection.send_batch(&batch).unwrap();
        let counts = [(); 3].map(|()| results.exec().unwrap().rows_affected);
        assert_eq!(counts, [0, 1, 0], "{sql:?}");
        drop(results);
        let error = connection.exec(sql, (1,)).unwrap_err();
        assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, "0 parameters");
    }
}

#[test]
fn a_nul_is_refused_before_anything_is_sent() {
    let db = database();
    let error = db.exec("INSERT INTO t VALUES (1, 'a\0b')", ()).unwrap_err();
    assert_error(
        &error,
        ErrorKind::Misuse,
        Outcome::NotSent,
        "NUL at byte 27",
    );
    let sql = "INSERT INTO t VALUES (?, ?)";
    // The engine takes one in a parameter (`native.rs`).
    if !db.has_own_engine() {
        let error = db.exec(sql, (1, "a\0b")).unwrap_err();
        assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, "parameter 2");
        assert!(error.message().contains("NUL after 1 byte"), "{error}");
        let error = db.query("SELECT :x", [(":x", "\0")]).unwrap_err();
        assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, "parameter 1");
    }
    assert_eq!(count(&db, "t"), 0);
    db.exec(sql, (1, b"a\0b")).unwrap();
    let back = db.query_row::<(Vec<u8>,)>("SELECT n FROM t", ());
    assert_eq!(back.unwrap().0, b"a\0b");
}

#[test]
fn parameters_are_bound_by_position_and_by_name() {
    let db = database();
    let row = |error: Result<(Value, Value, Value), Error>| error.unwrap();
    let int = Value::Int;
    let positional = db.query_row("SELECT ?, ?, ?", (1, 2, 3));
    assert_eq!(row(positional), (int(1), int(2), int(3)));
    let numbered = db.query_row("SELECT ?3, ?1, ?2", (1, 2, 3));
    assert_eq!(row(numbered), (int(3), int(1), int(2)));
    // A gap in the numbers needs a value, which is not used.
    let gap = db.query_row("SELECT ?3, ?1, ?1", (1, 2, 3));
    assert_eq!(row(gap), (int(3), int(1), int(1)));
    let named = db.query_row("SELECT :a, @b, $c", [("c", 3), ("@b", 2), (":a", 1)]);
    assert_eq!(row(named), (int(1), int(2), int(3)));
    let repeated = db.query_row("SELECT :a, :b, :a", [("a", 1), ("b", 2)]);
    assert_eq!(row(repeated), (int(1), int(2), int(1)));
    // Named parameters also have numbers.
    let by_position = db.query_row("SELECT :a, :b, :a", (1, 2));
    assert_eq!(row(by_position), (int(1), int(2), int(1)));
    // Within a text, a name or a comment, nothing is a parameter.
    let none = db.query_row::<(String, i64)>("SELECT ':a ? @b', 1 AS \"$c\" -- ?\n", ());
    assert_eq!(none.unwrap(), (":a ? @b".into(), 1));
}

#[test]
fn wrong_parameters_are_refused_before_anything_is_sent() {
    let db = database();
    // Both as a prepared statement, whose parameters the server counts, and as a
    // text, whose parameters the client counts.
    for pool in [db.pool_with(""), db.pool_with("statement_cache=0")] {
        let sql = "INSERT INTO t VALUES (?, ?)";
        for (given, error) in [
            (0, pool.exec(sql, ()).unwrap_err()),
            (1, pool.exec(sql, (1,)).unwrap_err()),
            (3, pool.exec(sql, (1, 2, 3)).unwrap_err()),
        ] {
            let part = format!("takes 2 parameters, but was given {given}");
            assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, &part);
        }
        let error = pool.query("SELECT 1", (1,)).unwrap_err();
        assert_error(
            &error,
            ErrorKind::Misuse,
            Outcome::NotSent,
            "takes 0 parameters",
        );
        let sql = "INSERT INTO t VALUES (:id, :n)";
        for (params, part) in [
            (vec![("id", 1), ("m", 2)], "no parameter named `m`"),
            (vec![("id", 1)], "(:n) was not given"),
            (vec![("id", 1), ("n", 2), (":n", 3)], "given twice"),
            (vec![("@id", 1), ("n", 2)], "no parameter named `@id`"),
        ] {
            let error = pool.exec(sql, params).unwrap_err();
            assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, part);
        }
        let error = pool.query("SELECT ?", [("x", 1)]).unwrap_err();
        assert_error(
            &error,
            ErrorKind::Misuse,
            Outcome::NotSent,
            "no named parameters",
        );
    }
    assert_eq!(count(&db, "t"), 0);
}

#[test]
fn more_than_255_parameters_are_sent_if_the_server_supports_them() {
    let db = database();
    for pool in [
        db.pool_with("pool_max_conns=1"),
        db.pool_with("pool_max_conns=1&statement_cache=0"),
    ] {
        // 1.11 would take 256, 257, 512 and 513 parameters for none and one, and run the statement.
        for number in [1usize, 7, 255, 256, 257, 512, 513, 1000, 32_766] {
            let marks = vec!["?"; number].join(", ");
            let params: Vec<i64> = (1..=number as i64).collect();
            let query = format!(
                "SELECT max(x), count(*) FROM (SELECT NULL AS x WHERE 0 UNION ALL SELECT column1 FROM (VALUES ({})))",
                marks.replace(", ", "), (")
            );
            let selected = pool.query_row::<(i64, i64)>(&query, params.as_slice());
            let deleted = pool.exec(
                format!("DELETE FROM t WHERE id IN ({marks})"),
                params.as_slice(),
            );
            if number > 255 && db.is_old() {
                for error in [selected.unwrap_err(), deleted.unwrap_err()] {
                    assert_error(
                        &error,
                        ErrorKind::Unsupported,
                        Outcome::NotSent,
                        &format!("at most 255 parameters, not {number}"),
                    );
                }
            } else {
                assert_eq!(selected.unwrap(), (number as i64, number as i64));
                deleted.unwrap();
            }
            // The connection is still usable.
            assert_eq!(pool.query_row::<(i64,)>("SELECT ?", (5,)).unwrap(), (5,));
        }
        let error = pool.exec("SELECT ?32767", ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Misuse);
        assert_eq!(pool.stats().connects, 1);
    }
    // A batch is refused or sent as a whole.
    let mut batch = Batch::new();
    let marks = vec!["?"; 300].join(", ");
    batch.queue("INSERT INTO t VALUES (1, 1)", ()).unwrap();
    batch
        .queue(format!("DELETE FROM t WHERE id IN ({marks})"), vec![2; 300])
        .unwrap();
    batch
        .queue(
            format!("SELECT id FROM t WHERE id NOT IN ({marks})"),
            vec![2; 300],
        )
        .unwrap();
    batch.queue("INSERT INTO t VALUES (3, 3)", ()).unwrap();
    match db.pool_with("").send_batch(&batch) {
        Err(error) => {
            assert!(db.is_old());
            assert_error(
                &error,
                ErrorKind::Unsupported,
                Outcome::NotSent,
                "statement 2",
            );
            assert_eq!(count(&db, "t"), 0);
        }
        Ok(mut results) => {
            assert!(!db.is_old());
            assert_eq!(results.exec().unwrap().rows_affected, 1);
            assert_eq!(results.exec().unwrap().rows_affected, 0);
            assert_eq!(results.query_row::<(i64,)>().unwrap(), (1,));
            assert_eq!(results.exec().unwrap().rows_affected, 1);
        }
    }
}

/// Runs INSERT … RETURNING in every possible way, after emptying the table `t` of `db`.
fn returning(db: &TestDatabase, pool: &Pool) {
    db.exec("DELETE FROM t", ()).unwrap();
    let insert = "INSERT INTO t (n) VALUES (?), (?) RETURNING id, n";
    let mut batch = Batch::new();
    batch.queue("INSERT INTO t VALUES (100, 100)", ()).unwrap();
    batch.queue(insert, (5, 6)).unwrap();
    if !db.is_new() {
        for error in [
            pool.query(insert, (1, 2)).unwrap_err(),
            pool.exec(insert, (1, 2)).unwrap_err(),
            pool.query_row::<(i64, i64)>(insert, (1, 2)).unwrap_err(),
            pool.send_batch(&batch).unwrap_err(),
        ] {
            assert_error(
                &error,
                ErrorKind::Unsupported,
                Outcome::NotSent,
                "RETURNING",
            );
        }
        assert_eq!(
            count(db, "t"),
            0,
            "nothing was applied, of the batch neither"
        );
        return;
    }
    let rows = pool.query(insert, (1, 2)).unwrap();
    let rows: Vec<_> = rows.typed::<(i64, i64)>().map(Result::unwrap).collect();
    assert_eq!(rows, [(1, 1), (2, 2)]);
    assert_eq!(pool.exec(insert, (3, 4)).unwrap().rows_affected, 2);
    // The statement is applied even if its rows are dropped before their end.
    drop(
        pool.query("UPDATE t SET n = n + 1000 RETURNING n", ())
            .unwrap(),
    );
    let deleted = pool.query_row::<(i64,)>("DELETE FROM t WHERE id = 1 RETURNING n", ());
    assert_eq!(deleted.unwrap(), (1001,));
    let mut results = pool.send_batch(&batch).unwrap();
    results.exec().unwrap();
    assert_eq!(results.query_row::<(i64, i64)>().unwrap(), (101, 5));
    drop(results);
    let sum = db.query_row::<(i64, i64)>("SELECT count(*), sum(n) FROM t", ());
    assert_eq!(sum.unwrap(), (6, 1002 + 1003 + 1004 + 100 + 5 + 6));

    let again = pool.query("INSERT INTO t VALUES (7, 7), (7, 8) RETURNING id", ());
    let error = match again {
        Err(error) => error,
        Ok(mut rows) => loop {
            match rows.next() {
                Ok(row) => assert!(row.is_some(), "the constraint was not checked"),
                Err(error) => break error,
            }
        },
    };
    assert_error(&error, ErrorKind::Constraint, Outcome::Rejected, "UNIQUE");
    assert_eq!(error.code(), Some(1555));
    // The row was written, though it cannot be converted to the requested type.
    let error = pool
        .query_row::<(bool,)>("INSERT INTO t VALUES (8, 8) RETURNING n", ())
        .unwrap_err();
    assert_error(
        &error,
        ErrorKind::Conversion,
        Outcome::Unknown,
        "8 does not fit bool",
    );
    assert_eq!(count(db, "t"), 7);
    assert_eq!(
        db.raw().exec("DELETE FROM t").unwrap().1,
        7,
        "no lock is left"
    );
}

#[test]
fn returning_is_refused_if_it_is_not_replicated() {
    let db = database();
    for cache in [0, 1, 128] {
        // Each time on a connection that has prepared nothing.
        returning(
            &db,
            &db.pool_with(&format!("pool_max_conns=1&statement_cache={cache}")),
        );
    }
    // The connection's first request is a batch on a table that does not exist yet.
    let mut batch = Batch::new();
    batch
        .queue("CREATE TABLE fresh (id INTEGER PRIMARY KEY)", ())
        .unwrap();
    batch
        .queue("INSERT INTO fresh VALUES (7) RETURNING id", ())
        .unwrap();
    let pool = db.pool_with("");
    match pool.send_batch(&batch) {
        Ok(mut results) => {
            assert!(db.is_new());
            results.exec().unwrap();
            assert_eq!(results.query_row::<(i64,)>().unwrap(), (7,));
        }
        Err(error) => {
            assert!(!db.is_new());
            assert_error(
                &error,
                ErrorKind::Unsupported,
                Outcome::NotSent,
                "statement 2",
            );
        }
    }
}

#[test]
fn rows_written_with_returning_are_on_every_node() {
    let mut cluster = Cluster::start(3);
    if !cluster.is_new() {
        return quorate_testing::not_run("RETURNING needs dqlite 1.18.2");
    }
    let url = format!("dqlite://{}/app", cluster.addresses().join(","));
    let pool = Pool::open(&url).unwrap();
    pool.exec("CREATE TABLE t (id INTEGER PRIMARY KEY)", ())
        .unwrap();
    for id in 1..=10 {
        let row = pool.query_row::<(i64,)>("INSERT INTO t VALUES (?) RETURNING id", (id,));
        assert_eq!(row.unwrap(), (id,));
    }
    cluster.kill(cluster.leader());
    cluster.leader();
    assert_eq!(count(&pool, "t"), 10);
}

#[test]
fn rows_through_exec_and_writes_through_query() {
    let db = database();
    db.ping().unwrap();
    for pool in [
        db.pool_with("pool_max_conns=1"),
        db.pool_with("pool_max_conns=1&statement_cache=0"),
    ] {
        db.exec("DELETE FROM t", ()).unwrap();
        assert_eq!(
            result(pool.exec("SELECT 1 UNION SELECT 2", ()).unwrap()),
            (0, 0)
        );
        assert_eq!(result(pool.exec("VALUES (?)", (1,)).unwrap()), (0, 0));
        let mut rows = pool.query("INSERT INTO t VALUES (?, 1)", (1,)).unwrap();
        assert!(rows.columns().is_empty());
        assert!(rows.next().unwrap().is_none());
        rows.close().unwrap();
        let error = pool.query_row::<(i64,)>("INSERT INTO t VALUES (2, 2)", ());
        assert_eq!(error.unwrap_err().kind(), ErrorKind::NoRows);
        let with = "WITH x(n) AS (SELECT 3 UNION SELECT 4) INSERT INTO t (n) SELECT n FROM x";
        assert_eq!(result(pool.exec(with, ()).unwrap()), (4, 2));
        assert!(
            pool.query("CREATE TABLE IF NOT EXISTS u (x)", ())
                .unwrap()
                .next()
                .unwrap()
                .is_none()
        );
        let with = "WITH x(n) AS (SELECT n FROM t) SELECT sum(n) FROM x";
        assert_eq!(pool.query_row::<(i64,)>(with, ()).unwrap(), (10,));
        assert_eq!(pool.stats().connects, 1);
    }
}

#[test]
fn pragmas_run_with_exec_and_query() {
    let db = database();
    db.ping().unwrap();
    // A connection with changed settings does not return to the pool.
    let mut connection = db.acquire().unwrap();
    db.without_connects(|| {
        for (sql, value) in [
            ("PRAGMA user_version", Some(Value::Int(0))),
            ("PRAGMA user_version = 7", None),
            ("PRAGMA user_version", Some(Value::Int(7))),
            ("PRAGMA user_version(8)", None),
            ("PRAGMA user_version", Some(Value::Int(8))),
            ("PRAGMA foreign_keys(on)", None),
            ("PRAGMA foreign_keys", Some(Value::Int(1))),
            ("PRAGMA max_page_count=5000", Some(Value::Int(5000))),
            ("PRAGMA no_such_pragma", None),
            ("PRAGMA table_info(\"a=b\")", None),
            (
                "PRAGMA /* = */ integrity_check",
                Some(Value::Text("ok".into())),
            ),
        ] {
            connection
                .exec(sql, ())
                .unwrap_or_else(|error| panic!("{sql}: {error}"));
            let value_of = connection.query_row::<(Value,)>(sql, ()).optional();
            assert_eq!(value_of.unwrap(), value.map(|value| (value,)), "{sql}");
        }
        let rows = connection.query("PRAGMA table_info(t)", ()).unwrap();
        let names = rows.typed::<(i64, String, String, bool, Value, i64)>();
        let names: Vec<_> = names.map(|row| row.unwrap().1).collect();
        assert_eq!(names, ["id", "n"]);
        let error = connection.exec("PRAGMA", ()).unwrap_err();
        assert_error(
            &error,
            ErrorKind::Database,
            Outcome::Rejected,
            "incomplete input",
        );
    });
}

#[test]
fn session_state_does_not_reach_the_next_user() {
    let db = database();
    let setting = |pool: &Pool| pool.query_row::<i64>("PRAGMA cache_size", ()).unwrap();
    let before = setting(&db);
    let mut connection = db.acquire().unwrap();
    connection.exec("PRAGMA cache_size = 77", ()).unwrap();
    connection
        .exec("CREATE TEMP TABLE left_over (a)", ())
        .unwrap();
    let own: i64 = connection.query_row("PRAGMA cache_size", ()).unwrap();
    assert_eq!(own, 77, "who keeps the connection keeps what it has set");
    drop(connection);
    assert_eq!(setting(&db), before);
    let error = db.exec("INSERT INTO left_over VALUES (1)", ()).unwrap_err();
    assert!(error.message().contains("no such table"), "{error}");

    let mut batch = Batch::new();
    batch.queue("PRAGMA cache_size = 77", ()).unwrap();
    batch.queue("SELECT 1", ()).unwrap();
    drop(db.send_batch(&batch).unwrap());
    assert_eq!(setting(&db), before);
    db.without_connects(|| {
        db.exec("PRAGMA user_version = 3", ()).unwrap();
        let names = db.query("PRAGMA table_info(t)", ()).unwrap();
        assert_eq!(names.typed::<Vec<Value>>().count(), 2);
        assert_eq!(setting(&db), before);
    });
}

#[test]
fn a_database_is_deleted_by_each_method() {
    // Uses its own node, because a mistake would end it.
    let cluster = Cluster::start(1);
    let pool = Pool::open(&format!("dqlite://{}/app", cluster.address(0))).unwrap();
    let sql = "PRAGMA delete_database";
    for method in ["exec", "query", "batch"] {
        pool.exec("CREATE TABLE IF NOT EXISTS t (n)", ()).unwrap();
        let mut connection = pool.acquire().unwrap();
        connection.exec("BEGIN IMMEDIATE", ()).unwrap();
        match method {
            "exec" => drop(connection.exec(sql, ()).unwrap()),
            "query" => assert!(connection.query(sql, ()).unwrap().next().unwrap().is_none()),
            _ => {
                let mut batch = Batch::new();
                batch.queue(sql, ()).unwrap();
                connection.send_batch(&batch).unwrap().exec().unwrap();
            }
        }
        connection.exec("COMMIT", ()).unwrap();
        drop(connection);
        // 1.18.3 introduced the pragma; earlier versions do not know it.
        let tables = pool.query_row::<(i64,)>("SELECT count(*) FROM sqlite_schema", ());
        let left = i64::from(cluster.version() < (1, 18, 3));
        assert_eq!(tables.unwrap(), (left,), "{method}");
    }
}

#[test]
fn explain_runs_nothing() {
    let db = database();
    for sql in [
        "EXPLAIN INSERT INTO t VALUES (1, 1)",
        "EXPLAIN QUERY PLAN SELECT * FROM t",
        "EXPLAIN DELETE FROM t RETURNING n",
    ] {
        // 1.15 to 1.18.1 cannot explain a write.
        if !db.is_old() && !db.is_new() && !sql.contains("SELECT") {
            assert_eq!(db.exec(sql, ()).unwrap_err().code(), Some(100), "{sql}");
            continue;
        }
        let rows = db.query(sql, ()).unwrap();
        assert!(!rows.columns().is_empty(), "{sql}");
        rows.close().unwrap();
        db.exec(sql, ()).unwrap();
    }
    assert_eq!(count(&db, "t"), 0);
}

#[test]
fn a_trigger_is_one_statement_and_attach_is_refused_by_the_server() {
    let db = database();
    let trigger = "CREATE TRIGGER twice AFTER INSERT ON t WHEN new.id < 100 BEGIN
        INSERT INTO t VALUES (new.id + 100, new.n || ';'); -- ; END;
    END;";
    db.exec(trigger, ()).unwrap();
    let insert = db.exec("INSERT INTO t VALUES (1, 'x')", ()).unwrap();
    // The count leaves out the trigger's changes, and the row id is the statement's own.
    assert_eq!(result(insert), (1, 1));
    assert_eq!(count(&db, "t"), 2);
    // On its own pool: an attached database stays with the connection.
    let pool = db.pool_with("");
    let mut connection = pool.acquire().unwrap();
    let error = (connection.exec("ATTACH DATABASE 'other' AS other", ())).unwrap_err();
    let (kind, code, part) = match (db.is_old(), db.is_new()) {
        (true, _) => (ErrorKind::Unsupported, None, "no such database"),
        (_, true) => (ErrorKind::Database, Some(23), "not authorized"),
        _ => (ErrorKind::Database, Some(1), "too many attached databases"),
    };
    assert_error(&error, kind, Outcome::Rejected, part);
    assert_eq!(error.code(), code);
}

#[test]
fn results_count_rows_and_name_the_last_row_id() {
    let db = database();
    let mut connection = db.acquire().unwrap();
    for (sql, expected) in [
        ("INSERT INTO t VALUES (-5, 'a')", (-5, 1)),
        (
            "INSERT INTO t VALUES (-9223372036854775808, 'b')",
            (i64::MIN, 1),
        ),
        (
            "INSERT INTO t VALUES (9223372036854775807, 'c')",
            (i64::MAX, 1),
        ),
        ("INSERT INTO t VALUES (1, 'd'), (2, 'e'), (3, 'f')", (3, 3)),
        ("UPDATE t SET n = n || '!' WHERE id > 0 AND id < 10", (3, 3)),
        ("UPDATE t SET n = 1 WHERE id = 77", (3, 0)),
        ("INSERT OR IGNORE INTO t VALUES (1, 'x')", (3, 0)),
        ("REPLACE INTO t VALUES (2, 'y')", (2, 1)),
        ("DELETE FROM t WHERE id < 0", (2, 2)),
        ("DELETE FROM t", (2, 4)),
    ] {
        let done = connection
            .exec(sql, ())
            .unwrap_or_else(|error| panic!("{sql}: {error}"));
        assert_eq!(result(done), expected, "{sql}");
    }
}

#[test]
fn constraints_are_named_with_both_codes() {
    let db = database();
    db.exec(
        "CREATE TABLE c (a NOT NULL, b CHECK (b > 0), c REFERENCES t (id)); INSERT INTO t VALUES (1, 1)",
        (),
    )
    .unwrap();
    db.without_connects(|| {
        for (sql, code, message) in [
            (
                "INSERT INTO t VALUES (1, 2)",
                1555,
                "UNIQUE constraint failed: t.id",
            ),
            (
                "INSERT INTO t VALUES (2, 1)",
                2067,
                "UNIQUE constraint failed: t.n",
            ),
            (
                "INSERT INTO c VALUES (NULL, 1, 1)",
                1299,
                "NOT NULL constraint failed: c.a",
            ),
            (
                "INSERT INTO c VALUES (1, 0, 1)",
                275,
                "CHECK constraint failed: b > 0",
            ),
            (
                "INSERT INTO c VALUES (1, 1, 99)",
                787,
                "FOREIGN KEY constraint failed",
            ),
        ] {
            let error = db.exec(sql, ()).unwrap_err();
            assert_error(&error, ErrorKind::Constraint, Outcome::Rejected, message);
            assert_eq!(error.message(), message);
            assert_eq!((error.primary_code(), error.code()), (Some(19), Some(code)));
            assert_eq!(error.node(), Some(db.address()));
            assert!(!error.is_retryable());
        }
    });
    assert_eq!((count(&db, "t"), count(&db, "c")), (1, 0));
}

#[test]
fn other_refusals_have_the_text_of_the_server() {
    let db = database();
    db.ping().unwrap();
    db.without_connects(|| {
        for (sql, message) in [
            ("SELEC 1", "near \"SELEC\": syntax error"),
            ("SELECT 'a", "unrecognized token: \"'a\""),
            ("SELECT FROM", "near \"FROM\": syntax error"),
            ("SELECT * FROM nope", "no such table: nope"),
            ("INSERT INTO nope VALUES (1)", "no such table: nope"),
            (
                "INSERT INTO t VALUES (1)",
                "table t has 2 columns but 1 values were supplied",
            ),
            ("CREATE TABLE t (x)", "table t already exists"),
            ("COMMIT", "cannot commit - no transaction is active"),
        ] {
            for error in [
                db.exec(sql, ()).unwrap_err(),
                db.query(sql, ()).unwrap_err(),
            ] {
                assert_error(&error, ErrorKind::Database, Outcome::Rejected, message);
                assert_eq!((error.message(), error.code()), (message, Some(1)), "{sql}");
            }
        }
    });
}

#[test]
fn a_query_that_fails_returns_the_rows_before_the_error() {
    let db = TestDatabase::new("pool_max_conns=1");
    db.exec("CREATE TABLE n (id INTEGER PRIMARY KEY, x)", ())
        .unwrap();
    let fill = "WITH RECURSIVE s(v) AS (SELECT 1 UNION ALL SELECT v + 1 FROM s WHERE v < 2000)
        INSERT INTO n SELECT v, v FROM s";
    db.exec(fill, ()).unwrap();
    for pool in [&*db, &db.pool_with("pool_max_conns=1&statement_cache=0")] {
        for bad in [1, 2, 1000, 2000] {
            db.exec("UPDATE n SET x = id", ()).unwrap();
            db.exec("UPDATE n SET x = ? WHERE id = ?", (i64::MIN, bad))
                .unwrap();
            let sql = "SELECT id, abs(x) FROM n ORDER BY id";
            let mut seen = 0;
            let error = match pool.query(sql, ()) {
                Err(error) => error,
                Ok(mut rows) => loop {
                    match rows.next() {
                        Ok(Some(row)) => {
                            seen += 1;
                            assert_eq!(row.read::<(i64, i64)>().unwrap(), (seen, seen));
                        }
                        Ok(None) => panic!("row {bad} was left out"),
                        Err(error) => {
                            assert!(rows.next().unwrap().is_none(), "nothing follows an error");
                            break error;
                        }
                    }
                },
            };
            assert_error(
                &error,
                ErrorKind::Database,
                Outcome::Rejected,
                "integer overflow",
            );
            assert_eq!(error.code(), Some(1));
            // The server discards the rows of the part in which it fails, about 160 of this size.
            assert!(
                seen < bad && (seen > 0 || bad < 200) && bad - seen < 200,
                "{seen} of {bad}"
            );
            assert!(pool.exec(sql, ()).is_err());
            assert_eq!(count(pool, "n"), 2000);
        }
        assert_eq!(pool.stats().connects, 1);
    }
}

#[test]
fn a_second_writer_is_busy() {
    let db = database();
    let pool = db.pool_with("pool_max_conns=2");
    let mut first = pool.acquire().unwrap();
    let mut second = pool.acquire().unwrap();
    first.exec("BEGIN IMMEDIATE", ()).unwrap();
    for sql in ["BEGIN IMMEDIATE", "INSERT INTO t VALUES (1, 1)"] {
        let error = second.exec(sql, ()).unwrap_err();
        assert_eq!(
            (error.kind(), error.outcome()),
            (ErrorKind::Busy, Outcome::Rejected),
            "{sql}: {error}"
        );
        assert_eq!(error.primary_code(), Some(5));
        assert!(error.is_retryable());
        assert!(!second.in_transaction());
    }
    if db.is_new() {
        // Sent as a text, for which the server returns another error.
        let pool = db.pool_with("statement_cache=0&busy_timeout=0");
        let returning = "INSERT INTO t VALUES (1, 1) RETURNING id";
        let mut batch = Batch::new();
        batch.queue(returning, ()).unwrap();
        for error in [
            pool.query(returning, ()).unwrap_err(),
            pool.send_batch(&batch).unwrap().query().unwrap_err(),
        ] {
            assert_error(&error, ErrorKind::Busy, Outcome::Rejected, "lock");
        }
    }
    // Readers are not blocked.
    assert_eq!(
        second
            .query_row::<(i64,)>("SELECT count(*) FROM t", ())
            .unwrap(),
        (0,)
    );
    first.exec("COMMIT", ()).unwrap();
    second.exec("INSERT INTO t VALUES (1, 1)", ()).unwrap();

    // A reader wants to write after another write: its snapshot is no longer the latest.
    first.exec("BEGIN", ()).unwrap();
    first
        .query_row::<(i64,)>("SELECT count(*) FROM t", ())
        .unwrap();
    second.exec("INSERT INTO t VALUES (2, 2)", ()).unwrap();
    let error = first.exec("INSERT INTO t VALUES (3, 3)", ()).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Busy, Outcome::Rejected),
        "{error}"
    );
    assert_eq!(error.code(), Some(5 | 2 << 8));
    first.exec("ROLLBACK", ()).unwrap();
    assert_eq!(pool.stats().connects, 2);
}

#[test]
fn a_prepared_pragma_does_not_reach_the_next_user() {
    let db = TestDatabase::new("pool_max_conns=1");
    let mut connection = db.acquire().unwrap();
    connection.prepare("PRAGMA foreign_keys = OFF").unwrap();
    drop(connection);
    let (is_on,): (bool,) = db.query_row("PRAGMA foreign_keys", ()).unwrap();
    assert!(is_on);
}

mod linux_calls {
    use super::*;

    #[test]
    fn timed_an_eviction_waits_for_no_acknowledgement() {
        let db = database();
        // Many more texts than the cache holds, directly over TCP, where a response that
        // waits for an acknowledgement waits 40 ms.
        let pool = db.pool_with("pool_max_conns=1&statement_cache=2");
        let ((), time) = timed(|| {
            for number in 0..100 {
                let row = pool.query_row::<(i64,)>(format!("SELECT {}", number % 20), ());
                assert_eq!(row.unwrap(), (number % 20,));
            }
        });
        assert!(time < Duration::from_secs(2), "{time:?}");
        assert_eq!(pool.stats().connects, 1);
    }
}
