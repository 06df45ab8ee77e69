//! The answers that a node owes to a call which has ended, held back by a proxy.

use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::time::Duration;

use quorate::{Config, Connection, ErrorKind, Outcome, Pool};

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::proxy::{Direction, Proxy};
use crate::common::wait_for;

fn through_proxy(options: &str, test: impl FnOnce(&mut Connection, &Proxy)) {
    let cluster = Cluster::start(1);
    if !cluster.has_own_engine() {
        return quorate_testing::not_run("it needs the engine");
    }
    let (address, options) = (cluster.address(0), format!("refresh=off&{options}"));
    let proxy = Proxy::start(address);
    let mut config = Config::parse(&format!("dqlite://{address}/test?{options}")).unwrap();
    let target = proxy.address().to_owned();
    config.set_dial(move |_, _| Ok(OwnedFd::from(TcpStream::connect(&target)?)));
    let pool = Pool::with_config(config).unwrap();
    let mut connection = pool.acquire().unwrap();
    connection.exec("CREATE TABLE t (a)", ()).unwrap();
    test(&mut connection, &proxy);
}

/// Runs a statement whose first answer arrives only after its deadline, and returns the outcome.
fn answered_late(connection: &mut Connection, proxy: &Proxy, sql: &str) -> Outcome {
    proxy.hold_after(Direction::ToClient, 0);
    connection.set_timeout(Some(Duration::from_millis(300)));
    let error = connection.exec(sql, ()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout, "{error}");
    connection.set_timeout(None);
    wait_for("the node answers", DEADLINE, || {
        proxy.is_holding().then_some(())
    });
    proxy.release();
    error.outcome()
}

#[test]
fn a_script_can_follow_a_stopped_prepare_whose_statement_is_finalized() {
    through_proxy("", |connection, proxy| {
        connection.exec("CREATE TEMP TABLE own (a)", ()).unwrap();
        let outcome = answered_late(connection, proxy, "INSERT INTO t VALUES ('late')");
        assert_eq!(outcome, Outcome::NotSent);
        let script =
            "INSERT INTO own VALUES (1); INSERT INTO t SELECT a FROM own; INSERT INTO t VALUES (2)";
        connection.exec(script, ()).unwrap();
        let state = "SELECT group_concat(a), (SELECT count(*) FROM sqlite_stmt WHERE sql LIKE 'INSERT%late%') FROM t";
        let state: (String, i64) = connection.query_row(state, ()).unwrap();
        assert_eq!(state, ("1,2".into(), 0));
    });
}

#[test]
fn an_owed_row_above_max_message_is_no_error_of_the_next_call() {
    through_proxy("max_message=65536", |connection, proxy| {
        for sql in [
            "SELECT zeroblob(100000)",
            "INSERT INTO t VALUES (1) RETURNING zeroblob(100000)",
        ] {
            connection.prepare(sql).unwrap();
            assert_eq!(answered_late(connection, proxy, sql), Outcome::Unknown);
            connection.exec("INSERT INTO t VALUES (2)", ()).unwrap();
        }
        let sql = "SELECT count(*) FROM t WHERE a = 2";
        assert_eq!(connection.query_row::<(i64,)>(sql, ()).unwrap(), (2,));
    });
}

#[test]
fn a_large_request_that_was_sent_in_part_never_runs_and_its_session_stays() {
    through_proxy("", |connection, proxy| {
        let insert = "INSERT INTO t VALUES (?)";
        connection.exec("CREATE TEMP TABLE own (a)", ()).unwrap();
        connection.prepare(insert).unwrap();
        proxy.hold_after(Direction::ToServer, 1000);
        connection.set_timeout(Some(Duration::from_millis(300)));
        let value = vec![0_u8; 30_000_000];
        let error = connection.exec(insert, (value,)).unwrap_err();
        assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
        connection.set_timeout(None);
        proxy.release();
        let counts = "SELECT (SELECT count(*) FROM t), (SELECT count(*) FROM own)";
        assert_eq!(connection.query_row(counts, ()).ok(), Some((0_i64, 0_i64)));
    });
}
