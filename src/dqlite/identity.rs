//! What tells two clusters apart, for a node that was reached at an address which its cluster does not list.
//!
//! The protocol has no id of a cluster. Two clusters with the same ids at the same addresses differ only in their terms,
//! which only this project's engine tells.

use crate::dqlite::channel::Channel;
use crate::dqlite::wire::extensions::{COPY_STATE, REQUEST_COPY};
use crate::dqlite::wire::request::Request;
use crate::error::Result;
use crate::net::call::Call;
use crate::node_store::NodeInfo;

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

/// Asks a node for its term. Returns `None` unless it runs this project's engine.
pub(super) fn term(channel: &mut Channel, call: &Call<'_>) -> Result<Option<u64>> {
    channel.request(&Request::Client { id: 0 }, call)?;
    if !channel.has_own_engine() {
        return Ok(None);
    }
    let state = Request::Copy {
        action: COPY_STATE,
        first: 0,
        count: 0,
        name: "",
    };
    channel.request(&state, call)?;
    let (words, _) = channel.body().as_chunks();
    let term = words.get(2).filter(|_| channel.kind() == REQUEST_COPY);
    Ok(term.copied().map(u64::from_le_bytes))
}
