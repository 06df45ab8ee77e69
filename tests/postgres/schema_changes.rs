//! Prepared statements whose tables change.

use crate::common::postgres::{PostgresCluster, PostgresOptions};
use quorate::{Batch, ErrorKind, Outcome, Pool, TransactionMode, Value};

/// Starts a server with a table `note`, whose only column `n` is an integer.
fn start() -> (PostgresCluster, Pool) {
    let cluster = PostgresCluster::start(&PostgresOptions::new());
    let pool = Pool::open(&format!(
        "postgres://postgres@{}/postgres",
        cluster.address()
    ))
    .unwrap();
    pool.exec("CREATE TABLE note (n int)", ()).unwrap();
    (cluster, pool)
}

#[test]
fn an_operand_may_get_another_type() {
    let (_cluster, pool) = start();
    let find = "SELECT count(*) FROM note WHERE n = $1";
    let mut connection = pool.acquire().unwrap();
    for kind in ["text", "int USING n::int"] {
        let _ = connection.query_row::<(i64,)>(find, ["1"]).unwrap();
        pool.exec(format!("ALTER TABLE note ALTER n TYPE {kind}"), ())
            .unwrap();
        let (count,) = connection.query_row::<(i64,)>(find, ["1"]).unwrap();
        assert_eq!(count, 0);
    }
    // In a transaction, the whole transaction has to run again.
    pool.exec("ALTER TABLE note ALTER n TYPE text", ()).unwrap();
    let mut runs = 0;
    let count = connection.transaction(TransactionMode::Deferred, |connection| {
        runs += 1;
        connection.query_row::<(i64,)>(find, ["1"])
    });
    assert_eq!((count.unwrap(), runs), ((0,), 2));
}

#[test]
fn many_rows_go_into_a_column_that_has_become_larger() {
    let (_cluster, pool) = start();
    let (insert, large) = ("INSERT INTO note VALUES ($1)", 3_000_000_000_i64);
    for in_transaction in [false, true] {
        let mut connection = pool.acquire().unwrap();
        connection.exec_many(insert, [(1,), (2,)]).unwrap();
        pool.exec("ALTER TABLE note ALTER n TYPE bigint", ())
            .unwrap();
        let written = match in_transaction {
            true => connection.transaction(TransactionMode::Deferred, |connection| {
                connection.exec_many(insert, [(1,), (large,)])
            }),
            false => connection.exec_many(insert, [(1,), (large,)]),
        };
        assert_eq!(written.unwrap(), 2);
        let error = connection.exec_many(insert, [("x",)]).unwrap_err();
        assert_eq!(error.outcome(), Outcome::Rejected, "{error}");
        let error = connection.exec_many(insert, [(1.5,)]).unwrap_err();
        assert_eq!(
            (error.kind(), error.outcome()),
            (ErrorKind::Misuse, Outcome::NotSent)
        );
        pool.exec("TRUNCATE note; ALTER TABLE note ALTER n TYPE int", ())
            .unwrap();
    }
}

#[test]
fn a_batch_may_change_the_schema_that_it_reads() {
    let (_cluster, pool) = start();
    let sql = "CREATE SCHEMA other; CREATE TABLE other.note (a text, b int); \
               INSERT INTO other.note VALUES ('x', 7)";
    pool.exec(sql, ()).unwrap();
    let mut connection = pool.acquire().unwrap();
    let read = "SELECT * FROM note";
    for set in [
        "SET search_path = other",
        "SET LOCAL search_path = other",
        "SELECT set_config('search_path', 'other', false)",
    ] {
        connection.exec("SET search_path = public", ()).unwrap();
        connection.exec(read, ()).unwrap();
        let mut batch = Batch::new();
        for text in ["BEGIN", set, read, "COMMIT"] {
            batch.queue(text, ()).unwrap();
        }
        let mut results = connection.send_batch(&batch).unwrap();
        results.exec().unwrap();
        results.exec().unwrap();
        let row: (String, i32) = results.query_row().unwrap();
        assert_eq!(row, ("x".to_owned(), 7), "{set}");
        results.close().unwrap();
    }
}

