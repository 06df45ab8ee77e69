//! The native protocol: a session outlasts its statements, and the node tells what they have left.

use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::thread;
use std::time::Duration;

use quorate::{
    Batch, Config, Connection, Error, ErrorKind, Outcome, Pool, TransactionMode, ValueRef,
};

use crate::common::TempDir;
use crate::common::cluster::Cluster;
use crate::common::database::TestDatabase;
use crate::common::proxy::Proxy;
use crate::common::tap::Tap;

const NUMBERS: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)";

/// Runs a test on a connection that has a setting and a temporary table, over TCP and in a directory, and checks that it
/// still has both.
fn in_session(test: impl Fn(&mut Connection)) {
    in_session_with("", |connection, _| test(connection));
}

fn in_session_with(options: &str, test: impl Fn(&mut Connection, &Pool)) {
    let (cluster, directory) = (Cluster::start(1), TempDir::new());
    if !cluster.has_own_engine() {
        return quorate_testing::not_run("it needs the engine");
    }
    let places = [
        cluster.address(0).to_string(),
        directory.path().display().to_string(),
    ];
    for place in places {
        let pool = Pool::open(&format!("dqlite://{place}/test?timeout=60s&{options}")).unwrap();
        let mut connection = pool.acquire().unwrap();
        for sql in [
            "CREATE TABLE t (a UNIQUE)",
            "CREATE TEMP TABLE own AS SELECT 7 AS a",
            "PRAGMA recursive_triggers = on",
        ] {
            connection.exec(sql, ()).unwrap();
        }
        test(&mut connection, &pool);
        let state = "SELECT a, recursive_triggers FROM own, pragma_recursive_triggers";
        let state: (i64, i64) = connection.query_row(state, ()).unwrap();
        assert_eq!(state, (7, 1), "{place}");
    }
}

fn count(connection: &mut Connection) -> i64 {
    let (count,) = connection.query_row("SELECT count(*) FROM t", ()).unwrap();
    count
}

/// Makes a call that never ends by itself, and ends it by a cancel or by its deadline.
fn ended(
    connection: &mut Connection,
    by: ErrorKind,
    call: impl FnOnce(&mut Connection) -> Result<(), Error>,
) -> Error {
    let error = error_of_ended(connection, by, call);
    assert_eq!(error.kind(), by, "{error}");
    error
}

/// The same, for a call that may report what it has waited for.
fn error_of_ended(
    connection: &mut Connection,
    by: ErrorKind,
    call: impl FnOnce(&mut Connection) -> Result<(), Error>,
) -> Error {
    let (handle, brief) = (connection.cancel_handle(), Duration::from_millis(100));
    connection.set_timeout((by == ErrorKind::Timeout).then_some(brief));
    let (done, is_done) = std::sync::mpsc::channel::<()>();
    let error = thread::scope(|scope| {
        scope.spawn(move || {
            let is_running = || is_done.recv_timeout(brief).is_err();
            while is_running() {
                if by == ErrorKind::Cancelled {
                    handle.cancel();
                }
            }
        });
        let ended = call(connection);
        done.send(()).unwrap();
        ended.unwrap_err()
    });
    connection.set_timeout(None);
    error
}

const ENDS: [ErrorKind; 2] = [ErrorKind::Cancelled, ErrorKind::Timeout];

#[test]
fn a_query_that_is_ended_leaves_its_transaction() {
    let queries = [
        format!("{NUMBERS} SELECT count(*) FROM n"),
        format!("{NUMBERS} SELECT i FROM n"),
        format!("{NUMBERS} SELECT hex(zeroblob(i % 5000)) AS a FROM n WHERE a = 'x'"),
        format!("{NUMBERS} SELECT i FROM n WHERE i REGEXP 'x'"),
    ];
    in_session(|connection| {
        let mut rows = 0;
        for (sql, by) in queries.iter().flat_map(|sql| ENDS.map(|by| (sql, by))) {
            ended(connection, by, |one| one.exec(sql, ()).map(drop));
            connection.exec("BEGIN", ()).unwrap();
            connection
                .exec("INSERT INTO t VALUES (?)", (rows,))
                .unwrap();
            let error = ended(connection, by, |one| one.exec(sql, ()).map(drop));
            assert_ne!(error.outcome(), Outcome::Unknown, "{sql}: {error}");
            if by == ErrorKind::Timeout {
                assert!(error.message().contains("is still open"), "{error}");
            }
            connection.exec("COMMIT", ()).unwrap();
            rows += 1;
            assert_eq!(count(connection), rows, "{sql}");
        }
    });
}

