//! What is reported of statements that write although their text does not say so, and of those that commit in the middle.

use std::time::Duration;

use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use quorate::{Batch, ErrorKind, Outcome, Pool, TransactionMode};

/// Starts a server with a table `note`, and a function `put` that inserts into it.
fn start() -> (PostgresCluster, Pool) {
    let cluster = PostgresCluster::start(&PostgresOptions::new().user("app", "", Auth::Trust));
    let pool = Pool::open(&format!("postgres://app@{}/postgres", cluster.address())).unwrap();
    pool.exec("CREATE TABLE note (n int)", ()).unwrap();
    let put = "CREATE FUNCTION put(n int) RETURNS int LANGUAGE sql AS 'INSERT INTO note VALUES ($1) RETURNING n'";
    pool.exec(put, ()).unwrap();
    (cluster, pool)
}

fn count(pool: &Pool) -> i64 {
    let (count,) = pool.query_row("SELECT count(*) FROM note", ()).unwrap();
    count
}

#[test]
fn a_query_that_writes_is_read_to_its_end() {
    let (_cluster, pool) = start();
    let (first,) = pool
        .query_row::<(i32,)>("SELECT put(n) FROM generate_series(1, 20000) AS n", ())
        .unwrap();
    assert_eq!((first, count(&pool)), (1, 20000));
    // What was written stays, whatever the program makes of the rows.
    let error = pool.query_row::<(bool,)>("SELECT put(7)", ()).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Conversion, Outcome::Unknown)
    );
    let none = "WITH a AS (INSERT INTO note VALUES (1) RETURNING n) SELECT n FROM a WHERE n > 5";
    let error = pool.query_row::<(i32,)>(none, ()).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::NoRows, Outcome::Unknown)
    );
    assert_eq!(count(&pool), 20002);
    // Neither the text nor the number of rows shows that nothing was written.
    let hidden = "CREATE VIEW hidden AS SELECT put(8) AS n OFFSET 0";
    pool.exec(hidden, ()).unwrap();
    let error = pool.query_row::<(i32,)>("SELECT n FROM hidden WHERE n < 0", ());
    let error = error.unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome(), count(&pool)),
        (ErrorKind::NoRows, Outcome::Unknown, 20003)
    );
    // A constraint that is checked at the end undoes it.
    pool.exec(
        "ALTER TABLE note ADD CONSTRAINT one UNIQUE (n) DEFERRABLE INITIALLY DEFERRED",
        (),
    )
    .unwrap_err();
    pool.exec(
        "DELETE FROM note; ALTER TABLE note ADD UNIQUE (n) DEFERRABLE INITIALLY DEFERRED",
        (),
    )
    .unwrap();
    pool.exec("SELECT put(1)", ()).unwrap();
    let error = pool.query_row::<(i32,)>("SELECT put(1)", ()).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Constraint, Outcome::Rejected)
    );
}

#[test]
fn a_statement_that_commits_in_the_middle_is_unknown() {
    let (_cluster, pool) = start();
    let body = "BEGIN INSERT INTO note VALUES (1); COMMIT; RAISE EXCEPTION 'late' USING ERRCODE = '40001'; END";
    pool.exec(
        format!("CREATE PROCEDURE job() LANGUAGE plpgsql AS $$ {body} $$"),
        (),
    )
    .unwrap();
    for (runs, text) in [
        (1, "CALL job()".to_owned()),
        (2, format!("DO $$ {body} $$")),
    ] {
        let error = pool.exec(&text, ()).unwrap_err();
        assert_eq!(error.outcome(), Outcome::Unknown, "{text}");
        assert!(!error.is_retryable(), "{text}");
        let mut batch = Batch::new();
        batch.queue(&*text, ()).unwrap();
        let error = pool.send_batch(&batch).unwrap().exec().unwrap_err();
        assert_eq!(
            (error.outcome(), count(&pool)),
            (Outcome::Unknown, 2 * runs),
            "{text}"
        );
    }
    // In a transaction, nothing can be committed.
    let mut transaction = pool.begin(TransactionMode::Deferred).unwrap();
    let error = transaction.exec("CALL job()", ()).unwrap_err();
    assert_eq!(error.outcome(), Outcome::Rejected);
}

