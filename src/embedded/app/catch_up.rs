//! The wait of a node until it has the data of its cluster.

use std::time::Duration;

use crate::dqlite::ClusterClient;
use crate::dqlite::copies::Copies;
use crate::embedded::app::keeper::Task;
use crate::embedded::app::roles::wants_copy;
use crate::error::Result;
use crate::node_store::NodeRole;

/// The time limit for one look at the cluster, and the pause between two.
const LOOK: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(25);

/// Waits until the node has applied the log that its leader had, or is to stay a spare. Only the engine tells how far a node is.
/// `check_open` ends the wait with its error.
pub(super) fn wait(
    client: &ClusterClient,
    task: &Task,
    check_open: impl Fn() -> Result<()>,
) -> Result<()> {
    let mut goal = None;
    loop {
        check_open()?;
        match look(&client.within(LOOK), task, &mut goal) {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            // The thread of the app reports what lasts.
            Err(error) => task.client.logger.debug(format_args!("{error}")),
        }
        std::thread::sleep(PAUSE);
    }
}

fn look(client: &ClusterClient, task: &Task, goal: &mut Option<u64>) -> Result<bool> {
    let copies = Copies::new(client.clone(), LOOK);
    let (Some(leader), Some(own)) = (
        copies.state(&client.leader()?)?,
        copies.state(&task.address)?,
    ) else {
        return Ok(true);
    };
    let nodes = client.nodes()?;
    if task.early_standby && task.standbys > 0 && wants_copy(task.id, &nodes) {
        return client.assign(task.id, NodeRole::StandBy).map(|()| false);
    }
    let is_replica = nodes
        .iter()
        .any(|node| node.id == task.id && node.role != NodeRole::Spare);
    // A later leader may have dropped its end.
    let goal = goal.insert(goal.map_or(leader.stored, |goal| goal.min(leader.stored)));
    Ok(!is_replica || own.term == leader.term && own.applied >= *goal)
}
