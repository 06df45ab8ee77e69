//! The transaction of a session. Only the native protocol reports whether one is open, and none how it was begun.

use crate::dqlite::session::kind::Kind;
use crate::sql::Effect;

/// The transaction of a session, as its statements have left it.
#[derive(Default)]
pub(super) struct Transaction {
    is_open: bool,
    /// Whether it has held the write lock since it began.
    holds_lock: bool,
    /// Whether one of its statements has changed rows, and so has taken that lock.
    has_written: bool,
    /// Whether one of its statements has read or written the database.
    has_snapshot: bool,
    /// The write that was last examined in it, and whether a conflict of that may roll it back.
    examined: Option<(String, bool)>,
    /// Whether the driver has sent a ROLLBACK for it. It counts as open until its user has learned that, so the node refuses
    /// its statements.
    is_aborted: bool,
    /// Whether a savepoint opened it.
    by_savepoint: bool,
    /// The savepoints of such a transaction, by the hashes of their names.
    savepoints: Vec<u64>,
    /// The number of transactions that statements have ended.
    ended: u64,
}

impl Transaction {
    pub(super) fn is_open(&self) -> bool {
        self.is_open
    }

    pub(super) fn holds_lock(&self) -> bool {
        self.holds_lock
    }

    pub(super) fn has_written(&self) -> bool {
        self.has_written
    }

    /// Reports whether it is open and has seen nothing that another connection's commit could outdate.
    pub(super) fn is_blank(&self) -> bool {
        self.is_open && !self.holds_lock && !self.has_snapshot
    }

    pub(super) fn note_snapshot(&mut self, is_taken: bool) {
        self.has_snapshot |= is_taken && self.is_open;
    }

    pub(super) fn by_savepoint(&self) -> bool {
        self.by_savepoint
    }

    pub(super) fn ended(&self) -> u64 {
        self.ended
    }

    /// Returns whether a conflict of a write may roll it back, if that write was examined last.
    pub(super) fn may_roll_back(&self, sql: &str) -> Option<bool> {
        let known = self.examined.as_ref().filter(|(known, _)| known == sql);
        known.map(|(_, may_roll_back)| *may_roll_back)
    }

    pub(super) fn note_examined(&mut self, sql: &str, may_roll_back: bool) {
        self.examined = Some((sql.to_owned(), may_roll_back));
    }

    /// Records a transaction that a savepoint of an unknown name has opened.
    pub(super) fn open_by_savepoint(&mut self) {
        (self.is_open, self.by_savepoint) = (true, true);
        (self.holds_lock, self.has_snapshot) = (false, true);
        self.savepoints.clear();
    }

    pub(super) fn is_aborted(&self) -> bool {
        self.is_aborted
    }

    pub(super) fn abort(&mut self) {
        self.is_aborted = self.is_open;
    }

    /// Records that it was rolled back, and not by a statement of its user.
    pub(super) fn lose(&mut self) {
        (self.is_open, self.is_aborted) = (false, false);
        self.has_written = false;
        self.has_snapshot = false;
        self.by_savepoint = false;
    }

    fn end(&mut self) {
        self.lose();
        self.ended += 1;
    }

    /// Records a statement that has run.
    pub(super) fn apply(&mut self, kind: Kind) {
        if kind.facts.defines || kind.facts.effect != Effect::None {
            self.examined = None;
        }
        self.has_written = self.is_open
            && kind.facts.effect != Effect::Begin
            && (self.has_written || kind.has_counts());
        match kind.facts.effect {
            Effect::Begin => {
                // Within a transaction, only a text that has ended it before can begin one.
                self.ended += u64::from(self.is_open);
                self.is_open = true;
                self.is_aborted = false;
                self.holds_lock = kind.facts.locks;
                self.by_savepoint = false;
            }
            Effect::Savepoint => {
                if !self.is_open {
                    self.by_savepoint = true;
                    self.savepoints.clear();
                }
                self.savepoints.push(kind.facts.savepoint);
                self.holds_lock &= self.is_open;
                self.is_open = true;
            }
            Effect::End => self.end(),
            Effect::Release | Effect::RollbackTo if self.by_savepoint => {
                // The last one of that name. It is not found if a text of several statements has set it; then a
                // rollback when the connection is returned settles whether the transaction is open.
                let is_named = |name: &u64| *name == kind.facts.savepoint && *name != 0;
                if let Some(index) = self.savepoints.iter().rposition(is_named) {
                    let is_kept = kind.facts.effect == Effect::RollbackTo;
                    self.savepoints.truncate(index + usize::from(is_kept));
                    if self.savepoints.is_empty() {
                        self.end();
                    }
                }
            }
            Effect::None | Effect::Release | Effect::RollbackTo => {}
        }
        self.note_snapshot(kind.takes_snapshot);
    }
}