/// These errors look like those of an outdated statement, which is otherwise run again.
#[test]
fn a_partly_committed_statement_is_not_retried() {
    let (_cluster, pool) = start();
    let parts = [
        (
            "fails",
            "EXECUTE 'INSERT INTO note SELECT $1' USING 'a'::text",
        ),
        ("raises", "RAISE EXCEPTION 'late' USING ERRCODE = '26000'"),
    ];
    for (runs, (name, fault)) in (1..).zip(parts) {
        let sql = format!(
            "CREATE PROCEDURE {name}(n int) LANGUAGE plpgsql AS \
             $$ BEGIN INSERT INTO note VALUES (n); COMMIT; {fault}; END $$"
        );
        pool.exec(sql, ()).unwrap();
        let call = format!("CALL {name}($1)");
        let error = pool.exec(&call, [1]).unwrap_err();
        assert_eq!(
            (error.outcome(), count(&pool)),
            (Outcome::Unknown, 2 * runs - 1),
            "{name}"
        );
        let mut batch = Batch::new();
        batch.queue(&*call, [1]).unwrap();
        let error = pool.send_batch(&batch).unwrap().exec().unwrap_err();
        assert_eq!(
            (error.outcome(), error.is_retryable(), count(&pool)),
            (Outcome::Unknown, false, 2 * runs),
            "{name}"
        );
    }
}

#[test]
fn none_of_many_rows_is_written_if_one_fails() {
    let (_cluster, pool) = start();
    pool.exec("ALTER TABLE note ADD UNIQUE (n)", ()).unwrap();
    let mut connection = pool.acquire().unwrap();
    let insert = "INSERT INTO note VALUES ($1)";
    let error = connection.exec_many(insert, [(1,), (1,)]).unwrap_err();
    assert_eq!((error.outcome(), count(&pool)), (Outcome::Rejected, 0));
    assert!(error.message().starts_with("row 2: "), "{error}");
    assert_eq!(connection.exec_many(insert, [(1,)]).unwrap(), 1);
    assert_eq!(count(&pool), 1);
    let mut transaction = connection.begin(TransactionMode::Deferred).unwrap();
    let error = transaction.exec_many(insert, [(2,), (1,)]).unwrap_err();
    assert_eq!(error.outcome(), Outcome::Rejected);
}

#[test]
fn the_changed_rows_are_counted_and_no_others() {
    let (_cluster, pool) = start();
    let two = "INSERT INTO note VALUES (1), (2) RETURNING n";
    for (text, expected) in [
        (two, 2),
        ("SELECT 1; INSERT INTO note VALUES (1), (2)", 2),
        ("SELECT n FROM note", 0),
        ("WITH a AS (SELECT n FROM note) SELECT n FROM a", 0),
        ("TABLE note", 0),
    ] {
        assert_eq!(
            pool.exec(text, ()).unwrap().rows_affected,
            expected,
            "{text}"
        );
    }
    let mut batch = Batch::new();
    for text in [
        two,
        "SELECT put(1) FROM generate_series(1, 3) AS n",
        "SELECT n FROM note",
    ] {
        batch.queue(text, ()).unwrap();
    }
    let mut results = pool.send_batch(&batch).unwrap();
    let all: Vec<_> = (0..3)
        .map(|_| results.exec().unwrap().rows_affected)
        .collect();
    assert_eq!(all, [2, 0, 0]);
    let many = pool
        .acquire()
        .unwrap()
        .exec_many("INSERT INTO note VALUES ($1) RETURNING n", [(1,), (2,)]);
    assert_eq!(many.unwrap(), 2);
}

#[test]
fn a_column_may_get_another_type_after_a_statement_was_prepared() {
    let (_cluster, pool) = start();
    let mut connection = pool.acquire().unwrap();
    let (insert, find) = (
        "INSERT INTO note VALUES ($1)",
        "SELECT count(*) FROM note WHERE n = $1",
    );
    connection.exec(insert, [1_i64]).unwrap();
    let _ = connection.query_row::<(i64,)>(find, [1_i64]).unwrap();
    pool.exec("ALTER TABLE note ALTER n TYPE bigint", ())
        .unwrap();
    connection.exec(insert, [3_000_000_000_i64]).unwrap();
    assert_eq!(
        connection
            .query_row::<(i64,)>(find, [3_000_000_000_i64])
            .unwrap(),
        (1,)
    );
    let name = "INSERT INTO note (name) VALUES ($1)";
    pool.exec("ALTER TABLE note ADD name text", ()).unwrap();
    connection.exec(name, ["5"]).unwrap();
    pool.exec("ALTER TABLE note ALTER name TYPE int USING name::int", ())
        .unwrap();
    connection.exec(name, ["6"]).unwrap();
    // A value that does not fit the type is refused as before.
    let error = connection.exec(insert, [true]).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Misuse, Outcome::NotSent)
    );
}

