//! Whether a node without a leader is a spare, which raft does not tell it.
//!
//! An app knows from the list of nodes that it has from the leader. The time of that file says when the leader last confirmed it.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Instant, SystemTime};

use crate::embedded::node::directory::identity::{CLUSTER, JOIN};
use crate::embedded::node::engine::watch::Standing;
use crate::node_store::{NodeInfo, NodeRole, NodeStore, YamlNodeStore};

fn is_listed(id: u64, nodes: &[NodeInfo]) -> bool {
    let mut nodes = nodes.iter();
    nodes.any(|node| node.id == id && node.role == NodeRole::Spare)
}

/// Notes that the leader has just sent `nodes`, which are stored in `directory`.
pub(crate) fn confirm_spare(directory: &Path, id: u64, nodes: &[NodeInfo]) {
    if is_listed(id, nodes) {
        let file = File::open(directory.join(CLUSTER));
        if let Err(error) = file.and_then(|file| file.set_modified(SystemTime::now())) {
            log::debug!(target: "quorate", "cannot set the time of {CLUSTER}: {error}");
        }
    }
}

/// If the node's log gives it another role, the list counts only if it is of the time since the leader fell silent.
pub(super) fn is_spare(directory: &Path, standing: &Standing, silent_since: Instant) -> bool {
    let path = directory.join(CLUSTER);
    let written = fs::metadata(&path).and_then(|file| file.modified()).ok();
    let age = written.and_then(|time| time.elapsed().ok());
    let nodes = || YamlNodeStore::open(&path)?.get();
    (!standing.is_replica() || age.is_some_and(|age| age < silent_since.elapsed()))
        && !directory.join(JOIN).exists()
        && nodes().is_ok_and(|nodes| is_listed(standing.id, &nodes))
}
