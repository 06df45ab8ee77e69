//! Gives a role to another node, without waiting for one that has stopped meanwhile.

use std::sync::mpsc;
use std::time::Duration;

use crate::dqlite::ClusterClient;
use crate::error::{Error, ErrorKind, Result};
use crate::net::deadline::Deadline;
use crate::node_store::{NodeInfo, NodeRole};
use crate::thread;

/// The pause between two questions to a node that is catching up.
const PAUSE: Duration = Duration::from_secs(1);
/// How long that node may leave them unanswered.
const PATIENCE: Duration = Duration::from_secs(5);

/// Like [`ClusterClient::assign`], but stops waiting once `node` is silent. The request stays with the leader, which still promotes
/// a node that is only busy.
pub(super) fn assign_unless_silent(
    cluster: &ClusterClient,
    node: &NodeInfo,
    role: NodeRole,
) -> Result<()> {
    let (client, id) = (cluster.clone(), node.id);
    let (sender, answer) = mpsc::channel();
    // The thread ends by the client's deadline or cancel handle. Nobody may be waiting for its result by then.
    let ask = move || drop(sender.send(client.assign(id, role)));
    if thread::start("quorate-assign", ask).is_err() {
        return cluster.assign(id, role);
    }
    let mut limit = Deadline::after(PATIENCE);
    loop {
        if let Ok(result) = answer.recv_timeout(PAUSE) {
            return result;
        }
        if limit.has_passed() {
            let message = format!(
                "node {id} at {} has stopped responding before it became a {role}: start it, or remove it from the cluster",
                node.address
            );
            return Err(Error::new(ErrorKind::Timeout, message));
        }
        if cluster.within(limit).describe(&node.address).is_ok() {
            limit = Deadline::after(PATIENCE);
        }
    }
}
