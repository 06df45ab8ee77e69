//! A data directory belongs to one node. Starting it with another id or address is refused.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crate::common::cluster::Cluster;
use crate::common::raw::Raw;
use crate::common::{TempDir, loopback};
use quorate::ErrorKind;
use quorate::dqlite::ClusterClient;
use quorate::dqlite::node::{Node, NodeBuilder, inspect, last_entry, reconfigure};
use quorate::dqlite::store::{NodeInfo, NodeRole};

struct Place {
    directory: TempDir,
    address: String,
}

impl Place {
    fn new() -> Place {
        Place {
            directory: TempDir::new(),
            address: format!("{}:9001", loopback()),
        }
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("node")
    }

    fn node(&self, id: u64, address: &str) -> NodeBuilder {
        Node::builder(id, address, self.path()).network_latency(Duration::from_millis(30))
    }

    /// Starts the right node, writes some rows, and stops it.
    fn run(&self, node: NodeBuilder) {
        let node = node.start().unwrap();
        let mut raw = Raw::open(&self.address, "test").unwrap();
        raw.exec("CREATE TABLE IF NOT EXISTS t (n)").unwrap();
        for _ in 0..50 {
            raw.exec("INSERT INTO t VALUES (1)").unwrap();
        }
        drop(raw);
        node.stop().unwrap();
    }

    /// Checks that the directory is refused to node `id` at `address`,
    /// with an error that names both nodes.
    #[track_caller]
    fn refuses(&self, id: u64, address: &str, owner: u64) {
        let error = self.node(id, address).start().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Config, "{error}");
        let its = format!(
            "belongs to node {owner} at {}, not to node {id} at {address}",
            self.address
        );
        assert!(error.message().contains(&its), "{error}");
        assert_eq!(error.message().contains("--moved"), id == owner, "{error}");
    }
}

#[test]
fn a_directory_records_its_node() {
    let place = Place::new();
    let other = format!("{}:9001", loopback());
    place.run(place.node(1, &place.address));
    place.refuses(2, &other, 1);
    place.refuses(2, &place.address, 1);
    place.refuses(1, &other, 1);
    place.run(place.node(1, &place.address));

    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(["node", "--id", "2", "--address", &other, "--dir"]);
    let ended = command.arg(place.path()).output().unwrap();
    let told = String::from_utf8_lossy(&ended.stderr);
    assert!(!ended.status.success() && ended.stdout.is_empty(), "{told}");
    assert!(
        told.contains("node 1 at") && told.contains("node 2 at"),
        "{told}"
    );
}

#[test]
fn a_moved_node_reports_its_address_once() {
    let mut place = Place::new();
    place.run(place.node(1, &place.address));
    let old = std::mem::replace(&mut place.address, format!("{}:9001", loopback()));
    place.run(place.node(1, &place.address).moved(true));
    place.run(place.node(1, &place.address));
    place.refuses(1, &old, 1);
    // The same address written differently is not another address.
    let (host, port) = place.address.rsplit_once(':').unwrap();
    let same = format!("{host}:0{port}");
    place.node(1, &same).start().unwrap().stop().unwrap();
}

#[test]
fn a_directory_without_a_record_is_identified_by_its_log() {
    let note = "quorate-node.yaml";
    for (threshold, trailing) in [(1024, 8192), (8, 8)] {
        let place = Place::new();
        let node = || {
            place
                .node(1, &place.address)
                .snapshot_params(threshold, trailing)
        };
        for _ in 0..3 {
            place.run(node());
            fs::remove_file(place.path().join(note)).unwrap();
        }
        let names = fs::read_dir(place.path()).unwrap();
        let snapshots = names.filter(|name| {
            let name = name.as_ref().unwrap().file_name();
            name.to_string_lossy().starts_with("snapshot-")
        });
        assert_eq!(snapshots.count() > 0, threshold == 8);
        place.refuses(2, &format!("{}:9001", loopback()), 1);
        place.refuses(1, &format!("{}:9001", loopback()), 1);
        place.run(node());
        assert!(place.path().join(note).exists());
    }
}

