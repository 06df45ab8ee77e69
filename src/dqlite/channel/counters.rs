//! The next user of a session does not see `last_insert_rowid()`, `changes()` and `total_changes()` of the last one.
//!
//! The engine is told to forget them by a request without an answer, in one write with the next request. Other servers cannot set
//! them, so the channel remembers which row id is another user's.

use std::sync::atomic::Ordering;

use crate::dqlite::channel::Channel;
use crate::dqlite::wire::extensions::THE_COUNTERS;
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::{RESPONSE_FAILURE, RESPONSE_RESULT};

#[derive(Default)]
pub(super) struct Counters {
    /// Whether a statement of this user may have changed them.
    are_used: bool,
    /// Whether the engine has yet to be told, and the end position of the last request that has told it.
    is_due: bool,
    told: u64,
    /// On other servers: the row id of the last result, and whether an earlier user has left it.
    row_id: u64,
    is_foreign: bool,
}

impl Counters {
    /// Records that everything behind `position` will not be sent.
    pub(super) fn note_unqueued(&mut self, position: u64) {
        if position < self.told {
            (self.is_due, self.told) = (true, 0);
        }
    }
}

impl Channel {
    /// Records what the last response says of the counters.
    #[inline]
    pub(super) fn follow_counters(&mut self) {
        let kind = self.kind();
        self.counters.are_used |=
            matches!(kind, RESPONSE_RESULT | RESPONSE_FAILURE) || self.row_id.is_some();
        if kind == RESPONSE_RESULT
            && !self.is_native()
            && let Some(id) = self.body().first_chunk()
        {
            let id = u64::from_le_bytes(*id);
            // Old servers answer a text that ends with a comment with zeros.
            if id != 0 && id != self.counters.row_id {
                (self.counters.row_id, self.counters.is_foreign) = (id, false);
            }
        }
    }

    /// Passes the counters to the next user. Never blocks.
    #[inline]
    pub(in crate::dqlite) fn forget_counters(&mut self) {
        if !std::mem::take(&mut self.counters.are_used) {
            return;
        }
        self.counters.is_due = self.is_native();
        self.counters.is_foreign = self.counters.row_id != 0;
        if let Some(seat) = &self.seat {
            seat.row_id.store(0, Ordering::Relaxed);
            seat.changes.store(0, Ordering::Relaxed);
        }
    }

    /// Does what precedes each request that has an answer.
    #[inline]
    pub(super) fn queue_forgetting(&mut self) {
        if std::mem::take(&mut self.counters.is_due) {
            self.queue_unanswered(&Request::DropRows { id: THE_COUNTERS });
            self.counters.told = self.stream.queued();
        }
    }

    /// Reports whether `last_insert_rowid()` is that of an earlier user.
    #[inline]
    pub(in crate::dqlite) fn has_foreign_row_id(&self) -> bool {
        self.counters.is_foreign
    }

    /// Records that this user has inserted a row, whose id may be the same again.
    pub(in crate::dqlite) fn note_inserted(&mut self) {
        self.counters.is_foreign = false;
    }
}
