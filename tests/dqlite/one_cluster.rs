//! A pool whose addresses lead to two clusters, at once or one after the other.

use std::time::Duration;

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::proxy::Proxy;
use crate::common::wait_for;
use quorate::dqlite::ClusterClient;
use quorate::{ErrorKind, Outcome, Pool};

const CREATE: &str = "CREATE TABLE IF NOT EXISTS t (n)";

fn url(hosts: &[&str]) -> String {
    format!("dqlite://{}/test", hosts.join(","))
}

fn has_table(address: &str) -> bool {
    let pool = Pool::open(&url(&[address])).unwrap();
    let counted = pool.query_row::<(i64,)>("SELECT count(*) FROM sqlite_master", ());
    counted.unwrap().0 > 0
}

#[test]
fn addresses_that_name_two_clusters_are_refused_until_one_stops() {
    let (own, mut other) = (Cluster::start(3), Cluster::start(1));
    let mut pools = Vec::new();
    for node in 0..3 {
        let (one, two) = (own.address(node), other.address(0));
        for hosts in [[one, two], [two, one]] {
            let pool = Pool::open(&url(&hosts)).unwrap();
            let error = pool.exec(CREATE, ()).unwrap_err();
            let (kind, text) = ((error.kind(), error.outcome()), error.to_string());
            assert_eq!(kind, (ErrorKind::Config, Outcome::NotSent), "{text}");
            assert!(text.contains("two clusters") && text.contains(one) && text.contains(two));
            let client = ClusterClient::open(&url(&hosts)).unwrap();
            assert_eq!(client.nodes().unwrap_err().kind(), ErrorKind::Config);
            pools.push(pool);
        }
    }
    assert!(!has_table(own.address(0)) && !has_table(other.address(0)));
    other.kill(0);
    for pool in pools {
        pool.exec(CREATE, ()).unwrap();
    }
    assert!(has_table(own.address(0)));
}

#[test]
fn a_pool_waits_for_its_own_cluster_while_its_address_leads_to_another() {
    let (mut own, other) = (Cluster::start(1), Cluster::start(1));
    let name = Proxy::start(own.address(0));
    let pool = Pool::open(&url(&[name.address()])).unwrap();
    pool.exec(CREATE, ()).unwrap();
    wait_for("the members to be known", DEADLINE, || {
        (pool.stats().refreshes > 0).then_some(())
    });
    name.set_target(other.address(0));
    own.kill(0);
    wait_for("the other cluster to be refused", DEADLINE, || {
        let error = (pool.within(Duration::from_secs(1)).exec(CREATE, ())).unwrap_err();
        error.to_string().contains("another cluster").then_some(())
    });
    assert!(!has_table(other.address(0)));
    own.restart(0);
    pool.exec("INSERT INTO t VALUES (1)", ()).unwrap();
}
