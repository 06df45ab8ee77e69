//! The votes of a node that may have lost entries, and the end of that state.

use std::collections::HashMap;

use crate::dqlite::wire::extensions::{HAS_NO_LOG, NO_ENTRY};
use crate::embedded::node::consensus::behind::{Behind, Position};
use crate::embedded::node::engine::messages::{
    ENTRIES, ENTRIES_RESULT, Message, State, VOTE, VOTE_RESULT,
};

/// What a node knows while it is behind.
pub(crate) struct Abstention {
    behind: Behind,
    /// The end of this node's log, at the start or when it has last asked for votes.
    own: Position,
    /// The same of the other voters.
    heard: HashMap<u64, Position>,
    /// The term of the leader, and where its log ended when it first called.
    goal: Position,
}

impl Abstention {
    pub(crate) fn new(behind: Behind, own: Position) -> Abstention {
        Abstention {
            behind,
            own,
            heard: HashMap::new(),
            goal: (0, 0),
        }
    }

    /// Returns the voters that were not heard, each as its address or its id.
    pub(super) fn unheard(&self, state: &State) -> Vec<String> {
        let former = self.behind.voters.iter();
        let mut voters: HashMap<_, _> = former.map(|id| (*id, format!("node {id}"))).collect();
        voters.extend(state.other_voters().map(|(id, at)| (id, at.into_owned())));
        voters.retain(|id, _| *id != state.id && !self.heard.contains_key(id));
        let mut names: Vec<_> = voters.into_values().collect();
        names.sort_unstable();
        names
    }

    fn may_elect(&self, state: &State, log: Position) -> bool {
        log >= self.behind.bound
            || self.unheard(state).is_empty() && self.heard.values().all(|other| log >= *other)
    }

    /// Reports whether raft may see a message.
    pub(super) fn admit(&mut self, state: &State, message: &Message) -> bool {
        match message.kind {
            VOTE => {
                let log = (message.log_term, message.index);
                self.heard.insert(message.peer, log);
                // Raft refuses a candidate whose log is older, and `amend` voids the vote for any other.
                !state.is_voter() && state.stored == self.own.1 || self.may_elect(state, log)
            }
            VOTE_RESULT if message.term == HAS_NO_LOG => {
                // It has a new id if it is to join again.
                let address = message.address();
                let mut voters = state.other_voters();
                let former = voters.find(|(_, at)| !at.is_empty() && *at == address);
                let id = former.map_or(message.peer, |(id, _)| id);
                self.heard.insert(id, (0, 0));
                true
            }
            VOTE_RESULT => message.rejected != 0 || self.may_elect(state, self.own),
            ENTRIES if message.is_part() => true,
            ENTRIES if message.term > self.goal.0 && message.index < NO_ENTRY => {
                self.goal = (message.term, message.index.saturating_add(message.entries));
                true
            }
            _ => true,
        }
    }

    /// Sees a message that the node sends. Returns true if that shows that it has caught up.
    pub(super) fn amend(&mut self, state: &State, message: &mut Message) -> bool {
        match message.kind {
            ENTRIES => return true,
            ENTRIES_RESULT => {
                let (term, end) = self.goal;
                return message.rejected == 0 && message.term == term && message.index >= end;
            }
            VOTE => self.own = (message.log_term, message.index),
            VOTE_RESULT if self.has_nothing_for(state, message.peer) => message.term = HAS_NO_LOG,
            // The refusal of a pre-vote echoes the candidate's term, which would never learn that this node's was raised.
            VOTE_RESULT => message.term = message.term.max(state.term),
            _ => {}
        }
        false
    }

    fn has_nothing_for(&self, state: &State, candidate: u64) -> bool {
        let has_as_much = self
            .heard
            .get(&candidate)
            .is_some_and(|log| *log >= self.own);
        !state.is_voter() && state.stored == self.own.1 && has_as_much
    }
}
