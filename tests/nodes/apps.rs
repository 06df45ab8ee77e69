//! Apps: nodes that join, distribute the roles among themselves, and replace lost members.

use std::fs;
use std::sync::mpsc::channel;
use std::time::Duration;

use crate::common::apps::{Apps, Certificates};
use crate::common::cluster::DEADLINE;
use crate::common::{TempDir, loopback, wait_for};
use quorate::dqlite::app::App;
use quorate::dqlite::node::reconfigure;
use quorate::dqlite::store::{NodeInfo, NodeRole};
use quorate::{CancelHandle, ErrorKind, Pool, TlsConfig, TlsMode};
use rustix::process::Signal;

const QUICK: [&str; 4] = ["--roles-interval", "200", "--standbys", "2"];

fn insert(pool: &Pool, value: i64) {
    let pool = pool.within(DEADLINE);
    pool.exec("INSERT INTO t VALUES (?)", (value,)).unwrap();
}

#[test]
fn five_apps_form_a_cluster_and_replace_a_lost_leader() {
    let mut apps = Apps::new(&QUICK);
    for _ in 0..5 {
        apps.add();
    }
    apps.settle([3, 2, 0]);
    let pool = Pool::with_config(apps.config()).unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    insert(&pool, 1);

    let lost = apps.leader();
    apps.end(lost, Signal::KILL);
    insert(&pool, 2);
    let roles = apps.settle([3, 1, 1]);
    assert_eq!(roles[lost], NodeRole::Spare);
    assert_ne!(apps.leader(), lost);

    apps.start(lost);
    let roles = apps.settle([3, 2, 0]);
    assert_eq!(roles[lost], NodeRole::StandBy);
    insert(&pool, 3);

    // After SIGTERM, the leadership and the vote are handed over before the process ends.
    let leader = apps.leader();
    let status = apps.end(leader, Signal::TERM);
    assert!(status.success(), "{status}: {}", apps.log(leader));
    assert_eq!(apps.log(leader).matches("without a handover").count(), 0);
    let nodes = apps
        .client()
        .within(Duration::from_secs(1))
        .nodes()
        .unwrap();
    let own = nodes
        .iter()
        .find(|node| node.address == apps.address(leader));
    // It became a spare. The new leader lacks a stand-by, and may have made it one before it ended.
    assert_ne!(own.unwrap().role, NodeRole::Voter);
    insert(&pool, 4);
    let count: (i64,) = pool.query_row("SELECT count(*) FROM t", ()).unwrap();
    assert_eq!(count.0, 4);
}

#[test]
fn certificates_are_changed_while_clients_work() {
    let mut apps = Apps::new(&QUICK);
    let certificates = Certificates::new(&apps.directory.path().join("tls"));
    let (ca, cert, key) = (
        certificates.path("ca.crt"),
        certificates.path("cluster.crt"),
        certificates.path("cluster.key"),
    );
    apps.set_tls(&ca, &cert, &key);
    for _ in 0..3 {
        apps.add();
    }
    apps.settle([3, 0, 0]);
    let pool = Pool::with_config(apps.config()).unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    insert(&pool, 1);

    // No client gets in without a certificate, in plain text, or with a stranger's certificate.
    let stranger = Certificates::new(&apps.directory.path().join("stranger"));
    let mut without = TlsConfig::new(TlsMode::VerifyCa);
    without.ca_file(&ca);
    let mut of_stranger = without.clone();
    of_stranger
        .client_cert_file(stranger.path("cluster.crt"))
        .client_key_file(stranger.path("cluster.key"));
    for tls in [TlsConfig::new(TlsMode::Disable), without, of_stranger] {
        let mut config = apps.config();
        config.set_tls(tls);
        let pool = Pool::with_config(config).unwrap();
        let error = pool.within(Duration::from_secs(1)).exec("SELECT 1", ());
        error.unwrap_err();
    }

    for value in 2..4 {
        let new = certificates.renew();
        assert!(std::fs::read_to_string(&cert).unwrap() == new);
        insert(&pool, value);
        // New connections use the new certificate: those of the pool, and those between the nodes.
        pool.reset();
        insert(&pool, 10 * value);
        let lost = apps.leader();
        apps.end(lost, Signal::KILL);
        insert(&pool, 100 * value);
        apps.start(lost);
        apps.settle([3, 0, 0]);
    }
    let count: (i64,) = pool.query_row("SELECT count(*) FROM t", ()).unwrap();
    assert_eq!(count.0, 7);
    wait_for("each node has all rows", DEADLINE, || {
        let has_all = |index| apps.rows_of(index).is_some_and(|rows| rows == 7);
        (0..3).all(has_all).then_some(())
    });
}

