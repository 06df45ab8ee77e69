//! On the engine, a statement ends when its call has ended. Each test has a node of its own.

use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use quorate::{Batch, ErrorKind, Outcome, Pool};

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::raw::{Raw, frame, text};
use crate::common::{TempDir, wait_for};

/// Rows without an end.
const ENDLESS: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)";
/// Much less than the 30 s for which the driver may receive the answers of a connection that it has given up.
const SOON: Duration = Duration::from_secs(15);
const BRIEF: Duration = Duration::from_millis(300);

fn open(cluster: &Cluster) -> Pool {
    let options = format!("timeout={0}s&busy_timeout={0}s", SOON.as_secs());
    Pool::open(&format!("dqlite://{}/test?{options}", cluster.address(0))).unwrap()
}

fn start() -> (Cluster, Pool) {
    let cluster = Cluster::engine();
    let pool = open(&cluster);
    pool.exec("CREATE TABLE t (a)", ()).unwrap();
    (cluster, pool)
}

fn endless_read() -> String {
    format!("{ENDLESS} SELECT count(*) FROM n")
}

/// Writes some rows, and computes for ever.
fn endless_write() -> String {
    format!("{ENDLESS} INSERT INTO t SELECT i FROM n WHERE i < 9")
}

/// Returns how many threads of the node run, or wait for a processor.
fn busy_threads(cluster: &Cluster) -> usize {
    let threads = fs::read_dir(format!("/proc/{}/task", cluster.pid(0))).unwrap();
    let states = threads.filter_map(|one| fs::read_to_string(one.ok()?.path().join("stat")).ok());
    states.filter(|state| state.contains(") R ")).count()
}

#[track_caller]
fn wait_until_idle(cluster: &Cluster) {
    let is_idle = || (busy_threads(cluster) == 0).then_some(());
    wait_for("the node is idle", SOON, is_idle);
}

/// Checks that the node stops computing, has released the lock, and has kept no row.
#[track_caller]
fn assert_ended(cluster: &Cluster, pool: &Pool) {
    wait_until_idle(cluster);
    assert_eq!(pool.exec("DELETE FROM t", ()).unwrap().rows_affected, 0);
}

#[test]
fn a_statement_ends_with_its_call() {
    let (cluster, pool) = start();
    let script = format!("CREATE TABLE u (a); DROP TABLE u; {}", endless_write());
    let returning = endless_write() + " RETURNING a";
    for sql in [endless_read(), endless_write(), returning, script] {
        let error = pool.within(BRIEF).exec(&sql, ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout, "{sql}: {error}");
        assert_ne!(error.outcome(), Outcome::Rejected, "{sql}: {error}");
        assert_ended(&cluster, &pool);
    }
}

#[test]
fn its_transaction_is_rolled_back() {
    let (cluster, pool) = start();
    let mut connection = pool.acquire().unwrap();
    connection.exec("BEGIN IMMEDIATE", ()).unwrap();
    connection.exec("INSERT INTO t VALUES (0)", ()).unwrap();
    connection.set_timeout(Some(BRIEF));
    let error = connection.exec(endless_write(), ()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout, "{error}");
    assert_ended(&cluster, &pool);
}

/// A stock node goes on with the statement, and 1.11 answers nobody meanwhile.
#[test]
fn a_call_on_a_stock_node_ends_although_its_statement_does_not() {
    let cluster = Cluster::stock();
    let pool = open(&cluster);
    pool.exec("CREATE TABLE t (a)", ()).unwrap();
    let error = pool
        .within(Duration::from_secs(3))
        .exec(endless_write(), ())
        .unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Timeout, Outcome::Unknown),
        "{error}"
    );
}

#[test]
fn a_connection_that_is_kept_does_not_keep_its_statement() {
    let (cluster, pool) = start();
    for in_batch in [false, true] {
        let mut connection = pool.acquire().unwrap();
        connection.exec("BEGIN IMMEDIATE", ()).unwrap();
        connection.set_timeout(Some(BRIEF));
        let some_rows = format!("{ENDLESS} SELECT i FROM n WHERE i < 2000");
        let mut batch = Batch::new();
        batch.queue(endless_write(), ()).unwrap();
        let ended = match in_batch {
            true => connection
                .send_batch(&batch)
                .and_then(|results| results.close()),
            false => {
                (connection.query(some_rows, ())).and_then(|rows| rows.mapped(|_| Ok(())).collect())
            }
        };
        assert_eq!(ended.unwrap_err().kind(), ErrorKind::Timeout);
        if !in_batch {
            // The transaction of a query stays.
            wait_until_idle(&cluster);
            connection.set_timeout(Some(SOON));
            connection.exec("COMMIT", ()).unwrap();
        }
        assert_ended(&cluster, &pool);
    }
}

