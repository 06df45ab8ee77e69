//! What tells two clusters apart, for a node that was reached at an address which its cluster does not list.
//!
//! The protocol has no id of a cluster. Two clusters with the same ids at the same addresses differ only in their terms,
//! which only this project's engine tells.

use std::time::Duration;

use crate::dqlite::channel::Channel;
use crate::dqlite::wire::extensions::{COPY_STATE, REQUEST_COPY, WITHOUT_NAMES};
use crate::dqlite::wire::request::Request;
use crate::error::Result;
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::node_store::NodeInfo;

/// How long a name may lead to another cluster, while no node of this one responds, before that counts as intended. The DNS of
/// Kubernetes keeps a record for 30 s.
const STALE_DNS: Duration = Duration::from_secs(60);

/// A cluster, as one of its nodes knows it.
pub(super) struct Identity {
    pub(super) nodes: Vec<NodeInfo>,
    /// A leader and the nodes that name it have the same term.
    pub(super) term: Option<u64>,
}

impl Identity {
    /// Reports whether nothing contradicts that `other` is the same cluster, which is led by the node at `leader`.
    ///
    /// The list of a follower may lag. It still shares the leader and the follower itself with the leader's.
    pub(super) fn agrees_with(&self, other: &Identity, leader: &str) -> bool {
        let is_shared = |one: &&NodeInfo| {
            (other.nodes.iter()).any(|node| node.id == one.id && node.address == one.address)
        };
        let shared: Vec<_> = self.nodes.iter().filter(is_shared).collect();
        shared.iter().any(|node| node.address == leader)
            && shared.len() >= self.nodes.len().max(other.nodes.len()).min(2)
            && (self.term.zip(other.term)).is_none_or(|(one, other)| one == other)
    }
}

/// The addresses that the cluster has listed. A name among them may lead to another cluster, while DNS is stale.
#[derive(Default)]
pub(super) struct Members(Mutex<Listed>);

#[derive(Default)]
struct Listed {
    addresses: Vec<String>,
    /// From the first stranger on, until when the list holds unless the cluster confirms it.
    trusted_until: Option<Deadline>,
}

impl Members {
    pub(super) fn learn(&self, nodes: &[NodeInfo]) {
        *self.0.lock() = Listed {
            addresses: nodes.iter().map(|node| node.address.clone()).collect(),
            trusted_until: None,
        };
    }

    pub(super) fn has(&self, address: &str) -> bool {
        self.0.lock().addresses.iter().any(|one| one == address)
    }

    /// Reports whether the node that was reached at `address`, and lists `nodes`, is in another cluster than the one that has
    /// that address. A cluster of one node has nobody else to ask, and is not preferred.
    pub(super) fn is_stranger(&self, address: &str, nodes: &[NodeInfo]) -> bool {
        let mut listed = self.0.lock();
        let is_ours = |address: &str| listed.addresses.iter().any(|one| one == address);
        let differs = listed.addresses.len() > 1
            && is_ours(address)
            && !nodes.is_empty()
            && !nodes.iter().any(|node| is_ours(&node.address));
        let trust = || Deadline::after(STALE_DNS);
        differs && !listed.trusted_until.get_or_insert_with(trust).has_passed()
    }
}

/// Asks a node for its term. Returns `None` unless it runs this project's engine.
pub(super) fn term(channel: &mut Channel, call: &Call<'_>) -> Result<Option<u64>> {
    channel.request(&Request::Client { id: 0 }, call)?;
    term_after_welcome(channel, call)
}

/// Like [`term`], for a channel on which CLIENT was answered.
pub(super) fn term_after_welcome(channel: &mut Channel, call: &Call<'_>) -> Result<Option<u64>> {
    if !channel.has_own_engine() {
        return Ok(None);
    }
    let state = Request::Copy {
        action: COPY_STATE,
        first: 0,
        count: WITHOUT_NAMES,
        name: "",
    };
    channel.request(&state, call)?;
    let (words, _) = channel.body().as_chunks();
    let term = words.get(2).filter(|_| channel.kind() == REQUEST_COPY);
    Ok(term.copied().map(u64::from_le_bytes))
}
