//! One node's view of its cluster, with and without a leader.

use std::net::TcpStream;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::wait_for;
use quorate::dqlite::ClusterClient;
use quorate::{Config, ErrorKind, Outcome};

#[test]
fn a_node_lists_its_cluster_without_a_leader() {
    let mut cluster = Cluster::start(3);
    let client =
        ClusterClient::open(&format!("dqlite://{}/app", cluster.addresses().join(","))).unwrap();
    let client = client.within(Duration::from_secs(60));
    let leader = cluster.leader();
    let addresses = |index| {
        let view = client.view(cluster.address(index)).unwrap();
        let nodes: Vec<_> = view.nodes.into_iter().map(|node| node.address).collect();
        (view.leader, nodes)
    };
    for index in 0..3 {
        let (named, nodes) = addresses(index);
        assert_eq!(named.as_deref(), Some(cluster.address(leader)));
        assert_eq!(nodes, cluster.addresses());
    }
    let left = (leader + 1) % 3;
    cluster.kill(leader);
    cluster.kill((leader + 2) % 3);
    let client = client.within(Duration::from_secs(60));
    let nodes: Vec<_> = client.nodes().unwrap();
    assert_eq!(nodes.len(), 3);
    let view = wait_for(
        "the last node knows no leader",
        Duration::from_secs(20),
        || {
            let view = client.view(cluster.address(left)).unwrap();
            view.leader.is_none().then_some(view)
        },
    );
    assert_eq!(view.nodes.len(), 3);
    let error = client.view(cluster.address(leader)).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Connect, "{error}");
    assert_eq!(error.node(), Some(cluster.address(leader)));
}

#[test]
fn a_client_of_one_node_asks_no_other_and_keeps_its_connection() {
    let mut cluster = Cluster::start(3);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let dialled = Arc::new(Mutex::new(Vec::new()));
    let mut config = Config::parse("dqlite://unused:1/app?timeout=60s").unwrap();
    let noted = Arc::clone(&dialled);
    config.set_dial(move |address, _| {
        noted.lock().unwrap().push(address.to_owned());
        TcpStream::connect(address).map(Into::into)
    });
    let client = ClusterClient::with_config(config).unwrap();
    let address = cluster.address(follower).to_owned();
    let one = client.only(&address);
    let named = wait_for("the follower knows the leader", DEADLINE, || {
        one.leader().ok()
    });
    assert_eq!(named, cluster.address(leader));
    assert_eq!(one.view(&address).unwrap().leader_id, leader as u64 + 1);
    assert_eq!(one.nodes().unwrap().len(), 3);
    let error = one.add(9, "127.0.0.1:1").unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::NotLeader, Outcome::Rejected),
        "{error}"
    );
    one.set_weight(&address, 1).unwrap();
    assert_eq!(*dialled.lock().unwrap(), [&*address]);

    cluster.kill(follower);
    cluster.restart(follower);
    assert_eq!(one.nodes().unwrap().len(), 3);
    assert_eq!(dialled.lock().unwrap().len(), 2);
}
