//! The option `exactly_once` on real servers, beyond its cases in the conformance suite.

use std::net::TcpStream;
use std::time::Duration;

use quorate::{Batch, Config, ErrorKind, Outcome, Pool, TransactionMode};

use crate::common::cluster::Cluster;
use crate::common::database::assert_error;
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use crate::common::proxy::{Direction, Proxy};
use crate::common::wait_for;

const LONG: Duration = Duration::from_secs(60);
pub(crate) const INSERT: &str = "INSERT INTO t VALUES (?)";
pub(crate) const OPTIONS: &str = "exactly_once=on&placeholders=question&timeout=60s";

pub(crate) fn count(pool: &Pool, what: &str) -> i64 {
    pool.query_row(format!("SELECT count(*) FROM {what}"), ())
        .unwrap()
}

pub(crate) fn postgres_url(server: &PostgresCluster, user: &str) -> String {
    format!(
        "postgres://{user}:secret@{}/postgres?{OPTIONS}",
        server.address()
    )
}

pub(crate) fn start_postgres() -> PostgresCluster {
    let options = PostgresOptions::new().with_standbys();
    let options = options
        .user("app", "secret", Auth::Scram)
        .user("guest", "secret", Auth::Scram);
    let server = PostgresCluster::start(&options);
    server.sql(
        "REVOKE CREATE ON SCHEMA public FROM PUBLIC, guest; GRANT ALL ON SCHEMA public TO app",
    );
    server
}

/// Runs `test` with the address and the connection string of each database, which has the table `t`.
pub(crate) fn on_both(test: impl Fn(&str, &str)) {
    let (cluster, postgres) = (Cluster::start(1), start_postgres());
    let dqlite = format!("dqlite://{}/app?{OPTIONS}", cluster.address(0));
    for (address, url) in [
        (cluster.address(0).to_owned(), dqlite),
        (postgres.address(), postgres_url(&postgres, "app")),
    ] {
        let pool = Pool::open(&url.replace("exactly_once=on", "exactly_once=off")).unwrap();
        pool.exec("CREATE TABLE t (n int UNIQUE)", ()).unwrap();
        test(&address, &url);
    }
}

#[test]
fn the_table_follows_the_connections_and_is_made_again() {
    on_both(|_, url| {
        let other = Pool::open(&url.replace("exactly_once=on", "exactly_once=off")).unwrap();
        other
            .query("SELECT * FROM quorate_receipts", ())
            .unwrap_err();
        let pool = Pool::open(&format!("{url}&pool_max_conns=2")).unwrap();
        for n in 0..10 {
            assert_eq!(pool.execute(INSERT, [n]).unwrap(), 1);
            pool.reset();
        }
        assert_eq!(count(&other, "quorate_receipts"), 2);
        pool.exec(INSERT, [10]).unwrap();
        other.exec("DROP TABLE quorate_receipts", ()).unwrap();
        pool.exec(INSERT, [11]).unwrap();
        assert_eq!(count(&other, "t"), 12);
        other
            .exec(
                "INSERT INTO quorate_receipts VALUES (1, 1, '', 0, 1000)",
                (),
            )
            .unwrap();
        pool.close().unwrap();
        let next = Pool::open(url).unwrap();
        next.exec(INSERT, [12]).unwrap();
        assert_eq!(
            count(&other, "quorate_receipts WHERE id = 1"),
            0,
            "it has expired"
        );
        next.close().unwrap();
        // A removal that takes long is left to the expiry.
        assert!(matches!(count(&other, "quorate_receipts"), 0 | 2 | 8 | 10));
    });
}

