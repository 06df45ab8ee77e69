//! A cluster whose leader has moved or is missing.

use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use crate::common::fake::{ANSWER, FakeLeader, PREPARE, failure, result};
use crate::common::raw::{frame, text};
use crate::common::scripted::{ScriptedServer, Step};
use crate::common::{loopback, wait_for};
use quorate::dqlite::ClusterClient;
use quorate::dqlite::store::MemoryNodeStore;
use quorate::{Batch, Config, ErrorKind, Pool};

const NODE: &str = "node:9001";

/// Returns the response to LEADER.
fn names(leader: &str) -> Step {
    let body = [&1u64.to_le_bytes()[..], &text(leader)].concat();
    Step::Send(frame(1, 0, &body))
}

/// Returns a node's side of a connection that begins with LEADER and, in a
/// lookup, continues with CLIENT and OPEN.
fn conversation(leader: &str) -> Vec<Step> {
    let opened = [frame(2, 0, &[0; 8]), frame(4, 0, &[0; 8])].concat();
    vec![
        Step::Handshake,
        Step::Frames(1),
        names(leader),
        Step::Frames(2),
        Step::Send(opened),
        Step::Hang,
    ]
}

#[test]
fn a_leader_that_has_lost_its_role_is_looked_up_again() {
    let server = ScriptedServer::start(vec![
        // The lookup.
        conversation(NODE),
        // The leader has restarted, and is elected later.
        conversation(""),
        conversation(""),
        conversation(NODE),
    ]);
    let mut config = Config::dqlite("test", MemoryNodeStore::from_addresses([NODE])).unwrap();
    let place = server.address().to_owned();
    config.set_dial(move |_, _| TcpStream::connect(&place).map(Into::into));
    let client = ClusterClient::with_config(config)
        .unwrap()
        .within(Duration::from_secs(10));
    assert_eq!(client.leader().unwrap(), NODE);
    assert_eq!(server.connections(), 1);
    assert_eq!(client.leader().unwrap(), NODE);
    assert!(server.connections() > 3, "{}", server.connections());
}

/// libdqlite 1.11 prepares statements before it has applied its log, but runs none before.
#[test]
fn a_statement_is_retried_after_a_new_leader_has_caught_up() {
    let leader = FakeLeader::start();
    let open = || Pool::open(&format!("dqlite://{}/test", leader.address())).unwrap();
    let lags = || leader.act_on(PREPARE, vec![Step::Send(failure(1, "no such table: t"))]);
    let pool = open();
    let query = |pool: &Pool| pool.query_row::<(i64,)>("SELECT n FROM t", ());
    lags();
    assert_eq!(query(&pool).unwrap().0, ANSWER);

    let pool = open();
    lags();
    let mut batch = Batch::new();
    batch.queue("INSERT INTO t VALUES (1)", ()).unwrap();
    let done = pool.send_batch(&batch).unwrap().exec().unwrap();
    assert_eq!((done.rows_affected, leader.forget()), (1, 0));

    // A table that is still missing at the second attempt does not exist.
    let pool = open();
    lags();
    lags();
    assert_eq!(query(&pool).unwrap_err().kind(), ErrorKind::Database);
    lags();
    assert_eq!(query(&pool).unwrap_err().kind(), ErrorKind::Database);
}

/// Waits until the leader has closed a connection so many times, and then for so long that a session checks its socket.
fn idle_until_closed(leader: &FakeLeader, times: usize) {
    wait_for("the leader closes it", Duration::from_secs(20), || {
        (leader.played() == times).then_some(())
    });
    thread::sleep(Duration::from_millis(60));
}

#[test]
fn an_idle_connection_that_was_closed_is_replaced() {
    let leader = FakeLeader::start();
    let pool = Pool::open(&format!("dqlite://{}/test", leader.address())).unwrap();
    let mut connection = pool.acquire().unwrap();
    for times in 1..=3 {
        leader.act(vec![Step::Send(result(1, 1)), Step::Close]);
        let done = connection.exec("INSERT INTO t VALUES (1)", ()).unwrap();
        assert_eq!(done.rows_affected, 1);
        idle_until_closed(&leader, times);
    }
}

#[test]
fn a_batch_replaces_an_idle_connection_that_was_closed() {
    let leader = FakeLeader::start();
    let pool = Pool::open(&format!("dqlite://{}/test", leader.address())).unwrap();
    let mut connection = pool.acquire().unwrap();
    let mut batch = Batch::new();
    batch.queue("INSERT INTO t VALUES (1)", ()).unwrap();
    for times in 1..=3 {
        leader.act(vec![Step::Send(result(1, 1)), Step::Close]);
        let done = connection.send_batch(&batch).unwrap().exec().unwrap();
        assert_eq!(done.rows_affected, 1);
        idle_until_closed(&leader, times);
    }
}

#[test]
fn a_shared_lookup_reports_the_error_of_each_node() {
    // Nothing listens at these addresses.
    let nodes = [1, 2].map(|number| format!("{}:900{number}", loopback()));
    let pool = Pool::open(&format!("dqlite://{}/test", nodes.join(","))).unwrap();
    // The pool's own thread looks the leader up from the start, and these calls wait for it.
    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                let error = pool.within(Duration::from_millis(500)).ping().unwrap_err();
                assert_eq!(error.kind(), ErrorKind::NoLeader, "{error}");
                for node in &nodes {
                    let cause = error.causes().iter().find(|cause| cause.node == *node);
                    let cause = cause.unwrap_or_else(|| panic!("no cause for {node}: {error}"));
                    assert_eq!(cause.error.kind(), ErrorKind::Connect, "{error}");
                }
            });
        }
    });
}
