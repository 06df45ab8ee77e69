//! What tells two clusters apart: their terms, or else their members.
//!
//! The protocol has no id of a cluster. Two clusters with the same ids at the same addresses differ only in their terms,
//! which only this project's engine tells.

use crate::dqlite::channel::Channel;
use crate::dqlite::facts::Facts;
use crate::dqlite::wire::extensions::{
    COPY_FACTS, COPY_STATE, OTHER_HISTORY, REQUEST_COPY, WITHOUT_NAMES,
};
use crate::dqlite::wire::request::Request;
use crate::error::Result;
use crate::lock::Mutex;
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

    /// Reports whether it is proven that `other` is another cluster. A node that lists no members is in none yet.
    pub(super) fn differs_from(&self, other: &Identity) -> bool {
        if self.nodes.is_empty() || other.nodes.is_empty() {
            return false;
        }
        match (self.named_term(), other.named_term()) {
            (Some(one), Some(other)) => one.abs_diff(other) >= OTHER_HISTORY,
            _ => !(self.nodes.iter())
                .any(|one| other.nodes.iter().any(|node| node.address == one.address)),
        }
    }

    fn named_term(&self) -> Option<u64> {
        self.term.filter(|term| names_cluster(*term))
    }
}

/// Reports whether a term tells its cluster from all others. Those that other programs have founded all begin at 1.
pub(super) fn names_cluster(term: u64) -> bool {
    term >= OTHER_HISTORY
}

/// The nodes that the pool's cluster has listed last.
#[derive(Default)]
pub(super) struct Members(Mutex<Vec<NodeInfo>>);

impl Members {
    pub(super) fn learn(&self, nodes: &[NodeInfo]) {
        *self.0.lock() = nodes.to_vec();
    }

    pub(super) fn has(&self, address: &str) -> bool {
        self.0.lock().iter().any(|one| one.address == address)
    }

    /// Returns the nodes, if some are known and none has this address.
    pub(super) fn without(&self, address: &str) -> Option<Vec<NodeInfo>> {
        let nodes = self.0.lock();
        let lacks = !nodes.is_empty() && nodes.iter().all(|one| one.address != address);
        lacks.then(|| nodes.clone())
    }
}

/// Asks a node for its term. Returns `None` unless it runs this project's engine.
pub(super) fn term(channel: &mut Channel, call: &Call<'_>) -> Result<Option<u64>> {
    channel.request(&Request::Client { id: 0 }, call)?;
    term_after_welcome(channel, call)
}

/// Returns the address of a node that has founded its cluster, if that has never had another member. Only this project's engine tells.
pub(super) fn lone_founder(channel: &mut Channel, call: &Call<'_>) -> Result<Option<String>> {
    channel.request(&Request::Client { id: 0 }, call)?;
    if !channel.has_own_engine() {
        return Ok(None);
    }
    let Ok([only]) = <[NodeInfo; 1]>::try_from(channel.nodes(call)?) else {
        return Ok(None);
    };
    let facts = Request::Copy {
        action: COPY_FACTS,
        first: 0,
        count: 0,
        name: "",
    };
    match channel.request(&facts, call) {
        // The node is older than the request.
        Err(_) if !channel.is_broken() => return Ok(None),
        answer => answer?,
    };
    let facts = Facts::decode(
        channel
            .body()
            .split(|byte| *byte == 0)
            .next()
            .unwrap_or_default(),
    );
    Ok(facts
        .is_some_and(|facts| facts.is_founder)
        .then_some(only.address))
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
