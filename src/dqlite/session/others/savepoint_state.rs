//! The form of a savepoint around a write, and what a session remembers of it.

use crate::dqlite::session::kind::Kind;
use crate::sql;

#[derive(Default)]
pub(in crate::dqlite::session) struct Savepoints {
    current: Option<Savepoint>,
    /// What the form of a savepoint depends on, once it was asked.
    traits: Option<SchemaTraits>,
    /// Whether a savepoint may still hold the write lock, although its write is answered.
    is_ending: bool,
}

impl Savepoints {
    /// Returns the savepoint around the write whose answer is being received.
    pub(in crate::dqlite::session) fn current(&self) -> Option<Savepoint> {
        self.current
    }

    /// Sets that for the next answer.
    pub(in crate::dqlite::session) fn expect(&mut self, savepoint: Option<Savepoint>) {
        self.current = savepoint;
    }

    pub(in crate::dqlite::session) fn traits(&self) -> Option<SchemaTraits> {
        self.traits
    }

    pub(in crate::dqlite::session) fn keep_traits(&mut self, traits: SchemaTraits) {
        self.traits = Some(traits);
    }

    /// Reports whether the next answer is that to SAVEPOINT.
    pub(in crate::dqlite::session) fn is_unanswered(&self) -> bool {
        self.current.is_some_and(|one| one.is_set.is_none())
    }

    pub(in crate::dqlite::session) fn note_answer(&mut self, is_set: bool) {
        if let Some(current) = &mut self.current {
            current.is_set = Some(is_set);
        }
    }

    /// Records that the write is answered, and whether its savepoint may still be open. The queries that follow are not
    /// within one of their own.
    pub(in crate::dqlite::session) fn note_written(&mut self, may_be_open: bool) {
        (self.current, self.is_ending) = (None, may_be_open);
    }

    pub(in crate::dqlite::session) fn forget_traits(&mut self) {
        self.traits = None;
    }

    /// Reports whether a savepoint may hold the write lock while the server sends rows, or after its write.
    pub(in crate::dqlite::session) fn may_keep_lock(&self) -> bool {
        self.is_ending || self.current.is_some_and(|savepoint| savepoint.has_rows)
    }
}

/// The requests that surround a write, while their answers are outstanding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::dqlite::session) struct Savepoint {
    has_rows: bool,
    release: Release,
    /// Whether SAVEPOINT has succeeded, once it is answered.
    is_set: Option<bool>,
}

/// When RELEASE is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::dqlite::session) enum Release {
    /// In the text of the write, so that it runs only if the write succeeds, in the same round trip.
    Joined,
    /// After the answer. A text with rows has only one statement, and DROP TABLE IF EXISTS may take no lock.
    Later,
    /// Like `Joined`, in a batch, whose next statement does not wait for a decision of the driver. A rollback to the
    /// savepoint and another RELEASE follow as requests, and fail if the write has succeeded.
    JoinedOrUndone,
}

/// What the schema has that a joined RELEASE does not go with.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::dqlite::session) struct SchemaTraits {
    /// Full-text search writes at a RELEASE, after which SQLite counts those changes instead of the statement's.
    has_virtual_table: bool,
    /// The rows before a FAIL are to be kept.
    has_fail: bool,
}

impl SchemaTraits {
    /// Adds those of a definition.
    pub(in crate::dqlite::session) fn add(&mut self, definition: &str) {
        self.has_virtual_table |= definition.starts_with("CREATE VIRTUAL ");
        self.has_fail |= sql::has_conflict_clause(definition, "fail");
    }

    pub(in crate::dqlite::session) const UNKNOWN: Self = SchemaTraits {
        has_virtual_table: true,
        has_fail: true,
    };
}

impl Savepoint {
    /// Returns the savepoint of a write that is sent by itself.
    pub(in crate::dqlite::session) fn alone(kind: Kind, schema: SchemaTraits) -> Self {
        match kind.has_counts() && !kind.rows && !schema.has_virtual_table {
            true => Savepoint::new(kind, Release::Joined),
            false => Savepoint::new(kind, Release::Later),
        }
    }

    /// Returns the savepoint of the write `sql` in a batch.
    pub(in crate::dqlite::session) fn in_batch(
        sql: &str,
        kind: Kind,
        schema: SchemaTraits,
    ) -> Self {
        let has_fail = || sql::names(sql, "fail") && sql::has_conflict_clause(sql, "fail");
        match Savepoint::alone(kind, schema).release {
            Release::Joined if !schema.has_fail && !has_fail() => {
                Savepoint::new(kind, Release::JoinedOrUndone)
            }
            _ => Savepoint::new(kind, Release::Later),
        }
    }

    pub(in crate::dqlite::session) fn release(self) -> Release {
        self.release
    }

    /// Reports whether SAVEPOINT has succeeded.
    pub(in crate::dqlite::session) fn is_set(self) -> bool {
        self.is_set == Some(true)
    }

    /// Reports whether no other statement may be sent before the write is answered.
    pub(in crate::dqlite::session) fn awaits_answer(self) -> bool {
        self.release == Release::Later
    }

    fn new(kind: Kind, release: Release) -> Self {
        Savepoint {
            has_rows: kind.rows,
            release,
            is_set: None,
        }
    }
}
