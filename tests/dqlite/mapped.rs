//! Nodes that are reached at another address than the one they advertise, as behind a mapped port.

use std::io;
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::process::{Command, Stdio};

use crate::common::cluster::{Cluster, DEADLINE, Server};
use crate::common::proxy::Proxy;
use crate::common::scripted::ScriptedServer;
use crate::common::{TempDir, loopback, program_path, wait_for};
use quorate::dqlite::ClusterClient;
use quorate::{Config, ErrorKind, Outcome, Pool};

fn map_ports(cluster: &Cluster) -> Vec<Proxy> {
    let addresses = cluster.addresses();
    addresses.iter().map(|node| Proxy::start(node)).collect()
}

/// Returns the configuration of a client for which every address but `ports` leads to `elsewhere`.
fn outside(ports: &[Proxy], elsewhere: &str, options: &str) -> Config {
    let hosts: Vec<_> = ports.iter().map(|port| port.address().to_owned()).collect();
    let url = format!("dqlite://{}/test?{options}", hosts.join(","));
    let (mut config, elsewhere) = (Config::parse(&url).unwrap(), elsewhere.to_owned());
    config.set_dial(move |address: &str, _| -> io::Result<OwnedFd> {
        let is_mapped = hosts.iter().any(|host| host == address);
        TcpStream::connect(if is_mapped { address } else { &elsewhere }).map(OwnedFd::from)
    });
    config
}

fn refusing() -> String {
    format!("{}:9009", loopback())
}

fn tables(address: &str) -> i64 {
    let pool = Pool::open(&format!("dqlite://{address}/test")).unwrap();
    let counted = pool.query_row::<(i64,)>("SELECT count(*) FROM sqlite_master", ());
    counted.unwrap().0
}

/// Starts a node that advertises `address` and listens elsewhere, and returns where.
fn advertising(address: &str, directory: &TempDir) -> (Node, String) {
    let bind = format!("{}:9001", loopback());
    let mut command = Server::chosen().command();
    command.args(["--id", "1"]);
    command.args(["--address", address, "--bind", &bind, "--dir"]);
    command.arg(directory.path().join("node"));
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let node = Node(crate::common::cluster::spawn(command));
    wait_for("the node leads", DEADLINE, || {
        let client = ClusterClient::open(&format!("dqlite://{bind}/test")).unwrap();
        client.view(&bind).ok()?.leader
    });
    (node, bind)
}

struct Node(std::process::Child);

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn a_leader_whose_own_address_is_out_of_reach_is_used_at_the_given_one() {
    let cluster = Cluster::start(1);
    let (ports, silent) = (map_ports(&cluster), ScriptedServer::silent());
    for elsewhere in [&refusing(), silent.address()] {
        for options in ["timeout=10s", "timeout=10s&consistency=linearizable"] {
            let config = outside(&ports, elsewhere, options);
            let pool = Pool::with_config(config.clone()).unwrap();
            pool.exec("CREATE TABLE IF NOT EXISTS t (n)", ()).unwrap();
            let mut held: Vec<_> = (0..3).map(|_| pool.acquire().unwrap()).collect();
            for connection in &mut held {
                assert_eq!(connection.node(), ports[0].address());
                connection.ping().unwrap();
                connection.exec("INSERT INTO t VALUES (1)", ()).unwrap();
            }
            let client = ClusterClient::with_config(config).unwrap();
            assert_eq!(client.leader().unwrap(), client.nodes().unwrap()[0].address);
            assert!(!client.dump("test").unwrap().is_empty());
        }
    }
}

#[test]
fn calls_follow_the_leader_among_mapped_ports() {
    let mut cluster = Cluster::start(3);
    let ports = map_ports(&cluster);
    let pool = Pool::with_config(outside(&ports, &refusing(), "")).unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    cluster.kill(cluster.leader());
    let leader = cluster.leader();
    let (rows,): (i64,) = pool.query_row("SELECT count(*) FROM t", ()).unwrap();
    assert_eq!(rows, 0);
    assert_eq!(pool.acquire().unwrap().node(), ports[leader].address());
}

#[test]
fn a_mapped_follower_is_an_error_that_names_the_cure() {
    let (cluster, other) = (Cluster::start(3), Cluster::start(1));
    let leader = cluster.leader();
    let port = [Proxy::start(cluster.address((leader + 1) % 3))];
    for elsewhere in [&refusing(), other.address(0)] {
        let pool = Pool::with_config(outside(&port, elsewhere, "retry_limit=1")).unwrap();
        let error = pool.exec("CREATE TABLE t (n)", ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NoLeader, "{error}");
        assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
        let text = error.to_string();
        assert!(text.contains(cluster.address(leader)), "{text}");
        assert!(text.contains("map a port for each voter"), "{text}");
    }
}

#[test]
fn rows_do_not_go_to_another_cluster_at_the_advertised_address() {
    let mut other = Cluster::start(1);
    // Only the engine tells apart two nodes that have the same id and the same address.
    if !other.has_own_engine() {
        let added = other.add();
        other.join(added);
    }
    let directory = TempDir::new();
    let (_node, given) = advertising(other.address(0), &directory);
    let store = directory.path().join("servers.yaml");
    let url = format!("dqlite://{given}/test?store={}", store.display());
    let pool = Pool::open(&url).unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    assert_eq!((tables(&given), tables(other.address(0))), (1, 0));
    wait_for("the nodes would have been learned", DEADLINE, || {
        (pool.stats().refreshes > 0).then_some(())
    });
    assert!(!store.exists());
}

#[test]
fn a_leader_that_can_be_reached_is_used_at_its_own_address() {
    let cluster = Cluster::start(3);
    for port in map_ports(&cluster) {
        let url = format!("dqlite://{}/test?probe_delay=10s", port.address());
        let pool = Pool::open(&url).unwrap();
        let leader = cluster.address(cluster.leader());
        assert_eq!(pool.acquire().unwrap().node(), leader);
    }
}

#[test]
fn the_program_works_through_a_mapped_port() {
    let directory = TempDir::new();
    let (_node, given) = advertising(&refusing(), &directory);
    let url = format!("dqlite://{given}/test");
    let backup = directory.path().join("backup");
    for arguments in [
        &["sql", &url, "CREATE TABLE t (n)"][..],
        &["sql", &url, ".cluster"],
        &["check", &url],
        &[
            "backup",
            &url,
            backup.to_str().unwrap(),
            "--database",
            "test",
        ],
    ] {
        let output = Command::new(program_path()).args(arguments).output();
        let output = output.unwrap();
        assert!(output.status.success(), "{arguments:?}: {output:?}");
    }
}
