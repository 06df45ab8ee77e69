//! A transaction of PostgreSQL begins in the round trip of its first statement.

use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use crate::common::proxy::Proxy;
use quorate::{ErrorKind, Outcome, Pool, TransactionMode};

const MODE: TransactionMode = TransactionMode::Configured;
const INSERT: &str = "INSERT INTO note VALUES ($1)";

/// Starts a server with an empty table `note` of unique numbers, and a pool of one connection through a proxy.
fn start() -> (PostgresCluster, Proxy, Pool) {
    let cluster = PostgresCluster::start(&PostgresOptions::new().user("app", "", Auth::Trust));
    let proxy = Proxy::start(&cluster.address());
    let url = format!(
        "postgres://app@{}/postgres?pool_max_conns=1",
        proxy.address()
    );
    let pool = Pool::open(&url).unwrap();
    pool.exec("CREATE TABLE note (n int PRIMARY KEY)", ())
        .unwrap();
    // From now on, the statement is prepared.
    pool.exec(INSERT, [0]).unwrap();
    (cluster, proxy, pool)
}

fn notes(cluster: &PostgresCluster) -> String {
    cluster.sql("SELECT string_agg(n::text, ' ' ORDER BY n) FROM note")
}

#[test]
fn a_transaction_takes_a_round_trip_for_each_statement_and_one_for_the_commit() {
    let (cluster, proxy, pool) = start();
    let trips = |run: &dyn Fn()| {
        let before = proxy.stats().round_trips;
        run();
        proxy.stats().round_trips - before
    };
    let written = trips(&|| {
        let mut transaction = pool.begin(MODE).unwrap();
        assert!(transaction.in_transaction());
        transaction.exec(INSERT, [1]).unwrap();
        transaction.exec(INSERT, [2]).unwrap();
        assert_eq!(notes(&cluster).trim(), "0");
        transaction.commit().unwrap();
    });
    assert_eq!(written, 3);
    let many = trips(&|| {
        pool.transaction(MODE, |transaction| transaction.exec(INSERT, [3]))
            .unwrap();
    });
    assert_eq!(many, 2);
    // Without a statement, the server need not know.
    assert_eq!(trips(&|| pool.begin(MODE).unwrap().commit().unwrap()), 0);
    assert_eq!(trips(&|| pool.begin(MODE).unwrap().rollback().unwrap()), 0);
    assert_eq!(trips(&|| drop(pool.begin(MODE).unwrap())), 0);
    // The next statement belongs to none of them.
    pool.exec(INSERT, [4]).unwrap();
    assert_eq!(notes(&cluster).trim(), "0 1 2 3 4");
}

#[test]
fn a_connection_lost_before_the_first_statement_is_replaced() {
    let (cluster, proxy, pool) = start();
    let mut connection = pool.acquire().unwrap();
    let mut transaction = connection.begin(MODE).unwrap();
    cluster.sql(
        "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity \
         WHERE usename = 'app' AND pid <> pg_backend_pid()",
    );
    transaction.exec(INSERT, [1]).unwrap();
    // Its response is lost: nothing of it was applied, so it can be sent again.
    transaction.commit().unwrap();
    connection.exec(INSERT, [2]).unwrap();
    // Only a connection that has run nothing since its checkout is replaced.
    drop(connection);
    let mut transaction = pool.begin(MODE).unwrap();
    proxy.cut_after(1);
    transaction.exec(INSERT, [3]).unwrap();
    // The second one is not the first any more.
    proxy.cut_after(1);
    let error = transaction.exec(INSERT, [4]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Disconnected);
    let error = transaction.commit().unwrap_err();
    assert_ne!(error.outcome(), Outcome::Unknown, "{error}");
    assert_eq!(notes(&cluster).trim(), "0 1 2");
}

