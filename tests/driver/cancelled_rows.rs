//! The handle of a connection cancels what takes several steps, also between two of them.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::Duration;

use crate::common::database::TestDatabase;
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use quorate::{CancelHandle, Config, Deadline, ErrorKind, Pool};

const ENDLESS_SQLITE: &str =
    "WITH RECURSIVE n (a) AS (SELECT 1 UNION ALL SELECT a + 1 FROM n) SELECT a FROM n";
const ENDLESS_POSTGRES: &str = "SELECT generate_series(1, 1000000000)";

fn check(pool: &Pool, endless: &str, insert: &str) {
    let mut connection = pool.acquire().unwrap();
    connection.set_deadline(Some(Deadline::after(Duration::from_secs(20))));
    let handle = connection.cancel_handle();

    let mut rows = connection.query(endless, ()).unwrap();
    for _ in 0..3 {
        assert!(rows.next().unwrap().is_some());
    }
    handle.cancel();
    let error = loop {
        match rows.next() {
            Ok(row) => assert!(row.is_some()),
            Err(error) => break error,
        }
    };
    assert_eq!(error.kind(), ErrorKind::Cancelled, "{error}");
    drop(rows);
    let mut one = || connection.query_row::<(i64,)>("SELECT 1", ()).unwrap();
    assert_eq!(one(), (1,));
    // Nothing is running.
    handle.cancel();
    assert_eq!(one(), (1,));

    let rows = (0..100_000i64).inspect(|n| {
        if *n == 1000 {
            handle.cancel();
        }
    });
    let error = connection
        .exec_many(insert, rows.map(|n| (n,)))
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Cancelled, "{error}");
    let (count,): (i64,) = connection.query_row("SELECT count(*) FROM t", ()).unwrap();
    assert!(count <= 1000, "{count}");
}

#[test]
fn dqlite() {
    let db = TestDatabase::new("");
    db.exec("CREATE TABLE t (n INTEGER)", ()).unwrap();
    check(&db, ENDLESS_SQLITE, "INSERT INTO t VALUES (?)");
}

#[test]
fn postgres() {
    let cluster = PostgresCluster::start(&PostgresOptions::new().user("app", "", Auth::Trust));
    cluster.sql("CREATE TABLE t (n bigint); GRANT ALL ON t TO app");
    let pool = Pool::open(&format!("postgres://app@{}/postgres", cluster.address())).unwrap();
    check(&pool, ENDLESS_POSTGRES, "INSERT INTO t VALUES ($1)");
}

/// The parameter by which a relay knows the query to cancel.
const MARK: &str = "cancel this one";

/// Cancels the query with [`MARK`] as soon as the server has sent the first part of its response.
#[derive(Clone, Default)]
struct CancelOnResponse(Arc<Mutex<Option<CancelHandle>>>);

impl CancelOnResponse {
    fn dial(&self, address: &str) -> io::Result<OwnedFd> {
        let mut server = TcpStream::connect(address)?;
        let (mut client, ours) = UnixStream::pair()?;
        let (mut from_client, mut to_server) = (client.try_clone()?, server.try_clone()?);
        // Only this connection's relay gets the handle. That of an earlier one may still be passing on rows.
        let (arm, armed) = mpsc::channel();
        let offered = Arc::clone(&self.0);
        thread::spawn(move || {
            let mut part = vec![0; 16_384];
            while let Ok(length @ 1..) = from_client.read(&mut part) {
                let request = &part[..length];
                if request.windows(MARK.len()).any(|w| w == MARK.as_bytes()) {
                    let _ = arm.send(offered.lock().unwrap().take().unwrap());
                }
                if to_server.write_all(request).is_err() {
                    break;
                }
            }
            let _ = to_server.shutdown(Shutdown::Both);
        });
        thread::spawn(move || {
            let mut part = vec![0; 16_384];
            while let Ok(length @ 1..) = server.read(&mut part) {
                // Taken first: once the client has this part, it may send its next call.
                let handle = armed.try_recv();
                if client.write_all(&part[..length]).is_err() {
                    break;
                }
                if let Ok(handle) = handle {
                    handle.cancel();
                }
            }
            let _ = client.shutdown(Shutdown::Both);
        });
        Ok(ours.into())
    }
}

/// A query returns with its first rows. A cancellation that comes at this moment ends the reading.
fn check_cancelled_on_return(url: &str, endless: &str) {
    let response = CancelOnResponse::default();
    let mut config = Config::parse(url).unwrap();
    config.set_dial({
        let response = response.clone();
        move |address, _| response.dial(address)
    });
    let pool = Pool::with_config(config).unwrap();
    for round in 0..50 {
        let mut connection = pool.acquire().unwrap();
        connection.set_deadline(Some(Deadline::after(Duration::from_secs(10))));
        connection.prepare(endless).unwrap();
        *response.0.lock().unwrap() = Some(connection.cancel_handle());
        let ended = connection.query(endless, [MARK]).and_then(|mut rows| {
            while rows.next()?.is_some() {}
            Ok(())
        });
        let error = ended.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Cancelled, "round {round}: {error}");
    }
}

#[test]
fn as_the_first_rows_arrive_on_dqlite() {
    let db = TestDatabase::new("");
    let url = format!("dqlite://{}/rows", db.address());
    check_cancelled_on_return(&url, &format!("{ENDLESS_SQLITE} WHERE ? IS NOT NULL"));
}

#[test]
fn as_the_first_rows_arrive_on_postgres() {
    let cluster = PostgresCluster::start(&PostgresOptions::new().user("app", "", Auth::Trust));
    let url = format!("postgres://app@{}/postgres", cluster.address());
    check_cancelled_on_return(&url, &format!("{ENDLESS_POSTGRES} WHERE $1::text <> ''"));
}
