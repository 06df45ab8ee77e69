//! An instance that the pool reaches, but the other instances do not.

use std::time::Duration;

use crate::common::picodata::{PASSWORD, PicodataCluster, Release, USER};
use crate::common::wait_for;
use crate::helpers::{ITEM, SOON, comes_to_use, newest, open, read_again, url, used};

const QUERY: &str = "SELECT count(*) FROM item";
const BRIEFLY: Duration = Duration::from_millis(300);

#[test]
fn the_view_of_an_instance_without_a_leader_is_not_believed() {
    for release in [Release::V25, Release::V26_2] {
        for (is_opened_before, is_service) in [(true, false), (false, false), (true, true)] {
            let cluster = PicodataCluster::builder().release(release).start();
            let service = format!(
                "service_url=picodata%3A%2F%2F{USER}%3A{PASSWORD}%40{}",
                cluster.address(2)
            );
            let url = url(
                USER,
                &cluster.address(2),
                if is_service { &service } else { "" },
            );
            let before = is_opened_before.then(|| open(&url).0);
            before
                .iter()
                .for_each(|pool| comes_to_use(&cluster, pool, &[0, 1, 2]));
            cluster.cut_off(2, true);
            cluster.offline(2);
            let pool = before.unwrap_or_else(|| {
                let (pool, _) = open(&url);
                // Not even its first call goes there.
                assert_eq!(used(&cluster, &pool), [0, 1].into());
                pool
            });
            comes_to_use(&cluster, &pool, &[0, 1]);
            // The old view does not come back when the new source fails.
            for index in [0, 1, 0, 1] {
                cluster.disconnect(index);
                read_again(&pool, 2);
                assert_eq!(pool.stats().usable_instances, 2);
            }
            cluster.reconnect(2);
            cluster.online(2);
            comes_to_use(&cluster, &pool, &[0, 1, 2]);
        }
    }
}

#[test]
fn a_later_view_is_preferred_once_a_call_has_timed_out() {
    let cluster = newest(3).start();
    let (pool, _) = open(&url(USER, &cluster.address(2), ""));
    pool.exec(ITEM, ()).unwrap();
    cluster.cut_off(2, false);
    cluster.offline(2);
    wait_for("a call to time out", SOON, || {
        pool.within(BRIEFLY).exec(QUERY, ()).err()
    });
    comes_to_use(&cluster, &pool, &[0, 1]);
}

#[test]
fn an_instance_without_a_leader_gets_no_calls_before_it_is_offline() {
    for seed in [0, 2] {
        let cluster = newest(3).start();
        let (pool, _) = open(&url(USER, &cluster.address(seed), ""));
        pool.exec(ITEM, ()).unwrap();
        cluster.cut_off(2, true);
        wait_for("the instance to be avoided", SOON, || {
            let _ = pool.within(BRIEFLY).exec(QUERY, ());
            (pool.stats().usable_instances == 2).then_some(())
        });
        (0..12).for_each(|_| _ = pool.exec(QUERY, ()).unwrap());
        cluster.reconnect(2);
        comes_to_use(&cluster, &pool, &[0, 1, 2]);
    }
}