#[test]
fn a_cluster_without_a_majority_is_recovered_by_force() {
    let mut apps = Apps::new(&QUICK);
    for _ in 0..3 {
        apps.add();
    }
    apps.settle([3, 0, 0]);
    let pool = Pool::with_config(apps.config()).unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    for value in 0..20 {
        insert(&pool, value);
    }
    wait_for("each node has all rows", DEADLINE, || {
        let has_all = |index| apps.rows_of(index).is_some_and(|rows| rows == 20);
        (0..3).all(has_all).then_some(())
    });
    let members = apps.client().nodes().unwrap();
    for index in 0..3 {
        apps.end(index, Signal::KILL);
    }
    fs::remove_dir_all(apps.data(0)).unwrap();
    fs::remove_dir_all(apps.data(1)).unwrap();

    // One directory is left. Its contents become the data of two nodes.
    let left: Vec<NodeInfo> = members
        .into_iter()
        .filter(|node| node.address != apps.address(0))
        .map(|node| NodeInfo {
            role: NodeRole::Voter,
            ..node
        })
        .collect();
    reconfigure(apps.data(2), &left).unwrap();
    fs::create_dir(apps.data(1)).unwrap();
    for file in fs::read_dir(apps.data(2)).unwrap() {
        let file = file.unwrap();
        if !["quorate-node.yaml", "info.yaml"].contains(&&*file.file_name().to_string_lossy()) {
            fs::copy(file.path(), apps.data(1).join(file.file_name())).unwrap();
        }
    }
    // Neither can lead without the other, so both must run before either is ready.
    apps.start_together(&[1, 2]);
    // A pool never moves to a recovered cluster by itself.
    let pool = Pool::with_config(apps.config()).unwrap();
    insert(&pool, 20);
    let count: (i64,) = pool.query_row("SELECT count(*) FROM t", ()).unwrap();
    assert_eq!(count.0, 21);
}

#[test]
fn a_node_that_was_moved_by_force_knows_its_address() {
    let directory = TempDir::new();
    let host = loopback();
    let start = |port: u16| {
        let app = App::builder(directory.path()).address(&format!("{host}:{port}"));
        app.start().unwrap()
    };
    let app = start(9001);
    let id = app.id();
    app.open("main")
        .unwrap()
        .exec("CREATE TABLE t (a)", ())
        .unwrap();
    app.close().unwrap();
    let moved = NodeInfo {
        id,
        address: format!("{host}:9002"),
        role: NodeRole::Voter,
    };
    reconfigure(directory.path(), &[moved]).unwrap();
    let app = start(9002);
    insert(&app.open("main").unwrap(), 1);
}

#[test]
fn any_member_of_a_cluster_lets_others_join() {
    let (directory, host) = (TempDir::new(), loopback());
    let address = |number: u16| format!("{host}:{}", 9000 + number);
    let start = |number: u16, by: Option<u16>| {
        let app = App::builder(directory.path().join(number.to_string()))
            .address(&address(number))
            .cluster(by.map(address))
            .roles_interval(Duration::from_millis(200))
            .standbys(1)
            .node(|node| node.network_latency(Duration::from_millis(30)))
            .start()
            .unwrap();
        app.ready(DEADLINE).unwrap();
        app
    };
    // Neither the second node nor the fourth is a voter.
    let mut apps = vec![start(1, None)];
    apps.extend((2..=5).map(|number| start(number, Some(number - 1))));
    let cluster = apps[0].cluster().unwrap();
    let nodes = wait_for("the roles settle", DEADLINE, || {
        let nodes = cluster.nodes().ok()?;
        let count = |role| nodes.iter().filter(|node| node.role == role).count();
        (count(NodeRole::Voter) == 3 && count(NodeRole::StandBy) == 1).then_some(nodes)
    });
    assert_eq!(nodes.len(), 5);

    // A spare gets no updates, and cannot name any other node.
    let spare = nodes.iter().find(|node| node.role == NodeRole::Spare);
    let last = App::builder(directory.path().join("6"))
        .address(&address(6))
        .cluster([&spare.unwrap().address])
        .start()
        .unwrap();
    let error = last.ready(Duration::from_secs(12)).unwrap_err();
    assert!(error.message().contains("may be a spare"), "{error}");
}