#[test]
fn timed_a_write_that_is_ended_takes_its_transaction_along_and_nothing_runs_outside_of_that() {
    let write = format!("{NUMBERS} INSERT INTO t SELECT i FROM n WHERE i < 9");
    let mut batch = Batch::new();
    batch.queue(&write, ()).unwrap();
    batch.queue("INSERT INTO t VALUES (-1)", ()).unwrap();
    batch.queue("COMMIT", ()).unwrap();
    in_session(|connection| {
        for (form, by) in (0..4).flat_map(|form| ENDS.map(|by| (form, by))) {
            let run = |one: &mut Connection| match form {
                0 => one.exec(&write, ()).map(drop),
                1 => one.exec(format!("{write} RETURNING a"), ()).map(drop),
                2 => one
                    .exec(format!("{write}; INSERT INTO t VALUES (-1)"), ())
                    .map(drop),
                _ => one.send_batch(&batch)?.close(),
            };
            ended(connection, by, run);
            assert_eq!(count(connection), 0, "{form} {by:?}");
            connection.exec("BEGIN", ()).unwrap();
            connection.exec("INSERT INTO t VALUES (0)", ()).unwrap();
            // On a busy machine, the node may stop it before it has begun, and keep the transaction.
            ended(connection, by, run);
            let _ = connection.exec("INSERT INTO t VALUES (-2)", ());
            connection.exec("ROLLBACK", ()).unwrap();
            assert_eq!(count(connection), 0, "{form} {by:?}");
        }
    });
}

#[test]
fn timed_with_receipts_a_stop_keeps_the_session_and_no_part_of_a_batch_follows_a_stop() {
    let write = format!("{NUMBERS} INSERT INTO t SELECT i FROM n WHERE i < 9");
    let mut batch = Batch::new();
    for sql in [&write, "SAVEPOINT a", "INSERT INTO t VALUES (-1)"] {
        batch.queue(sql, ()).unwrap();
    }
    in_session_with("exactly_once=on", |connection, _| {
        connection.exec("INSERT INTO t VALUES (0)", ()).unwrap();
        for by in ENDS {
            for sql in [write.clone(), format!("{write} RETURNING a")] {
                ended(connection, by, |one| one.exec(&sql, ()).map(drop));
                assert_eq!(count(connection), 1, "{sql} {by:?}");
            }
            connection.exec("BEGIN IMMEDIATE", ()).unwrap();
            ended(connection, by, |one| {
                one.send_batch(&batch)?.exec().map(drop)
            });
            connection.exec("ROLLBACK", ()).unwrap();
            assert_eq!(count(connection), 1, "{by:?}");
        }
    });
}

/// Has another connection write, while the one that was stopped is not used.
fn assert_unlocked(pool: &Pool) {
    pool.exec("DELETE FROM t WHERE 0", ()).unwrap();
}

#[test]
fn rows_that_nobody_reads_keep_no_lock_after_the_deadline() {
    // They are more than the sockets take.
    let write =
        format!("{NUMBERS} INSERT INTO t SELECT i FROM n LIMIT 12 RETURNING zeroblob(2000000)");
    let mut batch = Batch::new();
    let rows = format!("{NUMBERS} SELECT zeroblob(2000000) FROM n");
    for sql in ["INSERT INTO t VALUES (1)", &rows, "COMMIT"] {
        batch.queue(sql, ()).unwrap();
    }
    in_session_with("busy_timeout=60s", |connection, pool| {
        for in_batch in [false, true] {
            connection.exec("BEGIN IMMEDIATE", ()).unwrap();
            let brief = Duration::from_millis(200);
            connection.set_deadline(Some(quorate::Deadline::after(brief)));
            let mut read_late = || {
                if in_batch {
                    let results = connection.send_batch(&batch)?;
                    thread::sleep(brief);
                    return results.close();
                }
                let rows = connection.query(&write, ())?;
                thread::sleep(brief);
                rows.close()
            };
            let error = read_late().unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Timeout, "{error}");
            connection.set_deadline(None);
            if error.outcome() != Outcome::NotSent {
                assert_unlocked(pool);
            }
            connection.exec("ROLLBACK", ()).unwrap();
            assert_eq!(count(connection), 0);
        }
    });
}

