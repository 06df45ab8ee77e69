//! Keeps a pool with one cluster, when its addresses lead to two. The terms of their nodes tell them apart.
//!
//! A leader of another history gets no statement until a whole lookup has found no other. Then the first of these decides:
//!
//! 1. The pool of a node with a replica goes by that node.
//! 2. While most voters of the pool's cluster answer, they can elect a leader, and the pool stays.
//! 3. It moves at once if no node of its cluster answers, and the other has taken its place: at the address through which the pool has
//!    found its cluster or, with a later history, at that of any member. So it does once the node store names the other instead.
//! 4. Otherwise it waits. A later history is likely a restore or a recovery. An earlier one may be the lost cluster, which lacks the
//!    pool's writes.

use std::time::Duration;

use crate::dqlite::identity::{Identity, Members};
use crate::dqlite::wire::extensions::OTHER_HISTORY;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::deadline::Moment;
use crate::node_store::{NodeInfo, NodeRole};

/// For how long the pool's cluster must lack a quorum before the pool moves to a later history, and to an earlier one.
const FOR_LATER: Duration = Duration::from_secs(5);
const FOR_EARLIER: Duration = Duration::from_secs(60);

/// Reports whether two terms belong to different histories. No node misses that many elections.
pub(crate) fn are_foreign(one: u64, other: u64) -> bool {
    one.abs_diff(other) >= OTHER_HISTORY
}

/// Returns what the node at an address says of its cluster, if it answers. Fails if the call has ended, which proves nothing.
type Ask<'a> = &'a dyn Fn(&str) -> Result<Option<Identity>>;

pub(super) struct Allegiance {
    /// The address of the node that belongs to the pool.
    own_node: Option<String>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    own: Option<Sighting>,
    known_since: Option<Moment>,
    /// The latest other history whose leader was refused since the last decision.
    stranger: Option<Sighting>,
    /// Set while the pool's cluster is gone.
    gone_since: Option<Moment>,
}

/// A term, and the address that has led to it.
#[derive(Clone)]
struct Sighting {
    term: u64,
    through: String,
}

impl Allegiance {
    pub(super) fn new(own_node: Option<String>) -> Allegiance {
        Allegiance {
            own_node,
            state: Mutex::default(),
        }
    }

    pub(super) fn is_known(&self) -> bool {
        self.state.lock().own.is_some()
    }

    /// Returns the address that has led to the pool's cluster, if that has first answered within this time, and a leader with this term
    /// is of another. Later, the pool's cluster may be gone.
    pub(super) fn rival_of(&self, term: u64, within: Duration) -> Option<String> {
        let state = self.state.lock();
        let (own, since) = state.own.clone().zip(state.known_since)?;
        (are_foreign(own.term, term) && Moment::recent().since(since) <= within)
            .then_some(own.through)
    }

    /// Fails unless the pool may use the `leader` with this term, to which the address `through` has led.
    pub(super) fn check(&self, leader: &str, term: u64, through: &str, ask: Ask<'_>) -> Result<()> {
        let through = through.to_owned();
        let seen = Sighting { term, through };
        let is_first = self.state.lock().own.is_none();
        let of_node = match self.own_node.as_deref() {
            Some(own) if own == leader => Some(seen.clone()),
            _ if is_first => self.of_own_node(ask)?,
            _ => None,
        };
        let state = &mut *self.state.lock();
        state.known_since.get_or_insert_with(Moment::recent);
        state.own = of_node.or(state.own.take());
        let own = state.own.get_or_insert_with(|| seen.clone());
        if !are_foreign(own.term, term) {
            (own.term, state.stranger, state.gone_since) = (term, None, None);
            return Ok(());
        }
        if state
            .stranger
            .as_ref()
            .is_none_or(|other| other.term < term)
        {
            state.stranger = Some(seen);
        }
        let message = "it leads another cluster than the one that this client uses, as after a restore: stop the nodes of the \
            cluster that is not wanted; to use this one, open the pool again, or wait a minute";
        Err(Error::new(ErrorKind::NotLeader, message))
    }

    /// Decides about a leader that was refused, after a lookup at `addresses` has found no other. Returns the address that leads to it, if
    /// the pool moves there. `given` is empty, unless the store has got these addresses in place of its first ones.
    pub(super) fn reconsider(
        &self,
        addresses: &[&str],
        given: &[String],
        members: &Members,
        ask: Ask<'_>,
    ) -> Option<String> {
        let (stranger, own) = {
            let mut state = self.state.lock();
            (state.stranger.take()?, state.own.clone()?)
        };
        let is_of_stranger = |term| !are_foreign(term, stranger.term);
        let moves = if let Some(node) = self.of_own_node(ask).ok()? {
            is_of_stranger(node.term)
        } else {
            let (mut of_own, mut is_replaced) = (Vec::new(), false);
            let is_later = stranger.term > own.term;
            for &address in addresses {
                match ask(address).ok()? {
                    Some(Identity {
                        nodes,
                        term: Some(term),
                    }) if !are_foreign(term, own.term) => of_own.push((address, nodes)),
                    Some(node) if node.term.is_some_and(is_of_stranger) => {
                        is_replaced |= address == own.through || is_later && members.has(address);
                    }
                    _ => {}
                }
            }
            let (since, now) = (&mut self.state.lock().gone_since, Moment::recent());
            *since = (!has_quorum(&of_own)).then(|| since.unwrap_or(now));
            let patience = if is_later || is_replaced {
                FOR_LATER
            } else {
                FOR_EARLIER
            };
            let is_own = |address: &String| *address == own.through || members.has(address);
            let is_chosen = !given.is_empty() && !given.iter().any(is_own);
            (is_replaced || is_chosen) && of_own.is_empty()
                || since.is_some_and(|since| now.since(since) >= patience)
        };
        moves.then(|| self.state.lock().own.insert(stranger).through.clone())
    }

    /// A spare, or a node that has not joined, hears from no leader.
    fn of_own_node(&self, ask: Ask<'_>) -> Result<Option<Sighting>> {
        let Some(through) = self.own_node.clone() else {
            return Ok(None);
        };
        let Some(Identity { nodes, term }) = ask(&through)? else {
            return Ok(None);
        };
        let mut replicas = nodes.iter().filter(|node| node.role != NodeRole::Spare);
        let term = term.filter(|_| replicas.any(|node| node.address == through));
        Ok(term.map(|term| Sighting { term, through }))
    }
}

/// Reports whether the nodes that have answered are most of the voters that any of them lists.
fn has_quorum(answers: &[(&str, Vec<NodeInfo>)]) -> bool {
    answers.iter().any(|(_, nodes)| {
        let voters = nodes.iter().filter(|one| one.role == NodeRole::Voter);
        let (present, absent): (Vec<_>, Vec<_>) =
            voters.partition(|voter| answers.iter().any(|(address, _)| *address == voter.address));
        present.len() > absent.len()
    })
}
