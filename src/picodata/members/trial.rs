//! Chooses the instance at which a password is tried after a refusal.
//!
//! Each instance counts wrong passwords for all processes together. So all processes repeat a refused one at the same instance.
//!
//! An instance that has locked the user out answers as it does to a wrong password, so one refusal proves nothing. Nor do two, if
//! raft's log shows that the password is the same: a lockout writes nothing to it, and ALTER USER does. Instances tell their index
//! from 26.2 on.

use std::sync::Arc;

use crate::picodata::members::{Members, State};

/// Indexes of raft's log, as the source of the topology has applied them.
#[derive(Default)]
pub(super) struct Log {
    last: Option<u64>,
    /// The last one that was known when an instance accepted the password.
    at_login: Option<u64>,
}

impl Log {
    pub(super) fn note_login(&mut self) {
        self.at_login = self.last;
    }

    pub(super) fn is_unchanged(&self) -> bool {
        self.last.is_some() && self.last == self.at_login
    }

    /// Returns how many instances in a row may refuse a password before that counts for all. `others` are left after the first.
    pub(super) fn own_refusals(&self, others: usize) -> u32 {
        match others {
            0 => 0,
            2.. if self.is_unchanged() => 2,
            _ => 1,
        }
    }
}

impl Members {
    /// Records the index that a reading has found. The first reading follows a login.
    pub(in crate::picodata) fn note_applied(&self, index: Option<u64>) {
        let log = &mut self.state.lock().log;
        (log.last, log.at_login) = (index, log.at_login.or(index));
    }

    /// Returns those of the addresses that calls do not avoid.
    pub(super) fn usable(&self, addresses: &[Arc<str>]) -> Vec<Arc<str>> {
        let all = addresses.iter().cloned();
        all.filter(|one| !self.cluster.is_left_out(one)).collect()
    }

    /// Returns the instance for doubted passwords, if there is a choice. New pools begin at the first host of the configuration, so it
    /// is an instance that is not among those, or else the last one.
    pub(super) fn trial(&self, usable: &[Arc<str>], state: &State) -> Option<Arc<str>> {
        let position = |address: &Arc<str>| self.seeds.iter().position(|seed| seed == address);
        let is_fit = |address: &&Arc<str>| {
            (position(address).is_some() || state.reached.contains(*address))
                && (state.listed.is_empty() || state.is_of_one(address))
                && !state.is_balancer(address)
        };
        let fit = usable.iter().filter(is_fit);
        let last = fit.max_by_key(|address| (position(address).unwrap_or(usize::MAX), *address));
        last.filter(|_| usable.len() > 1).cloned()
    }
}
