//! COPY and LISTEN on a real PostgreSQL, beyond what the conformance suite asks of all languages.

use std::io::{BufRead, Write};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use crate::common::postgres::{Auth, DEADLINE, PostgresCluster, PostgresOptions};
use crate::common::proxy::Proxy;
use crate::common::wait_for;
use quorate::{Config, Deadline, Error, ErrorKind, Outcome, Pool, TransactionMode, Value};

fn start() -> PostgresCluster {
    PostgresCluster::start(&PostgresOptions::new().tls().user("app", "", Auth::Trust))
}

fn config(address: &str, options: &str) -> Config {
    Config::parse(&format!("postgres://app@{address}/postgres?{options}")).unwrap()
}

fn open(address: &str, options: &str) -> Pool {
    Pool::with_config(config(address, options)).unwrap()
}

fn count(pool: &Pool, table: &str) -> i64 {
    pool.query_row(format!("SELECT count(*) FROM {table}"), ())
        .unwrap()
}

#[track_caller]
fn assert_misuse(error: Error, part: &str) {
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Misuse, Outcome::NotSent)
    );
    assert!(error.message().contains(part), "{error}");
}

#[test]
fn the_outcome_is_true_wherever_the_connection_is_cut() {
    let cluster = start();
    let direct = open(&cluster.address(), "");
    direct.exec("CREATE TABLE t (id int, v text)", ()).unwrap();
    let proxy = Proxy::start(&cluster.address());
    for once in ["off", "on"] {
        let pool = open(
            proxy.address(),
            &format!("sslmode=disable&exactly_once={once}"),
        );
        let mut failures = 0;
        for cut in (0..).step_by(3) {
            direct.exec("DELETE FROM t", ()).unwrap();
            // The first may meet the connection that was cut last.
            pool.ping().or_else(|_| pool.ping()).unwrap();
            proxy.cut_after(cut);
            let copied = pool.copy_rows("t").and_then(|mut copy| {
                (0..3).try_for_each(|id| copy.write_row((id, "text")))?;
                copy.finish()
            });
            // The lock waits for a session that still copies.
            direct.exec("BEGIN; LOCK t; COMMIT", ()).unwrap();
            match (&copied, count(&direct, "t")) {
                (Ok(3), 3) => {}
                (Err(error), 3) if error.outcome() == Outcome::Unknown && once == "off" => {}
                (Err(error), 0) if error.outcome() != Outcome::Unknown || once == "off" => {}
                wrong => panic!("cut after {cut} bytes: {wrong:?}"),
            }
            failures += usize::from(copied.is_err());
            if proxy.is_armed() {
                break;
            }
        }
        assert!(failures > 5, "{failures}");
        proxy.cut_after(u64::MAX);
    }
}

#[test]
fn notices_are_read_while_data_is_sent() {
    let cluster = start();
    let (mut config, notices) = (
        config(&cluster.address(), "sslmode=require"),
        Arc::new(AtomicUsize::new(0)),
    );
    let counted = Arc::clone(&notices);
    config.set_notice(move |_| {
        counted.fetch_add(1, Ordering::Relaxed);
    });
    let pool = Pool::with_config(config).unwrap();
    let create = "CREATE TABLE t (v text); \
        CREATE FUNCTION echo() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE '%', NEW.v; RETURN NULL; END $$; \
        CREATE TRIGGER echo BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION echo()";
    pool.exec(create, ()).unwrap();
    // More than the buffers of both sockets hold.
    let (mut copy, text) = (pool.copy_rows("t").unwrap(), "x".repeat(100_000));
    (0..200).for_each(|_| copy.write_row((&text,)).unwrap());
    assert_eq!(copy.finish().unwrap(), 0);
    assert_eq!(notices.load(Ordering::Relaxed), 200);
}

#[test]
fn a_panic_of_the_function_for_notices_does_not_hide_the_result() {
    let cluster = start();
    let mut config = config(&cluster.address(), "");
    config.set_notice(|_| panic!("in the function for notices"));
    let pool = Pool::with_config(config).unwrap();
    let write = "DO $$ BEGIN RAISE NOTICE 'before'; CREATE TABLE t AS SELECT 1; END $$";
    pool.exec(write, ()).unwrap();
    assert_eq!(count(&pool, "t"), 1);
}