#[test]
fn a_directory_states_its_format_and_one_of_a_later_release_is_refused() {
    let place = Place::new();
    let (record, node) = (place.path().join("quorate-node.yaml"), || {
        place.node(1, &place.address)
    });
    place.run(node());
    let text = fs::read_to_string(&record).unwrap();
    let (owner, format) = text.trim_end().rsplit_once('\n').unwrap();
    assert!(format.starts_with("- ID: format 9 "), "{text}");
    // That of an earlier release, and that of a directory without an owner.
    for earlier in [owner, format] {
        fs::write(&record, earlier).unwrap();
        assert_eq!(
            quorate::dqlite::node::inspect(place.path()).unwrap().damage,
            []
        );
        place.run(node());
        assert_eq!(fs::read_to_string(&record).unwrap(), text);
    }
    let later = text.replace("format 9", "format 10");
    fs::write(&record, &later).unwrap();
    let salvaged = quorate::dqlite::node::salvage(place.path());
    for error in [node().start().err().unwrap(), salvaged.unwrap_err()] {
        assert!(
            error.message().contains("format 10 of a later release"),
            "{error}"
        );
    }
    assert_eq!(fs::read_to_string(&record).unwrap(), later);
}

#[test]
fn the_records_of_go_dqlite_are_used() {
    let place = Place::new();
    fs::create_dir(place.path()).unwrap();
    let info = format!("Address: {}\nID: 7\nRole: 0\n", place.address);
    fs::write(place.path().join("info.yaml"), info).unwrap();
    place.refuses(1, &place.address, 7);
    place
        .node(7, &place.address)
        .start()
        .unwrap()
        .stop()
        .unwrap();
}

#[test]
fn members_of_a_cluster_start_again_without_their_notes() {
    let mut cluster = Cluster::start(3);
    for index in 0..3 {
        cluster.kill(index);
        fs::remove_file(cluster.data_directory(index).join("quorate-node.yaml")).unwrap();
    }
    for index in 0..3 {
        cluster.restart(index);
    }
    cluster.leader();
}

fn voter(id: u64, address: &str) -> NodeInfo {
    NodeInfo {
        id,
        address: address.into(),
        role: NodeRole::Voter,
    }
}

#[test]
fn a_directory_with_new_members_starts_as_any_of_them() {
    let other = format!("{}:9001", loopback());
    for keeps_first in [true, false] {
        let place = Place::new();
        place.run(place.node(1, &place.address));
        let mut members = vec![voter(2, &other)];
        members.extend(keeps_first.then(|| voter(1, &place.address)));
        reconfigure(place.path(), &members).unwrap();
        place.node(2, &other).start().unwrap().stop().unwrap();
        // From then on it belongs to that one.
        let error = place.node(1, &place.address).start().unwrap_err();
        assert!(error.message().contains("belongs to node 2"), "{error}");
    }
}

#[test]
fn a_copy_belongs_to_the_member_that_its_info_file_names() {
    let (place, other) = (Place::new(), format!("{}:9001", loopback()));
    place.run(place.node(1, &place.address));
    reconfigure(place.path(), &[voter(1, &place.address), voter(2, &other)]).unwrap();
    place
        .node(1, &place.address)
        .start()
        .unwrap()
        .stop()
        .unwrap();
    let give_to = |id: u64| {
        let info = format!("Address: {other}\nID: {id}\nRole: 0\n");
        fs::write(place.path().join("info.yaml"), info).unwrap();
    };
    give_to(3);
    place.refuses(3, &other, 1);
    give_to(2);
    place.node(2, &other).start().unwrap().stop().unwrap();
}

#[test]
fn a_node_with_a_bind_address_may_have_any_address() {
    let place = Place::new();
    assert!(place.node(1, "1").start().is_err());
    assert!(place.node(1, "").bind_address("@").start().is_err());
    place.run(place.node(1, "1").bind_address(&place.address));
    let node = place.node(1, "1").bind_address("@").start().unwrap();
    let warns = |(_, text): &(_, String)| text.contains("dial function");
    assert!(node.messages().iter().any(warns));
    let client = ClusterClient::open("dqlite://unused:1/app").unwrap();
    let nodes = client.only(node.bind_address()).nodes().unwrap();
    assert_eq!(nodes, [voter(1, "1")]);
}

#[test]
fn the_last_entry_is_read_with_every_libdqlite() {
    let place = Place::new();
    fs::create_dir(place.path()).unwrap();
    let none = last_entry(place.path()).unwrap();
    assert_eq!((none.term, none.index), (0, 0));
    place.run(place.node(1, &place.address));
    let last = last_entry(place.path()).unwrap();
    assert!(last.index > 50, "{last:?}");
    assert_eq!(last, inspect(place.path()).unwrap().last_entry);
}