#[test]
fn a_start_ends_with_its_call() {
    let directory = TempDir::new();
    let app = || App::builder(directory.path()).address("@quorate-start-ends");
    let cancel = CancelHandle::new();
    cancel.cancel();
    let error = app().start_within(DEADLINE, Some(&cancel)).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Cancelled);
    let error = app().start_within(Duration::ZERO, None).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout);
    let app = app().start_within(DEADLINE, Some(&CancelHandle::new()));
    app.unwrap().close().unwrap();
}

/// The library accepts whatever names a program's own network has for its nodes.
#[test]
fn a_dial_function_takes_any_address() {
    let directory = TempDir::new();
    let app = |address: &str| App::builder(directory.path().join("data")).address(address);
    assert_eq!(app("first").start().unwrap_err().kind(), ErrorKind::Config);
    let dial = |_: &str, _| Err(std::io::ErrorKind::NotFound.into());
    assert!(app("").dial(dial).start().is_err());
    let app = app("first").dial(dial).start().unwrap();
    app.ready(DEADLINE).unwrap();
    let pool = app.open("main").unwrap();
    pool.exec("CREATE TABLE t (n)", ()).unwrap();
    insert(&pool, 1);
    assert_eq!(app.cluster().unwrap().leader().unwrap(), "first");
}

#[test]
fn an_app_reports_its_state_and_its_errors() {
    let directory = TempDir::new();
    let host = loopback();
    let address = |port: u16| format!("{host}:{port}");
    let (sender, told) = channel();
    let start = |port: u16| {
        let sender = sender.clone();
        App::builder(directory.path().join(port.to_string()))
            .address(&address(port))
            .roles_interval(Duration::from_millis(50))
            .failure_domain(3)
            .weight(u64::from(port))
            .on_roles(move |leader, nodes| drop(sender.send((leader.address.clone(), nodes.len()))))
            .node(|node| node.network_latency(Duration::from_millis(30)))
    };
    let first = start(9001).start().unwrap();
    first.ready(DEADLINE).unwrap();
    assert_eq!(told.recv_timeout(DEADLINE).unwrap(), (address(9001), 1));
    let cluster = first.cluster().unwrap();
    let said = cluster.describe(&address(9001)).unwrap();
    assert_eq!((said.failure_domain, said.weight), (3, 9001));
    first.handover(DEADLINE).unwrap();
    assert_eq!(first.leave(DEADLINE).unwrap_err().kind(), ErrorKind::Config);

    // There is no node to join.
    let lost = start(9002).cluster([address(9009)]).start().unwrap();
    let error = lost.ready(Duration::from_millis(700)).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout);
    assert!(error.message().contains("9009"), "{error}");
    lost.close().unwrap();
    assert_eq!(lost.ready(DEADLINE).unwrap_err().kind(), ErrorKind::Closed);

    // The node leaves, and joins again from the same directory, even if it was removed before it left.
    for is_removed in [false, true, false] {
        let second = start(9003).cluster([address(9001)]).start().unwrap();
        second.ready(DEADLINE).unwrap();
        assert_eq!(cluster.nodes().unwrap().len(), 2);
        if is_removed {
            cluster.remove(second.id()).unwrap();
        }
        second.leave(DEADLINE).unwrap();
        assert_eq!(cluster.nodes().unwrap().len(), 1);
        second.close().unwrap();
    }

    // A node that was removed and has not left does not join again by itself.
    let removed = start(9005).cluster([address(9001)]).start().unwrap();
    removed.ready(DEADLINE).unwrap();
    cluster.remove(removed.id()).unwrap();
    removed.close().unwrap();
    let removed = start(9005).start().unwrap();
    let error = removed.ready(Duration::from_secs(3)).unwrap_err();
    assert!(error.message().contains("was removed"), "{error}");
    drop(removed);

    for (builder, part) in [
        (start(9004).voters(2), "odd"),
        (start(9004).roles_interval(Duration::ZERO), "interval"),
        (start(9004).address("x"), "no port"),
        (start(9001).address(&address(9001)), "in use"),
    ] {
        let error = builder.start().unwrap_err();
        assert!(error.message().contains(part), "{error}");
    }
}