#[test]
fn errors_batches_and_transactions_are_as_without_the_option() {
    on_both(|_, url| {
        let pool = Pool::open(&format!("{url}&pool_max_conns=1")).unwrap();
        let mut batch = Batch::new();
        let texts = [
            "INSERT INTO t VALUES (1)",
            "INSERT INTO t VALUES (1)",
            "BEGIN",
            "INSERT INTO t VALUES (2), (3)",
            "SELECT count(*) FROM t",
            "COMMIT",
            "BEGIN",
            "DELETE FROM t",
            "ROLLBACK",
            "SELECT count(*) FROM t",
        ];
        texts.iter().for_each(|sql| batch.queue(*sql, ()).unwrap());
        let mut results = pool.send_batch(&batch).unwrap();
        for (index, sql) in texts.iter().enumerate() {
            match index {
                1 => assert_error(
                    &results.exec().unwrap_err(),
                    ErrorKind::Constraint,
                    Outcome::Rejected,
                    "",
                ),
                4 | 9 => assert_eq!(results.query_row::<i64>().unwrap(), 3),
                _ => drop(results.exec().expect(sql)),
            }
        }
        drop(results);
        let error = pool.exec("INSERT INTO t VALUES (4), (1)", ()).unwrap_err();
        assert_error(&error, ErrorKind::Constraint, Outcome::Rejected, "");
        let error = pool.exec(INSERT, ()).unwrap_err();
        assert_eq!(
            (error.kind(), error.outcome()),
            (ErrorKind::Misuse, Outcome::NotSent)
        );
        pool.exec("VACUUM", ()).unwrap();
        pool.transaction(TransactionMode::Deferred, |tx| {
            tx.query_row::<i64>("SELECT 1", ())
        })
        .unwrap();
        assert_eq!((count(&pool, "t"), pool.stats().connects), (3, 1));
    });
}

#[test]
fn a_fault_in_one_statement_keeps_the_whole_batch_from_being_sent() {
    on_both(|_, url| {
        let pool = Pool::open(&format!("{url}&pool_max_conns=1")).unwrap();
        for faulty in 0..3 {
            let mut batch = Batch::new();
            for index in 0..3 {
                match index == faulty {
                    true => batch.queue(INSERT, (index, index)).unwrap(),
                    false => batch.queue(INSERT, (index,)).unwrap(),
                }
            }
            let error = pool.send_batch(&batch).map(drop).unwrap_err();
            let named = format!("statement {} of the batch", faulty + 1);
            assert_error(&error, ErrorKind::Misuse, Outcome::NotSent, &named);
        }
        assert_eq!((count(&pool, "t"), pool.stats().connects), (0, 1));
    });
}

#[test]
fn dqlite_keeps_the_rows_before_a_fail_and_the_last_id() {
    let cluster = Cluster::start(1);
    let pool = Pool::open(&format!("dqlite://{}/app?{OPTIONS}", cluster.address(0))).unwrap();
    pool.exec("CREATE TABLE t (n INTEGER PRIMARY KEY)", ())
        .unwrap();
    let mut connection = pool.acquire().unwrap();
    assert_eq!(connection.exec(INSERT, [7]).unwrap().last_insert_id, 7);
    assert_eq!(
        connection
            .query_row::<i64>("SELECT last_insert_rowid()", ())
            .unwrap(),
        7
    );
    let error = connection
        .exec("INSERT OR FAIL INTO t VALUES (6), (7), (8)", ())
        .unwrap_err();
    assert_error(
        &error,
        ErrorKind::Constraint,
        Outcome::Unknown,
        "may be kept",
    );
    let error = connection
        .exec("INSERT OR ROLLBACK INTO t VALUES (5), (7)", ())
        .unwrap_err();
    assert_error(&error, ErrorKind::Constraint, Outcome::Rejected, "");
    assert!(!connection.in_transaction());
    assert_eq!(count(&pool, "t"), 2);
}

/// The request is held up until its token has said that it was not applied.
#[test]
fn a_request_that_arrives_after_its_settlement_is_refused() {
    on_both(|address, url| {
        let proxy = Proxy::start(address);
        let mut config = Config::parse(url).unwrap();
        let through = proxy.address().to_owned();
        config.set_dial(move |_, _| Ok(TcpStream::connect(&through)?.into()));
        let (pool, other) = (Pool::with_config(config).unwrap(), Pool::open(url).unwrap());
        let mut connection = pool.acquire().unwrap();
        connection.exec(INSERT, [0]).unwrap();
        // What precedes the request that commits: BEGIN, and on PostgreSQL the statement.
        let before = if url.starts_with("dqlite") { 24 } else { 160 };
        proxy.hold_after(Direction::ToServer, before);
        let cancel = connection.cancel_handle();
        let error = std::thread::scope(|scope| {
            scope.spawn(|| {
                wait_for("the request", LONG, || proxy.is_holding().then_some(()));
                cancel.cancel();
            });
            connection.exec(INSERT, [1]).unwrap_err()
        });
        let token = error.token().unwrap_or_else(|| panic!("{error}"));
        assert!(!other.settle(token).unwrap());
        drop(connection);
        pool.close().unwrap();
        proxy.release();
        wait_for("the end of the connection", LONG, || {
            (proxy.open_connections() == 0).then_some(())
        });
        // It would be a duplicate if the old one were applied.
        other.exec(INSERT, [1]).unwrap();
        assert!(!other.settle(token).unwrap());
        // Neither the row of a later commit nor a missing one tells anything.
        for change in [
            "UPDATE quorate_receipts SET number = number + 2 WHERE is_open = 0",
            "DELETE FROM quorate_receipts WHERE is_open = 0",
        ] {
            other.exec(change, ()).unwrap();
            assert_error(
                &other.settle(token).unwrap_err(),
                ErrorKind::NoRows,
                Outcome::Unknown,
                "expires after 7 days",
            );
        }
    });
}