#[test]
fn a_long_batch_is_stopped_and_no_request_runs_that_was_sent_in_part() {
    let write = format!("{NUMBERS} INSERT INTO t SELECT i FROM n WHERE i < 9");
    in_session_with("busy_timeout=60s", |connection, pool| {
        // The first fits into the sockets, and the others do not.
        for (count_behind, size) in [(3000, 1), (2000, 10_000), (1, 20_000_000)] {
            let mut batch = Batch::new();
            batch.queue(&write, ()).unwrap();
            for _ in 0..count_behind {
                let value = vec![0_u8; size];
                batch.queue("REPLACE INTO t VALUES (?)", (value,)).unwrap();
            }
            for by in ENDS {
                ended(connection, by, |one| one.send_batch(&batch)?.close());
                assert_unlocked(pool);
                assert_eq!(count(connection), 0, "{size} {by:?}");
            }
        }
    });
}

#[test]
fn timed_a_cancelled_write_learns_that_it_was_not_applied() {
    let write = format!("{NUMBERS} INSERT INTO t SELECT i FROM n WHERE i < 9");
    for options in ["busy_timeout=60s", "busy_timeout=60s&exactly_once=on"] {
        in_session_with(options, |connection, pool| {
            connection.exec("INSERT INTO t VALUES (0)", ()).unwrap();
            let mut cancel = |sql: &str| {
                let run = |one: &mut Connection| one.exec(sql, ()).map(drop);
                let error = error_of_ended(connection, ErrorKind::Cancelled, run);
                assert_ne!(error.outcome(), Outcome::Unknown, "{sql}: {error}");
            };
            cancel(&write);
            let mut holder = pool.acquire().unwrap();
            holder.exec("BEGIN IMMEDIATE", ()).unwrap();
            cancel("INSERT INTO t VALUES (-1)");
            cancel("BEGIN IMMEDIATE");
            holder.exec("COMMIT", ()).unwrap();
            assert!(!connection.in_transaction());
            assert_eq!(count(connection), 1);
        });
    }
}

#[test]
fn dropping_a_transaction_that_sqlite_has_ended_keeps_the_session() {
    let write = format!("{NUMBERS} INSERT INTO t SELECT i FROM n WHERE i < 9");
    let in_transaction = |one: &mut Connection, sql: &str| {
        let mut transaction = one.begin(TransactionMode::Immediate)?;
        transaction.exec(sql, ()).map(drop)
    };
    in_session(|connection| {
        let conflict = "INSERT OR ROLLBACK INTO t VALUES (1), (1)";
        in_transaction(connection, conflict).unwrap_err();
        for by in ENDS {
            ended(connection, by, |one| in_transaction(one, &write));
        }
        assert_eq!(count(connection), 0);
    });
}

#[test]
fn a_script_discards_the_rows_of_its_writes() {
    in_session(|connection| {
        let script = format!(
            "{NUMBERS} INSERT INTO t SELECT i FROM n LIMIT 5000 RETURNING a; DELETE FROM t WHERE a > 2 RETURNING a"
        );
        assert_eq!(connection.exec(script, ()).unwrap().rows_affected, 4998);
        assert_eq!(count(connection), 2);
    });
}

#[test]
fn rows_without_an_end_can_be_closed() {
    in_session(|connection| {
        for (read, statement) in [
            (0, "BEGIN"),
            (1, "INSERT INTO t VALUES (1)"),
            (20_000, "COMMIT"),
        ] {
            let mut rows = connection
                .query(format!("{NUMBERS} SELECT i FROM n"), ())
                .unwrap();
            for number in 1..=read {
                assert_eq!(rows.next().unwrap().unwrap().get::<i64>(0).unwrap(), number);
            }
            rows.close().unwrap();
            connection.exec(statement, ()).unwrap();
        }
        assert_eq!(count(connection), 1);
    });
}

#[test]
fn no_statement_of_a_batch_runs_after_its_transaction_has_ended() {
    in_session(|connection| {
        connection.exec("BEGIN", ()).unwrap();
        let mut batch = Batch::new();
        for value in [1, 1, 2] {
            batch
                .queue("INSERT OR ROLLBACK INTO t VALUES (?)", (value,))
                .unwrap();
        }
        let error = connection.send_batch(&batch).unwrap().close().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Constraint, "{error}");
        connection.exec("ROLLBACK", ()).unwrap();
        assert_eq!(count(connection), 0);
    });
}

