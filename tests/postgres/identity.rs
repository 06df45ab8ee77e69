//! A server is identified by what it is, not by its address or by what it does not send. The example is PostgreSQL
//! behind a proxy that passes on no cancel key, like Amazon RDS Proxy.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use crate::common::fake_postgres::message;
use crate::common::picodata::PicodataCluster;
use crate::common::postgres::{Auth, PostgresCluster, PostgresOptions};
use quorate::{Config, ErrorKind, Pool, TransactionMode};

const MODE: TransactionMode = TransactionMode::Deferred;

/// Connects to a server, and passes on its messages, except its cancel key and all
/// parameters that Picodata does not have.
fn dial_without_key(address: &str) -> io::Result<OwnedFd> {
    let mut server = TcpStream::connect(address)?;
    let (ours, theirs) = UnixStream::pair()?;
    let (mut to_server, mut from_client) = (server.try_clone()?, ours.try_clone()?);
    thread::spawn(move || {
        let _ = io::copy(&mut from_client, &mut to_server);
        let _ = to_server.shutdown(Shutdown::Both);
    });
    thread::spawn(move || {
        let mut client = ours;
        let _ = greet(&mut server, &mut client).and_then(|()| io::copy(&mut server, &mut client));
        let _ = client.shutdown(Shutdown::Both);
    });
    Ok(theirs.into())
}

/// Passes on the start of a connection, until the server is ready for the first time.
fn greet(server: &mut TcpStream, client: &mut UnixStream) -> io::Result<()> {
    // The server declines TLS with one byte.
    io::copy(&mut Read::take(&*server, 1), client)?;
    loop {
        let mut header = [0; 5];
        server.read_exact(&mut header)?;
        let [tag, length @ ..] = header;
        let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
        server.read_exact(&mut body)?;
        let name = body.split(|byte| *byte == 0).next().unwrap_or_default();
        let is_passed = match tag {
            b'K' => false,
            b'S' => [b"server_version".as_slice(), b"client_encoding"].contains(&name),
            _ => true,
        };
        if is_passed {
            client.write_all(&message(tag, &body))?;
        }
        if tag == b'Z' {
            return Ok(());
        }
    }
}

fn start() -> PostgresCluster {
    let cluster = PostgresCluster::start(&PostgresOptions::new().user("app", "", Auth::Trust));
    cluster.sql("CREATE TABLE note (n int); GRANT ALL ON note TO app");
    cluster
}

/// Checks that a transaction can be begun, rolled back and committed.
fn has_transactions(pool: &Pool) {
    let mut transaction = pool.begin(MODE).unwrap();
    transaction.exec("INSERT INTO note VALUES (1)", ()).unwrap();
    drop(transaction);
    let mut transaction = pool.begin(MODE).unwrap();
    transaction.exec("INSERT INTO note VALUES (2)", ()).unwrap();
    transaction.commit().unwrap();
    let (sum,): (i64,) = pool.query_row("SELECT sum(n) FROM note", ()).unwrap();
    assert_eq!(sum, 2);
    pool.exec("BEGIN; ROLLBACK", ()).unwrap();
    pool.exec("TRUNCATE note", ()).unwrap();
}

#[test]
fn postgresql_without_a_key_is_postgresql() {
    let cluster = start();
    for scheme in ["postgres", "picodata"] {
        for more in ["", "?topology=off"] {
            let url = format!("{scheme}://app@{}/postgres{more}", cluster.address());
            let dials = Arc::new(AtomicUsize::new(0));
            let mut config = Config::parse(&url).unwrap();
            config.set_dial({
                let dials = Arc::clone(&dials);
                move |address, _| {
                    dials.fetch_add(1, Ordering::Relaxed);
                    dial_without_key(address)
                }
            });
            let pool = Pool::with_config(config).unwrap();
            has_transactions(&pool);
            pool.wait_balanced().unwrap();
            assert!(dials.load(Ordering::Relaxed) > 0);
        }
    }
}

#[test]
fn the_scheme_does_not_determine_the_server() {
    let cluster = start();
    for scheme in ["postgres", "picodata"] {
        let url = format!("{scheme}://app@{}/postgres", cluster.address());
        has_transactions(&Pool::open(&url).unwrap());
    }
    let cluster = PicodataCluster::start(1);
    for scheme in ["postgres", "picodata"] {
        let url = cluster.url(0).replacen("postgres", scheme, 1);
        let pool = Pool::open(&url).unwrap();
        assert_eq!(pool.begin(MODE).unwrap_err().kind(), ErrorKind::Unsupported);
        let error = pool.exec("BEGIN", ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    }
}
