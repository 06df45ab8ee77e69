//! Keeps a pool with one cluster. The terms of their nodes tell two clusters apart.
//!
//! A pool belongs to the cluster that its first lookup finds. The pool of a node with a replica belongs to that node's. A leader of
//! another history gets no statement, however long the pool's own cluster is gone: that leader lacks the pool's writes.
//! Only a pool of the replacement for go-dqlite follows it, as the original does after a recovery.

use std::collections::BTreeMap;

use crate::dqlite::identity::Identity;
use crate::dqlite::wire::extensions::OTHER_HISTORY;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::node_store::NodeRole;

/// Reports whether two terms belong to different histories. No node misses that many elections.
pub(crate) fn are_foreign(one: u64, other: u64) -> bool {
    one.abs_diff(other) >= OTHER_HISTORY
}

/// Returns the error for a leader that is not of the pool's cluster.
pub(super) fn leads_another() -> Error {
    let message = "it leads another cluster than the one that this client uses, as after a restore or a recovery: to use it, open \
        the pool again; otherwise stop its nodes";
    Error::new(ErrorKind::NotLeader, message)
}

/// Returns what the node at an address says of its cluster, if it answers. Fails if the call has ended, which proves nothing.
type Ask<'a> = &'a dyn Fn(&str) -> Result<Option<Identity>>;

pub(super) struct Allegiance {
    /// The address of the node that belongs to the pool.
    own_node: Option<String>,
    /// Whether it moves to the cluster that leads at its addresses.
    follows: bool,
    state: Mutex<State>,
}

enum State {
    /// No lookup has ended with a leader. These are the terms of the leaders that have answered, by address.
    Open(BTreeMap<String, u64>),
    /// A term of the pool's cluster, unless only stock servers have led it, which tell none.
    Settled(Option<u64>),
}

impl Allegiance {
    pub(super) fn new(own_node: Option<String>, follows: bool) -> Allegiance {
        Allegiance {
            own_node,
            follows,
            state: Mutex::new(State::Open(BTreeMap::new())),
        }
    }

    pub(super) fn follows(&self) -> bool {
        self.follows
    }

    pub(super) fn is_settled(&self) -> bool {
        matches!(*self.state.lock(), State::Settled(_))
    }

    /// Returns a term of the cluster with which the pool stays, if one is known.
    pub(super) fn term(&self) -> Option<u64> {
        match *self.state.lock() {
            State::Open(_) => None,
            State::Settled(term) => term.filter(|_| !self.follows),
        }
    }

    /// Gives the pool to the cluster of `leader`, unless it has one.
    pub(super) fn settle(&self, leader: &str) {
        let state = &mut *self.state.lock();
        if let State::Open(terms) = state {
            *state = State::Settled(terms.remove(leader));
        }
    }

    /// Lets the next lookup choose the cluster.
    pub(super) fn release(&self) {
        *self.state.lock() = State::Open(BTreeMap::new());
    }

    /// Fails unless the pool may use the `leader` with this term.
    pub(super) fn check(&self, leader: &str, term: u64, ask: Ask<'_>) -> Result<()> {
        let of_node = match self.own_node.as_deref() {
            Some(own) if own == leader => Some(term),
            // The node's cluster may have got another history, or the node its first replica.
            Some(own) if self.term().is_none_or(|known| are_foreign(known, term)) => {
                term_of_replica(own, ask)?
            }
            _ => None,
        };
        let state = &mut *self.state.lock();
        if of_node.is_some() {
            *state = State::Settled(of_node);
        }
        match state {
            State::Open(terms) => _ = terms.insert(leader.to_owned(), term),
            State::Settled(Some(own)) if !self.follows && are_foreign(*own, term) => {
                return Err(leads_another());
            }
            State::Settled(own) => *own = Some(term),
        }
        Ok(())
    }
}

/// Returns the term of the node at `address`. A spare, or a node that has not joined, hears from no leader, and so has none.
fn term_of_replica(address: &str, ask: Ask<'_>) -> Result<Option<u64>> {
    let Some(Identity { nodes, term }) = ask(address)? else {
        return Ok(None);
    };
    let mut replicas = nodes.iter().filter(|node| node.role != NodeRole::Spare);
    Ok(term.filter(|_| replicas.any(|node| node.address == address)))
}
