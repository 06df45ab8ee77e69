//! Transactions that end by something other than their own commit: nothing is written twice, nothing is applied
//! outside of them, and no connection returns to the pool with one open.

use std::thread;
use std::time::Duration;

use crate::common::cluster::Cluster;
use crate::common::database::{TestDatabase, assert_error};
use crate::common::proxy::{Direction, Proxy};
use crate::common::wait_for;
use quorate::{Batch, Connection, Error, ErrorKind, Outcome, Pool, Result, TransactionMode};

const SOON: Duration = Duration::from_secs(15);

fn database() -> TestDatabase {
    let db = TestDatabase::new("pool_max_conns=1");
    db.exec("CREATE TABLE t (id INTEGER PRIMARY KEY)", ())
        .unwrap();
    db.exec("CREATE TABLE log (n INTEGER)", ()).unwrap();
    db
}

fn count(pool: &Pool) -> i64 {
    pool.query_row::<(i64,)>("SELECT count(*) FROM log", ())
        .unwrap()
        .0
}

/// Makes the server roll the transaction back, as INSERT OR ROLLBACK does.
fn collide(connection: &mut Connection) {
    connection.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    let error = connection
        .exec("INSERT OR ROLLBACK INTO t VALUES (1)", ())
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Constraint);
}

fn busy() -> Error {
    Error::new(ErrorKind::Busy, "the body wants to be repeated")
}

#[test]
fn an_open_savepoint_does_not_reach_the_next_user() {
    let db = database();
    let other = db.pool_with("pool_max_conns=1&busy_timeout=0");
    for text in [
        "SAVEPOINT a; SAVEPOINT b; INSERT INTO log VALUES (1); RELEASE b",
        "SAVEPOINT a; INSERT INTO log VALUES (1); ROLLBACK TO a",
    ] {
        let mut connection = db.acquire().unwrap();
        connection.exec(text, ()).unwrap();
        assert!(connection.in_transaction(), "{text}");
        drop(connection);
        other.exec("DELETE FROM log", ()).unwrap();
        assert_eq!(count(&db), 0, "{text}");
    }
    db.without_connects(|| {
        db.exec("SAVEPOINT a; INSERT INTO log VALUES (1); RELEASE a", ())
            .unwrap()
    });
    assert_eq!(count(&other), 1);
}

#[test]
fn nothing_is_applied_outside_of_a_transaction_that_the_server_has_ended() {
    let db = database();
    let insert = "INSERT INTO log VALUES (1)";
    let mut transaction = db.begin(TransactionMode::Immediate).unwrap();
    collide(&mut transaction);
    let text = "the server has ended the transaction";
    let error = transaction.exec(insert, ()).unwrap_err();
    assert_error(&error, ErrorKind::Database, Outcome::NotSent, text);
    let error = transaction.query(insert, ()).unwrap_err();
    assert_error(&error, ErrorKind::Database, Outcome::NotSent, text);
    let error = transaction.commit().unwrap_err();
    assert_error(&error, ErrorKind::Database, Outcome::NotSent, text);

    for end in ["commit", "rollback", "drop"] {
        let mut transaction = db.begin(TransactionMode::Immediate).unwrap();
        collide(&mut transaction);
        match end {
            "commit" => {
                let error = transaction.commit().unwrap_err();
                assert_error(&error, ErrorKind::Database, Outcome::NotSent, text);
            }
            "rollback" => transaction.rollback().unwrap(),
            _ => drop(transaction),
        }
    }
    assert_eq!(count(&db), 0);
    db.exec(insert, ()).unwrap();
    assert_eq!(count(&db), 1);
}

#[test]
fn every_call_that_sends_a_rollback_ends_such_a_transaction() {
    let db = database();
    let calls: [fn(&mut Connection); 4] = [
        |one| assert!(one.query("ROLLBACK", ()).unwrap().columns().is_empty()),
        |one| {
            let error = one.query_row::<i64>("rollback;", ()).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::NoRows);
        },
        |one| {
            assert_eq!(
                one.execute("ROLLBACK; DELETE FROM log WHERE n = ?", [1])
                    .unwrap(),
                0
            )
        },
        |one| {
            let mut batch = Batch::new();
            batch.queue("ROLLBACK", ()).unwrap();
            one.send_batch(&batch).unwrap().close().unwrap();
        },
    ];
    let mut connection = db.acquire().unwrap();
    for call in calls {
        connection.exec("BEGIN", ()).unwrap();
        collide(&mut connection);
        call(&mut connection);
        assert!(!connection.in_transaction());
    }
}

