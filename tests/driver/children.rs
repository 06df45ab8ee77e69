//! Children that live on with copies of the process's open descriptors. Its locks and sessions end all the same.

use std::net::TcpStream;
use std::os::fd::{AsFd, OwnedFd};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::common::cluster::Cluster;
use crate::common::postgres::{PostgresCluster, PostgresOptions};
use crate::common::proxy::{Direction, Proxy};
use crate::common::wait_for;
use quorate::{Config, ErrorKind, Pool, TransactionMode};

const SOON: Duration = Duration::from_secs(10);

/// A program that does nothing until it is killed, and inherits every descriptor that is not closed for it.
struct Sleeper(Child);

impl Sleeper {
    fn start() -> Self {
        let mut command = Command::new("sleep");
        Sleeper(command.arg("600").stdin(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Sleeper {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// Opens a pool that connects through `proxy`, over sockets that children inherit.
fn pool_with_inherited_sockets(url: &str, proxy: &Proxy) -> Pool {
    let address = proxy.address().to_owned();
    let mut config = Config::parse(url).unwrap();
    config.set_dial(move |_, _| {
        let socket = OwnedFd::from(TcpStream::connect(&address)?);
        rustix::io::fcntl_setfd(socket.as_fd(), rustix::io::FdFlags::empty())?;
        Ok(socket)
    });
    Pool::with_config(config).unwrap()
}

/// Checks that a connection that breaks in a transaction with writes releases its locks, even if
/// another process has a copy of its socket.
fn a_discarded_connection_lets_go_of_its_locks(url: &str, address: &str) {
    let proxy = Proxy::start(address);
    let other = Pool::open(url).unwrap();
    other.exec("CREATE TABLE t (n INTEGER)", ()).unwrap();
    other.exec("INSERT INTO t VALUES (0)", ()).unwrap();
    let pool = pool_with_inherited_sockets(url, &proxy);
    let mut transaction = pool.begin(TransactionMode::Immediate).unwrap();
    transaction.exec("UPDATE t SET n = 1", ()).unwrap();
    let child = Sleeper::start();

    proxy.delay(Direction::ToClient, Duration::from_secs(600));
    transaction.set_timeout(Some(Duration::from_millis(300)));
    let error = transaction.exec("UPDATE t SET n = 2", ()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout, "{error}");
    drop(transaction);

    let start = Instant::now();
    let done = other.within(SOON).exec("UPDATE t SET n = n + 10", ());
    assert_eq!(done.unwrap().rows_affected, 1);
    assert!(start.elapsed() < SOON / 2, "{:?}", start.elapsed());
    let (n,): (i64,) = other.query_row("SELECT n FROM t", ()).unwrap();
    assert_eq!(n, 10, "nothing of the transaction was applied");
    drop(child);
}

#[test]
fn timed_a_child_holds_no_lock_of_dqlite() {
    let cluster = Cluster::start(1);
    let address = cluster.address(0);
    a_discarded_connection_lets_go_of_its_locks(&format!("dqlite://{address}/test"), address);
}

#[test]
fn timed_a_child_holds_no_lock_of_postgresql() {
    let server = PostgresCluster::start(&PostgresOptions::new());
    let address = server.address();
    let url = format!("postgres://postgres@{address}/postgres?placeholders=question");
    a_discarded_connection_lets_go_of_its_locks(&url, &address);
}

#[test]
fn a_child_holds_no_session_of_a_pool_that_was_closed() {
    let server = PostgresCluster::start(&PostgresOptions::new());
    let address = server.address();
    let proxy = Proxy::start(&address);
    let pool =
        pool_with_inherited_sockets(&format!("postgres://postgres@{address}/postgres"), &proxy);
    let connections = [pool.acquire().unwrap(), pool.acquire().unwrap()];
    drop(connections);
    let child = Sleeper::start();
    pool.close().unwrap();
    let count = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()";
    wait_for("the server has no session", SOON, || {
        (server.sql(count).trim() == "0").then_some(())
    });
    drop(child);
}