#[test]
fn a_copy_or_a_transaction_that_gets_no_connection_is_reported() {
    let mut config = config("127.0.0.1:1", "");
    let seen = Arc::<Mutex<Vec<_>>>::default();
    let kept = Arc::clone(&seen);
    config.set_statement_hook(move |report| kept.lock().unwrap().push(report.sql.to_owned()));
    let pool = Pool::with_config(config).unwrap();
    pool.close().unwrap();
    pool.copy_in("COPY a FROM STDIN").unwrap_err();
    pool.copy_rows("b").unwrap_err();
    pool.copy_out("COPY c TO STDOUT").unwrap_err();
    pool.begin(TransactionMode::Configured).unwrap_err();
    let expected = [
        "COPY a FROM STDIN",
        "COPY b\nFROM STDIN",
        "COPY c TO STDOUT",
        "BEGIN",
    ];
    assert_eq!(*seen.lock().unwrap(), expected);
}

#[test]
fn a_copy_that_has_failed_cannot_be_finished() {
    let cluster = start();
    let pool = open(&cluster.address(), "options=-c%20TimeZone=CET");
    let create = "CREATE TABLE t (v text); CREATE TABLE z (at timestamptz); \
        CREATE TABLE g (a int, b int GENERATED ALWAYS AS (a) STORED); CREATE TABLE i (v interval, a int[])";
    pool.exec(create, ()).unwrap();
    let mut connection = pool.acquire().unwrap();
    for (sql, part) in [
        ("COPY t FROM STDIN CSV", "without options"),
        ("COPY g FROM STDIN", "generated columns"),
        ("COPY z FROM STDIN BINARY", "needs an offset"),
        ("COPY i (v) FROM STDIN BINARY", "only written as text"),
        ("COPY i (a) FROM STDIN BINARY", "pass a list"),
    ] {
        let mut copy = connection.copy_in(sql).unwrap();
        assert_misuse(copy.write_row(("2024-02-29 12:00",)).unwrap_err(), part);
        assert!(copy.write_all(b"1\n").is_err());
        assert_misuse(copy.finish().unwrap_err(), part);
    }
    assert_misuse(
        connection.copy_in("COPY t TO STDOUT").unwrap_err(),
        "writes data",
    );
    assert_misuse(
        connection.copy_out("COPY t FROM STDIN").unwrap_err(),
        "reads data",
    );

    let handle = connection.cancel_handle();
    let mut copy = connection.copy_rows("t").unwrap();
    copy.write_row(("a",)).unwrap();
    handle.cancel();
    let error = copy.write_row(("b",)).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Cancelled, Outcome::NotSent)
    );
    assert_eq!(copy.finish().unwrap_err().kind(), ErrorKind::Cancelled);

    let mut copy = connection.copy_rows("i").unwrap();
    copy.write_row(("1 day", Value::Json("[1, null]".into())))
        .unwrap();
    assert_eq!(copy.finish().unwrap(), 1);
    assert_eq!(connection.copy_rows("z").unwrap().finish().unwrap(), 0);
    let row: String = connection.query_row("SELECT i::text FROM i", ()).unwrap();
    assert_eq!((&*row, count(&pool, "t")), (r#"("1 day","{1,NULL}")"#, 0));
}

#[test]
fn a_reader_that_is_dropped_leaves_a_usable_connection() {
    let cluster = start();
    let pool = open(&cluster.address(), "pool_max_conns=1");
    let endless = pool.copy_out("COPY (SELECT generate_series(1, 1e15)) TO STDOUT");
    assert_eq!(
        endless.unwrap().lines().nth(99_999).unwrap().unwrap(),
        "100000"
    );
    let mut transaction = pool.begin(TransactionMode::Configured).unwrap();
    transaction.exec("CREATE TABLE t AS SELECT 1", ()).unwrap();
    drop(
        transaction
            .copy_out("COPY (SELECT generate_series(1, 9000)) TO STDOUT")
            .unwrap(),
    );
    transaction.commit().unwrap();
    assert_eq!(count(&pool, "t"), 1);
}

#[test]
fn a_wait_for_notifications_ends_with_a_cancellation_or_with_its_pool() {
    let cluster = start();
    let pool = open(&cluster.address(), "");
    let mut connection = pool.acquire().unwrap();
    connection.listen("news").unwrap();
    let handle = connection.cancel_handle();
    thread::scope(|scope| {
        let waiting = scope.spawn(|| connection.wait_for_notification(Deadline::NONE));
        while !waiting.is_finished() {
            handle.cancel();
            thread::yield_now();
        }
        assert_eq!(
            waiting.join().unwrap().unwrap_err().kind(),
            ErrorKind::Cancelled
        );
    });
    pool.exec("NOTIFY news, 'kept'", ()).unwrap();
    let next = connection.notifications().blocking_iter().next().unwrap();
    assert_eq!(next.unwrap().payload(), "kept");
    let waiting = thread::spawn(move || connection.wait_for_notification(Deadline::NONE));
    pool.close().unwrap();
    assert_eq!(
        waiting.join().unwrap().unwrap_err().kind(),
        ErrorKind::Closed
    );
}

#[test]
fn no_change_of_a_type_comes_between_the_question_and_the_rows() {
    let cluster = start();
    let pool = open(&cluster.address(), "");
    pool.exec("CREATE TABLE t (n int)", ()).unwrap();
    let await_waiting = |sessions| {
        let waiting = "pg_locks WHERE NOT granted";
        wait_for("the lock", DEADLINE, || {
            (count(&pool, waiting) == sessions).then_some(())
        });
    };
    let mut holder = pool.acquire().unwrap();
    holder.exec("BEGIN; LOCK t", ()).unwrap();
    // A wait that is given up leaves no lock behind, and neither does a question that fails.
    let soon = pool.within(std::time::Duration::from_millis(100));
    assert_eq!(soon.copy_rows("t").unwrap_err().outcome(), Outcome::NotSent);
    await_waiting(0);
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut copy = pool.copy_rows("t").unwrap();
            copy.write_row((5,)).unwrap();
            copy.finish().unwrap();
        });
        await_waiting(1);
        scope.spawn(|| pool.exec("ALTER TABLE t ALTER n TYPE real", ()).unwrap());
        await_waiting(2);
        holder.exec("COMMIT", ()).unwrap();
    });
    assert_eq!(cluster.sql("TABLE t"), "5");
    let error = holder.copy_rows("t (missing)").unwrap_err();
    assert_eq!(error.outcome(), Outcome::Rejected, "{error}");
    cluster.sql("BEGIN; LOCK t NOWAIT; COMMIT");
    holder.exec("SELECT 1", ()).unwrap();
}

