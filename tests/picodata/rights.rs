//! A pool does not keep asking for what its user may not read: each refusal is a record in the audit log.

use crate::common::picodata::{ADMIN, FEW, Fault, PicodataCluster, USER};
use crate::common::wait_for;
use crate::helpers::{INSERT, ITEM, SOON, newest, open, read_again, url};

fn denials(cluster: &PicodataCluster) -> u64 {
    let indexes = 0..cluster.instances().len();
    indexes.map(|index| cluster.counters(index).denials).sum()
}

#[test]
fn an_idle_pool_is_refused_each_table_once() {
    // Without a map of the buckets, the pool asks for their number.
    for (has_map, expected) in [(true, 1), (false, 2)] {
        let cluster = newest(4).replication_factor(2).start();
        for index in (0..4).filter(|_| !has_map) {
            let old = Fault::Refuse("XX000", "SQL function _pico_bucket not found".into());
            cluster.inject(index, "_pico_bucket", old, usize::MAX);
        }
        let (admin, _) = open(&url(ADMIN, &cluster.address(0), "topology=off"));
        admin.exec(ITEM, ()).unwrap();
        admin.exec("GRANT READ ON TABLE item TO few", ()).unwrap();
        let (pool, _) = open(&url(FEW, &cluster.address(0), "sharding_delay=0s"));
        (0..8).for_each(|id| _ = pool.exec(INSERT, [id]).unwrap());
        read_again(&pool, 20);
        // Another source has the same rights.
        cluster.terminate(0);
        read_again(&pool, 20);
        assert_eq!(denials(&cluster), expected);
    }
}

#[test]
fn a_grant_is_found_after_a_reset() {
    let cluster = newest(2).replication_factor(2).start();
    let (pool, _) = open(&url(FEW, &cluster.address(0), ""));
    pool.ping().unwrap();
    let knows_roles = || pool.instances().iter().all(|one| one.role().is_some());
    assert!(!knows_roles());
    let (admin, _) = open(&url(ADMIN, &cluster.address(0), "topology=off"));
    admin
        .exec("GRANT READ ON TABLE _pico_replicaset TO few", ())
        .unwrap();
    pool.reset();
    wait_for("the roles", SOON, || knows_roles().then_some(()));
}

#[test]
fn without_the_list_of_instances_only_calls_ask_again() {
    let cluster = newest(1).start();
    let text = "box error: AccessDenied: Read access to space '_pico_instance' is denied for user 'tester'";
    cluster.inject(0, "JOIN", Fault::Refuse("XX000", text.into()), usize::MAX);
    let (pool, _) = open(&url(USER, &cluster.address(0), ""));
    read_again(&pool, 20);
    let asked = cluster
        .statements(0)
        .into_iter()
        .filter(|sql| sql.contains("JOIN"));
    assert_eq!(asked.count(), 1);
    assert!(cluster.counters(0).connections_total <= 2);
    let error = pool.exec("SELECT 1", ()).unwrap_err();
    assert!(error.message().contains("AccessDenied"), "{error}");
    cluster.clear_faults(0);
    wait_for("a call to succeed", SOON, || pool.exec("SELECT 1", ()).ok());
}