#[test]
fn an_error_that_leaves_the_transaction_open_closes_no_connection() {
    let db = database();
    db.without_connects(|| {
        let mut transaction = db.begin(TransactionMode::Immediate).unwrap();
        transaction.exec("INSERT INTO t VALUES (1)", ()).unwrap();
        transaction
            .exec("INSERT INTO t VALUES (1)", ())
            .unwrap_err();
        transaction.exec("INSERT INTO log VALUES (1)", ()).unwrap();
        transaction.commit().unwrap();
    });
    assert_eq!(count(&db), 1);
}

#[test]
fn a_body_that_was_applied_in_part_is_not_retried() {
    let db = database();
    let mut runs = 0;
    let result: Result<()> = db.transaction(TransactionMode::Immediate, |connection| {
        runs += 1;
        if runs == 1 {
            collide(connection);
            let mut batch = Batch::new();
            batch.queue("INSERT INTO log VALUES (1)", ()).unwrap();
            connection.send_batch(&batch)?.close()?;
        }
        Err(busy())
    });
    assert_eq!(runs, 1);
    assert_error(
        &result.unwrap_err(),
        ErrorKind::Database,
        Outcome::NotSent,
        "the server has ended the transaction",
    );
    assert_eq!(count(&db), 0);
}

#[test]
fn nothing_is_applied_after_a_batch_with_unread_errors() {
    let db = database();
    let mut batch = Batch::new();
    batch.queue("INSERT INTO t VALUES (1)", ()).unwrap();
    batch
        .queue("INSERT OR ROLLBACK INTO t VALUES (1)", ())
        .unwrap();
    for and_more in [false, true] {
        if and_more {
            batch.queue("INSERT INTO log VALUES (1)", ()).unwrap();
        }
        let mut transaction = db.begin(TransactionMode::Immediate).unwrap();
        drop(transaction.send_batch(&batch).unwrap());
        let insert = "INSERT INTO log VALUES (2)";
        let error = transaction.exec(insert, ()).unwrap_err();
        let text = "nothing of it was applied";
        assert_error(&error, ErrorKind::Database, Outcome::NotSent, text);
        drop(transaction);
        assert_eq!(count(&db), 0);
    }
}

#[test]
fn a_body_that_began_a_transaction_of_its_own_is_not_retried() {
    let db = database();
    let bodies: [&[&str]; 3] = [
        &["COMMIT", "BEGIN"],
        &["END; BEGIN"],
        &["ROLLBACK", "BEGIN"],
    ];
    for statements in bodies {
        let mut runs = 0;
        let result: Result<()> = db.transaction(TransactionMode::Immediate, |connection| {
            runs += 1;
            connection.exec("INSERT INTO log VALUES (1)", ())?;
            for sql in statements {
                connection.exec(sql, ())?;
            }
            if runs < 3 { Err(busy()) } else { Ok(()) }
        });
        assert_eq!(result.unwrap_err().kind(), ErrorKind::Busy);
        assert_eq!(runs, 1, "{statements:?} was run again");
    }
    assert_eq!(count(&db), 2);
}

