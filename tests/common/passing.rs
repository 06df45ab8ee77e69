//! Runs tests that transfer the leadership of a dqlite cluster.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use quorate::Pool;
use quorate::dqlite::ClusterClient;

use super::cluster::Cluster;

/// The time limit for a node to transfer the leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs a test that transfers the leadership, on a fresh cluster of three. Runs it again, at most twice,
/// if the server has failed at the transfer: libraft 0.15 may end a node, or stop transferring the
/// leadership (docs/dqlite.md). The test gets the cluster, which has a table `t (n)`, a pool on it, and a
/// client that transfers its leadership.
pub fn with_leader_transfers(options: &str, test: impl Fn(&Cluster, &Pool, &ClusterClient)) {
    for attempt in 1.. {
        let cluster = Cluster::start(3);
        let url = format!("dqlite://{}/test", cluster.addresses().join(","));
        let pool = Pool::open(&format!("{url}?{options}")).unwrap();
        let client = ClusterClient::open(&url).unwrap();
        pool.exec("CREATE TABLE t (n INTEGER)", ()).unwrap();
        let run = AssertUnwindSafe(|| test(&cluster, &pool, &client));
        let Err(panic) = catch_unwind(run) else {
            return;
        };
        if attempt == 3 || !(cluster.is_old() && has_failed(&cluster, &client)) {
            resume_unwind(panic);
        }
        super::report("REPEATED", "the old server has failed at a transfer");
    }
}

/// Reports whether a node has ended by itself, or the leader does not transfer the leadership.
fn has_failed(cluster: &Cluster, client: &ClusterClient) -> bool {
    cluster.has_lost_a_node() || {
        let next = (cluster.leader() + 1) % 3;
        let pass = |_| client.within(TRANSFER_TIMEOUT).transfer(cluster.id(next));
        (0..3).map(pass).all(|passed| passed.is_err()) || cluster.has_lost_a_node()
    }
}