#[test]
fn a_transaction_is_retried_after_another_session_has_changed_its_table() {
    let (_cluster, pool) = start();
    let read = "SELECT * FROM note";
    let mut connection = pool.acquire().unwrap();
    connection.exec(read, ()).unwrap();
    pool.exec("ALTER TABLE note ADD a int", ()).unwrap();
    let mut runs = 0;
    let columns = connection.transaction(TransactionMode::Deferred, |connection| {
        runs += 1;
        Ok(connection.query(read, ())?.columns().len())
    });
    assert_eq!((columns.unwrap(), runs), (2, 2));
}

/// The server holds a cancellation back while it commits, and raises it at the next line of its log.
#[test]
fn a_commit_that_a_cancellation_meets_is_not_rejected() {
    let options = PostgresOptions::new()
        .user("app", "", Auth::Trust)
        .setting("fsync", "on")
        .setting("synchronous_commit", "on")
        .setting("commit_delay", "100000")
        .setting("commit_siblings", "0")
        .setting("log_min_duration_statement", "20");
    let cluster = PostgresCluster::start(&options);
    let pool = Pool::open(&format!("postgres://app@{}/postgres", cluster.address())).unwrap();
    pool.exec("CREATE TABLE note (n int)", ()).unwrap();
    for text in ["COMMIT", "COMMIT AND CHAIN", "SELECT 1; COMMIT; SELECT 2"] {
        let mut connection = pool.acquire().unwrap();
        connection
            .exec("BEGIN; INSERT INTO note VALUES (1)", ())
            .unwrap();
        let before = count(&pool);
        connection.set_timeout(Some(Duration::from_millis(40)));
        let done = connection.exec(text, ());
        // Waits for the end of that transaction.
        drop(connection);
        pool.exec("BEGIN; LOCK note; COMMIT", ()).unwrap();
        let is_denied = done.is_err_and(|error| error.outcome() != Outcome::Unknown);
        assert!(!is_denied || count(&pool) == before, "{text}");
    }
}

#[test]
fn an_error_is_rejected_only_with_a_proof() {
    let options = PostgresOptions::new()
        .user("app", "", Auth::Trust)
        .setting("max_prepared_transactions", "1");
    let cluster = PostgresCluster::start(&options);
    let pool = Pool::open(&format!("postgres://app@{}/postgres", cluster.address())).unwrap();
    let schema =
        "CREATE TABLE note (n int); CREATE TABLE once (n int UNIQUE DEFERRABLE INITIALLY DEFERRED);
        CREATE PROCEDURE job(INOUT r int) LANGUAGE plpgsql AS
        $$ BEGIN INSERT INTO note VALUES (1); COMMIT; INSERT INTO once VALUES (1), (1); END $$";
    pool.exec(schema, ()).unwrap();
    let (rejected, unknown) = (Outcome::Rejected, Outcome::Unknown);
    for (text, outcome) in [
        ("INSERT INTO once VALUES (1), (1)", rejected),
        (
            "INSERT INTO note VALUES (1); INSERT INTO once VALUES (1), (1)",
            rejected,
        ),
        (
            "BEGIN; INSERT INTO note VALUES (1); SELECT 1 / 0; COMMIT",
            rejected,
        ),
        ("BEGIN; INSERT INTO once VALUES (1), (1); COMMIT", rejected),
        (
            "BEGIN; INSERT INTO note VALUES (1); COMMIT; SELEKT",
            rejected,
        ),
        ("CALL missing()", rejected),
        ("DO $$ BEGIN COMMIT; SELEKT; END $$", rejected),
        ("CREATE INDEX CONCURRENTLY ON missing (n)", rejected),
        ("DROP DATABASE missing", rejected),
        ("DO $$ BEGIN RAISE SQLSTATE '40003'; END $$", unknown),
        (
            "INSERT INTO note VALUES (1); COMMIT AND CHAIN; SELECT 1 / 0",
            rejected,
        ),
        (
            "BEGIN; INSERT INTO note VALUES (1); COMMIT AND CHAIN; SELECT 1 / 0; COMMIT",
            unknown,
        ),
        (
            "INSERT INTO note VALUES (1); PREPARE TRANSACTION 'a'; SELECT 1 / 0",
            unknown,
        ),
    ] {
        let before = count(&pool);
        let error = pool.exec(text, ()).unwrap_err();
        assert_eq!(
            (error.outcome(), error.is_retryable()),
            (outcome, false),
            "{text}: {error}"
        );
        assert!(outcome == unknown || count(&pool) == before, "{text}");
    }
    let error = pool.query_row::<(i32,)>("CALL job(0)", ()).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Constraint, unknown)
    );
}