#[test]
fn a_script_that_fails_amid_its_transaction_keeps_the_session() {
    in_session(|connection| {
        let script = "BEGIN; INSERT INTO t VALUES (1); INSERT INTO t VALUES (1); SAVEPOINT more";
        connection.exec(script, ()).unwrap_err();
        assert!(!connection.in_transaction());
        assert_eq!(count(connection), 0);
    });
}

#[test]
fn each_value_comes_back_from_each_column_with_the_declared_type() {
    use ValueRef::{Blob, Float, Int, Null, Text};
    let values = [
        Null,
        Int(7),
        Float(1.5),
        Text(""),
        Text("a\0b"),
        Text("\0"),
        Blob(b""),
        Blob(b"\0"),
    ];
    in_session(|connection| {
        for declared in ["BOOLEAN", "timestamp", "DATE", "DECIMAL(10, 2)", ""] {
            let create = format!("DROP TABLE t; CREATE TABLE t (a {declared})");
            connection.exec(create, ()).unwrap();
            for value in values {
                let insert = "REPLACE INTO t (rowid, a) VALUES (5, ?) RETURNING a, +a";
                for (sql, params) in [(insert, &[value][..]), ("SELECT a, +a FROM t", &[])] {
                    let mut rows = connection.query(sql, params).unwrap();
                    let types = [0, 1].map(|index| rows.columns().declared_type(index));
                    assert_eq!(types, [Some(declared), Some("")], "{sql}");
                    let row = rows.next().unwrap().unwrap();
                    assert_eq!(row.value(1).unwrap(), value, "{declared}: {sql}");
                    match value {
                        // In a column of times it is read as one.
                        Int(number) => assert_eq!(row.get::<i64>(0).unwrap(), number),
                        _ => assert_eq!(row.value(0).unwrap(), value, "{declared}: {sql}"),
                    }
                    assert!(rows.next().unwrap().is_none());
                    assert_eq!(
                        rows.result().last_insert_id,
                        if sql == insert { 5 } else { 0 }
                    );
                }
            }
        }
    });
}

#[test]
fn a_statement_whose_rows_were_closed_early_sends_only_the_first_ones() {
    let cluster = Cluster::start(1);
    if !cluster.has_own_engine() {
        return quorate_testing::not_run("it needs the engine");
    }
    let proxy = Proxy::start(cluster.address(0));
    // Otherwise the pool's thread reads the list of nodes at some time, over a connection that the proxy counts too.
    let url = format!("dqlite://{}/test?refresh=off", cluster.address(0));
    let mut config = Config::parse(&url).unwrap();
    let address = proxy.address().to_owned();
    config.set_dial(move |_: &str, _| TcpStream::connect(&address).map(OwnedFd::from));
    let pool = Pool::with_config(config).unwrap();
    let sql = format!("{NUMBERS} SELECT i FROM n LIMIT ?");
    let first = || assert_eq!(pool.query_row::<(i64,)>(&sql, (-1,)).unwrap(), (1,));
    // The node sends these rows until it is stopped. Endless ones could fill the sockets with more than a drop has time to read.
    assert_eq!(pool.query_row::<(i64,)>(&sql, (10_000,)).unwrap(), (1,));
    let before = proxy.stats();
    (0..20).for_each(|_| first());
    let after = proxy.stats();
    assert!(after.bytes_to_client - before.bytes_to_client < 20 * 2 * 4096);
    assert_eq!(after.connections, 1);
    // SQLite refuses this beside a statement that is still parked.
    pool.exec("VACUUM", ()).unwrap();
    for count in [100_000, 3] {
        first();
        let numbers = pool.query(&sql, (count,)).unwrap().typed::<(i64,)>();
        assert!(numbers.map(|row| row.unwrap().0).eq(1..=count));
    }
}

/// Only the native protocol has declared types. The bits are `KNOWS_BATCHES` and `KNOWS_CHANGES`.
#[test]
fn a_node_with_a_part_of_the_protocol_is_used_without_it() {
    let db = TestDatabase::new("");
    if !db.has_own_engine() {
        return quorate_testing::not_run("it needs the engine");
    }
    db.exec("CREATE TABLE t (a INT)", ()).unwrap();
    for (hidden, declared) in [(0, Some("INT")), (512, None), (1024, None)] {
        let pool = db.pool_through(&Tap::hiding(hidden), "");
        assert_eq!(pool.execute("INSERT INTO t VALUES (1)", ()).unwrap(), 1);
        let rows = pool.query("SELECT a FROM t", ()).unwrap();
        assert_eq!(rows.columns().declared_type(0), declared, "{hidden}");
    }
}
