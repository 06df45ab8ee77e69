//! What a session remembers between calls, by the concern that changes it.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use crate::net::deadline::Moment;
use crate::net::waker::Waker;
use crate::postgres::kind::Kind;
use crate::sql::{Effect, Facts, SessionEffect};

/// The transaction of a session.
#[derive(Default)]
pub(super) struct Transaction {
    is_open: bool,
    is_due: bool,
    /// Whether the session may have defined or changed a table, which a rollback would undo.
    has_defined: bool,
}

impl Transaction {
    /// Reports whether it is open, judging by the statements that have run. The status that the server reports takes
    /// precedence.
    pub(super) fn is_open(&self) -> bool {
        self.is_open
    }

    /// Records a status that the server has reported. It counts until the next report.
    pub(super) fn note_status(&mut self, is_open: bool) {
        self.is_open = is_open;
    }

    /// Reports whether the next prepared statement is sent with a BEGIN before it.
    pub(super) fn is_due(&self) -> bool {
        self.is_due
    }

    pub(super) fn set_due(&mut self, is_due: bool) {
        self.is_due = is_due;
    }

    /// Records that this BEGIN is sent.
    pub(super) fn note_begun(&mut self) {
        (self.is_due, self.is_open) = (false, true);
    }

    /// Records a statement that has run. Returns true if those that were prepared before may be outdated or gone.
    pub(super) fn note_run(&mut self, kind: &Kind, was_rolled_back: bool) -> bool {
        let facts = &kind.facts;
        match facts.effect {
            Effect::Begin => self.is_open = true,
            Effect::End => self.is_open = false,
            Effect::None | Effect::Savepoint | Effect::Release | Effect::RollbackTo => {}
        }
        let undoes = self.has_defined && (kind.rolls_back() || was_rolled_back);
        let outdates = facts.defines || facts.drops_prepared || undoes;
        if outdates {
            self.has_defined = facts.defines || self.is_open;
        }
        outdates
    }
}

/// What statements have left in a session since its checkout.
pub(super) struct Leftovers {
    is_visible: bool,
    is_possible: bool,
    most: SessionEffect,
    is_leaving: bool,
}

impl Leftovers {
    pub(super) const NONE: Self = Leftovers {
        is_visible: false,
        is_possible: false,
        most: SessionEffect::None,
        is_leaving: false,
    };

    pub(super) fn note_sent(&mut self, facts: &Facts) {
        self.is_visible |= facts.marks;
        self.most = self.most.max(facts.leaves);
        let only_controls = facts.effect != Effect::None && !facts.has_several();
        self.is_possible |=
            facts.listens || facts.leaves != SessionEffect::None && !facts.is_own && !only_controls;
    }

    /// Reports whether the current user has sent a statement that may run code on the server.
    pub(super) fn is_possible(&self) -> bool {
        self.is_possible
    }

    /// Reports whether a text has shown that it leaves something which the user would miss in another session.
    pub(super) fn is_visible(&self) -> bool {
        self.is_visible
    }

    /// Returns the most that a statement may have left.
    pub(super) fn most(&self) -> SessionEffect {
        self.most
    }

    /// Records that they were undone, or are accepted for every user.
    pub(super) fn clear(&mut self) {
        (self.is_visible, self.is_possible, self.most) = (false, false, SessionEffect::None);
    }

    /// Reports whether the session has sent the BEGIN with which it leaves a pooler.
    pub(super) fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    pub(super) fn note_leaving(&mut self) {
        self.is_leaving = true;
    }
}

/// The progress of a request to cancel.
#[derive(Default)]
pub(super) struct LateStop {
    /// Whether the server has passed it on, once that is known.
    pub(super) has_arrived: Option<bool>,
    pub(super) waiting: Option<Arc<Waker>>,
}

/// A session's reasons to doubt its statements.
#[derive(Default)]
pub(super) struct Doubts {
    pub(super) count: u64,
    /// The part of `count` for changes of how names are found.
    pub(super) renames: u64,
    /// The number of texts that may have changed a table without showing it, such as a DO block or the call of a function.
    pub(super) opaque: u64,
    /// The transaction that has last changed how names are found. Its end may change that back.
    pub(super) renamed_in: Option<u64>,
    /// A transaction, and a hash of the local settings with which it has changed how names are found. They are not among `renames`.
    pub(super) local: Option<(u64, u64)>,
    /// Whether the transaction that is due runs again by itself if its first statement is outdated.
    pub(super) is_repeated: bool,
    /// The `runs` of the statements that the current call is about to prepare.
    pub(super) runs: HashMap<Box<str>, u64>,
}

impl Doubts {
    pub(super) fn add(&mut self) {
        // One is for the end of `renamed_in`, or of `local`.
        self.count += 2;
    }

    #[inline]
    pub(super) fn note_sent(&mut self, kind: &Kind, transaction: u64) {
        self.opaque += u64::from(kind.is_opaque());
        if kind.facts.renames {
            self.renamed_in = Some(transaction);
            self.renames += 2;
        }
        if kind.facts.renames || kind.rolls_back() {
            self.add();
            // A rollback to a savepoint may have undone some of them.
            self.note_local(self.local_in(transaction).map(|_| self.count), transaction);
        }
    }

    #[inline]
    pub(super) fn local_in(&self, transaction: u64) -> Option<u64> {
        (self.local).and_then(|(its, hash)| (its == transaction).then_some(hash))
    }

    /// Adds the hash of a local setting to those of its transaction.
    #[inline]
    pub(super) fn note_local(&mut self, hash: Option<u64>, transaction: u64) {
        if let Some(hash) = hash {
            let all = BuildHasherDefault::<DefaultHasher>::new()
                .hash_one((self.local_in(transaction), hash));
            self.local = Some((transaction, all));
            self.add();
        }
    }
}

/// What a session has done since Picodata has refused statements of its pool; see `picodata::room`.
pub(crate) struct Room {
    /// The number of refusals that it has followed.
    pub(crate) refusals: u64,
    /// When it has last made its cache smaller.
    pub(crate) narrowed: Option<Moment>,
}

impl Room {
    pub(crate) fn after(refusals: u64) -> Self {
        Room {
            refusals,
            narrowed: None,
        }
    }
}