#[test]
fn both_formats_store_what_a_parameter_does() {
    let cluster = start();
    let pool = open(&cluster.address(), "");
    let text = |text: &str| Value::Text(text.into());
    let halfway = 1.0 + f64::from(f32::EPSILON) / 2.0;
    for (kind, value) in [
        ("int2", text(" 12 ")),
        ("int8", text("\t-12\r\n")),
        ("real", text(" 2.5")),
        ("numeric", text("2.50 ")),
        ("date", text(" 2024-02-29 ")),
        ("timestamptz", text(" 2024-02-29 12:00:00+01 ")),
        ("text", text(" 12 ")),
        ("bool", text("tr")),
        ("bool", text(" OF ")),
        ("numeric", Value::Float(-0.0)),
        ("numeric", Value::Float(2.0)),
        ("real", Value::Float(halfway)),
    ] {
        let create = format!("DROP TABLE IF EXISTS t; CREATE TABLE t (v {kind})");
        pool.exec(create, ()).unwrap();
        pool.exec("INSERT INTO t VALUES ($1)", (&value,)).unwrap();
        for format in ["text", "binary"] {
            let sql = format!("COPY t FROM STDIN (FORMAT {format})");
            let mut copy = pool.copy_in(sql).unwrap();
            copy.write_row((&value,)).unwrap();
            copy.finish().unwrap();
        }
        let stored = "SELECT count(*), count(DISTINCT v::text) FROM t";
        let stored: (i64, i64) = pool.query_row(stored, ()).unwrap();
        assert_eq!(stored, (3, 1), "{kind}, {value:?}");
    }
}
