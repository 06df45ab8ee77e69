//! What the tests of addresses, partitions, tiers, rights and rebalancing share.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::common::picodata::{Builder, PASSWORD, PicodataCluster, Release};
use crate::common::wait_for;
use quorate::{Config, LogLevel, Pool};

pub(crate) const SOON: Duration = Duration::from_secs(20);
pub(crate) const ITEM: &str = "CREATE TABLE item (id INT PRIMARY KEY, n INT)";
pub(crate) const INSERT: &str = "INSERT INTO item VALUES ($1, 0)";

pub(crate) fn newest(instances: usize) -> Builder {
    let builder = PicodataCluster::builder().release(Release::V26_2);
    builder.instances(instances)
}

pub(crate) fn url(user: &str, hosts: &str, options: &str) -> String {
    format!("picodata://{user}:{PASSWORD}@{hosts}/any?topology_interval=50ms&{options}")
}

/// Returns a pool, and a function that counts its warnings with a text.
pub(crate) fn open(url: &str) -> (Pool, impl Fn(&str) -> usize + use<>) {
    let warnings = Arc::new(Mutex::new(Vec::new()));
    let (mut config, written) = (Config::parse(url).unwrap(), Arc::clone(&warnings));
    config.set_log(move |level, text| {
        // The messages are shown if a test fails.
        eprintln!("{}: {text}", level.as_str());
        if level == LogLevel::Warn {
            written.lock().unwrap().push(text.to_owned());
        }
    });
    let count = move |part: &str| {
        let warnings = warnings.lock().unwrap();
        warnings.iter().filter(|text| text.contains(part)).count()
    };
    (Pool::with_config(config).unwrap(), count)
}

/// Returns the indexes of the instances that calls go to.
pub(crate) fn used(cluster: &PicodataCluster, pool: &Pool) -> BTreeSet<usize> {
    let instances = cluster.instances();
    let index = |_| {
        let told = pool.query_row::<(String,)>("SELECT pico_instance_uuid()", ());
        let (uuid,) = told.unwrap();
        let found = instances.iter().position(|one| one.uuid == uuid);
        found.expect("an instance of the cluster answers")
    };
    (0..4 * instances.len()).map(index).collect()
}

#[track_caller]
pub(crate) fn comes_to_use(cluster: &PicodataCluster, pool: &Pool, indexes: &[usize]) {
    wait_for("calls to go where they should", SOON, || {
        used(cluster, pool).iter().eq(indexes).then_some(())
    });
}

/// Waits until the pool has read the topology so many more times.
pub(crate) fn read_again(pool: &Pool, times: u64) {
    let readings = || pool.stats().refreshes + pool.stats().refresh_failures;
    let before = readings();
    wait_for("readings of the topology", SOON, || {
        (readings() >= before + times).then_some(())
    });
}