/// It would fail each time.
#[test]
fn a_fault_of_the_text_is_not_retried() {
    let (_cluster, pool) = start();
    let body = "BEGIN INSERT INTO note VALUES ('a'::text); RETURN 1; END";
    let function = format!("CREATE FUNCTION faulty() RETURNS int LANGUAGE plpgsql AS $$ {body} $$");
    pool.exec(function, ()).unwrap();
    for text in [
        "INSERT INTO note VALUES ('a'::text)",
        "SELECT n FROM note WHERE n = 'a'::text",
        "SELECT faulty()",
    ] {
        let mut batch = Batch::new();
        batch.queue(text, ()).unwrap();
        for in_batch in [false, true] {
            let mut connection = pool.acquire().unwrap();
            let mut runs = 0;
            let error = connection.transaction(TransactionMode::Deferred, |connection| {
                runs += 1;
                assert!(runs < 5, "{text}");
                match in_batch {
                    true => connection.send_batch(&batch)?.close(),
                    false => connection.exec(text, ()).map(|_| ()),
                }
            });
            let error = error.unwrap_err();
            assert_eq!((error.kind(), runs), (ErrorKind::Database, 1), "{text}");
        }
    }
}

#[test]
fn a_value_is_not_cut_to_the_type_that_its_column_had() {
    let (_cluster, pool) = start();
    let moment = chrono::DateTime::parse_from_rfc3339("2024-01-01T10:30:00+03:00").unwrap();
    let text = |text: &str| Value::Text(text.into());
    let insert = "INSERT INTO wide VALUES ($1)";
    for (old, new, value, stored) in [
        (
            "real",
            "float8",
            Value::Float(0.1234567891234),
            "0.1234567891234",
        ),
        (
            "real[]",
            "float8[]",
            Value::Json("[0.1234567891234]".into()),
            "{0.1234567891234}",
        ),
        (
            "float8",
            "numeric",
            text("0.12345678901234567891"),
            "0.12345678901234567891",
        ),
        (
            "timestamp",
            "timestamptz",
            Value::Timestamp(moment),
            "2024-01-01 07:30:00+00",
        ),
        (
            "timestamp",
            "timestamptz",
            text("2024-01-01 10:30+03"),
            "2024-01-01 07:30:00+00",
        ),
        (
            "date",
            "timestamp",
            text("2024-01-01 10:30"),
            "2024-01-01 10:30:00",
        ),
        ("char(3)", "text", text("a  "), "a  "),
    ] {
        for way in ["exec", "batch", "many rows", "transaction"] {
            pool.exec(
                format!("DROP TABLE IF EXISTS wide; CREATE TABLE wide (a {old})"),
                (),
            )
            .unwrap();
            pool.reset();
            let mut connection = pool.acquire().unwrap();
            connection.exec(insert, [Value::Null]).unwrap();
            pool.exec(
                format!("TRUNCATE wide; ALTER TABLE wide ALTER a TYPE {new}"),
                (),
            )
            .unwrap();
            let mut batch = Batch::new();
            batch.queue(insert, (&value,)).unwrap();
            let done = match way {
                "exec" => connection.exec(insert, (&value,)).map(drop),
                "batch" => connection.send_batch(&batch).unwrap().close(),
                "many rows" => connection.exec_many(insert, [(&value,)]).map(drop),
                _ => connection.transaction(TransactionMode::Deferred, |one| {
                    one.exec(insert, (&value,)).map(drop)
                }),
            };
            done.unwrap();
            let found: String = pool
                .query_row(format!("SELECT format('%s', a) FROM wide -- {new}"), ())
                .unwrap();
            assert_eq!(found, stored, "{old} to {new}, {way}");
        }
    }
}

#[test]
fn each_tenant_has_its_own_types() {
    let (_cluster, pool) = start();
    for name in ["north", "south", "public"] {
        let sql = format!(
            "CREATE SCHEMA IF NOT EXISTS {name}; CREATE TYPE {name}.state AS ENUM ('new'); CREATE TABLE {name}.job (state {name}.state)"
        );
        pool.exec(sql, ()).unwrap();
    }
    let insert = "INSERT INTO job VALUES ($1)";
    let mut batch = Batch::new();
    batch
        .queue("SELECT * FROM job WHERE state = $1", ["new"])
        .unwrap();
    let mut connection = pool.acquire().unwrap();
    for set in [
        "SET LOCAL search_path = @",
        "SELECT set_config('search_path', '@', true)",
        "SET SCHEMA '@'",
    ] {
        for tenant in ["public", "north", "south", "public"] {
            let mut transaction = connection.begin(TransactionMode::Deferred).unwrap();
            if tenant != "public" {
                transaction.exec(set.replace('@', tenant), ()).unwrap();
            }
            for _ in 0..10 {
                transaction.exec(insert, ["new"]).unwrap();
                transaction
                    .exec_many(format!("{insert} "), [["new"], ["new"]])
                    .unwrap();
                assert_eq!(
                    transaction
                        .query_row::<String>("SELECT * FROM job", ())
                        .unwrap(),
                    "new"
                );
                transaction.send_batch(&batch).unwrap().close().unwrap();
            }
            transaction.commit().unwrap();
        }
    }
    let written = pool.query_row::<i64>("SELECT count(*) FROM north.job", ());
    assert_eq!(written.unwrap(), 90);
}

