//! Raft's messages and progress, and the filter that sees them on the node's thread.
//!
//! `engine/src/raft/messages.c` has the same types.
#![allow(unsafe_code)]

use std::borrow::Cow;
use std::ffi::{CStr, c_char, c_int};
use std::sync::Arc;

// The kinds of messages, by raft's numbers. The sixth tells a follower to start an election.
pub(crate) const ENTRIES: u64 = 1;
pub(crate) const ENTRIES_RESULT: u64 = 2;
pub(crate) const VOTE: u64 = 3;
pub(crate) const VOTE_RESULT: u64 = 4;
pub(crate) const SNAPSHOT: u64 = 5;

const VOTER: c_int = 1;

/// A message from or to the node `peer`. What its kind does not have is 0.
#[repr(C)]
#[derive(Clone, Copy)]
pub(crate) struct Message {
    pub(crate) kind: u64,
    pub(crate) peer: u64,
    address: *const c_char,
    pub(crate) term: u64,
    /// The entry before the `entries`; or the last one of a follower, a candidate or a snapshot.
    pub(crate) index: u64,
    /// The term of that entry.
    pub(crate) log_term: u64,
    /// Their number, or 1 for the answer of a follower that [abstains](Message::note_abstention).
    pub(crate) entries: u64,
    /// The term of the first of them.
    pub(crate) first_term: u64,
    /// The index that a follower refuses, 1 for a vote that is refused, or 1 for entries that [are a part](Message::is_part).
    pub(crate) rejected: u64,
}

impl Message {
    pub(crate) fn address(&self) -> Cow<'_, str> {
        // SAFETY: a message is lent to a filter only during a call of raft, which owns the text.
        unsafe { text(self.address) }
    }

    /// Reports whether these are entries behind which the leader's log goes on. Otherwise a leader sends all up to its last one.
    pub(crate) fn is_part(&self) -> bool {
        self.kind == ENTRIES && self.rejected != 0
    }

    /// Makes an [`ENTRIES_RESULT`] say that its follower does not vote yet. It has no field of its own, since raft
    /// fixes the size of a message; other servers ignore it.
    pub(crate) fn note_abstention(&mut self) {
        self.entries = 1;
    }

    /// Returns a message that has only what all kinds have.
    #[cfg(test)]
    pub(crate) fn new(kind: u64, peer: u64, term: u64) -> Message {
        Message {
            kind,
            peer,
            address: std::ptr::null(),
            term,
            index: 0,
            log_term: 0,
            entries: 0,
            first_term: 0,
            rejected: 0,
        }
    }
}

/// `struct raft_server`.
#[repr(C)]
struct Server {
    id: u64,
    address: *const c_char,
    role: c_int,
}

/// What raft knows of its own node.
#[repr(C)]
pub(crate) struct State {
    pub(crate) id: u64,
    pub(crate) term: u64,
    /// The last entry that is on disk.
    pub(crate) stored: u64,
    /// The last entry that is known to be committed.
    pub(crate) committed: u64,
    servers: *const Server,
    server_count: usize,
}

impl State {
    /// Reports whether the node has neither an entry nor a snapshot.
    pub(crate) fn is_empty(&self) -> bool {
        self.stored == 0 && self.server_count == 0
    }

    fn voters(&self) -> impl Iterator<Item = &Server> {
        // SAFETY: a state is lent to a filter only during a call of raft, which owns the servers.
        let servers = (0..self.server_count).map(|index| unsafe { &*self.servers.add(index) });
        servers.filter(|server| server.role == VOTER)
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.voters().any(|server| server.id == self.id)
    }

    /// Returns the ids and the addresses of the voters, except this node.
    pub(crate) fn other_voters(&self) -> impl Iterator<Item = (u64, Cow<'_, str>)> {
        let voters = self.voters().filter(|server| server.id != self.id);
        // SAFETY: raft owns the addresses as it does the servers.
        voters.map(|server| (server.id, unsafe { text(server.address) }))
    }
}

/// # Safety
///
/// `text` must be NULL, or end with a NUL and outlive the result.
unsafe fn text<'a>(text: *const c_char) -> Cow<'a, str> {
    match text.is_null() {
        true => Cow::Borrowed(""),
        // SAFETY: guaranteed by the caller.
        false => unsafe { CStr::from_ptr(text) }.to_string_lossy(),
    }
}

/// Its methods are called on the node's thread, and must not panic or wait for the node.
pub(crate) trait Filter: Send + Sync {
    /// Reports whether raft may see a message that has arrived.
    fn admit(&self, state: &State, message: &Message) -> bool;

    /// Sees a message before it is sent. It may change `index`, `entries` and `rejected` of an [`ENTRIES_RESULT`], and
    /// `term` of a [`VOTE_RESULT`].
    fn amend(&self, state: &State, message: &mut Message);

    /// Called after raft has handled a message that was admitted.
    fn note_handled(&self, state: &State);

    /// Called before raft applies an entry, and so before a leader answers its client.
    fn note_applying(&self, state: &State);
}

/// The functions through which C calls a filter.
#[repr(C)]
pub(crate) struct Calls {
    admit: extern "C" fn(&Arc<dyn Filter>, &State, &Message) -> bool,
    amend: extern "C" fn(&Arc<dyn Filter>, &State, &mut Message),
    note_handled: extern "C" fn(&Arc<dyn Filter>, &State),
    note_applying: extern "C" fn(&Arc<dyn Filter>, &State),
}

pub(crate) static CALLS: Calls = Calls {
    admit,
    amend,
    note_handled,
    note_applying,
};

extern "C" fn admit(filter: &Arc<dyn Filter>, state: &State, message: &Message) -> bool {
    filter.admit(state, message)
}

extern "C" fn amend(filter: &Arc<dyn Filter>, state: &State, message: &mut Message) {
    filter.amend(state, message);
}

extern "C" fn note_handled(filter: &Arc<dyn Filter>, state: &State) {
    filter.note_handled(state);
}

extern "C" fn note_applying(filter: &Arc<dyn Filter>, state: &State) {
    filter.note_applying(state);
}

#[cfg(test)]
impl State {
    /// Returns the state of node 1 in a cluster of this many voters, whose ids count from 1.
    pub(crate) fn of_voters(voters: u64, term: u64, stored: u64) -> State {
        let server = |id| Server {
            id,
            address: std::ptr::null(),
            role: VOTER,
        };
        let servers = (1..=voters).map(server).collect::<Vec<_>>().leak();
        State {
            id: 1,
            term,
            stored,
            committed: 0,
            servers: servers.as_ptr(),
            server_count: servers.len(),
        }
    }
}
