//! What the statements of a session have changed: its transaction, and the schema.
//!
//! After a change of the schema, the prepared statements of all sessions of a pool are dropped. The server determines
//! the columns of a result before SQLite notices that a table has changed, so a statement that was prepared before the
//! change returns the old columns once.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::dqlite::session::DqliteSession;
use crate::dqlite::session::kind::Kind;
use crate::error::Result;
use crate::net::call::Call;
use crate::sql::Effect;

/// How a statement or a transaction has changed the schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
enum Change {
    #[default]
    None,
    /// It has created something.
    Other,
    /// It may have changed the columns of a table.
    OfColumns,
}

/// What a session knows of the changes that the sessions of its pool make.
#[derive(Default)]
pub(super) struct SchemaChanges {
    /// The number of changes that were committed, for all sessions of the pool.
    committed: Arc<AtomicU64>,
    /// The number at which the statements of this session were prepared.
    followed: u64,
    /// The change of the open transaction, which a rollback would undo.
    uncommitted: Change,
    /// Whether the server may still commit a change of columns, because it has not answered the statement.
    is_in_doubt: bool,
}

/// Counts a change when it is dropped.
pub(super) struct UnansweredChange(Arc<AtomicU64>);

impl Drop for UnansweredChange {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::AcqRel);
    }
}

impl SchemaChanges {
    /// `committed` is shared by the sessions of a pool.
    pub(super) fn shared(committed: Arc<AtomicU64>) -> Self {
        SchemaChanges {
            followed: committed.load(Ordering::Acquire),
            committed,
            uncommitted: Change::None,
            is_in_doubt: false,
        }
    }

    /// Counts the change of a statement that the server has not answered, because it may have been committed.
    pub(super) fn note_unanswered(&mut self, kind: Kind) {
        let may_commit = kind.facts.effect == Effect::End && self.uncommitted == Change::OfColumns;
        if kind.facts.redefines || may_commit {
            self.is_in_doubt = true;
            self.committed.fetch_add(1, Ordering::AcqRel);
        }
    }

    /// Returns the change that may also be committed later. It is to be dropped when the server has answered, or
    /// never will.
    pub(super) fn unanswered(&self) -> Option<UnansweredChange> {
        self.is_in_doubt
            .then(|| UnansweredChange(Arc::clone(&self.committed)))
    }

    /// Counts that change now, since the server has answered.
    pub(super) fn note_answered(&mut self) {
        drop(self.unanswered());
        self.is_in_doubt = false;
    }

    /// Reports whether a change of columns was committed since the statements of this session were prepared.
    pub(super) fn has_changed_elsewhere(&self) -> bool {
        self.committed.load(Ordering::Acquire) != self.followed
    }

    /// Reports whether a rollback would undo a change.
    pub(super) fn has_uncommitted(&self) -> bool {
        self.uncommitted != Change::None
    }
}

impl DqliteSession {
    /// Processes the effect of a statement that has run.
    pub(super) fn apply(&mut self, kind: Kind) {
        self.transaction.apply(kind);
        if kind.facts.defines || !matches!(self.schema.uncommitted, Change::None) {
            self.note_schema(kind);
        }
    }

    /// Processes a rollback by the node or the driver.
    pub(super) fn lose_transaction(&mut self) {
        self.transaction.lose();
        if self.schema.has_uncommitted() {
            self.note_schema(Kind::COMMIT);
        }
    }

    /// Corrects what a text has told of the transaction by what the node has reported with its success.
    pub(super) fn follow_transaction(&mut self, is_open: bool) {
        match (self.transaction.is_open(), is_open) {
            (true, false) => self.apply(Kind::COMMIT),
            (false, true) => self.transaction.open_by_savepoint(),
            _ => {}
        }
    }

    /// Reports whether another session has changed the schema since the statements were prepared. A transaction still
    /// reads the old one.
    #[inline]
    pub(super) fn has_old_schema(&self) -> bool {
        self.schema.has_changed_elsewhere()
            && !self.transaction.is_open()
            && !self.ahead.has_submitted()
    }

    /// Drops the prepared statements, and lets the server read the schema that another session has changed.
    #[cold]
    pub(super) fn read_schema(&mut self, call: &Call<'_>) -> Result<()> {
        let committed = self.schema.committed.load(Ordering::Acquire);
        self.forget_schema();
        // SQLite notices the change when it runs a statement, not when it prepares one.
        self.run_internal("SELECT 1 FROM sqlite_master LIMIT 1", call)?;
        self.schema.followed = committed;
        Ok(())
    }

    fn forget_schema(&mut self) {
        self.statements.clear();
        self.savepoints.forget_traits();
        self.tables.clear();
    }

    /// Processes the effect of a statement on the schema, after its effect on the transaction.
    fn note_schema(&mut self, kind: Kind) {
        let change = match kind {
            _ if kind.facts.redefines => Change::OfColumns,
            _ if kind.facts.defines => Change::Other,
            _ => Change::None,
        };
        let all = change.max(self.schema.uncommitted);
        self.savepoints.forget_traits();
        let may_undo = !self.transaction.is_open() || kind.facts.effect == Effect::RollbackTo;
        match change {
            Change::OfColumns => self.forget_schema(),
            _ if may_undo => self.forget_schema(),
            _ => self.tables.clear(),
        }
        self.schema.uncommitted = if self.transaction.is_open() {
            all
        } else {
            Change::None
        };
        if !self.transaction.is_open() && all == Change::OfColumns {
            self.schema.committed.fetch_add(1, Ordering::AcqRel);
        }
    }
}
