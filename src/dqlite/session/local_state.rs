//! What a pool and each of its sessions keep for local reads (`local.rs`).

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use crate::config::{Config, Consistency};
use crate::dqlite::floor::Floor;
use crate::net::call::Call;
use crate::net::replica::{Attempts, Reader, Replica};

/// What the sessions of a pool share.
pub(crate) struct LocalReads {
    pub(crate) replica: Arc<dyn Replica>,
    database: String,
    pub(super) trusts_lease: bool,
    /// For `max_staleness`.
    pub(super) staleness: Option<(Duration, Arc<Floor>)>,
    pub(super) count: Arc<AtomicU64>,
}

impl LocalReads {
    /// Returns `None` for a pool that has no node of its own.
    pub(crate) fn new(config: &Config, count: Arc<AtomicU64>) -> Option<Arc<LocalReads>> {
        Some(Arc::new(LocalReads {
            replica: config.replica.clone()?,
            database: config.name.clone(),
            trusts_lease: config.pool.consistency != Consistency::Linearizable,
            staleness: (config.dqlite.max_staleness).map(|bound| (bound, Arc::default())),
            count,
        }))
    }

    /// Reports whether a session with this leader may ever read locally.
    pub(crate) fn serves(&self, leader: &str) -> bool {
        self.staleness.is_some() || self.replica.address() == leader
    }

    pub(super) fn floor(&self) -> Option<Arc<Floor>> {
        self.staleness.as_ref().map(|(_, floor)| Arc::clone(floor))
    }
}

/// The moment before a query was sent to the leader. Its answer raises the floor above all writes that were acknowledged by then.
#[derive(Clone, Copy)]
pub(super) struct Question {
    pub(super) time: u64,
    pub(super) mark: u64,
}

pub(super) struct Local {
    pub(super) shared: Arc<LocalReads>,
    pub(super) reader: Option<Box<dyn Reader>>,
    /// A connection that makes one query is not worth a reader, which has to read the schema again.
    has_queried: bool,
    /// Whether that query has gone to the node for this reason alone, until the session has taken note.
    pub(super) was_spared: bool,
    /// Whether the reader has answered a query, until the connection has taken note.
    pub(super) has_read: bool,
    openings: Attempts,
    pub(super) request: Vec<u8>,
    pub(super) asked: Option<Question>,
    pub(super) answered: Option<Question>,
}

impl Local {
    pub(super) fn new(shared: Arc<LocalReads>) -> Box<Local> {
        Box::new(Local {
            shared,
            reader: None,
            has_queried: false,
            was_spared: false,
            has_read: false,
            openings: Attempts::default(),
            request: Vec::new(),
            asked: None,
            answered: None,
        })
    }

    pub(super) fn opens_next(&self) -> bool {
        self.reader.is_none() && self.has_queried && self.openings.is_due()
    }

    #[cold]
    pub(super) fn open(&mut self, statements: usize, call: &Call<'_>) {
        self.was_spared = !std::mem::replace(&mut self.has_queried, true);
        if !self.was_spared && self.openings.take() {
            self.reader = (self.shared.replica).open(&self.shared.database, statements, call);
            self.openings.note(self.reader.is_some());
            // After a restart, the replica may be behind what the pool has read from it.
            (self.asked, self.answered) = (None, None);
        }
    }
}