#[test]
fn a_commit_that_nobody_answers_names_its_deadline_once() {
    on_both(|address, url| {
        let proxy = Proxy::start(address);
        let mut config = Config::parse(url).unwrap();
        let through = proxy.address().to_owned();
        config.set_dial(move |_, _| Ok(TcpStream::connect(&through)?.into()));
        let pool = Pool::with_config(config).unwrap();
        let mut connection = pool.acquire().unwrap();
        connection.exec(INSERT, [0]).unwrap();
        connection.exec("BEGIN", ()).unwrap();
        connection.exec(INSERT, [1]).unwrap();
        proxy.black_hole(true);
        connection.set_deadline(Some(Duration::from_secs(3).into()));
        let error = connection.exec("COMMIT", ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout, "{error}");
        let (own, _) = error.message().split_once("no leader has told").unwrap();
        let times = own.matches("the deadline of the call").count();
        assert_eq!(times, 1, "{error}");
    });
}

#[test]
fn postgres_runs_what_cannot_have_a_receipt() {
    let server = start_postgres();
    server.sql(
        "CREATE TABLE t (n int UNIQUE DEFERRABLE INITIALLY DEFERRED); GRANT ALL ON t TO PUBLIC",
    );
    server.sql("ALTER TABLE t OWNER TO app");
    server.sql(
        "CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'; ALTER USER app CREATEDB",
    );

    let guest = Pool::open(&postgres_url(&server, "guest")).unwrap();
    let error = guest.exec(INSERT, [1]).unwrap_err();
    assert_error(
        &error,
        ErrorKind::Config,
        Outcome::Rejected,
        "needs the table quorate_receipts",
    );
    assert_eq!(count(&guest, "t"), 0);

    let pool = Pool::open(&postgres_url(&server, "app")).unwrap();
    pool.exec("CREATE DATABASE other", ()).unwrap();
    pool.exec("CREATE INDEX CONCURRENTLY i ON t (n)", ())
        .unwrap();
    let error = pool.exec("INSERT INTO t VALUES (1), (1)", ()).unwrap_err();
    assert_error(&error, ErrorKind::Constraint, Outcome::Rejected, "");
    let mut connection = pool.acquire().unwrap();
    for sql in [
        "SET search_path TO pg_catalog",
        "INSERT INTO public.t VALUES (1)",
        "BEGIN READ ONLY",
        "SELECT public.one()",
        "COMMIT",
        "BEGIN",
    ] {
        connection.exec(sql, ()).expect(sql);
    }
    connection.exec("DELETE FROM public.t", ()).unwrap();
    connection.exec("SELECT 1 / 0", ()).unwrap_err();
    assert_error(
        &connection.exec("COMMIT", ()).unwrap_err(),
        ErrorKind::Database,
        Outcome::Rejected,
        "rolled",
    );
    assert!(!connection.in_transaction());

    server.sql("GRANT SELECT, INSERT, UPDATE, DELETE ON quorate_receipts TO guest");
    guest.exec(INSERT, [2]).unwrap();

    let standby = server.start_standby();
    let reader = Pool::open(&postgres_url(&standby, "app")).unwrap();
    let read = reader.transaction(TransactionMode::Deferred, |tx| {
        tx.query_row::<i32>("SELECT one()", ())
    });
    assert_eq!((read.unwrap(), count(&reader, "t")), (1, 2));
    assert_eq!(
        reader.exec(INSERT, [3]).unwrap_err().sqlstate(),
        Some("25006")
    );
}