#[test]
fn a_migration_fails_no_transaction_after_a_rollback() {
    let (_cluster, pool) = start();
    let insert = "INSERT INTO note (n) VALUES ($1) RETURNING *";
    let mut connection = pool.acquire().unwrap();
    let new_type = "DROP TABLE note; DROP TYPE IF EXISTS kind; CREATE TYPE kind AS ENUM ('a'); CREATE TABLE note (n kind)";
    for (change, value) in [
        ("SELECT", "1"),
        ("ALTER TABLE note ADD m int", "1"),
        ("ALTER TABLE note ALTER n TYPE text", "a"),
        (new_type, "a"),
        (new_type, "a"),
    ] {
        pool.exec(change, ()).unwrap();
        connection
            .exec("INSERT INTO note (n) VALUES ($1)", [value])
            .unwrap();
        let mut transaction = connection.begin(TransactionMode::Deferred).unwrap();
        transaction.exec("DELETE FROM note", ()).unwrap();
        (0..10).for_each(|_| _ = transaction.exec(insert, [value]).unwrap());
        // No row is that of a subtransaction.
        let own = "SELECT count(*) FROM note WHERE xmin::text = txid_current()::text";
        assert_eq!(transaction.query_row::<i64>(own, ()).unwrap(), 10);
        transaction.rollback().unwrap();
    }
    let mut transaction = connection.begin(TransactionMode::Deferred).unwrap();
    assert_eq!(
        transaction.exec(insert, ["b"]).unwrap_err().sqlstate(),
        Some("22P02")
    );
    transaction.commit().unwrap_err();
}

#[test]
fn a_literal_time_follows_the_time_zone() {
    let (_cluster, pool) = start();
    let mut connection = pool.acquire().unwrap();
    for hours in [0, 3, 0] {
        connection
            .exec(format!("SET TIME ZONE {hours}"), ())
            .unwrap();
        let seconds = connection.query_row::<i64>(
            "SELECT extract(epoch FROM timestamptz '1970-01-01')::int",
            (),
        );
        assert_eq!(seconds.unwrap(), -3600 * hours);
    }
}

#[test]
fn a_new_table_hides_the_one_of_a_cached_statement() {
    let (_cluster, pool) = start();
    let mut connection = pool.acquire().unwrap();
    // The server plans all statements again when a session has its first temporary table.
    connection
        .exec("CREATE TEMP TABLE first (n int)", ())
        .unwrap();
    let insert = "INSERT INTO note VALUES ($1)";
    for create in [
        "CREATE TEMP TABLE note (n int)",
        "DO $$ BEGIN CREATE TEMP TABLE note (n int); END $$",
        "DO 'BEGIN EXECUTE ''create temp table note (n int)''; END'",
        "SELECT 1 AS n INTO TEMP note WHERE false",
        "EXPLAIN ANALYZE CREATE TEMP TABLE note AS SELECT 1 AS n WHERE false",
    ] {
        connection.exec(insert, [1]).unwrap();
        connection.exec(create, ()).unwrap();
        connection.exec(insert, [2]).unwrap();
        let hidden = connection.query_row::<i64>("SELECT count(*) FROM pg_temp.note", ());
        assert_eq!(hidden.unwrap(), 1, "{create}");
        connection.exec("DROP TABLE pg_temp.note", ()).unwrap();
    }
}

