//! The terms by which a cluster has a name. This module does no I/O.
//!
//! raft has no name for a cluster: it takes two entries with the same index and term for the same one, and follows any
//! leader with a term that is not below its own. So a cluster that is founded or recovered begins a history: it takes a
//! term far from all others, and each election adds one. Every version of dqlite stores that term and passes it on.

use std::fmt;
use std::time::SystemTime;

use chrono::DateTime;

pub(crate) use crate::dqlite::history::are_foreign;
use crate::dqlite::wire::extensions::OTHER_HISTORY;

/// The terms between the beginnings of two histories.
const SPAN: u64 = 2 * OTHER_HISTORY;
/// Histories with lower numbers were not named after the time: this one is in the year 2001.
const FIRST_TIME: u64 = 1_000_000_000_000;

/// Identifies the lineage of a Raft log. A new history begins when a cluster is first started, when a restored or
/// embedded database gets a port, and at each recovery. Only logs with the same history can be compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct History(u64);

impl History {
    /// Returns the history of a term, unless an earlier release or another program has begun it.
    pub(crate) fn of(term: u64) -> Option<History> {
        (term / SPAN >= FIRST_TIME).then_some(History(term / SPAN))
    }

    /// Returns the number with which it is shown.
    pub fn number(self) -> u64 {
        self.0
    }

    /// Reports whether this history began with a recovery, and so continues the data of an earlier history.
    pub fn is_recovered(self) -> bool {
        self.0 % 2 == Beginning::Recovery as u64
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match DateTime::from_timestamp((self.0 / 1000).cast_signed(), 0) {
            Some(time) if !self.is_recovered() => write!(f, "{}, founded {time}", self.0),
            _ => write!(f, "{}, begun by a recovery", self.0),
        }
    }
}

/// How a history begins. The number is the last bit of that of the history.
#[derive(Clone, Copy)]
pub(crate) enum Beginning {
    Founding = 0,
    Recovery = 1,
}

/// Returns the first term of a new history, which is above `term` and above those of all earlier ones.
pub(crate) fn begin(how: Beginning, term: u64) -> u64 {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    first_term((now.as_millis() as u64).max(term / SPAN + 2), how)
}

/// Returns the first term of the history that follows that of `term`. Nodes that call this agree without a clock.
pub(crate) fn next(term: u64) -> u64 {
    first_term(term / SPAN + 2, Beginning::Recovery)
}

/// Reports whether no election has been held in the history of `term`.
pub(crate) fn is_first(term: u64) -> bool {
    term.is_multiple_of(SPAN)
}

fn first_term(least: u64, how: Beginning) -> u64 {
    (least + (least + how as u64) % 2).saturating_mul(SPAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_history_is_foreign_to_the_one_before_and_tells_how_it_began() {
        let founded = begin(Beginning::Founding, 0);
        assert!(!History::of(founded + 7).unwrap().is_recovered());
        assert!(!are_foreign(founded + SPAN - 1, founded + SPAN + 1));
        // The terms of go-dqlite, of an earlier release, and of this one.
        for old in [1, founded / SPAN, founded, founded + SPAN - 1] {
            for new in [begin(Beginning::Recovery, old), next(old)] {
                assert!(new > old && are_foreign(new, old) && is_first(new));
                assert!(History::of(new).is_none_or(History::is_recovered));
            }
        }
        assert_eq!(History::of(founded / SPAN), None);
        assert_eq!(next(founded), next(founded + 1000));
    }
}