#[test]
fn what_was_sent_behind_it_does_not_run() {
    let (cluster, pool) = start();
    // The end of a connection is sent after its bytes, of which the second batch has more than the node's socket takes.
    for (count, size) in [(3, 1), (100, 100_000)] {
        let mut batch = Batch::new();
        batch.queue("BEGIN", ()).unwrap();
        batch.queue(endless_write(), ()).unwrap();
        for _ in 0..count {
            let value = vec![0_u8; size];
            batch.queue("INSERT INTO t VALUES (?)", (value,)).unwrap();
        }
        batch.queue("COMMIT", ()).unwrap();
        let brief = pool.within(BRIEF);
        let sent = brief.send_batch(&batch).and_then(|results| results.close());
        assert_eq!(sent.unwrap_err().kind(), ErrorKind::Timeout);
        assert_ended(&cluster, &pool);
    }
}

/// Sends a query on a connection of its own, after `before`, and reads nothing.
fn send_query(cluster: &Cluster, before: &[&str], sql: &str) -> TcpStream {
    let request = |kind, sql| frame(kind, 0, &[vec![0; 8], text(sql)].concat());
    let mut bytes = 1_u64.to_le_bytes().to_vec();
    bytes.extend(frame(3, 0, &[text("test"), vec![0; 8], text("")].concat()));
    bytes.extend(before.iter().flat_map(|sql| request(8, sql)));
    bytes.extend(request(9, sql));
    let mut stream = TcpStream::connect(cluster.address(0)).unwrap();
    stream.write_all(&bytes).unwrap();
    stream
}

#[test]
fn a_connection_that_is_lost_amid_rows_frees_its_lock() {
    let (cluster, pool) = start();
    let rows = format!("{ENDLESS} SELECT i FROM n");
    // Its rows are more than the sockets take.
    let returning =
        format!("{ENDLESS} INSERT INTO t SELECT i FROM n LIMIT 20000 RETURNING zeroblob(1000)");
    let write = ["BEGIN", "INSERT INTO t VALUES (0)"];
    for (before, sql) in [(&write[..], rows), (&[], returning)] {
        let stream = send_query(&cluster, before, &sql);
        wait_for("rows arrive", DEADLINE, || {
            (stream.peek(&mut [0; 4096]).unwrap() == 4096).then_some(())
        });
        drop(stream);
        assert_ended(&cluster, &pool);
    }
}

#[test]
fn slow_statements_hold_up_neither_others_nor_a_stop() {
    const SLOW: usize = 6;
    let (mut cluster, pool) = start();
    let mut streams: Vec<_> = (0..SLOW)
        .map(|_| send_query(&cluster, &[], &endless_read()))
        .collect();
    wait_for("all of them run", DEADLINE, || {
        (busy_threads(&cluster) >= SLOW).then_some(())
    });
    pool.exec("INSERT INTO t VALUES (1)", ()).unwrap();
    // The others go on.
    streams.pop();
    wait_for("one ends", DEADLINE, || {
        (busy_threads(&cluster) == SLOW - 1).then_some(())
    });
    assert!(cluster.terminate(0).success());
    assert!(!cluster.log(0).contains("given up"), "{}", cluster.log(0));
}

#[test]
fn a_client_that_waits_gets_its_result() {
    let (cluster, _pool) = start();
    let mut raw = Raw::open(cluster.address(0), "test").unwrap();
    raw.set_timeout(DEADLINE);
    thread::scope(|scope| {
        scope.spawn(|| drop(send_query(&cluster, &[], &endless_read())));
        let sql =
            format!("{ENDLESS} INSERT INTO t SELECT count(*) FROM (SELECT i FROM n LIMIT 1000000)");
        assert_eq!(raw.exec(&sql).unwrap().1, 1);
    });
}

#[test]
fn a_directory_can_be_closed_afterwards() {
    for process in ["separate", "caller"] {
        let directory = TempDir::new();
        let path = directory.path().display();
        let url = format!("dqlite://{path}/main?node_process={process}&timeout=60s");
        let pool = Pool::open(&url).unwrap();
        pool.exec("CREATE TABLE t (a)", ()).unwrap();
        let error = pool.within(BRIEF).exec(endless_write(), ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout, "{error}");
        assert_eq!(pool.exec("DELETE FROM t", ()).unwrap().rows_affected, 0);
        pool.close().unwrap();
    }
}