#[test]
fn a_string_is_not_read_as_the_type_of_another_tenant() {
    let (_cluster, pool) = start();
    pool.exec("CREATE SCHEMA other; CREATE TABLE other.note (n text)", ())
        .unwrap();
    let mut connection = pool.acquire().unwrap();
    for tenant in ["public", "other"] {
        connection
            .exec(format!("SET search_path = {tenant}"), ())
            .unwrap();
        connection
            .exec("INSERT INTO note VALUES ($1)", ["007"])
            .unwrap();
    }
    assert_eq!(
        pool.query_row::<String>("SELECT n FROM other.note", ())
            .unwrap(),
        "007"
    );
}

#[test]
fn the_strings_of_an_array_stay_whole_once_its_type_is_wider() {
    let (_cluster, pool) = start();
    let (mut connection, mut other) = (pool.acquire().unwrap(), pool.acquire().unwrap());
    let mut tables = (0..).map(|number| format!("t{number}"));
    for (old, new, text) in [
        ("int", "text", "007"),
        ("float8", "numeric", "0.12345678901234567890123"),
        ("char(3)", "text", "a "),
        ("uuid", "text", "{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11}"),
    ] {
        let mut lists = vec![
            quorate::Value::Json(format!("[\"{text}\"]")),
            format!("{{\"{text}\"}}").into(),
        ];
        lists.extend(text.starts_with('0').then(|| format!("{{{text}}}").into()));
        for (list, table) in lists.into_iter().zip(&mut tables) {
            let insert = format!("INSERT INTO {table} VALUES ($1) RETURNING codes[1]::text");
            other
                .exec(format!("CREATE TABLE {table} (codes {old}[])"), ())
                .unwrap();
            connection
                .query_row::<Option<String>>(&insert, ["{}"])
                .unwrap();
            other
                .exec(format!("ALTER TABLE {table} ALTER codes TYPE {new}[]"), ())
                .unwrap();
            assert_eq!(
                connection.query_row::<String>(&insert, [list]).unwrap(),
                text,
                "{table}"
            );
        }
    }
}

#[test]
fn an_error_in_the_check_frees_the_locks_of_its_transaction() {
    let (_cluster, pool) = start();
    let (mut connection, mut other) = (pool.acquire().unwrap(), pool.acquire().unwrap());
    connection.exec("SELECT n FROM note", ()).unwrap();
    other.exec("BEGIN; LOCK note", ()).unwrap();
    connection
        .exec(
            "BEGIN; SET LOCAL lock_timeout = 1; SELECT pg_advisory_xact_lock(1)",
            (),
        )
        .unwrap();
    assert_eq!(
        connection
            .exec("SELECT n FROM note", ())
            .unwrap_err()
            .sqlstate(),
        Some("55P03")
    );
    assert!(
        other
            .query_row::<bool>("SELECT pg_try_advisory_xact_lock(1)", ())
            .unwrap()
    );
    connection.exec("COMMIT", ()).unwrap_err();
}

#[test]
fn a_batch_follows_migrations_for_its_first_runs() {
    let (_cluster, pool) = start();
    for in_transaction in [false, true] {
        let mut connection = pool.acquire().unwrap();
        let sql = format!("INSERT INTO note (n) VALUES ($1) RETURNING *, {in_transaction}");
        let mut batch = Batch::new();
        batch.queue(&sql, [1]).unwrap();
        let mut run = || {
            if in_transaction {
                connection.exec("BEGIN", ()).unwrap();
            }
            connection.send_batch(&batch).unwrap().close().unwrap();
            if in_transaction {
                connection.exec("COMMIT", ()).unwrap();
            }
            let name = "SELECT name FROM pg_prepared_statements WHERE statement = $1";
            connection.query_row::<String>(name, [&sql]).unwrap()
        };
        for round in 0..6 {
            pool.exec(
                format!("ALTER TABLE note ADD {in_transaction}{round} int"),
                (),
            )
            .unwrap();
            run();
        }
        assert_eq!(run(), run());
    }
}

#[test]
fn a_transaction_whose_first_statement_is_prepared_again_is_undone_whole() {
    let (_cluster, pool) = start();
    pool.exec("CREATE TABLE keys (n real UNIQUE)", ()).unwrap();
    let insert = "INSERT INTO keys VALUES ($1)";
    pool.exec(insert, [1.5]).unwrap();
    // A `real` does not hold the first value.
    let done = pool.transaction(TransactionMode::Deferred, |tx| {
        tx.exec(insert, [0.1])?;
        tx.exec(insert, [1.5])
    });
    assert_eq!(done.unwrap_err().outcome(), Outcome::Rejected);
}
