//! Chooses the instance at which a doubted password is tried, and judges by raft's log whether a password may have changed.
//!
//! Each instance counts wrong passwords for all processes together. So all processes try a doubted one at the same instance, and
//! however many they are, they lock the user out only there.
//!
//! An instance that has locked the user out answers as it does to a wrong password. But a lockout writes nothing to raft's log, and a
//! change of the password does:
//!
//! | entries since the last login | the password is doubted | instances that may refuse it, each for itself |
//! | --- | --- | --- |
//! | none | after a refusal | two |
//! | a few | at once | none; another one is asked after the pause |
//! | many, or not known (before 26.2) | after a refusal | one |

use std::sync::Arc;

use crate::picodata::members::{Members, State};

/// The most entries that count as a sign of a new password, which takes one. A log that grows all the time tells nothing.
const FEW_ENTRIES: u64 = 8;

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

    fn entries(&self) -> Option<u64> {
        self.last?.checked_sub(self.at_login?)
    }

    pub(super) fn may_have_changed_password(&self) -> bool {
        matches!(self.entries(), Some(1..=FEW_ENTRIES))
    }

    /// Returns how many instances in a row may refuse a password before that counts for all. `others` are left after the first.
    pub(super) fn own_refusals(&self, others: usize) -> u32 {
        match others {
            0 => 0,
            2.. if self.entries() == Some(0) => 2,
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