/// Runs `commit` in the body of a transaction. The COMMIT that it sends reaches
/// the server, but the response is lost.
fn with_lost_commit(commit: impl Fn(&mut Connection) -> Result<()>) {
    let cluster = Cluster::start(1);
    let proxy = Proxy::start(cluster.address(0));
    let direct = Pool::open(&format!("dqlite://{}/app", cluster.address(0))).unwrap();
    direct.exec("CREATE TABLE log (n INTEGER)", ()).unwrap();
    let mut config =
        quorate::Config::parse(&format!("dqlite://{}/app", cluster.address(0))).unwrap();
    let through = proxy.address().to_owned();
    config.set_dial(move |_, _| std::net::TcpStream::connect(&through).map(Into::into));
    let pool = Pool::with_config(config).unwrap();

    let mut runs = 0;
    let result: Result<()> =
        pool.within(SOON)
            .transaction(TransactionMode::Immediate, |connection| {
                runs += 1;
                connection.exec("INSERT INTO log VALUES (1)", ())?;
                if runs > 1 {
                    return Ok(());
                }
                // Otherwise the response to their preparation would be lost.
                for sql in ["COMMIT", "END"] {
                    connection.prepare(sql)?;
                }
                proxy.delay(Direction::ToClient, Duration::from_secs(60));
                thread::scope(|scope| {
                    scope.spawn(|| {
                        wait_for("the commit is applied", SOON, || {
                            (count(&direct) == 1).then_some(())
                        });
                        proxy.reset();
                        proxy.delay(Direction::ToClient, Duration::ZERO);
                    });
                    commit(connection)
                })
            });
    let error = result.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
    assert_eq!((runs, count(&direct)), (1, 1), "{error}");
}

#[test]
fn a_body_whose_own_commit_had_no_response_is_not_retried() {
    with_lost_commit(|connection| connection.exec("COMMIT", ()).map(drop));
    with_lost_commit(|connection| connection.query("END", ()).map(drop));
    with_lost_commit(|connection| {
        let mut batch = Batch::new();
        batch.queue("COMMIT", ()).unwrap();
        connection.send_batch(&batch)?.close()
    });
    // The body hides the error, so the transaction's own commit must report the unknown outcome.
    with_lost_commit(|connection| {
        connection.exec("COMMIT", ()).unwrap_err();
        Ok(())
    });
}

#[test]
fn a_released_savepoint_ends_the_transaction_that_it_began() {
    let db = TestDatabase::new("pool_max_conns=1");
    db.exec("CREATE TABLE u (n UNIQUE)", ()).unwrap();
    let mut connection = db.acquire().unwrap();
    for (statements, is_open) in [
        (
            &["SAVEPOINT a", "INSERT INTO u VALUES (1)", "RELEASE \"A\""][..],
            false,
        ),
        (&["SAVEPOINT a", "SAVEPOINT b", "RELEASE b"], true),
        (&["ROLLBACK TO a", "release savepoint a"], false),
        (
            &["SAVEPOINT a", "SAVEPOINT b", "SAVEPOINT a", "RELEASE a"],
            true,
        ),
        (&["RELEASE a"], false),
        (&["BEGIN", "SAVEPOINT a", "RELEASE a"], true),
        (&["COMMIT"], false),
        // The names in a text of several are not known, so the transaction counts as open until it is ended.
        (
            &["SAVEPOINT a; SAVEPOINT b", "RELEASE b; SELECT 1 WHERE 0"],
            true,
        ),
        (&["ROLLBACK"], false),
    ] {
        for sql in statements {
            connection.exec(sql, ()).unwrap();
        }
        assert_eq!(connection.in_transaction(), is_open, "{statements:?}");
    }
    connection
        .begin(TransactionMode::Immediate)
        .unwrap()
        .commit()
        .unwrap();
}

#[test]
fn a_batch_that_ends_its_own_transaction_leaves_none_open() {
    let db = TestDatabase::new("pool_max_conns=1");
    db.exec("CREATE TABLE u (n UNIQUE)", ()).unwrap();
    let mut connection = db.acquire().unwrap();
    for end in ["COMMIT", "ROLLBACK"] {
        for reads in [true, false] {
            let mut batch = Batch::new();
            for sql in [
                "BEGIN",
                "INSERT INTO u VALUES (1)",
                "INSERT INTO u VALUES (1)",
                end,
            ] {
                batch.queue(sql, ()).unwrap();
            }
            let mut results = connection.send_batch(&batch).unwrap();
            while reads && results.left() > 0 {
                let _ = results.exec();
            }
            drop(results);
            let count = connection.query_row::<(i64,)>("SELECT count(*) FROM u", ());
            assert_eq!(count.unwrap(), (0,), "{end} {reads}");
            assert!(!connection.in_transaction(), "{end} {reads}");
        }
    }
}