#[test]
fn an_error_of_the_first_statement_fails_the_transaction() {
    let (cluster, _proxy, pool) = start();
    let mut connection = pool.acquire().unwrap();
    let mut transaction = connection.begin(MODE).unwrap();
    let error = transaction.exec(INSERT, [0]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Constraint);
    assert!(transaction.in_transaction());
    let error = transaction.exec(INSERT, [1]).unwrap_err();
    assert_eq!(error.sqlstate(), Some("25P02"));
    assert_eq!(
        transaction.commit().unwrap_err().outcome(),
        Outcome::Rejected
    );

    // One that cannot be sent has not.
    let mut transaction = connection.begin(MODE).unwrap();
    let error = transaction.exec(INSERT, [1, 2]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Misuse);
    transaction.exec(INSERT, [1]).unwrap();
    transaction.commit().unwrap();
    cluster.sql("DELETE FROM note WHERE n = 1");

    // It has run out of time: what follows is not applied by itself.
    cluster
        .sql("CREATE FUNCTION slow(int) RETURNS int LANGUAGE sql AS 'SELECT $1 FROM pg_sleep(5)'");
    let slow = "INSERT INTO note SELECT slow($1)";
    connection.prepare(slow).unwrap();
    let mut transaction = connection.begin(MODE).unwrap();
    transaction.set_timeout(Some(std::time::Duration::from_millis(100)));
    let error = transaction.exec(slow, [5]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout);
    transaction.set_timeout(Some(std::time::Duration::from_secs(30)));
    transaction.exec(INSERT, [6]).unwrap_err();
    transaction.commit().unwrap_err();
    assert_eq!(notes(&cluster).trim(), "0");
}

#[test]
fn each_kind_of_call_can_be_the_first_one() {
    let (cluster, _proxy, pool) = start();
    let mut connection = pool.acquire().unwrap();
    let count = "SELECT count(*) FROM note WHERE n >= $1";
    connection.query_row::<(i64,)>(count, [0]).unwrap();
    for round in 0..2 {
        let mut begin = |run: &dyn Fn(&mut quorate::Connection)| {
            let mut transaction = connection.begin(MODE).unwrap();
            run(&mut transaction);
            transaction.exec(INSERT, [100]).unwrap();
            assert!(transaction.in_transaction());
            transaction.rollback().unwrap();
            assert_eq!(notes(&cluster).trim(), "0", "round {round}");
        };
        begin(&|first| {
            assert_eq!(first.query_row::<(i64,)>(count, [0]).unwrap(), (1,));
        });
        begin(&|first| {
            let rows = first.query(count, [0]).unwrap();
            assert_eq!(rows.typed::<(i64,)>().count(), 1);
        });
        begin(&|first| {
            assert_eq!(first.exec_many(INSERT, [[1], [2]]).unwrap(), 2);
        });
        begin(&|first| {
            let mut batch = quorate::Batch::new();
            batch.queue(INSERT, [1]).unwrap();
            batch.queue(count, [0]).unwrap();
            first.send_batch(&batch).unwrap().close().unwrap();
        });
        begin(&|first| {
            first
                .exec("SAVEPOINT a; INSERT INTO note VALUES (7)", ())
                .unwrap();
        });
        begin(&|first| first.ping().unwrap());
        begin(&|first| {
            first.prepare("SELECT 7").unwrap();
        });
        begin(&|first| {
            first.exec("", ()).unwrap();
        });
    }
}

#[test]
fn a_first_text_that_commits_is_not_retried() {
    let (cluster, proxy, pool) = start();
    cluster.sql("CREATE TABLE log (n int); GRANT ALL ON log TO app");
    let mut connection = pool.acquire().unwrap();
    let mut transaction = connection.begin(MODE).unwrap();
    // The response to BEGIN has 17 bytes.
    proxy.cut_after(18);
    let error = transaction
        .exec("INSERT INTO log VALUES (1); COMMIT", ())
        .unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
    assert_eq!(
        transaction.commit().unwrap_err().outcome(),
        Outcome::Unknown
    );
    assert_eq!(cluster.sql("SELECT count(*) FROM log").trim(), "1");
}

#[test]
fn a_first_statement_without_a_connection_fails_the_transaction() {
    let (cluster, proxy, pool) = start();
    let mut connection = pool.acquire().unwrap();
    let mut transaction = connection.begin(MODE).unwrap();
    proxy.refuse(true);
    proxy.reset();
    transaction.set_timeout(Some(std::time::Duration::from_millis(300)));
    transaction.exec(INSERT, [1]).unwrap_err();
    proxy.refuse(false);
    transaction.set_timeout(Some(std::time::Duration::from_secs(30)));
    assert!(transaction.in_transaction());
    transaction.exec(INSERT, [2]).unwrap_err();
    transaction.commit().unwrap_err();
    assert_eq!(notes(&cluster).trim(), "0");
    connection.exec(INSERT, [3]).unwrap();
    assert_eq!(notes(&cluster).trim(), "0 3");
}
