//! Apps of this library and of go-dqlite: in one cluster, and one
//! after the other in one directory.
//!
//! The program `dqlite-demo` comes from Debian's package go-dqlite.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::common::apps::Certificates;
use crate::common::cluster::DEADLINE;
use crate::common::{TempDir, loopback, wait_for};
use quorate::dqlite::app::{App, AppBuilder};
use quorate::dqlite::store::NodeRole;
use quorate::{Pool, TlsConfig, TlsMode};
use rustix::process::{Pid, Signal, kill_process};

/// A process of go-dqlite's example program, killed on drop.
struct Demo {
    child: Child,
    api: String,
}

impl Demo {
    /// Starts a node at `address` with its data in `directory/address`.
    fn start(directory: &Path, address: &str, options: &[&str]) -> Demo {
        let (host, port) = address.split_once(':').unwrap();
        let api = format!("{host}:{}", port.parse::<u16>().unwrap() - 1000);
        let log = directory.join(format!("{port}.log"));
        let output = File::create(&log).unwrap();
        let mut child = Command::new("dqlite-demo")
            .args(["--verbose", "--api", &api, "--db", address, "--dir"])
            .arg(directory)
            .args(options)
            .stdin(Stdio::null())
            .stdout(output.try_clone().unwrap())
            .stderr(output)
            .spawn()
            .expect("cannot start dqlite-demo; install the package go-dqlite (Debian)");
        wait_for("a node of go-dqlite starts", DEADLINE, || {
            if let Some(status) = child.try_wait().unwrap() {
                panic!(
                    "dqlite-demo has ended, {status}: {}",
                    fs::read_to_string(&log).unwrap()
                );
            }
            TcpStream::connect(&api).ok()
        });
        Demo { child, api }
    }