/// The server analyses such a statement only when it runs it, and then reports what an outdated statement would.
#[test]
fn a_mistake_in_a_definition_is_not_retried() {
    let (_cluster, pool) = start();
    let mut runs = 0;
    let done = pool.transaction(TransactionMode::Deferred, |transaction| {
        runs += 1;
        transaction
            .query("CREATE VIEW a AS SELECT missing(1)", ())?
            .close()
    });
    let error = done.unwrap_err();
    assert_eq!(
        (error.kind(), error.is_retryable(), runs),
        (ErrorKind::Database, false, 1)
    );
}

fn start_as_superuser() -> (PostgresCluster, Pool) {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    let url = format!("postgres://postgres@{}/postgres", cluster.address());
    (cluster, Pool::open(&url).unwrap())
}

#[test]
fn a_command_that_has_committed_a_part_is_not_rejected() {
    let (cluster, pool) = start_as_superuser();
    cluster.sql(
        "CREATE ROLE owner; CREATE TABLE search (words text); INSERT INTO search VALUES ('two words');
         CREATE FUNCTION closed(text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 1; END';
         CREATE TABLE indexed AS TABLE search; CREATE INDEX taken ON indexed (closed(words));
         CREATE TABLE first AS TABLE search; CREATE TABLE second AS TABLE search;
         ALTER TABLE search OWNER TO owner; ALTER TABLE indexed OWNER TO owner; REVOKE ALL ON FUNCTION closed FROM public",
    );
    let parts = "SELECT (SELECT count(*) FROM pg_index WHERE NOT indisvalid)
        + (SELECT count(*) FROM pg_stats WHERE tablename IN ('first', 'second'))";
    let parts = || pool.query_row::<i64>(parts, ()).unwrap();
    for (sql, outcome) in [
        (
            "CREATE INDEX CONCURRENTLY ON search (to_tsquery('english', words))",
            Outcome::Unknown,
        ),
        (
            "CREATE INDEX CONCURRENTLY ON search (closed(words))",
            Outcome::Unknown,
        ),
        ("REINDEX INDEX CONCURRENTLY taken", Outcome::Unknown),
        ("ANALYZE first, indexed", Outcome::Unknown),
        ("VACUUM ANALYZE second, search (missing)", Outcome::Unknown),
        (
            "CREATE INDEX CONCURRENTLY ON search (missing)",
            Outcome::Rejected,
        ),
        (
            "CREATE INDEX CONCURRENTLY ON search USING missing (words)",
            Outcome::Rejected,
        ),
        (
            "CREATE INDEX CONCURRENTLY ON search (missing(words))",
            Outcome::Rejected,
        ),
        (
            "CREATE INDEX CONCURRENTLY taken ON search (words)",
            Outcome::Rejected,
        ),
        ("DROP INDEX CONCURRENTLY missing", Outcome::Rejected),
        ("VACUUM first, missing.search", Outcome::Rejected),
    ] {
        let before = parts();
        let error = pool.exec(sql, ()).unwrap_err();
        assert_eq!(error.outcome(), outcome, "{sql}: {error}");
        assert_eq!(parts() > before, outcome == Outcome::Unknown, "{sql}");
    }
}

#[test]
fn a_commit_that_one_of_two_foreign_servers_refuses_is_not_rejected() {
    let (cluster, pool) = start_as_superuser();
    cluster.sql("CREATE EXTENSION postgres_fdw");
    let address = cluster.address();
    let (host, port) = address.rsplit_once(':').unwrap();
    for (name, taken) in [("a", "(1), (3)"), ("b", "(2), (4)")] {
        let create = format!(
            "CREATE SERVER {name} FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '{host}', port '{port}', dbname 'postgres');
             CREATE USER MAPPING FOR CURRENT_USER SERVER {name};
             CREATE TABLE own_{name} (n int UNIQUE DEFERRABLE INITIALLY DEFERRED); INSERT INTO own_{name} VALUES {taken};
             CREATE FOREIGN TABLE {name} (n int) SERVER {name} OPTIONS (table_name 'own_{name}')"
        );
        pool.exec(create, ()).unwrap();
    }
    let both = "WITH one AS (INSERT INTO a VALUES ($1)) INSERT INTO b VALUES ($1)";
    for n in 1..=4 {
        let error = match n {
            1 | 2 => pool.exec(both, (n,)),
            _ => pool.transaction(TransactionMode::Deferred, |tx| tx.exec(both, (n,))),
        };
        assert_eq!(error.unwrap_err().outcome(), Outcome::Unknown, "{n}");
    }
    let rows = "SELECT (SELECT count(*) FROM own_a) + (SELECT count(*) FROM own_b)";
    assert_eq!(cluster.sql(rows), "6");
}
