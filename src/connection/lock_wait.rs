//! What a statement keeps between its attempts to get dqlite's lock (`contending`).

use crate::net::deadline::Deadline;
use crate::pool::contenders::{Contender, GLANCE};
use crate::pool::driver::Session;
use crate::pool::node_pool::Lease;

/// The wait of one statement.
pub(super) struct Contending {
    pub(super) contender: Contender,
    pub(super) may_leave: bool,
    pub(super) in_transaction: bool,
    /// The end of its `busy_timeout`, once it has waited elsewhere than in its final place.
    pub(super) end: Deadline,
    /// The time for its last attempt before the deadline of its call, once it has stepped aside.
    pub(super) latest: Deadline,
}

impl Contending {
    /// Reports whether a statement that the node has refused for the lock has only had its glance, and has left nothing behind.
    pub(super) fn repeats(&self, lease: &mut Lease) -> bool {
        let is_unchanged = match self.in_transaction {
            true => lease.has_blank_transaction(),
            false => !lease.in_transaction(),
        };
        self.contender.is_glancing()
            && is_unchanged
            && !lease.peek().is_some_and(Session::has_session_state)
    }

    /// Returns when the next attempt stops waiting at the node, if that is before its `busy_timeout` would end.
    pub(super) fn end_of_wait(&self) -> Option<Deadline> {
        match self.contender.is_glancing() {
            true => Some(self.end.min(Deadline::after(GLANCE))),
            false => Some(self.end).filter(|end| *end != Deadline::NONE),
        }
    }
}
