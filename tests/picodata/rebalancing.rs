//! `wait_balanced` on a pool that has found the buckets settled before.

use std::time::Duration;

use crate::common::picodata::{ADMIN, FEW, PicodataCluster, State};
use crate::common::wait_for;
use crate::helpers::{SOON, newest, open, url};
use quorate::{ErrorKind, Pool};

const HALVES: [(u64, u64, usize); 2] = [(1, 1500, 0), (1501, 3000, 1)];
const THIRDS: [(u64, u64, usize); 4] = [
    (1, 1000, 0),
    (1001, 1500, 2),
    (1501, 2500, 1),
    (2501, 3000, 2),
];

/// Returns a pool whose delay is so long that only a proof ends a wait, and which reads the topology only when it has to.
fn settled(cluster: &PicodataCluster, user: &str) -> Pool {
    cluster.move_buckets("default", &HALVES);
    let url = url(user, &cluster.address(0), "sharding_delay=1h").replace("50ms", "1h");
    let (pool, _) = open(&url);
    pool.within(SOON).wait_balanced().unwrap();
    pool
}

/// Checks that no wait succeeds until one names this reason.
#[track_caller]
fn waits_because(pool: &Pool, reason: &str) {
    wait_for(reason, SOON, || {
        let error = pool
            .within(Duration::from_millis(400))
            .wait_balanced()
            .unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout, "{error}");
        error.message().contains(reason).then_some(())
    });
}

#[test]
fn a_join_is_waited_for_in_each_of_its_steps() {
    for (user, unmoved) in [(ADMIN, "weights"), (FEW, "unevenly")] {
        let cluster = newest(2).start();
        let pool = settled(&cluster, user);
        let new = cluster.join();
        cluster.change(new, |one| {
            (one.state, one.incarnation) = (State::Offline, 0)
        });
        waits_because(&pool, "joining");
        cluster.online(new);
        waits_because(&pool, unmoved);
        cluster.send_bucket(Some(0));
        waits_because(&pool, "sending");
        cluster.send_bucket(None);
        (0..3).for_each(|index| cluster.freeze_bucket_maps(index, true));
        cluster.move_buckets("default", &THIRDS);
        waits_because(&pool, "behind");
        (0..2).for_each(|index| cluster.freeze_bucket_maps(index, false));
        waits_because(&pool, "");
        cluster.freeze_bucket_maps(2, false);
        pool.within(SOON).wait_balanced().unwrap();
    }
}

#[test]
fn an_expel_is_waited_for_from_the_moment_it_is_accepted() {
    for user in [ADMIN, FEW] {
        let cluster = newest(2).start();
        let pool = settled(&cluster, user);
        cluster.change(1, |one| one.target = Some(State::Expelled));
        waits_because(&pool, "expelled");
        cluster.move_buckets("default", &[(1, 3000, 0)]);
        cluster.expel(1);
        pool.within(SOON).wait_balanced().unwrap();
    }
}

#[test]
fn the_shares_follow_the_weights() {
    let cluster = newest(2).start();
    let pool = settled(&cluster, ADMIN);
    cluster.set_weight(0, 2);
    waits_because(&pool, "weights");
    cluster.move_buckets("default", &[(1, 2000, 0), (2001, 3000, 1)]);
    pool.within(SOON).wait_balanced().unwrap();
}

#[test]
fn nothing_is_proven_without_a_leader() {
    let cluster = newest(2).start();
    let pool = settled(&cluster, ADMIN);
    cluster.lose_quorum(Duration::ZERO);
    waits_because(&pool, "raft leader");
}

#[test]
fn a_stalled_move_is_waited_for_from_another_tier() {
    let cluster = newest(2).tier("other", 1, 30).start();
    cluster.join_tier("other");
    cluster.move_buckets("default", &[(1, 2900, 0), (2901, 3000, 1)]);
    let (pool, _) = open(&url(
        ADMIN,
        &cluster.address(2),
        "tier=other&sharding_delay=0s",
    ));
    waits_because(&pool, "weights");
}

#[test]
fn a_distant_cluster_is_found_settled() {
    let cluster = newest(2).start();
    cluster.delay(Duration::from_millis(200));
    let (pool, _) = open(&url(ADMIN, &cluster.address(0), "sharding_delay=1h"));
    pool.within(3 * SOON).wait_balanced().unwrap();
}
