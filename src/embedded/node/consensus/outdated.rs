//! The question of a lone voter, before it leads, whether its directory is an old image.
//!
//! Such a node needs no vote, so raft cannot tell it that the cluster has got other voters since. It would acknowledge writes that
//! their leader later removes.

use std::path::Path;
use std::time::Duration;

use crate::config::Config;
use crate::dqlite::ClusterClient;
use crate::dqlite::backend::DqliteBackend;
use crate::dqlite::copies::Copies;
use crate::embedded::node::storage::survey::{Survey, voters};
use crate::embedded::node::storage::terms::are_foreign;
use crate::error::{Error, ErrorKind, Result};
use crate::net::deadline::Deadline;
use crate::node_store::NodeInfo;

/// The time for the answer of one node.
const ANSWER: Duration = Duration::from_secs(1);
/// How long a copy waits for nodes that start together with it, and its pause between two questions.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(200);

/// How an app reaches other nodes, and those that it was told to join.
#[derive(Clone)]
pub(crate) struct Peers {
    pub(crate) client: Config,
    pub(crate) joined: Vec<String>,
}

impl Peers {
    /// Returns a node that shows the log of the lone voter `own` to be outdated. Fails if the directory is a copy that was told to
    /// join others, and nobody answers.
    pub(crate) fn find_newer(
        &self,
        directory: &Path,
        survey: &Survey,
        own: &NodeInfo,
    ) -> Result<Option<String>> {
        let is_other = |address: &&String| !address.is_empty() && **address != own.address;
        let members = survey.members.iter().map(|node| &node.address);
        let mut others: Vec<_> = members
            .chain(&self.joined)
            .filter(is_other)
            .cloned()
            .collect();
        others.sort_unstable();
        others.dedup();
        let Some(first) = others.first() else {
            return Ok(None);
        };
        let needs_answer = survey.is_copy() && self.joined.iter().any(|one| is_other(&one));
        let client = ClusterClient::start(self.client.with_host(first), DqliteBackend::new)?;
        let deadline = Deadline::after(PATIENCE);
        loop {
            let mut is_answered = false;
            for address in &others {
                match is_newer(&client.within(ANSWER), address, survey, own.id) {
                    Ok(true) => return Ok(Some(address.clone())),
                    Ok(false) => is_answered = true,
                    Err(error) => log::debug!(target: "quorate", "{error}"),
                }
            }
            if is_answered || !needs_answer {
                return Ok(None);
            }
            if deadline.has_passed() {
                let message = format!(
                    "the data directory {0} is a copy, in which this node is the only voter, and none of {1} responds, \
                     so it is unknown whether the cluster has newer data: start one of them first. If this is the newest \
                     data, start the node once without --join (join in a connection string)",
                    directory.display(),
                    others.join(", ")
                );
                return Err(Error::new(ErrorKind::Node, message));
            }
            std::thread::sleep(PAUSE);
        }
    }
}

/// Reports whether the node at `address` knows of other voters, from entries that follow the surveyed log.
fn is_newer(client: &ClusterClient, address: &str, survey: &Survey, own: u64) -> Result<bool> {
    if voters(&client.view(address)?.nodes).all(|id| id == own) {
        return Ok(false);
    }
    let ((last_term, end), term) = (survey.last_entry(), survey.metadata.term);
    // Another libdqlite does not tell, and a spare keeps the voters of its last entry.
    let state = Copies::new(client.clone(), ANSWER).state(address)?;
    Ok(state.is_some_and(|state| {
        // An entry that this node has sent just before a crash is neither applied nor of a later term.
        let has_gone_on = state.applied > end || state.term > term || survey.is_copy();
        !are_foreign(state.term, term)
            && state.term >= last_term
            && state.stored > end
            && has_gone_on
    }))
}