    fn http(&self, method: &str, key: &str, body: &str) -> String {
        let mut stream = TcpStream::connect(&self.api).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        write!(
            stream,
            "{method} /{key} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
            .split_once("\r\n\r\n")
            .unwrap()
            .1
            .trim_end()
            .to_owned()
    }

    /// Ends the process as its users do, so that it hands over first.
    fn terminate(mut self) {
        let pid = Pid::from_raw(self.child.id().cast_signed()).unwrap();
        kill_process(pid, Signal::TERM).unwrap();
        wait_for("dqlite-demo ends", DEADLINE, || {
            self.child.try_wait().unwrap()
        });
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn app(directory: &Path) -> AppBuilder {
    App::builder(directory)
        .roles_interval(Duration::from_millis(200))
        .node(|node| node.network_latency(Duration::from_millis(30)))
}

fn value(pool: &Pool, key: &str) -> String {
    let pool = pool.within(DEADLINE);
    let sql = "SELECT value FROM model WHERE key = ?";
    pool.query_row::<(String,)>(sql, (key,)).unwrap().0
}

#[test]
fn a_directory_opens_in_both_drivers() {
    let directory = TempDir::new();
    let address = format!("{}:9001", loopback());
    let data = directory.path().join(&address);
    let demo = Demo::start(directory.path(), &address, &[]);
    assert_eq!(demo.http("PUT", "theirs", "1"), "done");
    demo.terminate();

    let own = app(&data).start().unwrap();
    assert_eq!(own.address(), address);
    own.ready(DEADLINE).unwrap();
    let pool = own.open("demo").unwrap();
    assert_eq!(value(&pool, "theirs"), "1");
    pool.exec("INSERT INTO model VALUES ('ours', '2')", ())
        .unwrap();
    pool.close().unwrap();
    own.close().unwrap();

    let demo = Demo::start(directory.path(), &address, &[]);
    assert_eq!(demo.http("GET", "ours", ""), "2");
    demo.terminate();

    // A directory that our app has created.
    let address = format!("{}:9001", loopback());
    let data = directory.path().join(&address);
    let own = app(&data).address(&address).start().unwrap();
    own.open("demo")
        .unwrap()
        .exec("CREATE TABLE model (key TEXT, value TEXT, UNIQUE(key))", ())
        .unwrap();
    own.close().unwrap();
    let demo = Demo::start(directory.path(), &address, &[]);
    assert_eq!(demo.http("PUT", "theirs", "3"), "done");
    assert_eq!(demo.http("GET", "theirs", ""), "3");
}

/// A spare has no log, so only go-dqlite's own notes identify it.
#[test]
fn a_spare_node_of_go_dqlite_continues_here() {
    let directory = TempDir::new();
    let host = loopback();
    let address = |port: u16| format!("{host}:{port}");
    let first = Demo::start(directory.path(), &address(9001), &[]);
    let second = Demo::start(
        directory.path(),
        &address(9002),
        &["--join", &address(9001)],
    );
    assert_eq!(first.http("PUT", "theirs", "1"), "done");
    second.terminate();
    for cluster in [vec![], vec![address(9001)]] {
        let own = app(&directory.path().join(address(9002))).cluster(cluster);
        let own = own.start().unwrap();
        own.ready(DEADLINE).unwrap();
        assert_eq!(own.cluster().unwrap().nodes().unwrap().len(), 2);
        assert_eq!(value(&own.open("demo").unwrap(), "theirs"), "1");
        own.close().unwrap();
    }
}

#[test]
fn apps_of_both_are_one_cluster() {
    let directory = TempDir::new();
    let host = loopback();
    let address = |port: u16| format!("{host}:{port}");
    let first = app(&directory.path().join("first")).address(&address(9001));
    let first = first.start().unwrap();
    first.ready(DEADLINE).unwrap();
    let second = Demo::start(
        directory.path(),
        &address(9002),
        &["--join", &address(9001)],
    );
    let third = app(&directory.path().join("third"))
        .address(&address(9003))
        .cluster([address(9002), address(9001)])
        .start()
        .unwrap();
    third.ready(DEADLINE).unwrap();
    let pool = third.open("demo").unwrap();
    assert_eq!(second.http("PUT", "theirs", "1"), "done");
    assert_eq!(value(&pool, "theirs"), "1");
    let cluster = third.cluster().unwrap();
    wait_for("three voters", DEADLINE, || {
        let nodes = cluster.nodes().ok()?;
        let voters = nodes.iter().filter(|node| node.role == NodeRole::Voter);
        (voters.count() == 3).then_some(())
    });
    // Any two of the nodes are enough.
    first.handover(DEADLINE).unwrap();
    first.close().unwrap();
    pool.within(DEADLINE)
        .exec("INSERT INTO model VALUES ('ours', '2')", ())
        .unwrap();
    assert_eq!(second.http("GET", "ours", ""), "2");
}

/// go-dqlite's shell presents the certificate that all nodes share,
/// and checks the name in it.
#[test]
fn a_client_of_go_dqlite_reaches_a_node_with_tls() {
    let directory = TempDir::new();
    let certificates = Certificates::new(&directory.path().join("tls"));
    let (cert, key) = (
        certificates.path("cluster.crt"),
        certificates.path("cluster.key"),
    );
    let mut tls = TlsConfig::new(TlsMode::VerifyFull);
    tls.ca_file(&cert)
        .client_cert_file(&cert)
        .client_key_file(&key)
        .server_name("cluster.example");
    let address = format!("{}:9001", loopback());
    let node = app(&directory.path().join("data")).address(&address);
    let node = node.tls(tls).start().unwrap();
    let pool = node.open("demo").unwrap();
    pool.exec("CREATE TABLE t AS SELECT 'brick' AS name", ())
        .unwrap();
    let shell = Command::new("dqlite")
        .args(["--cert", &cert, "--key", &key, "--servers", &address])
        .args(["demo", "SELECT name FROM t"])
        .output()
        .unwrap();
    let output = String::from_utf8([shell.stdout, shell.stderr].concat()).unwrap();
    assert!(output.contains("brick"), "{output}");
}
