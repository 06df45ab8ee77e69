//! What the nodes that a joining node calls answer, and what that means for the operator.

use std::sync::mpsc;
use std::time::Duration;

use crate::dqlite::ClusterClient;
use crate::error::{Error, ErrorKind, Result};
use crate::node_store::NodeInfo;
use crate::thread;

/// The time limit for the answer of a node.
const ANSWER: Duration = Duration::from_secs(2);

/// What a node says of itself.
pub(super) struct State {
    pub(super) leader: Option<String>,
    /// Empty for a node without a log: a spare, or one that has not joined.
    pub(super) members: Vec<NodeInfo>,
    pub(super) weight: u64,
}

pub(super) struct Answer {
    pub(super) address: String,
    pub(super) state: Result<State>,
}

/// Asks all nodes at once, and returns their answers in the order of `addresses`. If one `is_enough`, returns it alone.
pub(super) fn ask(
    cluster: &ClusterClient,
    addresses: &[String],
    is_enough: impl Fn(&State) -> bool,
) -> Result<Vec<Answer>> {
    let (cluster, (sender, arrivals)) = (cluster.within(ANSWER), mpsc::channel());
    for (place, address) in addresses.iter().cloned().enumerate() {
        let (cluster, sender) = (cluster.clone(), sender.clone());
        let ask = move || {
            let state = state_of(&cluster, &address);
            // The receiver is gone if another answer was enough.
            let _ = sender.send((place, Answer { address, state }));
        };
        thread::start("quorate-probe", ask).map_err(|error| {
            let message = format!("cannot start a thread to call other nodes: {error}");
            Error::new(ErrorKind::Node, message)
        })?;
    }
    drop(sender);
    let mut answers = Vec::new();
    // Each request ends by its deadline.
    for (place, answer) in arrivals {
        if answer.state.as_ref().is_ok_and(&is_enough) {
            return Ok(vec![answer]);
        }
        answers.push((place, answer));
    }
    answers.sort_by_key(|(place, _)| *place);
    Ok(answers.into_iter().map(|(_, answer)| answer).collect())
}

fn state_of(cluster: &ClusterClient, address: &str) -> Result<State> {
    // One connection, so that all of it is said by one process.
    let node = cluster.only(address);
    let view = node.view(address)?;
    let weight = match view.nodes.is_empty() {
        true => node.describe(address)?.weight,
        false => 0,
    };
    Ok(State {
        leader: view.leader,
        members: view.nodes,
        weight,
    })
}

impl Answer {
    /// Reports whether a search for the leader at this node would be in vain.
    pub(super) fn leads_nowhere(&self) -> bool {
        match &self.state {
            Ok(state) => state.leader.is_none() && state.members.is_empty(),
            Err(error) => matches!(
                error.kind(),
                ErrorKind::Connect | ErrorKind::Disconnected | ErrorKind::Tls
            ),
        }
    }

    /// Says why no node could join through this one. The text stays the same for as long as the cause does.
    pub(super) fn obstacle(&self) -> String {
        let why = match &self.state {
            Ok(State {
                leader: Some(leader),
                ..
            }) => format!(
                "it names the leader {leader}, which this node cannot reach, or which has no quorum"
            ),
            Ok(state) if state.members.is_empty() => {
                "it may be a spare, or has not joined a cluster itself; name a voter".into()
            }
            Ok(_) => "it knows no leader; name a voter too, start the voters that are down or, if they are lost, see `quorate recover --help`".into(),
            Err(error) => match error.kind() {
                ErrorKind::Connect | ErrorKind::Tls => error.message().into(),
                ErrorKind::Timeout => "it does not respond; check the host, and the firewall".into(),
                _ => "it does not answer as a node does; check the port, and that both or neither use TLS, with the same CA".into(),
            },
        };
        format!("{} ({why})", self.address)
    }
}
